/**
 * Pure functions that grade the guarantees of docs/PROMISES.md from a game day's observations. Times are relative to
 * the fault.
 */
import { counted, inTime } from '../../protocol/runtime/text/amounts.js';
import type { Grade } from './views.js';

export interface Limits {
  noticeMs: number;
  rehomeMs: number;
  /** Time allowed for new homes to fetch their logs, and for a returning node to deliver its unreplicated changes. */
  catchUpMs: number;
  repairMs: number;
}

export interface Seen {
  nowMs: number;
  isOver: boolean;
  /** Duration of the disconnection. Undefined for a killed node, which must be restarted manually. */
  cutMs: number | undefined;
  /** Number of sampled accounts. */
  accounts: number;
  files: number;
  noticedMs?: number;
  /** Number of sampled accounts that have a new home. */
  moved: number;
  rehomedMs?: number;
  /** Account logs and files that the latest check did not find while the node was down. */
  lacking?: { accounts: number; files: number };
  intactMs?: number;
  /** Number of files with fewer copies than before the fault. */
  short?: number;
  repairedMs?: number;
  backMs?: number;
  mergedMs?: number;
}

type CheckResult = Omit<Grade, 'promise'>;
const seconds = (ms: number) => (ms < 90_000 ? `${(ms / 1000).toFixed(1)} s` : inTime(ms));
const untested = (seen: string): CheckResult => ({ verdict: 'not tested', seen });

export function gradesOf(seen: Seen, limits: Limits): Grade[] {
  return [
    {
      promise: `The coordinator detects the failure within ${inTime(limits.noticeMs)}`,
      ...gradeDetection(seen, limits),
    },
    { promise: `Users have a new home within ${inTime(limits.rehomeMs)}`, ...gradeFailover(seen, limits) },
    { promise: 'Nothing that was safe is lost', ...gradeDurability(seen, limits) },
    { promise: `Copies are complete again within ${inTime(limits.repairMs)}`, ...gradeRepair(seen, limits) },
    { promise: 'The node comes back and its changes are merged', ...gradeMerge(seen, limits) },
  ];
}

function gradeDeadline(seen: Seen, atMs: number | undefined, limitMs: number, done: string, open: string): CheckResult {
  if (atMs !== undefined)
    return { verdict: atMs <= limitMs ? 'kept' : 'broken', seen: `${done} after ${seconds(atMs)}.` };
  if (seen.nowMs > limitMs) return { verdict: 'broken', seen: open };
  return seen.isOver ? untested(`The game day ended first. ${open}`) : { verdict: 'waiting', seen: open };
}

function gradeDetection(seen: Seen, { noticeMs }: Limits): CheckResult {
  return gradeDeadline(
    seen,
    seen.noticedMs,
    noticeMs,
    'The node stopped receiving users',
    'The node still counts as alive.',
  );
}

function gradeFailover(seen: Seen, { rehomeMs }: Limits): CheckResult {
  if (seen.accounts === 0) return untested('No account had this node as its home.');
  if (seen.rehomedMs === undefined && seen.backMs !== undefined && seen.backMs <= rehomeMs) {
    return untested('The node was back before its users had to move.');
  }
  const done = `${counted(seen.accounts, 'account')} had a new home`;
  return gradeDeadline(seen, seen.rehomedMs, rehomeMs, done, `${seen.moved} of ${seen.accounts} accounts have moved.`);
}

function gradeDurability(seen: Seen, { rehomeMs, catchUpMs }: Limits): CheckResult {
  if (seen.accounts + seen.files === 0) return untested('The node held no replicated data.');
  const limitMs = rehomeMs + catchUpMs;
  if (seen.intactMs === undefined && seen.backMs !== undefined && seen.backMs <= limitMs) {
    return untested('The node was back before the others could be checked without it.');
  }
  const done = `Other holders had ${counted(seen.accounts, 'account log')} and ${counted(seen.files, 'file')}`;
  const open = seen.lacking
    ? `${counted(seen.lacking.accounts, 'account log')} and ${counted(seen.lacking.files, 'file')} have not been found yet.`
    : 'The other nodes have not been asked yet.';
  return gradeDeadline(seen, seen.intactMs, limitMs, done, open);
}

function gradeRepair(seen: Seen, { repairMs }: Limits): CheckResult {
  if (seen.files === 0) return untested('The node held no replicated files.');
  if (seen.short === 0 && seen.repairedMs === undefined) {
    return gradeDeadline(seen, undefined, repairMs, '', 'The copies are counted when the users have their new homes.');
  }
  const isByReturn = seen.backMs !== undefined && seen.backMs <= (seen.repairedMs ?? 0);
  const done = `Every file had its copies ${isByReturn ? 'with the node back' : 'without the node'}`;
  const open =
    seen.short === undefined
      ? 'The holders have not been asked yet.'
      : `Copies are missing for ${counted(seen.short, 'file')}. Nodes wait for replication.graceMinutes before they repair.`;
  return gradeDeadline(seen, seen.repairedMs, repairMs, done, open);
}

function gradeMerge(seen: Seen, { catchUpMs }: Limits): CheckResult {
  const limitMs = (seen.cutMs ?? seen.backMs ?? Number.POSITIVE_INFINITY) + catchUpMs;
  const out = seen.cutMs === undefined ? 'The node is down. Start it again.' : 'The node has not come back yet.';
  const open = seen.backMs === undefined ? out : 'The node is back, but the home nodes still lack some of its changes.';
  return gradeDeadline(seen, seen.mergedMs, limitMs, 'The node was serving again, with all its changes merged,', open);
}
