/** Reads an object store in S3. Galaxy's local cache is never used, because nothing shows that its files are complete. */
import { describeError } from '../../../protocol/runtime/errors.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import {
  type BucketListingPage,
  type ListedBucketObject,
  type ReadableBucket,
  readBucketListingPage,
  readFromBucket,
} from '../../data/file-sources/source-store.js';
import type { UrlDownloadDeps } from '../../remote/download.js';
import { importFileErrors, UnreadableFileError } from './errors.js';
import {
  addExtraFile,
  type ExtraFileListing,
  type FoundFile,
  type ObjectStoreReader,
  omitExtraFile,
} from './found-file.js';
import { isPlainRelativePath } from './layout.js';

const LIST_CONCURRENCY = 16;
const LIST_MS = 5 * 60_000;

export class BucketStoreReader implements ObjectStoreReader {
  private readonly listings = new Semaphore(LIST_CONCURRENCY);

  constructor(
    private readonly deps: UrlDownloadDeps & { signal: AbortSignal },
    private readonly store: { name: string; bucket: ReadableBucket },
  ) {}

  /** Uses a listing, which unlike a request for the object tells a missing object from a missing bucket or right. */
  async findFile(path: string): Promise<FoundFile | undefined> {
    const object = (await this.list(path)).objects.find(({ key }) => key === path);
    return object && this.describe(object);
  }

  async listFolder(path: string): Promise<ExtraFileListing | undefined> {
    const listing: ExtraFileListing = { files: new Map(), findings: [], problems: [] };
    let after: string | undefined;
    do {
      const page = await this.list(`${path}/`, after);
      for (const object of page.objects) {
        const inner = object.key.slice(path.length + 1);
        // In a URL, `..` would lead to another dataset's object.
        if (!isPlainRelativePath(inner)) omitExtraFile(listing, `The key ${object.key} is not a usable path.`);
        else if (!addExtraFile(listing, inner, this.createFinder(object))) return listing;
      }
      after = page.next;
    } while (after !== undefined);
    return listing.files.size + listing.findings.length > 0 ? listing : undefined;
  }

  /** The first call uses the listing. A further one follows a change, and asks again. */
  private createFinder(listed: ListedBucketObject): () => Promise<FoundFile> {
    let calls = 0;
    return async () => {
      const found = calls++ === 0 ? this.describe(listed) : await this.findFile(listed.key);
      if (found === undefined) throw new UnreadableFileError(`The object ${listed.key} was deleted while it was read.`);
      return found;
    };
  }

  /** A failure stops the import, since otherwise an outage would make every dataset arrive without its file. */
  private list(prefix: string, after?: string): Promise<BucketListingPage> {
    const { clock, signal } = this.deps;
    return this.listings
      .run(() =>
        runWithTimeout(clock, LIST_MS, signal, (limit) =>
          readBucketListingPage(this.deps, this.store.bucket, { prefix, after, recursive: true }, limit),
        ),
      )
      .catch((cause: unknown) => {
        signal.throwIfAborted();
        throw importFileErrors('bucket-away', { store: this.store.name, reason: describeError(cause) }, { cause });
      });
  }

  private describe({ key, size, etag, changedAt }: ListedBucketObject): FoundFile {
    return {
      size,
      version: etag || String(changedAt.getTime()),
      shown: `${key} in the object store ${this.store.name}`,
      read: () => this.read(key),
    };
  }

  private async *read(path: string): AsyncGenerator<Uint8Array> {
    const { signal } = this.deps;
    try {
      yield* readFromBucket(this.deps, { source: this.store.bucket, path }, { bytesMax: Infinity, signal });
    } catch (cause) {
      signal.throwIfAborted();
      throw new UnreadableFileError(describeError(cause), { cause });
    }
  }
}
