/** Writes to a bucket. An object appears only when its upload is completed, so no partial name is needed. */
import { createHash } from 'node:crypto';
import { unescape as percentDecoded } from 'node:querystring';
import { fileSourceErrors } from '../../remote/errors.js';
import { type BucketRequest, type BucketResponse, findElementText, sendBucketRequest } from './bucket-requests.js';
import { type BucketFileSource, type FileSourceLocation, formatFileSourceUri } from './file-sources.js';
import type { FileSourceDeps, FileSourceStat, FileSourceWriter, MeteredContent } from './source-access.js';
import type { TransferRecord } from './transfer-record.js';

const PART_BYTES = 8 * 2 ** 20;
/** S3's limit. */
const PARTS_MAX = 10_000;
/** If the size is unknown, parts double after this many, which allows 1.9 TiB. */
const PARTS_PER_SIZE = 2000;
const PARTS_AT_ONCE = 4;
const NAME_TAKEN = 412;
const NOT_IMPLEMENTED = 501;

interface UploadPart {
  body: Buffer;
  digest: string;
  isLast: boolean;
}

export class BucketWriter implements FileSourceWriter {
  /** The request that makes the staged object appear. */
  private completion: Omit<BucketRequest, 'signal'> | undefined;

  constructor(
    private readonly deps: FileSourceDeps,
    private readonly source: BucketFileSource,
    private readonly record: TransferRecord,
  ) {}

  stat(path: string, signal: AbortSignal): Promise<FileSourceStat | undefined> {
    return statBucketObject(this.deps, { source: this.source, path }, signal);
  }

  async stage(path: string, content: MeteredContent, outer: AbortSignal): Promise<number> {
    const key = this.source.prefix + path;
    const failure = new AbortController();
    const signal = AbortSignal.any([outer, failure.signal]);
    const sending: Promise<string>[] = [];
    const spare: Buffer[] = [];
    let uploadId: string | undefined;
    let bytes = 0;
    try {
      for await (const { body, digest, isLast } of splitIntoParts(content, spare)) {
        bytes += body.length;
        if (isLast && uploadId === undefined) {
          this.completion = { method: 'PUT', key, body, digest };
          return bytes;
        }
        if (sending.length === PARTS_MAX) throw this.error(path, 'the file is too large for a bucket');
        uploadId ??= await this.startUpload(path, signal);
        const query = { partNumber: String(sending.length + 1), uploadId };
        const part = this.send(path, { method: 'PUT', key, query, body, digest, signal }).then(({ etag }) => {
          spare.push(body);
          content.report();
          return `<Part><PartNumber>${query.partNumber}</PartNumber><ETag>${etag}</ETag></Part>`;
        });
        part.catch((error: unknown) => failure.abort(error));
        sending.push(part);
        await sending.at(-PARTS_AT_ONCE);
        signal.throwIfAborted();
      }
      const parts = (await Promise.all(sending)).join('');
      const body = Buffer.from(`<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`);
      this.completion = { method: 'POST', key, query: { uploadId: uploadId ?? '' }, body };
      return bytes;
    } finally {
      failure.abort();
      await Promise.allSettled(sending);
    }
  }

  async commit(path: string, signal: AbortSignal): Promise<boolean> {
    if (this.completion === undefined) throw new Error('nothing is staged');
    // Some stores ignore the condition below.
    if (await this.stat(path, signal)) return false;
    const request = { ...this.completion, signal };
    const condition = { headers: { 'if-none-match': '*' }, accepted: [NAME_TAKEN, NOT_IMPLEMENTED] };
    const { status } = await this.send(path, { ...request, ...condition });
    if (status === NAME_TAKEN) return false;
    if (status === NOT_IMPLEMENTED) await this.send(path, request);
    return true;
  }

  async discard(path: string, signal: AbortSignal): Promise<boolean> {
    const { uploadId } = (await this.record.read()) ?? {};
    const key = this.source.prefix + path;
    if (uploadId) await this.send(path, { method: 'DELETE', key, query: { uploadId }, accepted: [404], signal });
    // Stores also report success for aborting an upload that is already complete.
    return false;
  }

  private async startUpload(path: string, signal: AbortSignal): Promise<string> {
    const key = this.source.prefix + path;
    const { text } = await this.send(path, { method: 'POST', key, query: { uploads: '' }, signal });
    const uploadId = findElementText(text, 'UploadId');
    if (!uploadId) throw this.error(path, 'its server does not support multipart uploads');
    await this.record.update({ uploadId });
    return uploadId;
  }

  private send(path: string, request: BucketRequest): Promise<BucketResponse> {
    return sendBucketRequest(this.deps, { source: this.source, path }, request);
  }

  private error(path: string, reason: string): Error {
    return fileSourceErrors('failed', { uri: formatFileSourceUri(this.source, path), reason });
  }
}

/** Uses a listing, because the response to HEAD cannot say why it failed. A key sorts before its extensions. */
export async function statBucketObject(
  deps: FileSourceDeps,
  location: FileSourceLocation<BucketFileSource>,
  signal: AbortSignal,
): Promise<FileSourceStat | undefined> {
  const { source, path } = location;
  const key = source.prefix + path;
  const query = { delimiter: '/', 'encoding-type': 'url', 'list-type': '2', 'max-keys': '10', prefix: key };
  const { text } = await sendBucketRequest(deps, location, { method: 'GET', query, signal });
  if (!text.includes('<ListBucketResult')) {
    const reason = 'its server did not respond like a bucket';
    throw fileSourceErrors('failed', { uri: formatFileSourceUri(source, path), reason });
  }
  const isOwn = (entry: string) => {
    const listed = findElementText(entry, 'Key') ?? '';
    return listed === key || percentDecoded(listed.replaceAll('+', ' ')) === key;
  };
  const entry = text.split('<Contents>').slice(1).find(isOwn);
  return entry === undefined ? undefined : { isFolder: false, size: Number(findElementText(entry, 'Size')) };
}

/** Creates the empty object by which S3 clients represent a folder. */
export async function createBucketFolder(
  deps: FileSourceDeps,
  location: FileSourceLocation<BucketFileSource>,
  signal: AbortSignal,
): Promise<void> {
  await sendBucketRequest(deps, location, { method: 'PUT', key: `${location.source.prefix}${location.path}/`, signal });
}

/** Yields at least one part, and the last only once the content is complete. Reuses the buffers put into `spare`. */
async function* splitIntoParts(content: MeteredContent, spare: Buffer[]): AsyncGenerator<UploadPart> {
  const allocate = (index: number) => {
    const { size } = content;
    const bytes =
      size === undefined
        ? PART_BYTES * 2 ** Math.floor(index / PARTS_PER_SIZE)
        : Math.min(size, Math.max(PART_BYTES, Math.ceil(size / PARTS_MAX)));
    const reused = spare.pop();
    return reused?.length === bytes ? reused : Buffer.allocUnsafe(bytes);
  };
  let [index, filled, body, hash] = [0, 0, allocate(0), createHash('sha256')];
  for await (const chunk of content.read()) {
    for (let taken = 0; taken < chunk.length;) {
      if (filled === body.length) {
        yield { body, digest: hash.digest('hex'), isLast: false };
        [filled, body, hash] = [0, allocate(++index), createHash('sha256')];
      }
      const piece = chunk.subarray(taken, taken + body.length - filled);
      body.set(piece, filled);
      hash.update(piece);
      filled += piece.length;
      taken += piece.length;
    }
  }
  yield { body: body.subarray(0, filled), digest: hash.digest('hex'), isLast: true };
}
