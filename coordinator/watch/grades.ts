/**
 * Pure functions that grade the guarantees of docs/design/guarantees.md from a game day's observations. Times are
 * relative to the fault.
 */
import { formatDuration, pluralise } from '../../protocol/runtime/text/amounts.js';
import type { GameDayDrillCheckResult } from './views.js';

export interface GameDayDrillTimeLimits {
  noticeMs: number;
  rehomeMs: number;
  /** Time allowed for new homes to fetch their logs, and for a returning node to deliver its unreplicated changes. */
  catchUpMs: number;
  repairMs: number;
}

export interface GameDayDrillObservations {
  nowMs: number;
  isOver: boolean;
  /** Duration of the disconnection. Undefined for a killed node, which must be restarted manually. */
  cutMs: number | undefined;
  /** Number of the failed node's accounts that the failure drill checks. */
  accounts: number;
  files: number;
  noticedMs?: number;
  /** Number of sampled accounts that have a new home. */
  moved: number;
  rehomedMs?: number;
  /** Numbers of account logs and files that the failure drill's latest check could not find while the node was down. */
  lacking?: { accounts: number; files: number };
  intactMs?: number;
  /** Number of files with fewer copies than before the fault. */
  short?: number;
  repairedMs?: number;
  backMs?: number;
  mergedMs?: number;
}

type CheckResult = Omit<GameDayDrillCheckResult, 'promise'>;
const seconds = (ms: number) => (ms < 90_000 ? `${(ms / 1000).toFixed(1)} s` : formatDuration(ms));
const untested = (seen: string): CheckResult => ({ verdict: 'not tested', seen });

export function gradeGameDayDrill(
  seen: GameDayDrillObservations,
  limits: GameDayDrillTimeLimits,
): GameDayDrillCheckResult[] {
  return [
    {
      promise: `The coordinator detects the failure within ${formatDuration(limits.noticeMs)}`,
      ...gradeDetection(seen, limits),
    },
    { promise: `Users have a new home within ${formatDuration(limits.rehomeMs)}`, ...gradeFailover(seen, limits) },
    { promise: 'Nothing that was safe is lost', ...gradeDurability(seen, limits) },
    { promise: `Copies are complete again within ${formatDuration(limits.repairMs)}`, ...gradeRepair(seen, limits) },
    { promise: 'The node comes back and its changes are merged', ...gradeMerge(seen, limits) },
  ];
}

function gradeDeadline(
  seen: GameDayDrillObservations,
  atMs: number | undefined,
  limitMs: number,
  done: string,
  open: string,
): CheckResult {
  if (atMs !== undefined)
    return { verdict: atMs <= limitMs ? 'kept' : 'broken', seen: `${done} after ${seconds(atMs)}.` };
  if (seen.nowMs > limitMs) return { verdict: 'broken', seen: open };
  return seen.isOver ? untested(`The game day ended first. ${open}`) : { verdict: 'waiting', seen: open };
}

function gradeDetection(seen: GameDayDrillObservations, { noticeMs }: GameDayDrillTimeLimits): CheckResult {
  return gradeDeadline(
    seen,
    seen.noticedMs,
    noticeMs,
    'The node stopped receiving users',
    'The node still counts as alive.',
  );
}

function gradeFailover(seen: GameDayDrillObservations, { rehomeMs }: GameDayDrillTimeLimits): CheckResult {
  if (seen.accounts === 0) return untested('No account had this node as its home.');
  if (seen.rehomedMs === undefined && seen.backMs !== undefined && seen.backMs <= rehomeMs) {
    return untested('The node was back before its users had to move.');
  }
  const done = `${pluralise(seen.accounts, 'account')} had a new home`;
  return gradeDeadline(seen, seen.rehomedMs, rehomeMs, done, `${seen.moved} of ${seen.accounts} accounts have moved.`);
}

function gradeDurability(seen: GameDayDrillObservations, { rehomeMs, catchUpMs }: GameDayDrillTimeLimits): CheckResult {
  if (seen.accounts + seen.files === 0) return untested('The node held no replicated data.');
  const limitMs = rehomeMs + catchUpMs;
  if (seen.intactMs === undefined && seen.backMs !== undefined && seen.backMs <= limitMs) {
    return untested('The node was back before the others could be checked without it.');
  }
  const done = `Other holders had ${pluralise(seen.accounts, 'account log')} and ${pluralise(seen.files, 'file')}`;
  const open = seen.lacking
    ? `${pluralise(seen.lacking.accounts, 'account log')} and ${pluralise(seen.lacking.files, 'file')} have not been found yet.`
    : 'The other nodes have not been asked yet.';
  return gradeDeadline(seen, seen.intactMs, limitMs, done, open);
}

function gradeRepair(seen: GameDayDrillObservations, { repairMs }: GameDayDrillTimeLimits): CheckResult {
  if (seen.files === 0) return untested('The node held no replicated files.');
  if (seen.short === 0 && seen.repairedMs === undefined) {
    return gradeDeadline(seen, undefined, repairMs, '', 'The copies are counted when the users have their new homes.');
  }
  const isByReturn = seen.backMs !== undefined && seen.backMs <= (seen.repairedMs ?? 0);
  const done = `Every file had its copies ${isByReturn ? 'with the node back' : 'without the node'}`;
  const open =
    seen.short === undefined
      ? 'The holders have not been asked yet.'
      : `Copies are missing for ${pluralise(seen.short, 'file')}. Nodes wait for replication.graceMinutes before they repair.`;
  return gradeDeadline(seen, seen.repairedMs, repairMs, done, open);
}

function gradeMerge(seen: GameDayDrillObservations, { catchUpMs }: GameDayDrillTimeLimits): CheckResult {
  const limitMs = (seen.cutMs ?? seen.backMs ?? Number.POSITIVE_INFINITY) + catchUpMs;
  const out = seen.cutMs === undefined ? 'The node is down. Start it again.' : 'The node has not come back yet.';
  const open = seen.backMs === undefined ? out : 'The node is back, but the home nodes still lack some of its changes.';
  return gradeDeadline(seen, seen.mergedMs, limitMs, 'The node was serving again, with all its changes merged,', open);
}
