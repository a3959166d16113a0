/**
 * The repository's bytes in a bucket of an S3-compatible store. s3mini signs requests and reads answers; it is the one small client that is
 * kept up and tried against many servers (the AWS SDK brings over a hundred packages, aws4fetch signs only).
 *
 * Credentials come from the environment or from a file, as AWS's own programs read them, and stand in no option and no log.
 */
import { readFile } from 'node:fs/promises';
import type { S3mini } from 's3mini';
import { type Bucket, piecesOf } from '../../protocol/blobs/offsite.js';
import { type Clock, startDeadline } from '../../protocol/runtime/clock.js';
import { orAborted, within } from '../../protocol/runtime/waiting/deadline.js';
import { coordinatorErrors } from '../errors.js';
import type { CoordinatorOptions } from '../options.js';

type BucketOptions = Pick<
  CoordinatorOptions,
  | 'repository.s3.endpoint'
  | 'repository.s3.bucket'
  | 'repository.s3.prefix'
  | 'repository.s3.region'
  | 'repository.s3.credentialsFile'
>;

/** Larger files go in parts; a store takes 10,000 of them. */
const PART_BYTES = 16 * 2 ** 20;
const PARTS_MAX = 9000;
/** For one request: a part at 150 kB a second. */
const REQUEST_MS = 120_000;
const LISTED_AT_ONCE = 1000;
/** Answers that another try does not change: the operator has set something wrong. */
const REFUSED = [301, 400, 401, 403, 404];

/** Undefined when no bucket is set. Error: `coordinator/bucket-refused`. */
export async function openBucket(
  options: BucketOptions,
  deps: { clock: Clock; environment: Record<string, string | undefined> },
): Promise<Bucket | undefined> {
  const endpoint = options['repository.s3.endpoint'];
  if (endpoint === null) return undefined;
  const where = `${endpoint.replace(/\/+$/, '')}/${options['repository.s3.bucket']}`;
  const credentials = await credentialsOf(options['repository.s3.credentialsFile'], deps.environment);
  const { S3mini } = await import('s3mini');
  const client = new S3mini({
    ...credentials,
    endpoint: where,
    region: options['repository.s3.region'],
    // The client has no signal of its own. Its requests are short, their answers too.
    fetch: async (url, init) => {
      const limit = startDeadline(deps.clock, REQUEST_MS);
      try {
        const answer = await fetch(url, { ...init, signal: limit.signal });
        // Read here, so that the limit holds for the body as well.
        const body = await answer.arrayBuffer();
        const { status, statusText, headers } = answer;
        // A user's file may itself be such a document, and files are read by range.
        if (answer.ok && !new Headers(init?.headers).has('range')) assertNoError(body);
        return new Response(body.byteLength === 0 ? null : body, { status, statusText, headers });
      } finally {
        limit.cancel();
      }
    },
  });
  const bucket = new S3Bucket(client, options['repository.s3.prefix'], deps.clock);
  await bucket.assertUsable(where);
  return bucket;
}

/** A store sends its status before long work is done, so a failure may come as the body of a 200. The client does not look. */
function assertNoError(body: ArrayBuffer): void {
  const text = Buffer.from(body).toString('utf8').trimStart();
  if (!/^(?:<\?xml[^>]*>\s*)?<Error[\s>]/.test(text)) return;
  throw new Error(`it answered with the error ${/<Code>([\w.]{1,64})<\/Code>/.exec(text)?.[1] ?? 'Unknown'}`);
}

class S3Bucket implements Bucket {
  constructor(
    private readonly client: S3mini,
    private readonly prefix: string,
    private readonly clock: Clock,
  ) {}

  /** One that does not answer now may do so later. */
  async assertUsable(where: string): Promise<void> {
    try {
      const page = await this.client.listObjectsPaged('/', this.prefix, 1);
      if (page === null || page === undefined)
        throw Object.assign(new Error('there is no such bucket'), { status: 404 });
    } catch (error) {
      const { status, message } = error as { status?: number; message: string };
      if (status !== undefined && REFUSED.includes(status)) {
        throw coordinatorErrors('bucket-refused', { bucket: where, reason: message }, { cause: error });
      }
    }
  }

