/**
 * This folder is a volunteer: a machine that runs jobs for one node, its sponsor, and is no member of the network
 * (docs/start/volunteer.md). This file keeps in touch with the sponsor and applies the owner's commands and conditions.
 *
 * A volunteer is `serving`, then `finishing` (it takes no new jobs), then `leaving` (it returns the remaining ones).
 */

import type { LendingRejection } from '../../protocol/calls/lending.js';
import {
  assignVolunteerJobCall,
  enrolVolunteerCall,
  probeVolunteerCall,
  readVolunteerConsoleCall,
  recallVolunteerJobCall,
  reportVolunteerCall,
  VOLUNTEER_REPORT_INTERVAL_MS,
  type VolunteerReport,
  type VolunteerReportResponse,
  type VolunteerRunRef,
} from '../../protocol/calls/volunteer.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { getErrorMessage, isDomainError, throwIfUnexpected } from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import { formatBytes } from '../../protocol/runtime/text/amounts.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../protocol/runtime/waiting/deferred.js';
import type { NextPass } from '../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../protocol/runtime/waiting/wakeup.js';
import { defineRpcHandler } from '../../protocol/wire/rpc.js';
import type { JobManager } from '../jobs/manager.js';
import { checkSponsorRelease, VOLUNTEER_FEATURES } from '../jobs/volunteers/compatibility.js';
import type { VolunteerFileCache } from './cache.js';
import { decideRunHandling, findUnmetCondition, type Interruption } from './conditions.js';
import { volunteerMachineErrors } from './errors.js';
import type { VolunteerEnrolment } from './folder.js';
import type { SponsorLink } from './link.js';
import type { VolunteerMachine } from './machine.js';
import type { VolunteerCapacity, VolunteerOptions } from './options.js';
import type { VolunteerRuns } from './runs.js';
import { formatVolunteerState, type VolunteerStatus } from './status.js';
import type { VolunteerSupply } from './supply/supply.js';

const CHECK_INTERVAL_MS = 5000;
const WATCH_INTERVAL_MS = 1000;
const EXPIRY_INTERVAL_MS = 60_000;
const RECONNECT = { firstMs: 250, mostMs: 5000 };
/** The delay before repeating a step that waits for the job handler to start, or for a run to store its outputs. */
const SOON_MS = 50;
/** How long a finishing volunteer waits for an unreachable sponsor. */
const FINISH_UNREACHABLE_MS = 60_000;
/** How long a leaving volunteer waits for killed tools and for outcomes that are being delivered. */
const LEAVE_MS = 10_000;
const LAST_REPORT_MS = 2000;
/** A connection that breaks while it opens looks refused, so an enrolment is repeated this many times. */
const REFUSALS_MAX = 3;
/** A restarted volunteer looks like a copy until the sponsor has noticed the silence of its predecessor. */
const COPIED_WAIT_MS = 30_000;
const COPIED_CODE = 'sponsor/copied';

export interface VolunteerServiceDeps {
  link: SponsorLink;
  runs: VolunteerRuns;
  cache: VolunteerFileCache;
  jobs: Pick<JobManager, 'jobSide' | 'liveLog' | 'onForgotten' | 'bounds'>;
  supplier: Pick<VolunteerSupply, 'revision' | 'changes'>;
  machine: VolunteerMachine;
  storedBytes(): number;
  /** Stores the enrolment durably. */
  save(enrolment: VolunteerEnrolment): void;
  notify(text: string): void;
  clock: Clock;
  random: Random;
  log: Logger;
}

export interface VolunteerServiceOptions {
  folder: string;
  owner: VolunteerOptions;
  capacity: VolunteerCapacity;
  /** The stored enrolment, or the one to ask for with `secret`. */
  enrolment: VolunteerEnrolment;
  secret: string | undefined;
  /** What this machine cannot enforce, as sentences. */
  gaps?: string[];
}

