/**
 * Monitors jobs whose run or uploaded files are on another node, and reclaims them if that node will not report.
 *
 * A node reports the jobs that it abandons (job-handover.ts), but the report may be lost. The node is therefore polled
 * with backoff, and the response "unknown" reclaims the job. Whether an unreachable node is gone is decided by the
 * coordinator or, in its absence, the members; without either, no node is considered gone. A restarted node is still
 * polled, because runs survive restarts. Reclaiming too early runs a job twice, still with one visible outcome;
 * reclaiming too late makes the user wait.
 */

import type { PeerStatus } from '../../../protocol/calls/register.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { RemoteJob } from '../queue/tracked.js';
import { getSilentRunWaitMs } from '../rules/silent-runs.js';

/** Job id → the node that runs the job, and its boot number if known. */
export type RemoteNodesByJobId = ReadonlyMap<string, { peer: string; boot?: number | undefined; isSilent?: boolean }>;

export type PeerLivenessInfo = Pick<PeerStatus, 'state' | 'routable' | 'boot' | 'awayUntil'>;

/** A job's status as reported by the node that runs it. `finished` means that the outcome is being delivered. */
export type RemoteJobStatus = 'running' | 'finished' | 'unknown';

/** Classifies a peer as reachable (`there`), unreachable (`silent`), or drained or revoked (`gone`). */
export function classifyPeerLiveness(
  status: PeerLivenessInfo | undefined,
  _boot?: number,
): 'there' | 'silent' | 'gone' {
  if (status === undefined) return 'silent';
  if (status.state === 'drained' || status.state === 'revoked') return 'gone';
  return status.routable ? 'there' : 'silent';
}

/**
 * Returns how long to wait before reclaiming a run from a node unreachable since `silentAt` (Unix milliseconds). The
 * minimum `leastMs` does not apply to a home node that failed unexpectedly, because most of its jobs are recent and
 * their users are waiting.
 */
export function getReclaimGraceMs(job: RemoteJob, silentAt: number, leastMs: number, isExpected: boolean): number {
  if (job.isUpload) return leastMs * UPLOAD_JOB_RECLAIM_DELAY_FACTOR;
  // A transfer does not outlive its node, however long it has run.
  const ranMs = job.isTransfer ? 0 : Math.max(0, silentAt - (job.startedAt ?? silentAt));
  return getSilentRunWaitMs(ranMs, {
    leastMs: job.wasSilent && !isExpected ? 0 : leastMs,
    mostMs: REMOTE_JOB_RECLAIM_DELAY_MS_MAX,
  });
}

/** Whether a node has announced a drain or an absence. */
function isLeaving(status: PeerLivenessInfo | undefined): boolean {
  return status?.state === 'draining' || status?.awayUntil !== undefined;
}

export interface RemoteJobMonitorDeps {
  jobs: {
    elsewhere(): RemoteJob[];
    /** Reclaims jobs from another node. `cause` is a clause that gives the reason. */
    reclaim(account: string, jobs: Iterable<string>, cause: string): Promise<void>;
  };
  /**
   * Queries a peer for the status of up to `JOBS_PER_PEER_STATUS_QUERY_MAX` jobs. Rejects if the peer does not respond.
   */
  ask(peer: string, jobs: readonly RemoteJob[], signal: AbortSignal): Promise<ReadonlyMap<string, RemoteJobStatus>>;
  peers: { status(peer: string): PeerLivenessInfo | undefined; onChange(listener: () => void): () => void };
  /** Whether this node receives peer liveness information, from the coordinator or else from other members. */
  coordinator: { readonly registered: boolean; onChange(listener: () => void): () => void };
  clock: Clock;
  logger: Logger;
}

/** Minimum wait before reclaiming an unreachable node's runs, so that a brief outage does not run jobs twice. */
export const REMOTE_JOB_RECLAIM_DELAY_MS_MIN = 60_000;
/**
 * Multiplier of the grace period for uploads, whose files exist nowhere else. The upload then fails, but that outcome
 * is superseded if the node returns and completes it (outcome-rank.ts).
 */
