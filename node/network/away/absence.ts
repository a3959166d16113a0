/**
 * A node goes away for a while: a reboot, an update. It is expected back, so nothing is moved but the people who are at work
 * just now, and nothing is copied but what nobody else has:
 *
 *   told to the coordinator → accounts of people at work handed over → a moment for their runs to end, which otherwise go on
 *   without the node; meanwhile logs and what is only here go to others → the end
 *
 * All of it within `LEAVING_MS`, because a supervisor waits. What has not gone then waits on this disk, and is named. A
 * coordinator that cannot be asked, or is older, moves nobody: then this is an orderly stop that takes care of the data.
 */

import { AWAY_HAND_OVER_MS } from '../../../protocol/calls/handover.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { startDeadline, waitAtMost, within } from '../../../protocol/runtime/waiting/deadline.js';
import { Limit } from '../../../protocol/runtime/waiting/limit.js';
import type { DrainGate } from '../drain/gate.js';
import type { LeavingJobs } from '../drain/uploads.js';
import { type HandOverDeps, handOver, type NewHome, stay } from '../homes/hand-over.js';

export interface OnlyHere {
  changes: number;
  objects: number;
  bytes: number;
}

/** All that nobody else has: beside changes and files, what is in no log yet. */
export interface LeftHere extends OnlyHere {
  /** Uploads that a job has taken and not made datasets of. */
  uploads: number;
  /** Uploads that no job has taken, finished or not. */
  unusedUploads: number;
  /** Outcomes that no home has acknowledged. */
  outcomes: number;
}

export function leftHere(deps: {
  onlyHere: () => OnlyHere;
  jobs: Pick<LeavingJobs, 'uploadsLeft' | 'undelivered'>;
  uploads: { readonly unused: number };
}): LeftHere {
  const { onlyHere, jobs, uploads } = deps;
  return { ...onlyHere(), uploads: jobs.uploadsLeft, unusedUploads: uploads.unused, outcomes: jobs.undelivered };
}

export interface AbsenceDeps extends HandOverDeps {
  uploads: HandOverDeps['uploads'] & { readonly unused: number };
  coordinator: {
    /** When this node is expected back, ms since 1970. */
    away(forMs: number, signal: AbortSignal): Promise<number>;
    rehome(account: string, signal: AbortSignal): Promise<NewHome>;
  };
  /** The leases of accounts at home here, and of guests. */
  guests: HandOverDeps['leases'];
  /** Who is at work, the latest first. */
  atWork: () => string[];
  gate: Pick<DrainGate, 'close'>;
  jobs: Omit<LeavingJobs, 'running' | 'resumeTaking' | 'abandon'> & {
    running(): { account: string; job: string; isUpload: boolean }[];
  };
  onlyHere: () => OnlyHere;
  /** Lifts `replication.paused` until the next start. */
  endPause: () => void;
  /** Waits until others have everything, or cannot take it. */
  bringAway: (waitMs: number, onLeft: (left: OnlyHere) => void, signal: AbortSignal) => Promise<unknown>;
  clock: Clock;
  logger: Logger;
}

/** How it ended: nothing of it is a failure. */
export interface AwayEnd {
  /** When others expect this node back; undefined: the coordinator does not know of it. */
  until: number | undefined;
  /** Why not. */
  problem: string | undefined;
  /** Accounts that went to other nodes. */
  moved: number;
  /** Accounts of people at work that could not go. */
  stayed: number;
  /** Runs that go on without the node, for accounts that are elsewhere and here. */
  runs: { elsewhere: number; here: number };
  /** On this disk alone. */
  waiting: LeftHere;
}

export interface AwayProgress extends Record<string, unknown> {
  step: 'tell' | 'accounts' | 'data';
  say: string;
  objectsLeft?: number;
  bytesLeft?: number;
}

/** Monotonic: until when runs may end by themselves, and when everything is over. */
interface Times {
  soonMs: number;
  endMs: number;
}

/** With the stop that follows, the process ends within two minutes. */
export const LEAVING_MS = 90_000;
const TELL_MS = 5000;
const ACCOUNTS_AT_ONCE = 8;
/** What ends in a moment is reported before the node goes. */
const RUNS_MS = 10_000;
/** Open pages ask again within this and are sent on, and new homes ask which files are here, so that they copy none of them. */
const FOLLOWED_MS = 5000;
const LOOK_MS = 100;

export class Absence {
  private going: Promise<AwayEnd> | undefined;
  private readonly controller = new AbortController();
  /** Accounts whose hand-over was tried, and whether they went. */
  private readonly went = new Map<string, boolean>();
  private followedMs = 0;

  constructor(private readonly deps: AbsenceDeps) {}

  get isGoing(): boolean {
    return this.going !== undefined;
  }

  /** Whoever asks a second time joins in. Never rejects but when it is stopped. */
  go(forMs: number, report: (progress: AwayProgress) => void): Promise<AwayEnd> {
    this.going ??= this.leave(forMs, report);
    return this.going;
  }

  async stop(): Promise<void> {
    this.controller.abort(new Error('the node stops'));
    await this.going?.catch(() => {});
  }