export class VolunteerService implements LifecycleService {
  /** Resolves at the sponsor's first response. */
  readonly contact = createDeferred();
  /** Resolves when the volunteer has no more runs and should exit, because of `failure` if that is set. */
  readonly exit = createDeferred();
  failure: Error | undefined;
  private phase: 'serving' | 'finishing' | 'leaving' = 'serving';
  private enrolment: VolunteerEnrolment;
  private secret: string | undefined;
  private response: VolunteerReportResponse | undefined;
  /** Resolves once the response to the latest report has been applied, or the call has failed. */
  private reported: Promise<unknown> = Promise.resolve();
  /** Why the sponsor cannot be reached, the number of failed attempts, and the monotonic time of the first. */
  private outage: { reason: string; misses: number; since: number } | undefined;
  /** The monotonic time since which the sponsor has taken this volunteer for a copy of another. */
  private copiedSince: number | undefined;
  private readonly instance: string;
  private unmetCondition: string | undefined;
  private interruption: Interruption | undefined;
  /** The cache's `drops` when this connection last reported the files. */
  private reportedDrops: number | undefined;
  /** The `filesRevision` for which the files have been marked. It is stored once the last of them is gone. */
  private expiredRevision: number | undefined;
  private shownState = '';
  private readonly background: BackgroundTasks;
  private readonly reports: WakeupSignal;
  private readonly checks: WakeupSignal;
  private readonly sweeps: WakeupSignal;

  constructor(
    private readonly deps: VolunteerServiceDeps,
    private readonly options: VolunteerServiceOptions,
  ) {
    this.enrolment = options.enrolment;
    this.secret = options.secret;
    this.instance = randomHex(deps.random, 16);
    this.expiredRevision = options.enrolment.filesRevision;
    this.background = new BackgroundTasks(deps);
    this.reports = new WakeupSignal(deps.clock);
    this.checks = new WakeupSignal(deps.clock);
    this.sweeps = new WakeupSignal(deps.clock);
  }

  get name(): string {
    return this.enrolment.name;
  }

  async start(): Promise<void> {
    const { link, runs, jobs, cache, supplier, clock } = this.deps;
    await this.readConditions();
    await link.serve([
      defineRpcHandler(probeVolunteerCall, async (kind) => ({
        refusal: (await this.checkSponsor()) ?? runs.probe(kind),
      })),
      defineRpcHandler(assignVolunteerJobCall, async (job) => ({
        refusal: (await this.checkSponsor()) ?? (await runs.assign(job, this.pause)),
      })),
      defineRpcHandler(recallVolunteerJobCall, (run) => runs.recall(run).then(() => ({}))),
      defineRpcHandler(readVolunteerConsoleCall, async ({ job, log, ...range }) => ({
        text: await jobs.liveLog(job, log, range),
      })),
    ]);
    // The dispatcher releases a job just after the tracker has forgotten it.
    jobs.onForgotten(() => queueMicrotask(() => runs.ends.tell()));
    runs.ends.add(() => {
      if (this.phase !== 'serving') this.checks.wake();
      if (cache.isOverfull || this.expiredRevision !== this.enrolment.filesRevision) this.sweeps.wake();
    });
    this.background.repeat('reporting to the sponsor', {
      clock,
      wakeup: this.reports,
      wakeOn: [
        (wake) => link.onDisconnect(() => (this.outage === undefined ? wake() : undefined)),
        (wake) => supplier.changes.add(wake),
      ],
      pass: (signal) => this.keepInTouch(signal),
    });
    this.background.repeat("applying the owner's limits", { clock, wakeup: this.checks, pass: () => this.check() });
    this.background.repeat("watching a volunteer's jobs", {
      clock,
      wakeOn: [(wake) => runs.starts.add(wake)],
      pass: (signal) => this.watchRuns(signal),
    });
    this.background.repeat("deleting a volunteer's files", { clock, wakeup: this.sweeps, pass: () => this.sweep() });
  }

  /** Returns the remaining jobs, and tells the sponsor. */
  async stop(): Promise<void> {
    const { clock, link, runs } = this.deps;
    this.leave();
    await this.background.stop();
    await runs.returnAll(this.pause ?? '');
    // After a timeout, the job manager's leftovers are killed, and the sponsor notices the lost connection.
    await runWithTimeout(clock, LEAVE_MS, undefined, async (limit) => {
      const isAwaited = ({ state }: { state: string }) => state !== 'sending outputs' || link.isConnected;
      while (runs.summarise().some(isAwaited)) await runs.ends.next(limit);
    }).catch(() => {});
    if (this.response === undefined) return;
    const report = { ...this.buildReport(), runs: [], paused: [] };
    await runWithTimeout(clock, LAST_REPORT_MS, undefined, (limit) =>
      link.call(reportVolunteerCall, report, limit),
    ).catch(() => {});
  }

