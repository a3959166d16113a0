/**
 * A marker row that identifies the last written batch. After a failed write it shows whether the batch was persisted,
 * since LevelDB recovers whatever reached its log even if it reported an error.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { systemClock } from '../clock.js';
import { type Random, randomHex } from '../random.js';
import { readLevelDbLogRecords } from './leveldb-log.js';

export const LAST_WRITE_BATCH_MARKER_KEY = { ns: 'store.batch', key: 'last' } as const;
const LOG = /^\d+\.log$/;

export class DatabaseBatchMarkerGenerator {
  private readonly opened: string;
  private count = 0;

  constructor(random: Random) {
    this.opened = randomHex(random, 8);
  }

  next(): string {
    this.count += 1;
    // A virtual machine that returns to a snapshot repeats its counts, which the change journal must not confuse.
    return `${this.opened}-${this.count}.${systemClock.now().toString(36)}`;
  }
}

/** Whether a release before 0.5.0 wrote this marker, which then has no time. */
export function isMarkerBefore050(mark: string): boolean {
  return mark.endsWith('.');
}

/**
 * Whether the batch with this marker is complete in LevelDB's write-ahead log, and so would be recovered. Read-only.
 */
export function isBatchInWriteAheadLog(folder: string, mark: string): boolean {
  for (const name of readdirSync(folder)) {
    if (!LOG.test(name)) continue;
    for (const record of readLevelDbLogRecords(readFileSync(join(folder, name))))
      if (Buffer.from(record.buffer, record.byteOffset, record.length).includes(mark)) return true;
  }
  return false;
}
