/**
 * A row that names the batch it was written with. After a failed write it tells whether that batch is there: LevelDB
 * brings back what reached its log, whatever it said of the write.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Random, randomHex } from '../random.js';
import { recordsOf } from './leveldb-log.js';

export const MARK = { ns: 'store.batch', key: 'last' } as const;
const LOG = /^\d+\.log$/;

export class BatchMarks {
  private readonly opened: string;
  private count = 0;

  constructor(random: Random) {
    this.opened = randomHex(random, 8);
  }

  next(): string {
    this.count += 1;
    return `${this.opened}-${this.count}.`;
  }
}

/** Whether a store that cannot be opened would bring the batch back: its record is whole in the log. Only looks. */
export function isInLog(folder: string, mark: string): boolean {
  for (const name of readdirSync(folder)) {
    if (!LOG.test(name)) continue;
    for (const record of recordsOf(readFileSync(join(folder, name))))
      if (Buffer.from(record.buffer, record.byteOffset, record.length).includes(mark)) return true;
  }
  return false;
}
