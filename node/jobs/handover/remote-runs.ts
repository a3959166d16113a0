/**
 * Jobs that another node runs, or whose uploaded bytes it has: watched until it reports them, and taken back when it
 * will not.
 *
 * It says so itself when it gives one up (across-homes.ts), but that word may be lost with it. So it is asked, first soon,
 * then less and less often; "unknown" takes the job back. Whom nobody can ask is gone or not by the coordinator's word, and
 * while it is away by that of the members; while this node hears neither, nobody is taken for gone. Runs outlive their node's
 * process, so one that has started anew is asked as well. Taken back too early a job runs twice and still ends once; too late,
 * somebody waits for nothing.
 */

import type { PeerStatus } from '../../../protocol/calls/register.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { pauseAfter } from '../../../protocol/runtime/waiting/backoff.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';

export interface ElsewhereJob {
  account: string;
  job: string;
  /** PeerId of the node that runs it, or has its bytes. */
  peer: string;
  /** The boot of that node when the job was taken up here, if known. It decides nothing, because runs outlive a boot. */
  boot: number | undefined;
  /** It runs nowhere yet: its bytes are there, which only that node can take in. */
  isUpload: boolean;
  /** When its run began there, ms since 1970. */
  startedAt?: number | undefined;
  /** That node was out of reach already when this one became the home. */
  wasSilent?: boolean | undefined;
  /** It runs in a lent slot, under a lease that only that node's answers renew. */
  isLent?: boolean;
}

/** Where jobs run: job → the node, and its boot when known. */
export type RunsElsewhere = ReadonlyMap<string, { peer: string; boot?: number | undefined; isSilent?: boolean }>;

export type PeerWord = Pick<PeerStatus, 'state' | 'routable' | 'boot' | 'awayUntil'>;

/** What an executor says of a job. `finished`: its outcome is there and on its way. */
export type JobWord = 'running' | 'finished' | 'unknown';

/** May this peer still run what it ran? `there`: it can be asked. `silent`: nobody reaches it. Its boot says nothing. Pure. */
export function peerGone(word: PeerWord | undefined, _boot?: number): 'there' | 'silent' | 'gone' {
  if (word === undefined) return 'silent';
  if (word.state === 'drained' || word.state === 'revoked') return 'gone';
  return word.routable ? 'there' : 'silent';
}

/**
 * How long a run is left at a node that has been silent since `silentAt` (ms since 1970): as long as it had run by then. Waiting
 * then never costs more than running it again would. A node that has just died with its users gets no more than that, because
 * most of what it had is young and somebody is looking at it. Pure.
 */
export function graceOf(job: ElsewhereJob, silentAt: number, leastMs: number, isExpected: boolean): number {
  if (job.isUpload) return leastMs * UPLOAD_GRACES;
  const ranMs = Math.max(0, silentAt - (job.startedAt ?? silentAt));
  return Math.max(job.wasSilent && !isExpected ? 0 : leastMs, Math.min(ranMs, GRACE_MAX_MS));
}

export interface ElsewhereDeps {
  jobs: {
    elsewhere(): ElsewhereJob[];
    /** Taken back because of `cause`, a plain clause. */
    reclaim(account: string, jobs: Iterable<string>, cause: string): Promise<void>;
  };
  /** Rejects when the peer does not answer. At most `ASK_JOBS_MAX` jobs at once. */
  ask(peer: string, jobs: readonly ElsewhereJob[], signal: AbortSignal): Promise<ReadonlyMap<string, JobWord>>;
  peers: { status(peer: string): PeerWord | undefined; onChange(listener: () => void): () => void };
  /** Whether the coordinator is heard, or members are who say in its place who is there. */
  coordinator: { readonly registered: boolean; onChange(listener: () => void): () => void };
  clock: Clock;
  logger: Logger;
}