  /** Takes no new jobs, and ends `exit` when the running ones have been delivered. */
  finish(): void {
    if (this.phase === 'serving') this.phase = 'finishing';
    this.applyChange();
  }

  /** Ends `exit` at once. */
  leave(failure?: Error): void {
    this.phase = 'leaving';
    this.failure ??= failure;
    this.exit.end();
  }

  /** With `isUrgent`, running jobs are returned without a grace period. */
  setPaused(isPaused: boolean, isUrgent = false): void {
    this.update({ isPaused });
    if (isPaused && isUrgent) this.interruption = { since: this.deps.clock.monotonic(), isUrgent };
    else if (!isPaused && this.interruption) this.interruption.isUrgent = false;
    this.updateRunHandling();
    this.applyChange();
  }

  describe(): VolunteerStatus {
    const { link, jobs } = this.deps;
    const { name, institution, url } = this.enrolment;
    const { folder, capacity, owner, gaps = [] } = this.options;
    const { diskBytes, hours, onlyWhenIdle, onlyOnMains, pauseMinutes } = owner;
    const runs = this.deps.runs.summarise();
    const state = this.describeState();
    return {
      name,
      institution,
      url,
      folder,
      ...state,
      ...(state.state === 'waiting' && runs.length > 0 && { state: 'working' }),
      standing: this.response?.standing ?? null,
      limits: { ...capacity, diskBytes, hours, onlyWhenIdle, onlyOnMains, pauseMinutes, enforcedBy: jobs.bounds, gaps },
      runs,
      given: this.response?.given ?? { jobs: 0, coreSeconds: 0 },
      cachedBytes: this.deps.storedBytes(),
      fetchedBytes: link.fetchedBytes,
    };
  }

  private describeState(): Pick<VolunteerStatus, 'state' | 'reason'> {
    const { response, outage, pause } = this;
    if (this.phase !== 'serving')
      return { state: 'stopping', reason: this.phase === 'finishing' ? 'running jobs finish first' : null };
    if (response === undefined || outage) return { state: 'connecting', reason: outage?.reason ?? null };
    if (response.standing === 'suspended') return { state: 'suspended', reason: response.reason ?? null };
    const reason = pause ?? (response.isDraining ? 'the sponsor is shutting down' : response.reason);
    return { state: reason === undefined ? 'waiting' : 'paused', reason: reason ?? null };
  }

  /** Why the owner allows no jobs now. */
  private get hindrance(): string | undefined {
    return this.enrolment.isPaused ? 'its owner has paused it' : this.unmetCondition;
  }

  /** Why the sponsor is too old to work for, by its last response. */
  private get sponsorMismatch(): string | undefined {
    return this.response && checkSponsorRelease(this.response.release);
  }

  /** Rejects an outdated sponsor's call. A call can overtake the first response, which states the sponsor's release. */
  private async checkSponsor(): Promise<LendingRejection | undefined> {
    if (this.response === undefined) await this.reported;
    const reason = this.sponsorMismatch;
    return reason === undefined ? undefined : { of: 'busy', reason };
  }

  /** Why the volunteer takes no new jobs. */
  private get pause(): string | undefined {
    if (this.phase !== 'serving') return 'its owner is stopping it';
    if (this.sponsorMismatch !== undefined) return this.sponsorMismatch;
    if (this.hindrance !== undefined || !this.deps.cache.isDiskFull) return this.hindrance;
    const reserve = this.options.owner['storage.minFreeBytes'];
    return `its disk is full${reserve > 0 ? ` (jobs leave ${formatBytes(reserve)} free)` : ''}`;
  }

  private applyChange(): void {
    this.showState();
    this.reports.wake();
    this.checks.wake();
  }

  private showState(): void {
    const text = formatVolunteerState(this.describeState());
    // Starting and ending a job is no change of state, but the line must not claim that a busy machine waits.
    if (text !== this.shownState) this.deps.notify(formatVolunteerState(this.describe()));
    this.shownState = text;
  }

