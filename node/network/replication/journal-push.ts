/**
 * The next stretch of a journal as one push: of each segment that it touches what it needs, and as many positions as that covers.
 *
 * The segments are read side by side. Each read takes some turns of the event loop, and a turn is long on a node that serves
 * hundreds of users at once: one after the other, a single push took longer than their rush, and nothing of it was safe.
 */

import { type SegmentKey, segmentKeyText } from '../../../protocol/account/entry.js';
import type { AccountLog, JournalItem } from '../../../protocol/log/account-log.js';
import type { SegmentRun } from '../../../protocol/log/segment.js';
import { bytesAround, RUNS_MAX } from '../../../protocol/log/short-runs.js';
import { LIMITS } from '../../../protocol/wire/limits.js';
import type { LogPush } from './holders.js';

const ITEMS_PER_PUSH = 2048;
/** Counts entries and what goes with each run; base64 makes a third more of it. */
const BYTES_PER_PUSH = LIMITS.log.messageBytesMax / 2;
/** Entries differ in size, so the first reading allows a segment some times its share, and two of the largest entries. */
const SHARES_READ = 4;
const READ_BYTES_MIN = 128 * 1024;

interface Stretch {
  key: SegmentKey;
  from: number;
  through: number;
}

/** `width`: the share of a full push that the line is trusted with, above 0 and at most 1. */
export async function nextPush(
  log: Pick<AccountLog, 'journal' | 'read'>,
  writer: string,
  after: number,
  width = 1,
): Promise<LogPush | undefined> {
  const room = Math.ceil(width * BYTES_PER_PUSH);
  const items = await log.journal(writer, after + 1, Math.ceil(width * ITEMS_PER_PUSH));
  const read = async (some: readonly JournalItem[], bytesFor: (entries: number) => number) => {
    const reads = stretchesOf(some).map(({ key, from, through }) =>
      log.read(key, from, bytesFor(through - from + 1), through),
    );
    return (await Promise.all(reads)).filter((run) => run !== undefined);
  };
  const shareOf = (entries: number) => Math.min(room, Math.ceil((SHARES_READ * room * entries) / items.length));
  let runs = await read(items, (entries) => Math.max(READ_BYTES_MIN, shareOf(entries)));
  let sent = fitting(items, runs, room);
  if (sent.length < items.length) {
    // A run ends at its signed head, so it is cut by reading it again.
    runs = await read(sent, () => BYTES_PER_PUSH);
    sent = fitting(sent, runs, room);
  }
  const last = sent.at(-1);
  const erased = sent.filter(({ isErased }) => isErased).length;
  return last && { writer, after, through: last.position, runs, ...(erased > 0 && { erased }) };
}

/**
 * The next push for a peer older than 0.3.0, which demands one entry for each position. It ignores an entry that it has
 * already, so the journal's first remaining entry is repeated for each erased one. Undefined if no entry remains.
 */
export async function paddedPush(
  log: Pick<AccountLog, 'journal' | 'read'>,
  writer: string,
  after: number,
): Promise<LogPush | undefined> {
  let first: JournalItem | undefined;
  for (let position = 1; first === undefined; position += ITEMS_PER_PUSH) {
    const items = await log.journal(writer, position, ITEMS_PER_PUSH);
    if (items.length === 0) return undefined;
    first = items.find(({ isErased }) => !isErased);
  }
  const padding = await log.read(first.key, first.seq, 1, first.seq);
  if (padding === undefined) throw new Error('an account was erased while the journal was read');
  const bytes = bytesAround(padding) + (padding.entries[0]?.byteLength ?? 0);
  const positions = Math.min(RUNS_MAX, Math.ceil(BYTES_PER_PUSH / 2 / bytes));
  const push = await nextPush(log, writer, after, positions / ITEMS_PER_PUSH);
  if (push === undefined) throw new Error('an account was erased while the journal was read');
  const { erased = 0, runs, through } = push;
  return { writer, after, through, runs: [...runs, ...Array.from({ length: erased }, () => padding)] };
}

/** In the order in which they begin, and no more than a push takes. */
function stretchesOf(items: readonly JournalItem[]): Stretch[] {
  const stretches = new Map<string, Stretch>();
  for (const { key, seq, isErased } of items) {
    if (isErased) continue;
    const name = segmentKeyText(key);
    const before = stretches.get(name);
    if (before !== undefined) before.through = seq;
    else if (stretches.size < RUNS_MAX) stretches.set(name, { key, from: seq, through: seq });
    else break;
  }
  return [...stretches.values()];
}

/** The longest beginning of the journal's items that was read and fits. The first goes whatever it weighs: it fits a message. */
function fitting(items: readonly JournalItem[], runs: readonly SegmentRun[], room: number): readonly JournalItem[] {
  const bySegment = new Map(runs.map((run) => [segmentKeyText(run.key), run]));
  let bytes = 0;
  for (const [index, { key, seq, isErased }] of items.entries()) {
    if (isErased) continue;
    const run = bySegment.get(segmentKeyText(key));
    const entry = run?.entries[seq - run.from];
    if (run === undefined || entry === undefined) return items.slice(0, index);
    bytes += entry.byteLength + (seq === run.from ? bytesAround(run) : 0);
    if (index > 0 && bytes > room) return items.slice(0, index);
  }
  return items;
}

/** A shorter push is cheap to make, and a partner that comes later is better served with all that there is by then. */
const SHARED_ITEMS_MIN = 64;
const SHARED_PUSHES_MAX = 4;

/**
 * Makes a push once for all partners that stand at the same position. Reading and signing its runs costs about as much as
 * accepting the changes did, and a busy node would do it three times.
 */
export class SharedPushes {
  private readonly kept = new Map<string, { push: Promise<LogPush | undefined>; takers: number }>();

  constructor(private readonly deps: { log: Pick<AccountLog, 'journal' | 'read'>; partners: () => number }) {}

  /** As `nextPush`, but it may end before the journal does. */
  next(writer: string, after: number, width: number): Promise<LogPush | undefined> {
    if (width < 1) return nextPush(this.deps.log, writer, after, width);
    const name = `${writer}/${after}`;
    const shared = this.kept.get(name) ?? this.make(name, writer, after);
    shared.takers += 1;
    if (shared.takers >= this.deps.partners()) this.kept.delete(name);
    return shared.push;
  }

  private make(name: string, writer: string, after: number) {
    const shared = { push: nextPush(this.deps.log, writer, after), takers: 0 };
    const drop = () => this.kept.get(name) === shared && this.kept.delete(name);
    shared.push.then((push) => (push?.through ?? after) - after < SHARED_ITEMS_MIN && drop(), drop);
    const [oldest] = this.kept.keys();
    if (oldest !== undefined && this.kept.size >= SHARED_PUSHES_MAX) this.kept.delete(oldest);
    this.kept.set(name, shared);
    return shared;
  }
}