export const UPLOAD_JOB_RECLAIM_DELAY_FACTOR = 10;
/** Maximum wait for an unreachable node's runs. After three days they are unlikely to have survived. */
export const REMOTE_JOB_RECLAIM_DELAY_MS_MAX = 72 * 3_600_000;
export const REMOTE_JOB_POLL_INITIAL_MS = 5000;
export const REMOTE_JOB_POLL_MS_MAX = 600_000;
export const JOBS_PER_PEER_STATUS_QUERY_MAX = 500;
const QUERY_TIMEOUT_MS = 10_000;
const RETRY_MS = 5000;

const LEFT = 'the node that had the job has left or is unreachable';
const OUT_OF_REACH =
  'the node that has them has been unreachable for a long time (if it returns, the upload completes automatically)';
const UNKNOWN = 'the node that had the job no longer has a record of it';

/** Polling state for one peer: the time of the next query, and the number of jobs in the last one. */
interface PollState {
  at: number;
  /** Number of job status queries sent to the peer so far, which determines the backoff. */
  times: number;
  jobs: number;
  boot: number | undefined;
}

export class RemoteJobMonitor implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly silences = new Map<string, { since: number; unexpectedSince: number }>();
  private readonly polls = new Map<string, PollState>();
  /** Lender → monotonic time since which it has not responded to this node, even if other nodes can reach it. */
  private readonly unanswered = new Map<string, number>();

  constructor(
    private readonly deps: RemoteJobMonitorDeps,
    private readonly options: { graceMs: number } = { graceMs: REMOTE_JOB_RECLAIM_DELAY_MS_MIN },
  ) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { clock, peers, coordinator } = this.deps;
    this.background.repeat('monitoring jobs on other nodes', {
      clock,
      wakeup: this.wakeup,
      wakeOn: [(wake) => peers.onChange(wake), (wake) => coordinator.onChange(wake)],
      retryMs: () => RETRY_MS,
      failureMessage: 'failed to reclaim jobs from another node, will retry',
      pass: async (signal) => (await this.checkOnce(signal)) ?? 'idle',
    });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /** Re-checks the remote jobs now, for example because one was added. */
  look(): void {
    this.wakeup.wake();
  }

  /** Reclaims lost jobs and polls the peers that are due. Returns the delay until the next check. */
  private async checkOnce(signal: AbortSignal): Promise<number | undefined> {
    const now = this.deps.clock.monotonic();
    const { lost, outOfReach, there, next } = this.classifyJobs(now);
    await this.reclaim(lost, LEFT);
    await this.reclaim(outOfReach, OUT_OF_REACH);
    for (const peer of this.polls.keys()) if (!there.has(peer)) this.polls.delete(peer);
    for (const peer of this.unanswered.keys()) if (!there.has(peer)) this.unanswered.delete(peer);
    // An upload job that was just reclaimed from another node still needs that node's files, and gets a new grace
    // period to wait for them. Check the remote jobs again soon.
    const waits = [next, lost.length + outOfReach.length > 0 ? RETRY_MS : undefined];
    const due: Promise<void>[] = [];
    for (const [peer, jobs] of there) {
      const poll = this.schedulePoll(peer, jobs.length, now);
      if (poll.at <= now) {
        poll.at =
          now +
          getExponentialDelayMs(poll.times++, { firstMs: REMOTE_JOB_POLL_INITIAL_MS, mostMs: REMOTE_JOB_POLL_MS_MAX });
        due.push(this.queryPeer(peer, jobs, signal));
      }
      waits.push(poll.at - now);
    }
    await Promise.all(due);
    return waits.reduce((least, wait) => (wait === undefined ? least : Math.min(least ?? wait, wait)), undefined);
  }

  /** Groups remote jobs by whether their node is gone or reachable, and finds the next end of a grace period. */
  private classifyJobs(now: number) {
    const { jobs, peers, coordinator } = this.deps;
    const lost: RemoteJob[] = [];
    const outOfReach: RemoteJob[] = [];
    const there = new Map<string, RemoteJob[]>();
    const silent = new Set<string>();
    let next: number | undefined;
    for (const item of jobs.elsewhere()) {
      const { peer, isUpload } = item;
      const liveness = coordinator.registered ? classifyPeerLiveness(peers.status(peer)) : 'there';
      const unansweredMs = now - ((item.isLent ? this.unanswered.get(peer) : undefined) ?? now);
      const { graceMs } = this.options;
      if (item.isTransfer && isLeaving(peers.status(peer))) {
        lost.push(item);
      } else if (
        unansweredMs > 0 &&
        unansweredMs >= getReclaimGraceMs(item, this.deps.clock.now() - unansweredMs, graceMs, true)
      ) {
        lost.push(item);
      } else if (liveness === 'there') {
        const peerJobs = there.get(peer) ?? [];
        peerJobs.push(item);
        there.set(peer, peerJobs);
      } else if (liveness === 'gone') lost.push(item);
      else {
        silent.add(peer);
        const isExpected = peers.status(peer)?.awayUntil !== undefined;
        const silence = this.silences.get(peer) ?? { since: now, unexpectedSince: now };
        if (isExpected) silence.unexpectedSince = now;
        this.silences.set(peer, silence);
        // An upload's grace period does not run during a node's announced downtime, because its files return with the
        // node.
        const since = isUpload ? silence.unexpectedSince : silence.since;
        const silentAt = this.deps.clock.now() - (now - since);
        const left = since + getReclaimGraceMs(item, silentAt, this.options.graceMs, isExpected) - now;
        if (left > 0) next = Math.min(next ?? left, left);
        else (isUpload ? outOfReach : lost).push(item);
      }
    }
    for (const peer of this.silences.keys()) if (!silent.has(peer)) this.silences.delete(peer);
    return { lost, outOfReach, there, next };
  }

  /** Updates a peer's polling schedule: soon if it has an additional job, immediately if it has restarted. */
  private schedulePoll(peer: string, jobs: number, now: number): PollState {
    const known = this.polls.get(peer);
    const boot = this.deps.peers.status(peer)?.boot;
    const hasRestarted = known !== undefined && known.boot !== boot;
    if (known !== undefined && known.jobs >= jobs && !hasRestarted) {
      known.jobs = jobs;
      return known;
    }
    const at = Math.min(known?.at ?? Number.POSITIVE_INFINITY, now + (hasRestarted ? 0 : REMOTE_JOB_POLL_INITIAL_MS));
    const poll = { at, times: 0, jobs, boot };
    this.polls.set(peer, poll);
    return poll;
  }

  private async queryPeer(peer: string, jobs: readonly RemoteJob[], signal: AbortSignal): Promise<void> {
    try {
      await runWithTimeout(this.deps.clock, QUERY_TIMEOUT_MS, signal, async (limit) => {
        for (let first = 0; first < jobs.length; first += JOBS_PER_PEER_STATUS_QUERY_MAX) {
          const some = jobs.slice(first, first + JOBS_PER_PEER_STATUS_QUERY_MAX);
          const statuses = await this.deps.ask(peer, some, limit);
          this.unanswered.delete(peer);
          await this.reclaim(
            some.filter(({ job }) => statuses.get(job) === 'unknown'),
            UNKNOWN,
          );
        }
      });
    } catch (error) {
      signal.throwIfAborted();
      this.deps.logger.debug({ peer, err: error }, 'failed to query a peer about its jobs');
      const poll = this.polls.get(peer);
      if (poll === undefined || !jobs.some(({ isLent }) => isLent)) return;
      const now = this.deps.clock.monotonic();
      this.unanswered.set(peer, this.unanswered.get(peer) ?? now);
      poll.at = now + REMOTE_JOB_POLL_INITIAL_MS;
      this.look();
    }
  }

  private async reclaim(lost: readonly RemoteJob[], cause: string): Promise<void> {
    const accounts = new Map<string, string[]>();
    for (const { account, job } of lost) accounts.set(account, [...(accounts.get(account) ?? []), job]);
    for (const [account, jobs] of accounts) {
      await this.deps.jobs.reclaim(account, jobs, cause);
      this.deps.logger.info({ account, jobs: jobs.length, cause }, 'reclaimed jobs from another node');
    }
  }
}
