/**
 * The change journal lists the keys of each batch, in that batch, so that a backup can read only the changed rows.
 *
 * Each entry names the batch markers (batch-mark.ts) before and after it, and a reader accepts only an unbroken chain
 * from its last backup to the present. Anything else, such as trimmed entries, writes by an earlier version or a folder
 * that was put back, therefore leads to a full backup. See docs/design/decisions/130-incremental-encrypted-backups.md.
 *
 * Stored in `store.changes`: position → JSON. A position is the total length of all entries so far.
 */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import { LAST_WRITE_BATCH_MARKER_KEY } from './batch-mark.js';
import { DATABASE_KEY_NAMESPACE_SEPARATOR, type LevelDatabase, type LevelDbBatchOperation } from './level-db.js';

export const CHANGE_JOURNAL_NAMESPACE = 'store.changes';
/** This file is beside the store's folder. Its `journalFrom` is the oldest position that a backup needs. */
export const LAST_BACKUP_FILE = 'last-backup.json';

/** Limits the journal if backups stop. It holds the keys of about 100,000 jobs. */
const JOURNAL_BYTES_MAX = 256 * 2 ** 20;
const TRIM_STEP_BYTES = 2 ** 20;
const TRIMMED_PER_BATCH_MAX = 1000;
/** Repeated keys are merged within groups of this size, which limits a reader's memory. */
const GROUP_KEYS_MAX = 50_000;
const PAGE_KEYS_MAX = 500;

const PREFIX = CHANGE_JOURNAL_NAMESPACE + DATABASE_KEY_NAMESPACE_SEPARATOR;
const END = `${PREFIX}~`;
const MARKER = LAST_WRITE_BATCH_MARKER_KEY.ns + DATABASE_KEY_NAMESPACE_SEPARATOR + LAST_WRITE_BATCH_MARKER_KEY.key;
const keyAt = (position: number) => PREFIX + String(position).padStart(16, '0');

const positionSchema = z.number().int().nonnegative();
const entrySchema = z.object({ from: z.string(), to: z.string(), keys: z.array(z.string()) });
/** Identifies one state of a store. */
export const storeCursorSchema = z.object({ position: positionSchema, mark: z.string().max(128) });
export type StoreCursor = z.output<typeof storeCursorSchema>;

/** A row's key, with its namespace, and its present value. The value is undefined if the row was deleted. */
export type RawRowChange = readonly [key: Uint8Array, value: Uint8Array | undefined];
type LevelSnapshot = ReturnType<LevelDatabase['snapshot']>;

export class ChangeJournal {
  private neededFrom: number | undefined;
  private isClearing = false;
  private isEmpty = false;
  /** The store's state, and the last trimmed key. Undefined if it has to be read, as after a failed write. */
  private state: (StoreCursor & { trimmed: string; floor: number }) | undefined;

  constructor(private readonly folder: string) {
    this.neededFrom = readNeededPosition(folder);
  }

  get isActive(): boolean {
    return this.neededFrom !== undefined || this.isClearing;
  }

  /** Starts recording if necessary, and releases the entries that all backups have read. */
  prepareForBackup(): void {
    this.neededFrom = readNeededPosition(this.folder) ?? Number.POSITIVE_INFINITY;
  }

  /** Deletes all entries, because keys can be personal data. `commit` must write a batch, which breaks the chain. */
  async clear(commit: () => Promise<void>): Promise<void> {
    this.isClearing = true;
    try {
      this.isEmpty = false;
      while (!this.isEmpty) await commit();
    } finally {
      this.isClearing = false;
      this.state = undefined;
    }
  }

  /** Adds the journal's operations to a batch. Call the result once the batch is saved. Batches must not overlap. */
  async extend(db: LevelDatabase, batch: LevelDbBatchOperation[], mark: string): Promise<() => void> {
    const { isClearing } = this;
    const state = this.state ?? (await this.load(db));
    this.state = undefined;
    // Positions start again in an empty journal, so the recorded one can be ahead.
    if (this.neededFrom !== undefined) this.neededFrom = Math.min(this.neededFrom, state.position);
    const excess = state.position - (state.position % TRIM_STEP_BYTES) - JOURNAL_BYTES_MAX;
    state.floor = Math.max(state.floor, this.neededFrom ?? 0, excess);
    if (!isClearing) {
      const value = JSON.stringify({ from: state.mark, to: mark, keys: batch.map(({ key }) => key) });
      state.position += value.length;
      batch.push({ type: 'put', key: keyAt(state.position), value });
    }
    const end = isClearing ? END : keyAt(state.floor);
    if (state.trimmed < end) {
      const keys = await db.keys({ gte: state.trimmed, lt: end, limit: TRIMMED_PER_BATCH_MAX }).all();
      for (const key of keys) batch.push({ type: 'del', key });
      state.trimmed = keys[TRIMMED_PER_BATCH_MAX - 1] ?? end;
    }
    return () => {
      this.isEmpty = state.trimmed === END;
      if (!this.isEmpty) this.state = { ...state, mark };
    };
  }

  private async load(db: LevelDatabase) {
    const { lastEntry, ...cursor } = await readJournalEnd(db, undefined);
    // Entries before a gap are useless, and an earlier version that erased an account has left its keys in them.
    return { ...cursor, trimmed: PREFIX, floor: lastEntry?.to === cursor.mark ? 0 : cursor.position + 1 };
  }
}

export async function readJournalEnd(db: LevelDatabase, snapshot: LevelSnapshot | undefined) {
  const [last] = await db.iterator({ gt: PREFIX, lt: END, reverse: true, limit: 1, snapshot }).all();
  return {
    position: Number(last?.[0].slice(PREFIX.length) ?? 0),
    mark: Buffer.from((await db.get(MARKER, { snapshot })) ?? []).toString(),
    lastEntry: last && parseEntry(last[1]),
  };
}

/**
 * Yields pages of the rows that changed after `since`. A row may appear more than once.
 * @returns whether these were all changes
 */
export async function* readJournalChanges(
  db: LevelDatabase,
  snapshot: LevelSnapshot,
  since: StoreCursor,
): AsyncGenerator<RawRowChange[], boolean> {
  const group = new Set<string>();
  async function* readGroup() {
    const keys = [...group].sort();
    group.clear();
    for (let at = 0; at < keys.length; at += PAGE_KEYS_MAX) {
      const page = keys.slice(at, at + PAGE_KEYS_MAX);
      const values = await db.getMany(page, { snapshot });
      yield page.map((key, index): RawRowChange => [Buffer.from(key), values[index]]);
    }
  }
  let { mark } = since;
  for await (const value of db.values({ gt: keyAt(since.position), lt: END, snapshot })) {
    const entry = parseEntry(value);
    if (entry?.from !== mark) return false;
    mark = entry.to;
    for (const key of entry.keys) group.add(key);
    if (group.size >= GROUP_KEYS_MAX) yield* readGroup();
  }
  if (mark === '' || mark !== (await readJournalEnd(db, snapshot)).mark) return false;
  yield* readGroup();
  return true;
}

function parseEntry(value: Uint8Array): z.output<typeof entrySchema> | undefined {
  try {
    return entrySchema.parse(JSON.parse(Buffer.from(value).toString()));
  } catch {
    return undefined;
  }
}

function readNeededPosition(storeFolder: string): number | undefined {
  try {
    const record: unknown = JSON.parse(readFileSync(join(dirname(storeFolder), LAST_BACKUP_FILE), 'utf8'));
    return z.object({ journalFrom: positionSchema }).parse(record).journalFrom;
  } catch {
    return undefined;
  }
}