  private async leave(forMs: number, report: (progress: AwayProgress) => void): Promise<AwayEnd> {
    const { gate, jobs, clock, logger } = this.deps;
    const { signal } = this.controller;
    const endMs = clock.monotonic() + LEAVING_MS;
    report({ step: 'tell', say: 'telling the coordinator that this node goes away for a while' });
    gate.close();
    this.deps.endPause();
    jobs.stopTaking({ keepUploads: true });
    const told = await this.tell(forMs, signal);
    // Who is left after this gets another home when she asks for one.
    const handing = told.until === undefined ? undefined : startDeadline(clock, AWAY_HAND_OVER_MS, signal);
    try {
      if (handing) {
        report({ step: 'accounts', say: 'handing the accounts of people at work over to other nodes' });
        await this.handOverAll(handing.signal);
      }
      const soonMs = Math.min(endMs, clock.monotonic() + RUNS_MS);
      // Who went meanwhile has left runs and files behind, too.
      for (let before = -1; before < this.moved; ) {
        before = this.moved;
        await this.withLatecomers(this.bringAll({ soonMs, endMs }, report), handing?.signal);
      }
    } finally {
      handing?.cancel();
    }
    const end: AwayEnd = {
      ...told,
      moved: this.moved,
      stayed: this.went.size - this.moved,
      runs: { elsewhere: this.foreignRuns().length, here: this.ownRuns().length },
      waiting: leftHere(this.deps),
    };
    logger.info({ ...end }, 'this node goes away for a while');
    return end;
  }

  private async tell(forMs: number, signal: AbortSignal): Promise<Pick<AwayEnd, 'until' | 'problem'>> {
    const { clock, coordinator, logger } = this.deps;
    try {
      const until = await within(clock, TELL_MS, signal, (limit) => coordinator.away(forMs, limit));
      return { until, problem: undefined };
    } catch (error) {
      signal.throwIfAborted();
      const problem = describeError(error);
      logger.warn(
        { reason: problem },
        'the coordinator does not know that this node comes back: it stops all the same',
      );
      return { until: undefined, problem };
    }
  }

  private get moved(): number {
    return [...this.went.values()].filter(Boolean).length;
  }

  private async bringAll(times: Times, report: (progress: AwayProgress) => void): Promise<void> {
    const { clock, bringAway } = this.deps;
    const { signal } = this.controller;
    const say = 'bringing away what only this node has';
    report({ step: 'data', say });
    const onLeft = ({ changes, objects, bytes }: OnlyHere) =>
      report({ step: 'data', say, objectsLeft: changes + objects, bytesLeft: bytes });
    const bring = () => bringAway(Math.max(0, times.endMs - clock.monotonic()), onLeft, signal);
    await Promise.all([this.endRuns(times, signal), bring()]);
    // An outcome that came last is a change too.
    await bring();
    signal.throwIfAborted();
    if (clock.monotonic() < this.followedMs) await sleep(clock, this.followedMs - clock.monotonic(), signal);
  }

  /** The coordinator still sends people here, so whoever begins to work during `work` is handed over as well. */
  private async withLatecomers(work: Promise<void>, handing: AbortSignal | undefined): Promise<void> {
    let isOver = false;
    const end = () => {
      isOver = true;
    };
    const ended = work.then(end, end);
    while (!isOver && handing?.aborted === false) {
      await waitAtMost(this.deps.clock, LOOK_MS, ended);
      await this.handOverAll(handing);
    }
    await work;
  }

  private async handOverAll(signal: AbortSignal): Promise<void> {
    const { atWork, leases, clock } = this.deps;
    const places = new Limit(ACCOUNTS_AT_ONCE);
    // Epoch 0: of this node alone, the directory does not know it.
    const accounts = atWork().filter((account) => !this.went.has(account) && (leases.current(account)?.epoch ?? 0) > 0);
    const hand = async (account: string) => {
      const isGone = await this.handOverOne(account, signal);
      this.went.set(account, isGone);
      if (isGone) this.followedMs = clock.monotonic() + FOLLOWED_MS;
    };
    await Promise.all(accounts.map((account) => places.run(() => hand(account))));
  }

  private async handOverOne(account: string, signal: AbortSignal): Promise<boolean> {
    const { coordinator, logger } = this.deps;
    if (signal.aborted) return false;
    try {
      const { home, name, epoch } = await handOver(this.deps, account, (id, at) => coordinator.rehome(id, at), signal);
      logger.info({ account, home, name, epoch }, 'an account went to another node for a while');
      return true;
    } catch (error) {
      stay(this.deps, account);
      if (!this.controller.signal.aborted)
        logger.warn({ account, reason: describeError(error) }, 'an account could not be handed over');
      return false;
    }
  }

  private async endRuns({ soonMs, endMs }: Times, signal: AbortSignal): Promise<void> {
    const { jobs, clock } = this.deps;
    for (;;) {
      const now = clock.monotonic();
      // The bytes of an upload are only here. A run, and an outcome that nobody takes at the moment, are on disk.
      const isBusy = jobs.uploadsLeft > 0 || ((this.foreignRuns().length > 0 || jobs.undelivered > 0) && now < soonMs);
      if (!isBusy || now >= endMs) return;
      await sleep(clock, LOOK_MS, signal);
    }
  }

  private foreignRuns() {
    return this.deps.jobs.running().filter(({ account, isUpload }) => !isUpload && !this.isHere(account));
  }

  private ownRuns() {
    return this.deps.jobs.running().filter(({ account }) => this.isHere(account));
  }

  private isHere(account: string): boolean {
    return this.deps.guests.current(account) !== undefined;
  }
}