/** An unreachable node keeps its runs this long: a restart of a switch or of the coordinator is no reason to run twice. */
export const ELSEWHERE_GRACE_MS = 60_000;
/**
 * Uploaded bytes are nowhere else, so they are waited for longer; then their owner is told, and not left waiting for ever.
 * Such an end gives way when the node returns and takes them in after all (outcome-rank.ts).
 */
export const UPLOAD_GRACES = 10;
/** A machine that is not back after a weekend has hardly kept its runs. */
export const GRACE_MAX_MS = 72 * 3_600_000;
export const ASK_FIRST_MS = 5000;
export const ASK_LAST_MS = 600_000;
export const ASK_JOBS_MAX = 500;
const ANSWER_MS = 10_000;
const RETRY_MS = 5000;

const LEFT = 'the node that had it has left, or is not reached any more';
const OUT_OF_REACH =
  'the node that has them has not been reached for a long time (should it return, they come by themselves)';
const UNKNOWN = 'the node that had it knows nothing of it any more';

/** When a peer is asked next, and about how many jobs it was asked last. */
interface Asking {
  at: number;
  /** How often it was asked. */
  times: number;
  jobs: number;
  boot: number | undefined;
}

export class Elsewhere implements Part {
  private readonly background: Background;
  private readonly wakeup: Wakeup;
  private readonly silences = new Map<string, { since: number; unexpectedSince: number }>();
  private readonly asking = new Map<string, Asking>();
  /** Since when a lender has not answered, monotonic. Others may reach it while this node does not. */
  private readonly unanswered = new Map<string, number>();
  private readonly releases: (() => void)[] = [];

  constructor(
    private readonly deps: ElsewhereDeps,
    private readonly options: { graceMs: number } = { graceMs: ELSEWHERE_GRACE_MS },
  ) {
    this.background = new Background({ log: deps.logger });
    this.wakeup = new Wakeup(deps.clock);
  }

  async start(): Promise<void> {
    const look = () => this.look();
    this.releases.push(this.deps.peers.onChange(look), this.deps.coordinator.onChange(look));
    this.background.run('watching jobs at other nodes', (signal) => this.watch(signal));
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  /** Something may have changed: a job more runs elsewhere. */
  look(): void {
    this.wakeup.wake();
  }

  private async watch(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      let next: number | undefined;
      try {
        next = await this.once(signal);
      } catch (error) {
        if (signal.aborted) return;
        this.deps.logger.warn({ reason: describeError(error) }, 'jobs of another node could not be taken back yet');
        next = RETRY_MS;
      }
      await this.wakeup.wait(signal, next);
    }
  }

  /** Takes back what is lost; how long until somebody's grace ends or somebody is asked again. */
  private async once(signal: AbortSignal): Promise<number | undefined> {
    const now = this.deps.clock.monotonic();
    const { lost, outOfReach, there, next } = this.sort(now);
    await this.takeBack(lost, LEFT);
    await this.takeBack(outOfReach, OUT_OF_REACH);
    for (const peer of this.asking.keys()) if (!there.has(peer)) this.asking.delete(peer);
    for (const peer of this.unanswered.keys()) if (!there.has(peer)) this.unanswered.delete(peer);
    // An upload whose run was taken back now waits for its bytes, with a grace period of its own.
    const waits = [next, lost.length > 0 ? RETRY_MS : undefined];
    const due: Promise<void>[] = [];
    for (const [peer, jobs] of there) {
      const asking = this.asked(peer, jobs.length, now);
      if (asking.at <= now) {
        asking.at = now + pauseAfter(asking.times++, { firstMs: ASK_FIRST_MS, mostMs: ASK_LAST_MS });
        due.push(this.askAll(peer, jobs, signal));
      }
      waits.push(asking.at - now);
    }
    await Promise.all(due);
    return waits.reduce((least, wait) => (wait === undefined ? least : Math.min(least ?? wait, wait)), undefined);
  }

