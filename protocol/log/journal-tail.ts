/**
 * Caches the end of this process's journal. Every log partner and the ledger ask for a new entry within moments, and
 * would each read, hash and sign it again. Entries are added only after their fsync, so the cache is never ahead of the
 * disk. Each method returns undefined if the caller has to read the disk.
 */
import { type AccountLogEntry, type AccountLogSegmentKey, formatSegmentKey } from '../account/entry.js';
import type { AccountLogJournalItem } from './account-log.js';
import { type HashChainedLogEntry, type LogSegmentEntryBatch, toHex } from './segment.js';
import type { AccountLogSegmentAuthenticator } from './trust.js';

const ENTRIES_MAX = 2048;
const BYTES_MAX = 2 * 2 ** 20;

type SegmentHeader = Pick<LogSegmentEntryBatch, 'key' | 'lease' | 'base'>;

interface CachedEntry {
  segment: SegmentHeader;
  chained: HashChainedLogEntry;
  /** The signed head, once a batch has ended at this entry. */
  head?: string;
}

const nameOf = (key: AccountLogSegmentKey, seq: number) => `${formatSegmentKey(key)}/${seq}`;

export class JournalTailCache {
  /** The entries at consecutive journal positions, up to `end`. */
  private entries: CachedEntry[] = [];
  private readonly byName = new Map<string, CachedEntry>();
  private bytes = 0;
  private last: { writer: string; position: number } | undefined;

  constructor(private readonly trust: Pick<AccountLogSegmentAuthenticator, 'signHead'>) {}

  /** The journal position of the latest entry. */
  get end(): { writer: string; position: number } | undefined {
    return this.last;
  }

  /** Adds committed entries, the last of which has the given journal position. */
  add({ key, lease, base }: SegmentHeader, added: readonly HashChainedLogEntry[], position: number): void {
    // Commits reach the disk in order, but may be reported out of order. The end must never move back.
    if (this.last?.writer === key.writer && position <= this.last.position) return;
    if (this.last?.writer !== key.writer || this.last.position !== position - added.length) this.clear();
    this.last = { writer: key.writer, position };
    const segment = { key, lease, base };
    for (const chained of added) {
      const cached = { segment, chained };
      this.entries.push(cached);
      this.byName.set(nameOf(key, chained.entry.seq), cached);
      this.bytes += chained.bytes.byteLength;
      while (this.entries.length > ENTRIES_MAX || this.bytes > BYTES_MAX) this.dropOldest();
    }
  }

  /** Drops the entries, and keeps `end`. */
  clear(): void {
    this.entries = [];
    this.byName.clear();
    this.bytes = 0;
  }

  journal(writer: string, position: number, limit: number): AccountLogJournalItem[] | undefined {
    if (this.last?.writer !== writer) return undefined;
    const index = this.entries.length - 1 - (this.last.position - position);
    if (this.entries[index] === undefined) return undefined;
    return this.entries.slice(index, index + limit).map(({ segment, chained }, offset) => ({
      position: position + offset,
      key: segment.key,
      seq: chained.entry.seq,
    }));
  }

  entry(key: AccountLogSegmentKey, seq: number): AccountLogEntry | undefined {
    return this.byName.get(nameOf(key, seq))?.chained.entry;
  }

  /** Returns the signed batch of exactly the entries `from` to `through`, if they fit in `bytesMax`. */
  run(key: AccountLogSegmentKey, from: number, through: number, bytesMax: number): LogSegmentEntryBatch | undefined {
    const last = this.byName.get(nameOf(key, through));
    if (last === undefined || from > through) return undefined;
    const entries: Uint8Array[] = [];
    for (let seq = from, bytesLeft = bytesMax; seq <= through; seq++) {
      const bytes = this.byName.get(nameOf(key, seq))?.chained.bytes;
      if (bytes === undefined || bytes.byteLength > bytesLeft) return undefined;
      bytesLeft -= bytes.byteLength;
      entries.push(bytes);
    }
    last.head ??= this.trust.signHead({ ...key, seq: through, hash: toHex(last.chained.hash) });
    return { ...last.segment, from, entries, head: last.head };
  }

  private dropOldest(): void {
    const { segment, chained } = this.entries.shift() as CachedEntry;
    this.byName.delete(nameOf(segment.key, chained.entry.seq));
    this.bytes -= chained.bytes.byteLength;
  }
}
