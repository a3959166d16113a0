/**
 * Identifies this node's reference data by content. File hashes are stored with the files' sizes and times, so a file is
 * read once.
 *
 * Nobody waits for a large index to be hashed. Until then it has a local digest, made of this node's id and the files' paths,
 * sizes and times. Only this node can match that digest, so work that carries it never runs with another node's data.
 */

import {
  isProvisional,
  LOCAL_DIGEST,
  nodeTag,
  type Reference,
  UNLISTED_DIGEST,
} from '../../../protocol/account/needs.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { Background } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Store } from '../../../protocol/runtime/store/store.js';
import { Limit } from '../../../protocol/runtime/waiting/limit.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';
import { NODE_NAMESPACE } from '../../namespaces.js';
import { toolErrors } from '../errors.js';
import type { DataTable } from './data-tables.js';
import {
  contentDigest,
  digestOfJson,
  filesOfLine,
  LINE_ENTRIES_MAX,
  type Line,
  type LineFile,
  linesByKey,
  type ReferenceDisk,
  significantFields,
  systemDisk,
  type TableSource,
  tableNamed,
} from './line-files.js';
import { lineId } from './used-lines.js';

export interface ReferenceDataDeps {
  tables: TableSource;
  store: Pick<Store, 'getSync' | 'commit'>;
  disk?: ReferenceDisk | undefined;
  clock: Clock;
  log: Logger;
}

export type ReferenceState = 'present' | 'missing' | 'different' | 'checking' | 'unreadable';

/** The result of the last listing of a key's files. */
interface Listing {
  reference: Reference;
  /** The digest of the lines' text, which shows that the table was edited. */
  text: string;
  local: string;
  content: string | undefined;
  unhashed: LineFile[];
  /** Monotonic. */
  staleAt: number;
}

/** A request waits for the hashes of at most this many bytes, and at most this long. */
const SMALL_BYTES = 256 * 1024 ** 2;
const HASH_WAIT_MS = 2000;
const LIST_WAIT_MS = 20_000;
/** Files that do not match a need are listed again after this time, because somebody may have replaced them. */
const RELIST_MS = 3000;
const RELIST_MS_PER_FILE = 20;
const RETRY_MS = 60_000;

const stampOf = ({ size, mtimeMs, ctimeMs }: LineFile) => `${size} ${mtimeMs} ${ctimeMs} `;
const bytesOf = (files: readonly LineFile[]) => files.reduce((sum, { size }) => sum + size, 0);

export class ReferenceData {
  /** The `nodeTag` of this node. */
  readonly node: string;
  readonly changes = new Listeners();
  /** How many local digests of accepted work are still being replaced. No other node can run that work yet. */
  digestsLeft = 0;
  private readonly listings = new Map<string, Listing>();
  private readonly listing = new Map<string, Promise<void>>();
  private readonly hashing = new Map<string, Promise<void>>();
  private readonly failedAt = new Map<string, number>();
  /** Small files have their own lane, so that they do not wait behind an index. */
  private readonly lanes = { small: new Limit(1), large: new Limit(1) };
  private readonly background: Background;
  private readonly disk: ReferenceDisk;

