/**
 * Lets other requests overtake a burst of job submissions (docs/design/decisions/094-busy-networks.md). Submissions
 * start one in each turn of the event loop. While other requests arrive, they start in groups, each of which shares
 * commits and pushes and is followed by idle time.
 * The queue does not wait for a submission to finish, so a slow one cannot block it.
 */
import type { IncomingMessage } from 'node:http';
import { type Clock, sleep, yieldToEventLoop } from '../clock.js';

/** Waiting time and queue length beyond which submissions start regardless of other work. */
export const SUBMISSION_WAIT_MS_MAX = 30_000;
const QUEUED_MAX = 10_000;
/** How long a submission may wait for a proxy slot. Longer than for other requests, which overtake it. */
export const SUBMISSION_SLOT_WAIT_MS = 90_000;
/** Queue length from which submissions count as a burst. */
const BURST_MIN = 24;
/** Waiting time from which submissions count as backed up. */
const BACKED_UP_MS = 250;
/** Response time from which a burst counts as backed up although nothing paces it. */
const CROWDED_MS = 1000;
/** How long after another request further ones are expected. The web client polls every 3 s. */
const OTHERS_ACTIVE_MS = 5000;
/** The longest time for which arriving submissions postpone the next start. */
const ARRIVALS_MS_MAX = 100;
/** Limits a group whose submissions look cheap because they wait for something, such as their account's log. */
const GROUP_SIZE_MAX = 32;
/** Each probe wakes the process, so shorter ones would cost a good part of what the submissions do. */
const PROBE_MS = 10;
/** How late a timer may fire on an idle event loop. */
const PROBE_LATE_MS = 1;

/** Marks a proxied submission as part of a burst at the gateway, of which a node may see only a trickle. */
export const SUBMISSION_BURST_HEADER = 'x-galaxy-burst';

/** For the gateway, which has no route table. A test compares it with the node's routes that state `submitsJobs`. */
const SUBMISSION_PATH = /^\/api\/(tools|jobs|workflows\/[^/?]+\/(invocations|usage))\/?(\?|$)/;

/** Whether a request runs a tool or a workflow. Multipart forms are uploads, and do not count. */
export function isJobSubmission({
  method,
  url,
  headers,
}: Pick<IncomingMessage, 'method' | 'url' | 'headers'>): boolean {
  return method === 'POST' && SUBMISSION_PATH.test(url ?? '') && !isMultipartRequest({ headers });
}

export function isMultipartRequest({ headers }: Pick<IncomingMessage, 'headers'>): boolean {
  return headers['content-type']?.startsWith('multipart/') ?? false;
}

/** Returns how many of a limit's concurrent requests may be submissions. The rest stay free for other requests. */
export function getSubmissionSlots(slots: number): number {
  return Math.ceil(slots / 2);
}

export interface SubmissionPace {
  /** The share of the time that the event loop should be idle during a burst. */
  idleShare: number;
  /** The time after which a group takes no further submission. */
  groupMs: number;
  /** The longest time from one group to the next, so that other work cannot starve them. */
  pauseMsMax: number;
}

export class SubmissionQueue {
  private readonly waiting: { start: (isBackedUp: boolean) => void; since: number; isInBurst: boolean }[] = [];
  private isRunning = false;
  /** When each user last had a slow submission, oldest first. */
  private readonly slowUsers = new Map<string, number>();
  private othersActiveUntil = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly deps: { clock: Clock },
    private readonly pace: SubmissionPace,
  ) {}

  get hasOtherRequests(): boolean {
    return this.deps.clock.monotonic() < this.othersActiveUntil;
  }

  noteOtherRequest(): void {
    this.othersActiveUntil = this.deps.clock.monotonic() + OTHERS_ACTIVE_MS;
  }

  /**
   * Records an accepted submission, and returns whether many users have just waited long for theirs, as in a burst that
   * saturates the machine while nobody reads. Users are counted, so that no single one can cause this.
   */
  noteAccepted(account: string, tookMs: number): boolean {
    if (tookMs < CROWDED_MS) return false;
    const now = this.deps.clock.monotonic();
    this.slowUsers.delete(account);
    this.slowUsers.set(account, now);
    for (const [user, at] of this.slowUsers) {
      if (now - at < OTHERS_ACTIVE_MS) break;
      this.slowUsers.delete(user);
    }
    return this.slowUsers.size > BURST_MIN;
  }

  /**
   * Waits until a submission may start, which is immediately unless another has just started. `isInBurst` reports a
   * burst that is queued elsewhere. Returns whether submissions are backed up in this queue.
   */
  turn(isInBurst = false): Promise<boolean> {
    return new Promise((start) => {
      this.waiting.push({ start, since: this.deps.clock.monotonic(), isInBurst });
      if (!this.isRunning) void this.run();
    });
  }

  private async run(): Promise<void> {
    const { waiting, pace } = this;
    const { clock } = this.deps;
    this.isRunning = true;
    let group = { since: clock.monotonic(), size: 0 };
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const now = clock.monotonic();
      const isPaced = next.isInBurst || (waiting.length >= BURST_MIN && this.hasOtherRequests);
      next.start(isPaced && now - next.since >= BACKED_UP_MS);
      if (waiting.length > QUEUED_MAX || now - next.since >= SUBMISSION_WAIT_MS_MAX) continue;
      await yieldToEventLoop();
      if (isPaced) {
        const hasRoom = ++group.size < GROUP_SIZE_MAX && clock.monotonic() - group.since < pace.groupMs;
        if (hasRoom && waiting.length > 0) continue;
        await this.pause(group.since);
      }
      group = { since: clock.monotonic(), size: 0 };
    }
    this.isRunning = false;
  }

  private async pause(since: number): Promise<void> {
    const { clock } = this.deps;
    const elapsedMs = () => clock.monotonic() - since;
    // Node accepts one connection per turn, so turns must be short while a burst is still connecting.
    for (let queued = -1; this.waiting.length > queued && elapsedMs() < ARRIVALS_MS_MAX;) {
      queued = this.waiting.length;
      await yieldToEventLoop();
    }
    // A timer that fires on time is a sample in which both the event loop and a core were free.
    for (let idleMs = 0; idleMs < this.pace.idleShare * elapsedMs() && elapsedMs() < this.pace.pauseMsMax;) {
      const before = elapsedMs();
      await sleep(clock, PROBE_MS);
      if (elapsedMs() - before < PROBE_MS + PROBE_LATE_MS) idleMs += PROBE_MS;
    }
  }
}
