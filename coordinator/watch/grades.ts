/** The promises of docs/PROMISES.md that a game day tests, graded from what was seen. Pure; times count from the fault. */
import { counted, inTime } from '../../protocol/runtime/text/amounts.js';
import type { Grade } from './views.js';

export interface Limits {
  noticeMs: number;
  rehomeMs: number;
  /** For new homes to fetch their logs, and for a node that is back to hand over what only it has. */
  catchUpMs: number;
  repairMs: number;
}

export interface Seen {
  nowMs: number;
  isOver: boolean;
  /** When a cut ends by itself. A killed node waits for somebody to start it. */
  cutMs: number | undefined;
  /** The accounts and files that are followed. */
  accounts: number;
  files: number;
  noticedMs?: number;
  /** Accounts that have a new home, and when the last of them got it. */
  moved: number;
  rehomedMs?: number;
  /** What the latest look found, while the node was out. */
  lacking?: { accounts: number; files: number };
  intactMs?: number;
  /** Files with fewer copies than before. */
  short?: number;
  repairedMs?: number;
  backMs?: number;
  mergedMs?: number;
}

type Verdict = Omit<Grade, 'promise'>;
const seconds = (ms: number) => (ms < 90_000 ? `${(ms / 1000).toFixed(1)} s` : inTime(ms));
const untested = (seen: string): Verdict => ({ verdict: 'not tested', seen });

export function gradesOf(seen: Seen, limits: Limits): Grade[] {
  return [
    { promise: `The coordinator notices within ${inTime(limits.noticeMs)}`, ...noticed(seen, limits) },
    { promise: `Users have a new home within ${inTime(limits.rehomeMs)}`, ...rehomed(seen, limits) },
    { promise: 'Nothing that was safe is lost', ...intact(seen, limits) },
    { promise: `Copies are complete again within ${inTime(limits.repairMs)}`, ...repaired(seen, limits) },
    { promise: 'The node comes back and its changes are merged', ...merged(seen, limits) },
  ];
}

function inTimeOrNot(seen: Seen, atMs: number | undefined, limitMs: number, done: string, open: string): Verdict {
  if (atMs !== undefined)
    return { verdict: atMs <= limitMs ? 'kept' : 'broken', seen: `${done} after ${seconds(atMs)}.` };
  if (seen.nowMs > limitMs) return { verdict: 'broken', seen: open };
  return seen.isOver ? untested(`The game day ended first. ${open}`) : { verdict: 'waiting', seen: open };
}

function noticed(seen: Seen, { noticeMs }: Limits): Verdict {
  return inTimeOrNot(seen, seen.noticedMs, noticeMs, 'The node got no more users', 'The node still counts as alive.');
}

function rehomed(seen: Seen, { rehomeMs }: Limits): Verdict {
  if (seen.accounts === 0) return untested('Nobody was at home on this node.');
  if (seen.rehomedMs === undefined && seen.backMs !== undefined && seen.backMs <= rehomeMs) {
    return untested('The node was back before its users had to move.');
  }
  const done = `${counted(seen.accounts, 'account')} had a new home`;
  return inTimeOrNot(seen, seen.rehomedMs, rehomeMs, done, `${seen.moved} of ${seen.accounts} accounts have moved.`);
}

function intact(seen: Seen, { rehomeMs, catchUpMs }: Limits): Verdict {
  if (seen.accounts + seen.files === 0) return untested('The node held nothing that was safe.');
  const limitMs = rehomeMs + catchUpMs;
  if (seen.intactMs === undefined && seen.backMs !== undefined && seen.backMs <= limitMs) {
    return untested('The node was back before the others could be checked without it.');
  }
  const done = `Others had ${counted(seen.accounts, 'account log')} and ${counted(seen.files, 'file')}`;
  const open = seen.lacking
    ? `${counted(seen.lacking.accounts, 'account log')} and ${counted(seen.lacking.files, 'file')} are not found yet.`
    : 'The other nodes have not been asked yet.';
  return inTimeOrNot(seen, seen.intactMs, limitMs, done, open);
}

function repaired(seen: Seen, { repairMs }: Limits): Verdict {
  if (seen.files === 0) return untested('The node held no file that was safe.');
  if (seen.short === 0 && seen.repairedMs === undefined) {
    return inTimeOrNot(seen, undefined, repairMs, '', 'The copies are counted when the users have their new homes.');
  }
  const isByReturn = seen.backMs !== undefined && seen.backMs <= (seen.repairedMs ?? 0);
  const done = `Every file had its copies ${isByReturn ? 'with the node back' : 'without the node'}`;
  const open =
    seen.short === undefined
      ? 'The holders have not been asked yet.'
      : `Copies are missing for ${counted(seen.short, 'file')}. Nodes wait for replication.graceMinutes before they repair.`;
  return inTimeOrNot(seen, seen.repairedMs, repairMs, done, open);
}

function merged(seen: Seen, { catchUpMs }: Limits): Verdict {
  const limitMs = (seen.cutMs ?? seen.backMs ?? Number.POSITIVE_INFINITY) + catchUpMs;
  const out = seen.cutMs === undefined ? 'The node is down. Start it again.' : 'The node has not come back yet.';
  const open = seen.backMs === undefined ? out : 'The node is back, and the homes lack some of its changes.';
  return inTimeOrNot(seen, seen.mergedMs, limitMs, 'It served, and the homes had all of its changes,', open);
}
