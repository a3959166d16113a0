/**
 * The journal of this process: what it writes, over all accounts, in the order in which it does, under a random writer id. An
 * id is used by one process, and by none any more after a write failed.
 */

import type { SegmentKey, WriterId } from '../account/entry.js';
import { type Random, randomHex } from '../runtime/random.js';
import type { Store, StoreOp } from '../runtime/store/store.js';
import { JournalMarks } from './journal-marks.js';
import { LOG_NAMESPACE, numberKey } from './namespaces.js';
import { putJson } from './rows.js';

const WRITER_BYTES = 8;
const TRIES_MAX = 20;

export interface OwnJournalDeps {
  store: Pick<Store, 'get'>;
  random: Random;
}

export class OwnJournal {
  private marks = new JournalMarks();

  private constructor(
    private readonly deps: OwnJournalDeps,
    private current: WriterId,
  ) {}

  static async open(deps: OwnJournalDeps): Promise<OwnJournal> {
    return new OwnJournal(deps, await drawWriter(deps));
  }

  get writer(): WriterId {
    return this.current;
  }

  /** What to write with entries that are applied at this time. */
  add(entries: readonly (SegmentKey & { seq: number })[], applied: number): StoreOp[] {
    const { writer } = this;
    let position = this.marks.last;
    const ops = entries.map(({ account, epoch, seq }) =>
      putJson(LOG_NAMESPACE.journal, `${writer}/${numberKey(++position)}`, { account, epoch, seq }),
    );
    this.marks.add(applied, position);
    return [...ops, journalEnd(writer, position)];
  }

  /** See AccountLog.writtenBy. */
  writtenBy(applied: number): { writer: WriterId; position: number } {
    return { writer: this.current, position: this.marks.through(applied) };
  }

  /** See JournalMarks.rewind. */
  rewind(now: number): void {
    this.marks.rewind(now);
  }

  /** An id that nobody here has used. */
  drawWriter(): Promise<WriterId> {
    return drawWriter(this.deps);
  }

  /** From now on, with an empty journal. */
  goOnAs(writer: WriterId): void {
    this.current = writer;
    this.marks = new JournalMarks();
  }
}

export function journalEnd(writer: WriterId, last: number): StoreOp {
  return putJson(LOG_NAMESPACE.writer, writer, { last });
}

async function drawWriter({ store, random }: OwnJournalDeps): Promise<WriterId> {
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const writer = randomHex(random, WRITER_BYTES);
    if ((await store.get(LOG_NAMESPACE.writer, writer)) === undefined) return writer;
  }
  throw new Error('the source of randomness repeats itself');
}
