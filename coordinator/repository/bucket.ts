/**
 * Stores the repository's files in an S3-compatible bucket. The client is s3mini, which is small, maintained and tested
 * against many servers (the AWS SDK adds over a hundred packages).
 */
import { readFile } from 'node:fs/promises';
import type { S3mini } from 's3mini';
import { type ObjectStorageClient, readFileAsMultipartUploadParts } from '../../protocol/blobs/bucket-storage.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { asError } from '../../protocol/runtime/errors.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';
import { raceWithAbortSignal, runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { coordinatorErrors } from '../errors.js';
import type { CoordinatorOptions } from '../options.js';
import { openS3Credentials } from './s3-credentials.js';
import { createS3Fetch, S3_REQUEST_MS, S3RequestError } from './s3-requests.js';

type BucketOptions = Pick<
  CoordinatorOptions,
  | 'repository.s3.endpoint'
  | 'repository.s3.bucket'
  | 'repository.s3.prefix'
  | 'repository.s3.region'
  | 'repository.s3.credentialsFile'
  | 'repository.s3.profile'
>;

/** Files larger than this use multipart upload. S3 allows at most 10,000 parts. */
const PART_BYTES = 16 * 2 ** 20;
const PARTS_MAX = 9000;
const LIST_PAGE_SIZE = 1000;
const ATTEMPTS_MAX = 3;
/** A multipart upload retries for about a minute, because giving up discards all of its parts. */
const MULTIPART_ATTEMPTS_MAX = 10;
const RETRY_DELAYS = { firstMs: 250, mostMs: 15_000 };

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
  const region = options['repository.s3.region'];
  const credentials = await openS3Credentials(
    { file: options['repository.s3.credentialsFile'], profile: options['repository.s3.profile'] ?? null },
    deps.environment,
  );
  const { S3mini } = await import('s3mini');
  // With empty keys, s3mini leaves the signing to `fetch`.
  const fetch = createS3Fetch({ clock: deps.clock, credentials }, region);
  const client = new S3mini({ accessKeyId: '', secretAccessKey: '', endpoint: where, region, fetch });
  const bucket = new S3Bucket(client, options['repository.s3.prefix'], deps.clock);
  await bucket.assertUsable(where);
  return bucket;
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
      await this.client.listObjectsPaged('/', this.prefix, 1);
    } catch (error) {
      if (error instanceof S3RequestError && error.isPermanent) {
        throw coordinatorErrors('bucket-refused', { bucket: where, reason: error.message }, { cause: error });
      }
    }
  }

  async put(name: string, file: string, size: number, signal: AbortSignal): Promise<void> {
    const key = this.prefix + name;
    if (size <= PART_BYTES) {
      const bytes = await readFile(file);
      await this.retry(signal, () => this.client.putObject(key, bytes));
      return;
    }
    const upload = await this.retry(signal, () => this.client.getMultipartUploadId(key));
    try {
      const parts: { partNumber: number; etag: string }[] = [];
      for await (const bytes of readFileAsMultipartUploadParts(
        file,
        Math.max(PART_BYTES, Math.ceil(size / PARTS_MAX)),
      )) {
        const send = () => this.client.uploadPart(key, upload, bytes, parts.length + 1);
        parts.push(await this.retry(signal, send, MULTIPART_ATTEMPTS_MAX));
      }
      const complete = () => this.client.completeMultipartUpload(key, upload, parts);
      const result: { etag?: string } = await this.retry(signal, complete, MULTIPART_ATTEMPTS_MAX);
      if (!result.etag) throw new Error('the S3 service did not confirm the multipart upload');
    } catch (error) {
      // Abort the upload, because S3 retains and charges for the parts of unfinished uploads.
      await this.client.abortMultipartUpload(key, upload).catch(() => {});
      throw error;
    }
  }

  async read(name: string, { start, end }: { start: number; end: number }, signal: AbortSignal): Promise<Uint8Array> {
    if (start === end) return new Uint8Array();
    const response = await this.retry(signal, () => this.client.getObjectRaw(this.prefix + name, false, start, end));
    const bytes = new Uint8Array(await response.arrayBuffer());
    if (bytes.length !== end - start)
      throw new Error(`the S3 service returned ${bytes.length} of ${end - start} bytes`);
    return bytes;
  }

  async remove(name: string, signal: AbortSignal): Promise<void> {
    await this.retry(signal, () => this.client.deleteObject(this.prefix + name));
  }

  async has(name: string, signal: AbortSignal): Promise<boolean> {
    return (await this.retry(signal, () => this.client.objectExists(this.prefix + name))) === true;
  }

  size(name: string, signal: AbortSignal): Promise<number> {
    return this.retry(signal, () => this.client.getContentLength(this.prefix + name));
  }

  async *list(signal: AbortSignal): AsyncGenerator<{ name: string; size: number }, void, undefined> {
    let after: string | undefined;
    do {
      const request = () => this.client.listObjectsPaged('/', this.prefix, LIST_PAGE_SIZE, after);
      const page = await this.retry(signal, request);
      if (page === null || page === undefined) throw new Error('there is no such bucket');
      for (const { Key, Size } of page.objects ?? []) yield { name: Key.slice(this.prefix.length), size: Number(Size) };
      after = page.nextContinuationToken;
    } while (after !== undefined);
  }

  /** Repeats an S3 call after temporary failures. Rejects as soon as the signal aborts or the timeout expires. */
  private retry<T>(signal: AbortSignal, call: () => Promise<T>, attemptsMax = ATTEMPTS_MAX): Promise<T> {
    return runWithTimeout(this.clock, 2 * S3_REQUEST_MS, signal, async (limit) => {
      for (let attempt = 1; ; attempt += 1) {
        try {
          return await raceWithAbortSignal(call(), limit);
        } catch (error) {
          // s3mini wraps some errors.
          const failure = [error, asError(error).cause].find((one) => one instanceof S3RequestError);
          if (failure === undefined || failure.isPermanent || attempt === attemptsMax) throw failure ?? error;
          await sleep(this.clock, getExponentialDelayMs(attempt - 1, RETRY_DELAYS), limit);
        }
      }
    });
  }
}