  private update(change: Partial<VolunteerEnrolment>): void {
    const enrolment = { ...this.enrolment, ...change };
    if (this.secret === undefined) this.deps.save(enrolment);
    this.enrolment = enrolment;
  }

  private async keepInTouch(signal: AbortSignal): Promise<NextPass> {
    const { link, jobs, clock, random } = this.deps;
    try {
      if (!link.isConnected) {
        this.reportedDrops = undefined;
        await link.connect(signal);
      }
      if (this.secret !== undefined && !(await this.enrol(this.secret, signal))) return 'done';
      // The sponsor assigns jobs right after the first report, and they need a job handler.
      if (this.response === undefined && jobs.jobSide.executor.free() === 0) return SOON_MS;
      const reporting = this.report(signal);
      this.reported = reporting.catch(() => {});
      await reporting;
    } catch (error) {
      signal.throwIfAborted();
      throwIfUnexpected([error]);
      const { misses = 0, since = clock.monotonic() } = this.outage ?? {};
      this.outage = { reason: this.describeOutage(error), misses: misses + 1, since };
      if (isDomainError(error, COPIED_CODE)) this.copiedSince ??= clock.monotonic();
      const failure = this.findFinalFailure(error, misses);
      if (failure) {
        this.leave(failure);
        return 'done';
      }
      if (this.secret === undefined || !isRefusal(error)) this.showState();
      // A connection that no longer carries a report may look open for minutes.
      await link.disconnect();
      return getExponentialDelayMs(misses, RECONNECT) * (0.5 + random.float() / 2);
    }
    this.outage = undefined;
    this.copiedSince = undefined;
    this.showState();
    return this.response?.standing === 'revoked' ? 'done' : VOLUNTEER_REPORT_INTERVAL_MS;
  }

  /** Returns the error to exit with, if further attempts to reach the sponsor are pointless. */
  private findFinalFailure(cause: unknown, misses: number): Error | undefined {
    const { url, name } = this.enrolment;
    if (this.secret !== undefined && misses >= REFUSALS_MAX && isRefusal(cause))
      return volunteerMachineErrors('not-admitted', { url }, { cause });
    const now = this.deps.clock.monotonic();
    return isDomainError(cause, COPIED_CODE) && now - (this.copiedSince ?? now) >= COPIED_WAIT_MS
      ? volunteerMachineErrors('copied', { folder: this.options.folder, name }, { cause })
      : undefined;
  }

  private describeOutage(error: unknown): string {
    if (isDomainError(error) && error.code === COPIED_CODE)
      return 'the sponsor is still in contact with a copy of this folder, or with an earlier start of this volunteer';
    if (this.response?.isDraining)
      return `${this.enrolment.url} was shut down by its administrator. Work continues when it is back`;
    const cause = isDomainError(error) ? (error.data.reason ?? error.message) : getErrorMessage(error);
    return `no contact with ${this.enrolment.url} (${String(cause).replace(/\.$/, '')})`;
  }