  /** Whose node is gone, whose can be asked, and when the first grace ends. */
  private sort(now: number) {
    const { jobs, peers, coordinator } = this.deps;
    const lost: ElsewhereJob[] = [];
    const outOfReach: ElsewhereJob[] = [];
    const there = new Map<string, ElsewhereJob[]>();
    const silent = new Set<string>();
    let next: number | undefined;
    for (const item of jobs.elsewhere()) {
      const { peer, isUpload } = item;
      const verdict = coordinator.registered ? peerGone(peers.status(peer)) : 'there';
      const unansweredMs = now - ((item.isLent ? this.unanswered.get(peer) : undefined) ?? now);
      const { graceMs } = this.options;
      if (unansweredMs > 0 && unansweredMs >= graceOf(item, this.deps.clock.now() - unansweredMs, graceMs, true)) {
        lost.push(item);
      } else if (verdict === 'there') {
        const its = there.get(peer) ?? [];
        its.push(item);
        there.set(peer, its);
      } else if (verdict === 'gone') lost.push(item);
      else {
        silent.add(peer);
        const isExpected = peers.status(peer)?.awayUntil !== undefined;
        const silence = this.silences.get(peer) ?? { since: now, unexpectedSince: now };
        if (isExpected) silence.unexpectedSince = now;
        this.silences.set(peer, silence);
        // What was uploaded there comes back with it, so the time that it announced does not count.
        const since = isUpload ? silence.unexpectedSince : silence.since;
        const silentAt = this.deps.clock.now() - (now - since);
        const left = since + graceOf(item, silentAt, this.options.graceMs, isExpected) - now;
        if (left > 0) next = Math.min(next ?? left, left);
        else (isUpload ? outOfReach : lost).push(item);
      }
    }
    for (const peer of this.silences.keys()) if (!silent.has(peer)) this.silences.delete(peer);
    return { lost, outOfReach, there, next };
  }

  /** A job more, and it is asked about soon; a new start of that node, and at once. */
  private asked(peer: string, jobs: number, now: number): Asking {
    const known = this.asking.get(peer);
    const boot = this.deps.peers.status(peer)?.boot;
    const isAnew = known !== undefined && known.boot !== boot;
    if (known !== undefined && known.jobs >= jobs && !isAnew) {
      known.jobs = jobs;
      return known;
    }
    const at = Math.min(known?.at ?? Number.POSITIVE_INFINITY, now + (isAnew ? 0 : ASK_FIRST_MS));
    const asking = { at, times: 0, jobs, boot };
    this.asking.set(peer, asking);
    return asking;
  }

  private async askAll(peer: string, jobs: readonly ElsewhereJob[], signal: AbortSignal): Promise<void> {
    try {
      await within(this.deps.clock, ANSWER_MS, signal, async (limit) => {
        for (let first = 0; first < jobs.length; first += ASK_JOBS_MAX) {
          const some = jobs.slice(first, first + ASK_JOBS_MAX);
          const words = await this.deps.ask(peer, some, limit);
          this.unanswered.delete(peer);
          await this.takeBack(
            some.filter(({ job }) => words.get(job) === 'unknown'),
            UNKNOWN,
          );
        }
      });
    } catch (error) {
      signal.throwIfAborted();
      this.deps.logger.debug({ peer, err: error }, 'a node could not be asked about the jobs it runs');
      const asking = this.asking.get(peer);
      if (asking === undefined || !jobs.some(({ isLent }) => isLent)) return;
      const now = this.deps.clock.monotonic();
      this.unanswered.set(peer, this.unanswered.get(peer) ?? now);
      asking.at = now + ASK_FIRST_MS;
      this.look();
    }
  }

  private async takeBack(lost: readonly ElsewhereJob[], cause: string): Promise<void> {
    const accounts = new Map<string, string[]>();
    for (const { account, job } of lost) accounts.set(account, [...(accounts.get(account) ?? []), job]);
    for (const [account, jobs] of accounts) {
      await this.deps.jobs.reclaim(account, jobs, cause);
      this.deps.logger.info({ account, jobs: jobs.length, cause }, 'jobs that another node will not report came back');
    }
  }
}
