/**
 * Confirms many copies of logs at once, because a list can have more owners than copy-check.ts can check in time. The
 * evidence is the same: the directory names the home, and that node serves the account and has no other entries.
 */
import { hash } from 'node:crypto';
import { COMPARED_LOGS_PER_CALL_MAX } from '../../../protocol/calls/sharing.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';

export interface LogDigest {
  account: string;
  digest: string;
}

export interface UnchangedLogDeps {
  registration: { readonly registered: boolean };
  directory: { homes(accounts: string[]): Promise<(string | null)[]> };
  askHome(home: string, logs: LogDigest[], signal: AbortSignal): Promise<string[]>;
  log: Pick<AccountLog, 'vector'>;
  clock: Clock;
}

const COMPARISON_MS = 5000;

/** Returns a digest of a log's positions, or undefined if this node has none of its entries. */
export async function computeLogDigest(log: UnchangedLogDeps['log'], account: string): Promise<string | undefined> {
  const lines = Object.entries(await log.vector(account)).map(
    ([segment, head]) => `${segment} ${head.seq} ${head.hash}\n`,
  );
  return lines.length === 0 ? undefined : hash('sha256', lines.sort().join(''));
}

/** Calls `confirm` for each account whose copy equals the log at its home. Never rejects: the rest are checked singly. */
export async function confirmUnchangedLogs(
  deps: UnchangedLogDeps,
  accounts: readonly string[],
  confirm: (account: string) => void,
): Promise<void> {
  if (!deps.registration.registered) return;
  await runWithTimeout(deps.clock, COMPARISON_MS, undefined, async (signal) => {
    const compare = async ([home, logs]: [string, LogDigest[]]) => {
      const unchanged = new Set(await deps.askHome(home, logs, signal));
      for (const { account } of logs) if (unchanged.has(account)) confirm(account);
    };
    const comparisons: Promise<unknown>[] = [];
    for (const left = [...accounts]; left.length > 0;) {
      const byHome = await raceWithAbortSignal(groupByHome(deps, left.splice(0, COMPARED_LOGS_PER_CALL_MAX)), signal);
      comparisons.push(Promise.allSettled([...byHome].map(compare)));
    }
    await Promise.all(comparisons);
  }).catch(() => {});
}

async function groupByHome(
  { directory, log }: UnchangedLogDeps,
  accounts: string[],
): Promise<Map<string, LogDigest[]>> {
  const homes = await directory.homes(accounts);
  const digests = await Promise.all(accounts.map((account) => computeLogDigest(log, account)));
  const byHome = new Map<string, LogDigest[]>();
  for (const [index, account] of accounts.entries()) {
    const [home, digest] = [homes[index], digests[index]];
    if (!home || digest === undefined) continue;
    const logs = byHome.get(home) ?? [];
    logs.push({ account, digest });
    byHome.set(home, logs);
  }
  return byHome;
}