  async put(name: string, file: string, size: number, signal: AbortSignal): Promise<void> {
    const key = this.prefix + name;
    if (size <= PART_BYTES) {
      const bytes = await readFile(file);
      await this.ended(signal, this.client.putObject(key, bytes));
      return;
    }
    const upload = await this.ended(signal, this.client.getMultipartUploadId(key));
    try {
      const parts: { partNumber: number; etag: string }[] = [];
      for await (const bytes of piecesOf(file, Math.max(PART_BYTES, Math.ceil(size / PARTS_MAX)))) {
        parts.push(await this.ended(signal, this.client.uploadPart(key, upload, bytes, parts.length + 1)));
      }
      const result: { etag?: string } = await this.ended(
        signal,
        this.client.completeMultipartUpload(key, upload, parts),
      );
      if (!result.etag) throw new Error('it did not confirm that the parts were put together');
    } catch (error) {
      // Parts without an end are kept, and paid for.
      await this.client.abortMultipartUpload(key, upload).catch(() => {});
      throw error;
    }
  }

  async read(name: string, { start, end }: { start: number; end: number }, signal: AbortSignal): Promise<Uint8Array> {
    if (start === end) return new Uint8Array();
    const answer = await this.ended(signal, this.client.getObjectRaw(this.prefix + name, false, start, end));
    const bytes = new Uint8Array(await answer.arrayBuffer());
    if (bytes.length !== end - start) throw new Error(`it gave ${bytes.length} of ${end - start} bytes`);
    return bytes;
  }

  async remove(name: string, signal: AbortSignal): Promise<void> {
    await this.ended(signal, this.client.deleteObject(this.prefix + name));
  }

  async has(name: string, signal: AbortSignal): Promise<boolean> {
    return (await this.ended(signal, this.client.objectExists(this.prefix + name))) === true;
  }

  size(name: string, signal: AbortSignal): Promise<number> {
    return this.ended(signal, this.client.getContentLength(this.prefix + name));
  }

  async *list(signal: AbortSignal): AsyncGenerator<{ name: string; size: number }, void, undefined> {
    let after: string | undefined;
    do {
      const asked = this.client.listObjectsPaged('/', this.prefix, LISTED_AT_ONCE, after);
      const page = await this.ended(signal, asked);
      if (page === null || page === undefined) throw new Error('there is no such bucket');
      for (const { Key, Size } of page.objects ?? []) yield { name: Key.slice(this.prefix.length), size: Number(Size) };
      after = page.nextContinuationToken;
    } while (after !== undefined);
  }

  /** Whoever stops does not wait for an answer. */
  private ended<T>(signal: AbortSignal, work: Promise<T>): Promise<T> {
    return within(this.clock, 2 * REQUEST_MS, signal, (limit) => orAborted(work, limit));
  }
}

/** Errors: `coordinator/no-credentials`. */
async function credentialsOf(
  file: string | null,
  environment: Record<string, string | undefined>,
): Promise<{ accessKeyId: string; secretAccessKey: string }> {
  let accessKeyId = environment.AWS_ACCESS_KEY_ID;
  let secretAccessKey = environment.AWS_SECRET_ACCESS_KEY;
  if (file !== null) {
    const text = await readFile(file, 'utf8').catch((cause: Error) => {
      throw coordinatorErrors('no-credentials', { reason: cause.message }, { cause });
    });
    accessKeyId = /^\s*aws_access_key_id\s*=\s*(\S+)/m.exec(text)?.[1];
    secretAccessKey = /^\s*aws_secret_access_key\s*=\s*(\S+)/m.exec(text)?.[1];
  }
  if (accessKeyId && secretAccessKey) return { accessKeyId, secretAccessKey };
  const reason = file === null ? 'the environment has none' : `${file} has none`;
  throw coordinatorErrors('no-credentials', { reason });
}
