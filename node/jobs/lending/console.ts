/** Both ends of the call that shows a job's console output on its home node while the job runs in a lent slot. */

import { LENT_JOB_CONSOLE_CHARS_MAX, type LentJobConsoleRequest } from '../../../protocol/calls/lending.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { PeerRateLimiter } from '../../../protocol/wire/quota.js';
import type { JobConsoleTextRange, JobService } from '../job.js';
import { getRemoteExecutor } from '../queue/place.js';
import type { JobPoolSide } from './job-side.js';

/** A user's page waits for the lender, and asks again after a few seconds. */
export const LENT_JOB_CONSOLE_TIMEOUT_MS = 2000;
/** Maximum number of characters that one read fetches, in several calls. */
const READ_CHARS_MAX = 2 ** 20;
/** A small part of the protocol's quota, so that readers cannot crowd out job offers. */
const CALLS_PER_MINUTE_MAX = 1200;

export interface LenderConsoleDeps {
  side: Pick<JobPoolSide, 'jobs'>;
  jobs: Required<Pick<JobService, 'liveLog'>>;
  /** Returns the PeerId of the account's home node. Rejects or returns undefined if it is unknown. */
  homeOf(account: string): Promise<string | undefined>;
}

/** Reads a borrowed job's output for the node that offered it or the account's home. Any other peer gets undefined. */
export async function readBorrowedJobConsole(
  { side, jobs, homeOf }: LenderConsoleDeps,
  peer: string,
  { account, job, attempt, log, position, length }: LentJobConsoleRequest,
): Promise<string | undefined> {
  const item = side.jobs.get(job);
  const loan = item?.note.loan;
  if (item?.account !== account || loan?.attempt !== attempt) return undefined;
  if (loan.home !== peer && (await homeOf(account).catch(() => undefined)) !== peer) return undefined;
  return jobs.liveLog(job, log, { position, length });
}

export interface OffloadedJobConsoleDeps {
  side: Pick<JobPoolSide, 'jobs' | 'clock' | 'logger'>;
  ask(lender: string, request: LentJobConsoleRequest, signal: AbortSignal): Promise<string | undefined>;
}

export class OffloadedJobConsole {
  /** Reads take turns at each lender, which leaves the protocol's other streams free. */
  private readonly turns = new KeyedMutex();
  private readonly quota = new PeerRateLimiter({ perMinute: CALLS_PER_MINUTE_MAX });

  constructor(private readonly deps: OffloadedJobConsoleDeps) {}

  /**
   * Returns as much of the range as the lender sends in time, which is nothing if it is unreachable.
   * Returns undefined if the job is not in a lent slot.
   */
  async read(job: string, log: 'stdout' | 'stderr', range: JobConsoleTextRange): Promise<string | undefined> {
    const { jobs, clock, logger } = this.deps.side;
    const item = jobs.get(job);
    const lender = getRemoteExecutor(item?.note);
    if (item?.lender === undefined || lender === undefined) return undefined;
    const { account, attempt } = item;
    const wanted = Math.min(range.length, READ_CHARS_MAX);
    let text = '';
    const readParts = async (signal: AbortSignal) => {
      while (text.length < wanted) {
        signal.throwIfAborted();
        if (!this.quota.take(lender, clock.monotonic())) return;
        const length = Math.min(wanted - text.length, LENT_JOB_CONSOLE_CHARS_MAX);
        const request = { account, job, attempt, log, position: range.position + text.length, length };
        const part = (await this.deps.ask(lender, request, signal)) ?? '';
        text += part.slice(0, length);
        if (part.length < length) return;
      }
    };
    // Earlier reads have earlier deadlines, so the wait for a turn ends in time too.
    await runWithTimeout(clock, LENT_JOB_CONSOLE_TIMEOUT_MS, undefined, (signal) =>
      this.turns.take(lender, () => readParts(signal)),
    ).catch((err: unknown) => logger.debug({ peer: lender, job, err }, "failed to read a job's console at its lender"));
    return text;
  }
}
