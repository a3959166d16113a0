/**
 * This process's journal: its entries across all accounts, in write order, under a random writer id. An id belongs to
 * one process and is retired after a failed write.
 */

import type { AccountLogSegmentKey, AccountLogWriterProcessId } from '../account/entry.js';
import { type Random, randomHex } from '../runtime/random.js';
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';
import { AccountLogJournalTimeIndex } from './journal-marks.js';
import { ACCOUNT_LOG_DB_NAMESPACES, toSortableKey } from './namespaces.js';
import { createJsonPutOp } from './rows.js';

const WRITER_BYTES = 8;
const ATTEMPTS_MAX = 20;

export interface CrossAccountWriteOrderJournalDeps {
  store: Pick<KeyValueStore, 'get'>;
  random: Random;
}

export class CrossAccountWriteOrderJournal {
  private marks = new AccountLogJournalTimeIndex();

  private constructor(
    private readonly deps: CrossAccountWriteOrderJournalDeps,
    private current: AccountLogWriterProcessId,
  ) {}

  static async open(deps: CrossAccountWriteOrderJournalDeps): Promise<CrossAccountWriteOrderJournal> {
    return new CrossAccountWriteOrderJournal(deps, await drawWriter(deps));
  }

  get writer(): AccountLogWriterProcessId {
    return this.current;
  }

  /** Assigns journal positions to entries, and returns the store operations to commit with them. */
  add(entries: readonly (AccountLogSegmentKey & { seq: number })[], applied: number): KeyValueWriteOp[] {
    const { writer } = this;
    let position = this.marks.last;
    const ops = entries.map(({ account, epoch, seq }) =>
      createJsonPutOp(ACCOUNT_LOG_DB_NAMESPACES.journal, `${writer}/${toSortableKey(++position)}`, {
        account,
        epoch,
        seq,
      }),
    );
    this.marks.add(applied, position);
    return [...ops, createWriterJournalPositionOp(writer, position)];
  }

  /** Returns the journal position that covers all writes applied up to the given time. */
  writtenBy(applied: number): { writer: AccountLogWriterProcessId; position: number } {
    return { writer: this.current, position: this.marks.through(applied) };
  }

  /** Clamps the recorded apply times to `now` after the clock was set back. */
  rewind(now: number): void {
    this.marks.rewind(now);
  }

  /** Generates a random writer id that is not yet in the store. */
  drawWriter(): Promise<AccountLogWriterProcessId> {
    return drawWriter(this.deps);
  }

  /** Switches to a new writer id with an empty journal. */
  goOnAs(writer: AccountLogWriterProcessId): void {
    this.current = writer;
    this.marks = new AccountLogJournalTimeIndex();
  }
}

export function createWriterJournalPositionOp(writer: AccountLogWriterProcessId, last: number): KeyValueWriteOp {
  return createJsonPutOp(ACCOUNT_LOG_DB_NAMESPACES.writer, writer, { last });
}

async function drawWriter({ store, random }: CrossAccountWriteOrderJournalDeps): Promise<AccountLogWriterProcessId> {
  for (let attempts = 0; attempts < ATTEMPTS_MAX; attempts++) {
    const writer = randomHex(random, WRITER_BYTES);
    if ((await store.get(ACCOUNT_LOG_DB_NAMESPACES.writer, writer)) === undefined) return writer;
  }
  throw new Error('failed to generate an unused writer id');
}
