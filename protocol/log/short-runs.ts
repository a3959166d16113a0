/**
 * A run is checked and folded in one turn, because only its end is signed: a holder that stored a part of it could not pass that
 * part on. So whoever sends entries cuts them into short runs, each with a head of its own, and sends those together.
 */
import { LIMITS } from '../wire/limits.js';
import type { AccountLog } from './account-log.js';
import type { SegmentRun } from './segment.js';

/** Checking and folding so much takes some 20 ms. */
const SHORT_ENTRIES = 128;
const SHORT_BYTES = 64 * 1024;
export const RUNS_MAX = 512;
/** Each run repeats lease and base. A message has this much room beside what its entries may take. */
const REPEATED_BYTES_MAX = LIMITS.log.messageBytesMax / 8;

/** What goes with the entries of a run. */
export function bytesAround({ lease, base, head }: SegmentRun): number {
  return lease.length + head.length + JSON.stringify(base).length + 200;
}

/** The same entries in the same order. What another node wrote is cut only where a signed head is kept. */
export async function shortRuns(log: Pick<AccountLog, 'read'>, runs: readonly SegmentRun[]): Promise<SegmentRun[]> {
  const short: SegmentRun[] = [];
  let cutsLeft = RUNS_MAX - runs.length;
  let bytesLeft = REPEATED_BYTES_MAX;
  for (const whole of runs) {
    let rest = whole;
    while (!isShort(rest) && cutsLeft > 0 && bytesLeft >= bytesAround(rest)) {
      const part = await log.read(rest.key, rest.from, SHORT_BYTES, rest.from + SHORT_ENTRIES - 1);
      const length = part?.entries.length ?? 0;
      if (part === undefined || length === 0 || length >= rest.entries.length) break;
      short.push(part);
      cutsLeft -= 1;
      bytesLeft -= bytesAround(part);
      rest = { ...rest, from: rest.from + length, entries: rest.entries.slice(length) };
    }
    short.push(rest);
  }
  return short;
}

function isShort({ entries }: SegmentRun): boolean {
  return entries.length <= SHORT_ENTRIES && entries.reduce((sum, one) => sum + one.byteLength, 0) <= SHORT_BYTES;
}
