/**
 * Stores the repository's files in an S3-compatible bucket. The client is s3mini, which is small, maintained and tested
 * against many servers (the AWS SDK adds over a hundred packages; aws4fetch only signs).
 * Credentials come from the environment or from an AWS-style file, and never appear in options or logs.
 */
import { readFile } from 'node:fs/promises';
import type { S3mini } from 's3mini';
import { type ObjectStorageClient, readFileAsMultipartUploadParts } from '../../protocol/blobs/bucket-storage.js';
import { type Clock, startDeadline } from '../../protocol/runtime/clock.js';
import { raceWithAbortSignal, runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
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

/** Files larger than this use multipart upload. S3 allows at most 10,000 parts. */
const PART_BYTES = 16 * 2 ** 20;
const PARTS_MAX = 9000;
/** Timeout of one request, enough for one part at 150 kB/s. */
const REQUEST_MS = 120_000;
const LIST_PAGE_SIZE = 1000;
/** HTTP statuses that indicate a configuration error, which a retry cannot fix. */
const PERMANENT_STATUSES = [301, 400, 401, 403, 404];

/**
 * Connects to the configured bucket, or returns undefined if there is none.
 * @throws `coordinator/bucket-refused`
 */
export async function openBucket(
  options: BucketOptions,
  deps: { clock: Clock; environment: Record<string, string | undefined> },
): Promise<ObjectStorageClient | undefined> {
  const endpoint = options['repository.s3.endpoint'];
  if (endpoint === null) return undefined;
  const where = `${endpoint.replace(/\/+$/, '')}/${options['repository.s3.bucket']}`;
  const credentials = await readCredentials(options['repository.s3.credentialsFile'], deps.environment);
  const { S3mini } = await import('s3mini');
  const client = new S3mini({
    ...credentials,
    endpoint: where,
    region: options['repository.s3.region'],
    // s3mini accepts no abort signal, so wrap `fetch` with a timeout. Requests and responses are small enough to
    // buffer.
    fetch: async (url, init) => {
      const limit = startDeadline(deps.clock, REQUEST_MS);
      try {
        const response = await fetch(url, { ...init, signal: limit.signal });
        // Read the body now, so that the timeout covers it too.
        const body = await response.arrayBuffer();
        const { status, statusText, headers } = response;
        // Skip the check for range reads, because a user's file may itself look like an S3 error document.
        if (response.ok && !new Headers(init?.headers).has('range')) assertNoError(body);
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

/**
 * Throws if a 200 response contains an S3 error. S3 sends the status before long operations finish, and s3mini does not
 * check the body.
 */
function assertNoError(body: ArrayBuffer): void {
  const text = Buffer.from(body).toString('utf8').trimStart();
  if (!/^(?:<\?xml[^>]*>\s*)?<Error[\s>]/.test(text)) return;
  throw new Error(`the S3 service returned the error ${/<Code>([\w.]{1,64})<\/Code>/.exec(text)?.[1] ?? 'Unknown'}`);
}

class S3Bucket implements ObjectStorageClient {
  constructor(
    private readonly client: S3mini,
    private readonly prefix: string,
    private readonly clock: Clock,
  ) {}

  /** Throws if the bucket is misconfigured. Other failures are ignored, since they may be temporary. */
  async assertUsable(where: string): Promise<void> {
    try {
      const page = await this.client.listObjectsPaged('/', this.prefix, 1);
      if (page === null || page === undefined)
        throw Object.assign(new Error('there is no such bucket'), { status: 404 });
    } catch (error) {
      const { status, message } = error as { status?: number; message: string };
      if (status !== undefined && PERMANENT_STATUSES.includes(status)) {
        throw coordinatorErrors('bucket-refused', { bucket: where, reason: message }, { cause: error });
      }
    }
  }

  async put(name: string, file: string, size: number, signal: AbortSignal): Promise<void> {
    const key = this.prefix + name;
    if (size <= PART_BYTES) {
      const bytes = await readFile(file);
      await this.abortable(signal, this.client.putObject(key, bytes));
      return;
    }
    const upload = await this.abortable(signal, this.client.getMultipartUploadId(key));
    try {
      const parts: { partNumber: number; etag: string }[] = [];
      for await (const bytes of readFileAsMultipartUploadParts(
        file,
        Math.max(PART_BYTES, Math.ceil(size / PARTS_MAX)),
      )) {
        parts.push(await this.abortable(signal, this.client.uploadPart(key, upload, bytes, parts.length + 1)));
      }
      const result: { etag?: string } = await this.abortable(
        signal,
        this.client.completeMultipartUpload(key, upload, parts),
      );
      if (!result.etag) throw new Error('the S3 service did not confirm the multipart upload');
    } catch (error) {
      // Abort the upload, because S3 retains and charges for the parts of unfinished uploads.
      await this.client.abortMultipartUpload(key, upload).catch(() => {});
      throw error;
    }
  }

  async read(name: string, { start, end }: { start: number; end: number }, signal: AbortSignal): Promise<Uint8Array> {
    if (start === end) return new Uint8Array();
    const response = await this.abortable(signal, this.client.getObjectRaw(this.prefix + name, false, start, end));
    const bytes = new Uint8Array(await response.arrayBuffer());
    if (bytes.length !== end - start)
      throw new Error(`the S3 service returned ${bytes.length} of ${end - start} bytes`);
    return bytes;
  }

  async remove(name: string, signal: AbortSignal): Promise<void> {
    await this.abortable(signal, this.client.deleteObject(this.prefix + name));
  }

  async has(name: string, signal: AbortSignal): Promise<boolean> {
    return (await this.abortable(signal, this.client.objectExists(this.prefix + name))) === true;
  }

  size(name: string, signal: AbortSignal): Promise<number> {
    return this.abortable(signal, this.client.getContentLength(this.prefix + name));
  }

  async *list(signal: AbortSignal): AsyncGenerator<{ name: string; size: number }, void, undefined> {
    let after: string | undefined;
    do {
      const request = this.client.listObjectsPaged('/', this.prefix, LIST_PAGE_SIZE, after);
      const page = await this.abortable(signal, request);
      if (page === null || page === undefined) throw new Error('there is no such bucket');
      for (const { Key, Size } of page.objects ?? []) yield { name: Key.slice(this.prefix.length), size: Number(Size) };
      after = page.nextContinuationToken;
    } while (after !== undefined);
  }

  /** Awaits an S3 call, but rejects as soon as the signal aborts or the timeout expires. */
  private abortable<T>(signal: AbortSignal, work: Promise<T>): Promise<T> {
    return runWithTimeout(this.clock, 2 * REQUEST_MS, signal, (limit) => raceWithAbortSignal(work, limit));
  }
}

/**
 * Reads the S3 credentials from the file, or else from the environment.
 * @throws `coordinator/no-credentials`
 */
async function readCredentials(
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
  const reason = file === null ? 'they are not set in the environment' : `${file} does not contain them`;
  throw coordinatorErrors('no-credentials', { reason });
}