  /** Returns false if the sponsor has rejected the invitation. */
  private async enrol(secret: string, signal: AbortSignal): Promise<boolean> {
    let name: string;
    try {
      ({ name } = await this.deps.link.call(
        enrolVolunteerCall,
        { secret, name: this.name, release: packageVersion() },
        signal,
      ));
    } catch (error) {
      if (!isDomainError(error) || /^(host|wire|store)\//.test(error.code) || error.kind === 'unavailable') throw error;
      this.leave(error);
      return false;
    }
    this.deps.save({ ...this.enrolment, name });
    this.enrolment = { ...this.enrolment, name };
    this.secret = undefined;
    return true;
  }

  private buildReport(): VolunteerReport {
    const { runs, cache, supplier } = this.deps;
    const { cores, memoryMb } = this.options.capacity;
    const summaries = runs.summarise();
    const toRef = ({ job, attempt }: VolunteerRunRef) => ({ job, attempt });
    return {
      release: packageVersion(),
      features: [...VOLUNTEER_FEATURES],
      instance: this.instance,
      pause: this.pause,
      slots: cores,
      memoryMb,
      roomBytes: Math.max(0, cache.roomBytes),
      runs: summaries.map(toRef),
      paused: summaries.filter(({ state }) => state === 'paused').map(toRef),
      files: this.reportedDrops === cache.drops ? undefined : cache.list(),
      toolsRevision: supplier.revision,
    };
  }

  private async report(signal: AbortSignal): Promise<void> {
    const { link, runs, cache } = this.deps;
    const { drops } = cache;
    const response = await link.call(reportVolunteerCall, this.buildReport(), signal);
    this.reportedDrops = drops;
    const before = this.sponsorMismatch;
    this.response = response;
    if (this.sponsorMismatch !== before) this.reports.wake();
    const isRevoked = response.standing === 'revoked';
    for (const run of isRevoked || this.sponsorMismatch ? runs.summarise() : response.obsolete) await runs.recall(run);
    if (isRevoked) {
      this.update({ isRevoked });
      const { institution } = this.enrolment;
      return this.leave(volunteerMachineErrors('revoked', { institution, folder: this.options.folder }));
    }
    if (response.filesRevision !== this.expiredRevision) this.sweeps.wake();
    this.contact.end();
  }

  private async readConditions(): Promise<void> {
    const { owner } = this.options;
    const readings = await this.deps.machine.read(owner);
    this.unmetCondition = findUnmetCondition(owner, readings, this.deps.clock.now());
  }

  private async check(): Promise<NextPass> {
    const { runs, cache, clock } = this.deps;
    const before = this.unmetCondition;
    await this.readConditions();
    if (this.unmetCondition !== before) this.applyChange();
    const { hindrance, outage } = this;
    const now = clock.monotonic();
    const isOverdue = this.phase === 'serving' && this.options.owner.pauseMinutes > 0 && !this.interruption?.isUrgent;
    if (this.updateRunHandling() === 'return')
      await runs.returnAll(isOverdue ? 'the pause has reached its time limit' : (hindrance ?? ''));
    await runs.enforceDiskLimit();
    if (cache.isOverfull) this.sweeps.wake();
    const isCutOff = outage !== undefined && now - outage.since > FINISH_UNREACHABLE_MS;
    if (this.phase === 'finishing' && (isCutOff || runs.summarise().length === 0)) this.leave();
    return CHECK_INTERVAL_MS;
  }

  /** Decides what happens to the running jobs, and pauses or resumes them. */
  private updateRunHandling(): ReturnType<typeof decideRunHandling> {
    const now = this.deps.clock.monotonic();
    this.interruption = this.hindrance ? (this.interruption ?? { since: now, isUrgent: false }) : undefined;
    // A volunteer that is stopping does not wait for the end of a pause.
    const pauseMs = this.phase === 'serving' ? this.options.owner.pauseMinutes * 60_000 : 0;
    const handling = decideRunHandling(this.interruption, pauseMs, now);
    if (handling !== 'return' && this.deps.runs.setPaused(handling === 'pause')) this.reports.wake();
    return handling;
  }

  private async watchRuns(signal: AbortSignal): Promise<NextPass> {
    const { runs, clock } = this.deps;
    if (runs.summarise().length === 0) return 'idle';
    await sleep(clock, WATCH_INTERVAL_MS, signal);
    this.updateRunHandling();
    await runs.enforceProcessLimits();
    return 'again';
  }

  private async sweep(): Promise<NextPass> {
    const { cache, runs } = this.deps;
    const { drops } = cache;
    const filesRevision = this.response?.filesRevision ?? this.enrolment.filesRevision;
    if (filesRevision !== this.expiredRevision) {
      if (runs.isStoring()) return SOON_MS;
      cache.expireAll();
      this.expiredRevision = filesRevision;
    }
    const isComplete = await cache.sweep();
    if (filesRevision !== this.enrolment.filesRevision && !cache.hasExpiredFiles) this.update({ filesRevision });
    if (cache.drops !== drops) this.reports.wake();
    return isComplete ? EXPIRY_INTERVAL_MS : SOON_MS;
  }
}

/** Whether the sponsor has turned the connection away, as it does with strangers while no invitation is open. */
function isRefusal(error: unknown): boolean {
  return isDomainError(error, 'host/refused') || /\bHTTP status 403\b/.test(getErrorMessage(error));
}