  constructor(
    private readonly deps: ReferenceDataDeps,
    private readonly options: { peerId: string },
  ) {
    this.background = new Background(deps);
    this.node = nodeTag(options.peerId);
    this.disk = deps.disk ?? systemDisk;
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Answers from the last listing, and starts the listing or hashing that a better answer needs. */
  stateOf(reference: Reference): ReferenceState {
    const { digest } = reference;
    if (this.linesOf(reference) === undefined) return 'missing';
    if (digest === undefined) return 'present';
    const known = this.current(reference);
    if (digest === known?.content || digest === known?.local) return 'present';
    if (this.hasFailed(reference)) return 'unreadable';
    if (known === undefined || this.deps.clock.monotonic() > known.staleAt) void this.list(reference);
    if (known === undefined) return 'checking';
    if (known.unhashed.length === 0 || digest.startsWith(LOCAL_DIGEST)) return 'different';
    void this.hash(reference);
    return 'checking';
  }

  /** Lists the files now, so that `stateOf` is up to date. A disk that does not respond leaves the data unknown. */
  async verify(reference: Reference): Promise<void> {
    if (!(await this.endsWithin(this.list(reference), LIST_WAIT_MS))) this.listings.delete(lineId(reference));
  }

  /**
   * Returns those of the lines that exist, with the digests to record for new work: that of the content if it is known soon, and
   * otherwise the local one. Errors: `toolbox/reference-unreadable`.
   */
  pin(lines: readonly Reference[]): Promise<Reference[]> {
    return Promise.all(lines.filter((line) => this.linesOf(line)).map((line) => this.identify(line)));
  }

  private async identify(reference: Reference): Promise<Reference> {
    await this.verify(reference);
    const unhashed = this.current(reference)?.unhashed ?? [];
    if (unhashed.length > 0) {
      const hashed = this.hash(reference);
      if (bytesOf(unhashed) <= SMALL_BYTES) await this.endsWithin(hashed, HASH_WAIT_MS);
    }
    const known = this.current(reference);
    const { table, key } = reference;
    if (known === undefined) throw toolErrors('reference-unreadable', { table, key });
    return { table, key, digest: known.content ?? known.local };
  }

  /** The content digest, however long the hashing takes. Undefined if the line is missing, unreadable or too large to list. */
  async digestOf(reference: Reference): Promise<string | undefined> {
    await this.verify(reference);
    await this.hash(reference);
    return this.current(reference)?.content;
  }

  /** Replaces a local digest of this node by the content digest of the same files. Returns any other reference itself. */
  async complete<T extends Reference>(reference: T, signal: AbortSignal): Promise<T> {
    if (!isProvisional(reference)) return reference;
    const matching = () => (this.current(reference)?.local === reference.digest ? this.current(reference) : undefined);
    this.digestsLeft += 1;
    try {
      await this.endsWithin(this.list(reference), LIST_WAIT_MS, signal);
      if (matching()) await this.endsWithin(this.hash(reference), undefined, signal);
    } finally {
      this.digestsLeft -= 1;
    }
    const digest = matching()?.content;
    return digest === undefined ? reference : { ...reference, digest };
  }

  /** The content digest for a local digest of this node. If it is not known yet, this starts the listing or hashing. */
  contentFor(reference: Reference): string | undefined {
    if (this.stateOf(reference) !== 'present') return undefined;
    void this.hash(reference);
    return this.current(reference)?.content;
  }

  /** Identifies a line that nobody has asked for, if that reads at most `bytesMax`. Returns the bytes that it read. */
  async survey(reference: Reference, bytesMax: number): Promise<number> {
    if (this.current(reference) !== undefined || this.hasFailed(reference)) return 0;
    await this.verify(reference);
    const bytes = bytesOf(this.current(reference)?.unhashed ?? []);
    if (bytes > bytesMax) return 0;
    await this.hash(reference);
    return bytes;
  }

  /** Every digest that this node is known to match. */
  identified(): Reference[] {
    const found: Reference[] = [];
    const tables = new Map<string, DataTable | undefined>();
    for (const [id, { reference, text, local, content }] of this.listings) {
      const table = tables.get(reference.table) ?? tableNamed(this.deps.tables, reference.table);
      tables.set(reference.table, table);
      if (text !== digestOfJson((table && linesByKey(table).get(reference.key)) ?? [])) this.listings.delete(id);
      else for (const digest of content ? [content, local] : [local]) found.push({ ...reference, digest });
    }
    return found;
  }

  private linesOf({ table: name, key }: Reference): { table: DataTable; lines: readonly Line[] } | undefined {
    const table = tableNamed(this.deps.tables, name);
    const lines = table && linesByKey(table).get(key);
    return lines && { table, lines };
  }

  private current(reference: Reference): Listing | undefined {
    const known = this.listings.get(lineId(reference));
    return known && known.text === digestOfJson(this.linesOf(reference)?.lines ?? []) ? known : undefined;
  }

  private hasFailed(reference: Reference): boolean {
    const failedAt = this.failedAt.get(lineId(reference));
    return failedAt !== undefined && this.deps.clock.monotonic() - failedAt < RETRY_MS;
  }

  private list(reference: Reference): Promise<void> {
    const id = lineId(reference);
    return this.shared(this.listing, reference, async () => {
      const before = this.listings.get(id);
      let after: Listing | undefined;
      try {
        after = await this.read(reference);
      } finally {
        if (after) this.listings.set(id, after);
        else this.listings.delete(id);
      }
      if (before?.local !== after?.local || before?.content !== after?.content) this.changes.tell();
    });
  }

  private async read(reference: Reference): Promise<Listing | undefined> {
    const found = this.linesOf(reference);
    if (found === undefined) return undefined;
    const { table, lines } = found;
    const listed: { line: Line; files: LineFile[] }[] = [];
    for (const line of lines) {
      const files = await filesOfLine(table, line, this.disk);
      if (files) listed.push({ line, files });
    }
    const isComplete = listed.length === lines.length;
    const files = isComplete ? listed.flatMap((one) => one.files) : [];
    const hashes = new Map(files.map((file) => [file, this.storedHash(file)]));
    const unhashed = files.filter((file) => hashes.get(file) === undefined);
    const fields = lines.map((line) => significantFields(table, line));
    const stamps = files.map(({ path, size, mtimeMs }) => [path, size, mtimeMs]);
    const local = digestOfJson([this.options.peerId, fields, stamps]);
    return {
      reference: { table: reference.table, key: reference.key },
      text: digestOfJson(lines),
      local: isComplete ? `${LOCAL_DIGEST}${local}@${this.node}` : UNLISTED_DIGEST + local,
      content:
        isComplete && unhashed.length === 0 ? contentDigest(table, listed, (file) => hashes.get(file)) : undefined,
      unhashed,
      staleAt:
        this.deps.clock.monotonic() + RELIST_MS + RELIST_MS_PER_FILE * (isComplete ? files.length : LINE_ENTRIES_MAX),
    };
  }

  private storedHash(file: LineFile): string | undefined {
    const stored = Buffer.from(this.deps.store.getSync(NODE_NAMESPACE.referenceHashes, file.path) ?? []).toString();
    return stored.startsWith(stampOf(file)) ? stored.slice(stampOf(file).length) : undefined;
  }

  private async hash(reference: Reference): Promise<void> {
    const files = this.current(reference)?.unhashed ?? [];
    if (files.length === 0 || this.hasFailed(reference)) return;
    await this.shared(this.hashing, reference, async (signal) => {
      const lane = bytesOf(files) <= SMALL_BYTES ? this.lanes.small : this.lanes.large;
      for (const file of files) {
        await lane.run(async () => {
          signal.throwIfAborted();
          if (this.storedHash(file) !== undefined) return;
          // A file that changes while it is read gets new times, so this hash is then never used.
          const value = stampOf(file) + (await this.disk.hash(file.path, signal));
          await this.deps.store.commit([{ ns: NODE_NAMESPACE.referenceHashes, key: file.path, value }]);
        });
      }
      await this.list(reference);
    });
  }

  /** Runs `work` once for all concurrent callers. The promise never rejects: a failure makes the data unreadable for a while. */
  private shared(
    running: Map<string, Promise<void>>,
    reference: Reference,
    work: (signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    const id = lineId(reference);
    if (!running.has(id)) {
      this.background.run('identifying reference data', (signal) => {
        const done = work(signal)
          .catch((err: unknown) => {
            this.failedAt.set(id, this.deps.clock.monotonic());
            if (!signal.aborted) this.deps.log.warn({ ...reference, err }, 'reference data could not be read');
          })
          .finally(() => running.delete(id));
        running.set(id, done);
        return done;
      });
    }
    return running.get(id) ?? Promise.resolve();
  }

  private async endsWithin(
    work: Promise<void>,
    ms: number | undefined,
    signal = this.background.signal,
  ): Promise<boolean> {
    const wakeup = new Wakeup(this.deps.clock);
    let hasEnded = false;
    void work.then(() => {
      hasEnded = true;
      wakeup.wake();
    });
    await wakeup.wait(signal, ms);
    return hasEnded;
  }
}
