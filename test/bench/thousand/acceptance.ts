/** Measures how long a network takes to accept a burst of submissions, and the CPU time that each of them costs. */
import { setMaxListeners } from 'node:events';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { startCpuCounter } from '../process-tree.js';
import type { BenchResultRow } from '../rows.js';
import type { LoadTestCluster } from './cluster.js';
import { createLoadTestUsers, submitJobs, untilPollTurn } from './crowd.js';
import type { LoadTestUser } from './user.js';

const SETTLE_MS = 120_000;
const LONE_POLL_MS = 1000;

export async function measureAcceptance(
  cluster: LoadTestCluster,
  options: { users: number; jobs: number; say: (line: string) => void; signal: AbortSignal },
): Promise<BenchResultRow[]> {
  const { jobs, say, signal } = options;
  const settle = async () => {
    if (!(await cluster.settle(SETTLE_MS, { includesFiles: true }))) throw new Error('some copies were not confirmed');
  };
  const row = (metric: string, value: number, unit = 'ms') => ({ case: 'accept', metric, value, unit });
  say(`creating ${options.users} users`);
  const users = await createLoadTestUsers(cluster.site, { count: options.users, signal });
  const submissions = users.length * jobs;
  try {
    await settle();
    say(`${users.length} users submit ${jobs} jobs each`);
    const burstCpuMs = startCpuCounter(cluster.pids);
    const acceptMs = await submitAndPoll(users, jobs, signal);
    const rows = [row('accept_s', acceptMs / 1000, 's'), row('burst_cpu', burstCpuMs() / submissions)];
    say('the same again while no job may start');
    await cluster.lockJobs();
    await settle();
    await cluster.untilUsageIsCollected();
    const lockedCpuMs = startCpuCounter(cluster.pids);
    await submitBesideReader(users, jobs, signal);
    await settle();
    await cluster.untilUsageIsCollected();
    return [...rows, row('submission_cpu', lockedCpuMs() / submissions)];
  } finally {
    for (const user of users) user.leave();
  }
}

/** Returns the time until all jobs are accepted. As in the case `calm`, a user polls once its own jobs are accepted. */
async function submitAndPoll(users: readonly LoadTestUser[], jobs: number, signal: AbortSignal): Promise<number> {
  const from = systemClock.monotonic();
  const submitting = users.map((user) => submitJobs([user], jobs));
  const accepted = Promise.all(submitting).then(() => systemClock.monotonic() - from);
  return pollUntil(accepted, signal, (ended) =>
    users.map(async (user, number) => {
      for (await submitting[number]; ; await user.look()) await untilPollTurn(number, users.length, from, ended);
    }),
  );
}

/** Submits while one user polls, which costs little but makes the network pace submissions as it does when in use. */
function submitBesideReader(users: readonly LoadTestUser[], jobs: number, signal: AbortSignal): Promise<void> {
  return pollUntil(submitJobs(users, jobs), signal, (ended) =>
    users.slice(0, 1).map(async (user) => {
      for (;;) await Promise.all([user.look(), sleep(systemClock, LONE_POLL_MS, ended)]);
    }),
  );
}

/** Runs endless polling loops until `work` settles. Rejects if one of them fails before that. */
async function pollUntil<T>(
  work: Promise<T>,
  signal: AbortSignal,
  start: (ended: AbortSignal) => Promise<never>[],
): Promise<T> {
  const done = new AbortController();
  const ended = AbortSignal.any([signal, done.signal]);
  setMaxListeners(0, ended);
  try {
    return await Promise.race([work, ...start(ended)]);
  } finally {
    done.abort();
  }
}
