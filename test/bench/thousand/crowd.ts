/** Creates many load test users, and runs their jobs to the end. */
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { RetryingApiClient } from './client.js';
import type { LoadTestSite } from './cluster.js';
import { summarizeLoadTest } from './summary.js';
import { LoadTestUser } from './user.js';

/** Maximum number of concurrent requests during setup and final verification. */
export const SETUP_REQUESTS_MAX = 12;
const POLL_MS = 500;
/** Total rate at which users poll their job lists. Kept low to leave the CPU to the nodes. */
const POLLS_PER_SECOND = 25;
const FINISH_MS_MAX = 600_000;

/** Creates `count` users, numbered from `first`. */
export async function createLoadTestUsers(
  site: LoadTestSite,
  { count, first = 0, signal }: { count: number; first?: number; signal: AbortSignal },
): Promise<LoadTestUser[]> {
  const admins = site.homeUrls.map((url) => new RetryingApiClient({ signal }, { url, key: site.masterKey }));
  const limit = new Semaphore(SETUP_REQUESTS_MAX);
  const create = (number: number) =>
    LoadTestUser.create({ admin: admins[number % admins.length] as RetryingApiClient, signal }, number, site.url);
  try {
    return await Promise.all(Array.from({ length: count }, (_, index) => limit.run(() => create(first + index))));
  } finally {
    for (const admin of admins) admin.close();
  }
}

/** Makes all users submit their jobs at the same moment. Throws if a job is not accepted. */
export async function submitJobs(users: readonly LoadTestUser[], jobs: number): Promise<void> {
  await Promise.all(users.map((user) => user.submit(jobs, () => {})));
  const [reason] = users.flatMap(({ givenUp }) => givenUp);
  if (reason !== undefined) throw new Error(`a job was not accepted: ${reason}`);
}

/** Waits for a user's next turn to poll. Users take turns from the time `from`, so the load is the same for any count. */
export function untilPollTurn(number: number, count: number, from: number, signal: AbortSignal): Promise<void> {
  const roundMs = Math.max(1, count / POLLS_PER_SECOND) * 1000;
  const first = from + (roundMs * number) / count;
  const now = systemClock.monotonic();
  return sleep(systemClock, first + roundMs * (Math.floor((now - first) / roundMs) + 1) - now, signal);
}

/** Submits the jobs and waits for their end. Only one user polls at a time. */
export async function runJobs(users: readonly LoadTestUser[], jobs: number, signal: AbortSignal): Promise<void> {
  await submitJobs(users, jobs);
  const end = systemClock.monotonic() + FINISH_MS_MAX;
  for (const user of users) {
    for (await user.look(); user.book.open.length > 0; await user.look()) {
      if (systemClock.monotonic() > end) throw new Error(`the jobs did not finish within ${FINISH_MS_MAX / 1000} s`);
      await sleep(systemClock, POLL_MS, signal);
    }
  }
}

/** Throws unless every accepted job has finished once, with the expected output. */
export async function verifyJobs(users: readonly LoadTestUser[]): Promise<void> {
  await Promise.all(users.map((user) => user.readAll()));
  const { lost, failed, doubleEnds } = summarizeLoadTest(users.map(({ book }) => book));
  const [fault] = [...lost, ...failed, ...doubleEnds];
  if (fault !== undefined) throw new Error(`the job ${fault}`);
}
