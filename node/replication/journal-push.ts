/**
 * The next stretch of a journal as one push: of each segment that it touches what it needs, and as many positions as that covers.
 *
 * The segments are read side by side. Each read takes some turns of the event loop, and a turn is long on a node that serves
 * hundreds of users at once: one after the other, a single push took longer than their rush, and nothing of it was safe.
 */
import type { AccountLog, JournalItem, SegmentRun } from '../../protocol/log/account-log.js';
import { type SegmentKey, segmentKeyText } from '../../protocol/log/entry.js';
import { RUNS_MAX } from '../../protocol/log/exchange.js';
import { LIMITS } from '../../protocol/wire/limits.js';
import type { LogPush } from './holders.js';

const ITEMS_PER_PUSH = 2048;
/** Counts entries and what goes with each run; base64 makes a third more of it. */
const BYTES_PER_PUSH = LIMITS.log.messageBytesMax / 2;
/** Entries differ in size, and most stretches fit whole. So a segment is first allowed this many times its share. */
const GENEROUS = 4;
/** When that does not fit, half of the room is left for leases, heads, and entries that are larger than a share. */
const SPARING = 0.5;

interface Stretch {
  key: SegmentKey;
  from: number;
  through: number;
}

export async function nextPush(
  log: Pick<AccountLog, 'journal' | 'read'>,
  writer: string,
  after: number,
): Promise<LogPush | undefined> {
  const items = await log.journal(writer, after + 1, ITEMS_PER_PUSH);
  const stretches = stretchesOf(items);
  const entries = stretches.reduce((sum, { from, through }) => sum + through - from + 1, 0);
  // Room is shared out among the segments, or two busy accounts would take turns at one entry a push.
  const read = (times: number) =>
    Promise.all(
      stretches.map(({ key, from, through }) => {
        const share = (times * BYTES_PER_PUSH * (through - from + 1)) / entries;
        return log.read(key, from, Math.ceil(Math.min(share, SPARING * BYTES_PER_PUSH)), through);
      }),
    );
  let runs = fitting(await read(GENEROUS));
  if (runs.length < stretches.length) runs = fitting(await read(SPARING));
  const covered = new Map(runs.map(({ key, from, entries }) => [segmentKeyText(key), from + entries.length - 1]));
  let through = after;
  for (const { key, seq, position } of items) {
    if ((covered.get(segmentKeyText(key)) ?? 0) < seq) break;
    through = position;
  }
  if (through === after) return undefined;
  // What lies behind the first gap would be sent for nothing.
  const needed = new Set(items.filter(({ position }) => position <= through).map(({ key }) => segmentKeyText(key)));
  return { writer, after, through, runs: runs.filter(({ key }) => needed.has(segmentKeyText(key))) };
}

/** In the order in which they begin, and no more than a push takes. */
function stretchesOf(items: readonly JournalItem[]): Stretch[] {
  const stretches = new Map<string, Stretch>();
  for (const { key, seq } of items) {
    const name = segmentKeyText(key);
    const before = stretches.get(name);
    if (before !== undefined) before.through = seq;
    else if (stretches.size < RUNS_MAX) stretches.set(name, { key, from: seq, through: seq });
    else break;
  }
  return [...stretches.values()];
}

/** The first one goes whatever it weighs; one entry and what belongs to it fit a message. */
function fitting(runs: readonly (SegmentRun | undefined)[]): SegmentRun[] {
  const taken: SegmentRun[] = [];
  let room = BYTES_PER_PUSH;
  for (const run of runs) {
    if (run === undefined || run.entries.length === 0) break;
    room -= bytesOf(run);
    if (taken.length > 0 && room < 0) break;
    taken.push(run);
  }
  return taken;
}

/** As it travels, before base64. */
function bytesOf({ lease, base, head, entries }: SegmentRun): number {
  const around = lease.length + head.length + JSON.stringify(base).length + 200;
  return entries.reduce((sum, entry) => sum + entry.byteLength, around);
}
