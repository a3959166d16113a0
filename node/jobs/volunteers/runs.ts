/**
 * Supervises the runs on volunteers: counts their slots, takes in their results, and takes a job back if its volunteer
 * is silent, has lost it, fails it or may no longer have it.
 */

import type { JobRecord } from '../../../protocol/account/records.js';
import type { LinkSpeeds } from '../../../protocol/blobs/link-speeds.js';
import type { VolunteerReport, VolunteerRunRef, VolunteerShortage } from '../../../protocol/calls/volunteer.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { VolunteerClaim } from '../dispatch/delegated-runs.js';
import type { JobPoolSide } from '../lending/job-side.js';
import type { JobRecordChange } from '../queue/place.js';
import type { VolunteerRun } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import type { ComparedRun } from '../rules/result-comparison.js';
import { UNKNOWN_OWNER_REASON } from '../rules/volunteer-consent.js';
import { reportsMissingProgram } from './check-policy.js';
import type { VolunteerChecks } from './checks.js';
import type { VolunteerClient, VolunteerPresence } from './presence.js';
import type { VolunteerRegistry } from './registry.js';
import {
  addOutputBytes,
  assertRecordable,
  buildVolunteerOutcome,
  type ResultFileDeps,
  receiveResultFiles,
} from './result-intake.js';
import { isPauseTooLong, type RunTimes, whyRunIsOverdue } from './run-deadlines.js';
import type { VolunteerTrial, VolunteerTrials } from './trials.js';

const PASS_MS = 1000;
/** How often the owners' rules are applied again to running jobs, for example to notice new access roles. */
const RULES_MS = 30_000;
/** The time that volunteers have to reconnect after this node has started. */
const RECONNECT_MS = 60_000;
const TRANSFER_FAILURES_MAX = 5;
/** How long a `result` call waits for the files, within the call's deadline. */
const RESULT_WAIT_MS = 5000;

export interface VolunteerRunsDeps {
  side: JobPoolSide;
  registry: VolunteerRegistry;
  presence: VolunteerPresence;
  checks: Pick<VolunteerChecks, 'settle' | 'startBeside'>;
  trials: Pick<VolunteerTrials, 'list' | 'accepted' | 'released'>;
  canStartElsewhere(claim: VolunteerClaim, job: JobRecord): boolean;
  client: VolunteerClient;
  blobs: ResultFileDeps['blobs'];
  speeds: LinkSpeeds;
  /** Returns why volunteers may not see the job, by the owners' current rules. */
  whyForbidden(item: TrackedJob): Promise<string | undefined>;
  nodeName(): string;
}

type SupervisedRun = VolunteerClaim | VolunteerTrial;

/** What this node remembers of a run only in memory. */
interface RunProgress {
  /** The monotonic time from which the volunteer's silence counts, unless it has reported since. */
  since: number;
  /** Whether the volunteer has accepted the run, and the number of reports in a row that have not named it. */
  isAccepted: boolean;
  misses: number;
  /** The length of the pauses that have ended, and the monotonic time at which the current one began. */
  pausedMs: number;
  pausedSince?: number | undefined;
  /** Set once the run has ended. Its slots are then free. */
  intake?: {
    received: Map<string, number>;
    bytes: number;
    failures: number;
    abort: AbortController;
    transfer?: Promise<void> | undefined;
  };
}

export class VolunteerRuns implements LifecycleService {
  /** Tells that slots may have become free. */
  readonly changes = new Listeners();
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly progress = new WeakMap<SupervisedRun, RunProgress>();
  /** When the owners' rules are next applied to all runs, on the monotonic clock. */
  private rulesDueAt = 0;
  /** Unix milliseconds. */
  private startedAt = 0;

  constructor(private readonly deps: VolunteerRunsDeps) {
    this.background = new BackgroundTasks({ log: deps.side.logger });
    this.wakeup = new WakeupSignal(deps.side.clock);
  }

  async start(): Promise<void> {
    const { side, registry, trials } = this.deps;
    this.startedAt = side.clock.now();
    const since = side.clock.monotonic() + RECONNECT_MS;
    for (const { claim } of this.list()) this.progress.set(claim, { since, isAccepted: true, misses: 0, pausedMs: 0 });
    this.background.repeat('supervising volunteers', {
      clock: side.clock,
      wakeup: this.wakeup,
      wakeOn: [
        (wake) => registry.changes.add(wake),
        (wake) => side.jobs.events.forgotten.add(() => side.dispatcher.isWaitingForWork && wake()),
        () => trials.accepted.add((trial) => this.accepted(trial)),
        () => trials.released.add((trial) => trial.result ?? this.recall(trial)),
      ],
      pass: async () => {
        await this.supervise();
        return this.list().length === 0 ? 'idle' : PASS_MS;
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Repeats the decisions on held results now. With `areRulesDue`, also applies the owners' rules to all runs. */
  look(areRulesDue = false): void {
    if (areRulesDue) this.rulesDueAt = 0;
    this.wakeup.wake();
  }

  /** Lists the runs, including those whose results are being received or held back. */
  list(peer?: string): { claim: SupervisedRun; item: TrackedJob | undefined; run: VolunteerRun; hasEnded: boolean }[] {
    return [...this.deps.side.jobs.atVolunteers.list(peer), ...this.deps.trials.list(peer)].map((claim) => {
      const { item, run } = claim;
      return { claim, item, run, hasEnded: run.result !== undefined || this.progress.get(claim)?.intake !== undefined };
    });
  }

  /** Called when the volunteer has accepted the job. */
  accepted(claim: SupervisedRun): void {
    this.progressOf(claim).isAccepted = true;
    report(claim, 'running on');
    this.wakeup.wake();
  }

  /** Compares a report with this node's records, and returns the reported runs that are no longer wanted. */
  reconcile(peer: string, { runs, paused = [] }: Pick<VolunteerReport, 'runs' | 'paused'>): VolunteerRunRef[] {
    const toKey = ({ job, attempt }: VolunteerRunRef) => `${job}-${attempt}`;
    const [named, stopped, wanted] = [new Set(runs.map(toKey)), new Set(paused.map(toKey)), new Set<string>()];
    for (const { claim, run } of this.list(peer)) {
      if (run.result !== undefined) continue;
      wanted.add(toKey(claim));
      const progress = this.progressOf(claim);
      this.setPaused(claim, stopped.has(toKey(claim)) && !progress.intake);
      // One report may have been written just before the volunteer accepted the job.
      progress.misses = named.has(toKey(claim)) || !progress.isAccepted ? 0 : progress.misses + 1;
      if (progress.misses > 1 && !progress.intake?.transfer)
        this.takeBack(claim, `the volunteer ${run.name} has lost the job`);
    }
    return runs.filter((run) => !wanted.has(toKey(run)));
  }

  gaveUp(peer: string, job: string, reason: string, shortage: VolunteerShortage | undefined): void {
    const claim = this.find(peer, job);
    if (claim === undefined || this.progressOf(claim).intake) return;
    const change = shortage && { shortage: { ...claim.item?.note.shortage, ...shortage } };
    this.takeBack(claim, `the volunteer ${claim.run.name} returned the job: ${reason}`, change);
  }

  /** Takes in a result. Returns whether the volunteer may forget it. */
  async receive(peer: string, reported: ComparedRun): Promise<boolean> {
    const { outcome } = reported;
    const claim = this.find(peer, outcome.id);
    if (claim?.attempt !== outcome.attempt) return true;
    this.setPaused(claim, false);
    const { run } = claim;
    if (outcome.state !== 'ok' || reportsMissingProgram(outcome.stderr)) {
      this.fail(claim, `the job failed on the volunteer ${run.name}, and runs again at a node`);
      return true;
    }
    const progress = this.progressOf(claim);
    progress.intake ??= {
      received: new Map(run.files.map(({ blob, size }) => [blob, size])),
      bytes: 0,
      failures: 0,
      abort: new AbortController(),
    };
    const { intake } = progress;
    if (intake.transfer === undefined) {
      const { ended, end } = createDeferred();
      intake.transfer = ended;
      this.changes.tell();
      this.background.run("receiving a volunteer's result", (signal) =>
        this.transfer(claim, reported, intake, signal).finally(() => {
          intake.transfer = undefined;
          end();
        }),
      );
    }
    await waitAtMost(this.deps.side.clock, RESULT_WAIT_MS, intake.transfer ?? Promise.resolve());
    return !isAwaited(claim);
  }

  /** Whether the blob is an input of one of the volunteer's jobs. */
  mayRead(peer: string, blob: string): boolean {
    return this.list(peer).some(({ run, hasEnded }) => !hasEnded && getInputBlobs(run).has(blob));
  }

  /** Tells the volunteer, without retrying, to drop a run. Otherwise the response to its next report does. */
  recall(claim: SupervisedRun): void {
    const { job, attempt } = claim;
    this.progress.get(claim)?.intake?.abort.abort(new Error('the result is no longer wanted'));
    this.changes.tell();
    this.background.run('recalling a job', (signal) =>
      this.deps.client.recall(claim.run.peer, { job, attempt }, signal).catch((err: unknown) => {
        this.deps.side.logger.debug({ job, err }, 'failed to recall a job from a volunteer');
      }),
    );
  }

  /** Requeues a job, or ends a trial. */
  takeBack(claim: SupervisedRun, why: string, change?: JobRecordChange): void {
    if (!claim.isOpen()) return;
    const details = { job: claim.job, volunteer: claim.run.name, reason: why };
    this.deps.side.logger.info(
      details,
      isTrial(claim) ? 'gave up a trial run on a volunteer' : 'took a job back from a volunteer',
    );
    claim.release(why, change);
    if (!isTrial(claim)) this.recall(claim);
  }

  /** Requeues a job that is not sent to another machine again. */
  private fail(claim: SupervisedRun, why: string): void {
    if (claim.item) this.deps.side.cooldowns.failed({ id: claim.job, tool: claim.item.tool }, claim.run.peer);
    this.takeBack(claim, why, { hasFailedAtLender: true });
  }

  private setPaused(claim: SupervisedRun, isPaused: boolean): void {
    const progress = this.progressOf(claim);
    if (isPaused === (progress.pausedSince !== undefined)) return;
    progress.pausedMs = this.measure(claim).pausedMs;
    progress.pausedSince = isPaused ? this.deps.side.clock.monotonic() : undefined;
    report(claim, isPaused ? 'paused by the owner of' : 'running on');
  }

  private async transfer(
    claim: SupervisedRun,
    reported: ComparedRun,
    intake: NonNullable<RunProgress['intake']>,
    stopped: AbortSignal,
  ): Promise<void> {
    const { side, registry, presence, checks, client, blobs, speeds } = this.deps;
    const { run } = claim;
    const abort = () => intake.abort.abort(stopped.reason);
    stopped.addEventListener('abort', abort);
    try {
      const view = isTrial(claim) ? undefined : await side.jobs.viewOf(claim.item);
      const job = isTrial(claim) ? claim.record : view?.get('job', claim.job);
      if (job === undefined) return this.takeBack(claim, 'the job no longer exists');
      const outcome = buildVolunteerOutcome(reported.outcome, {
        job,
        run,
        node: this.deps.nodeName(),
        now: side.clock.now(),
        pausedMs: Math.round(this.progressOf(claim).pausedMs),
      });
      report(claim, 'receiving the outputs from');
      const { received } = intake;
      const [knownBytes, began] = [intake.bytes, side.clock.monotonic()];
      const read = async function* (blob: string, signal: AbortSignal) {
        for await (const chunk of client.readFile(run.peer, blob, signal)) {
          intake.bytes += chunk.length;
          yield chunk;
        }
      };
      const list = await receiveResultFiles(
        { blobs, read },
        outcome,
        { received, outputBytesMax: run.resources.outputBytesMax },
        intake.abort.signal,
      );
      if (view) assertRecordable(view, outcome, list, run);
      speeds.record(run.peer, intake.bytes - knownBytes, side.clock.monotonic() - began);
      presence.addFiles(run.peer, received.keys());
      if (!claim.isOpen()) return;
      const result = { ...reported, outcome: addOutputBytes(outcome, list) };
      if (isTrial(claim)) {
        claim.result = result;
        claim.release();
      } else if (!(await checks.settle(claim, result))) {
        await claim.keepResult(result);
        // The check may have ended while the result was being stored.
        await checks.settle(claim, result);
      }
      this.changes.tell();
      if (claim.item === undefined) return;
      const coreSeconds = (Math.ceil(run.resources.cores) * (outcome.endedAt - (outcome.startedAt ?? 0))) / 1000;
      await registry.update(run.peer, (known) => ({
        jobs: known.jobs + 1,
        coreSeconds: known.coreSeconds + coreSeconds,
      }));
    } catch (error) {
      if (stopped.aborted || !isAwaited(claim)) return;
      const why = `the result from the volunteer ${run.name} could not be used (${describeError(error)})`;
      if (isDomainError(error, 'sponsor/bad-result') || isDomainError(error, 'jobs/bad-outcome')) this.fail(claim, why);
      else if (++intake.failures >= TRANSFER_FAILURES_MAX) this.takeBack(claim, why);
    } finally {
      stopped.removeEventListener('abort', abort);
    }
  }

  private async supervise(): Promise<void> {
    const { side, registry, checks, whyForbidden } = this.deps;
    const areRulesDue = this.rulesDueAt <= side.clock.monotonic();
    if (areRulesDue) this.rulesDueAt = side.clock.monotonic() + RULES_MS;
    const slices = new EventLoopYielder('supervising volunteers');
    for (const { claim, item, run } of this.list()) {
      if (slices.isDue()) await slices.pause();
      const answer = areRulesDue && item && !run.result ? await whyForbidden(item) : undefined;
      // An owner's node that is briefly unreachable has not withdrawn its consent.
      const forbidden = answer === UNKNOWN_OWNER_REASON ? undefined : answer;
      if (!claim.isOpen()) continue;
      const why = forbidden ?? this.whyOver(claim);
      if (why !== undefined) this.takeBack(claim, why);
      else if (!isTrial(claim) && run.result && (await checks.settle(claim, run.result))) this.changes.tell();
      if (forbidden !== undefined) await registry.dropFiles();
    }
    // One job in each pass, because the slot looks idle until that job has started.
    for (const claim of side.jobs.atVolunteers.list()) {
      if (slices.isDue()) await slices.pause();
      if (await this.useIdleSlot(claim)) return;
    }
  }

  /** Moves a job that has been paused for long, or starts a run's check beside it. Returns whether it did either. */
  private async useIdleSlot(claim: VolunteerClaim): Promise<boolean> {
    const { side, checks, canStartElsewhere } = this.deps;
    const { dispatcher, executor } = side;
    const progress = this.progressOf(claim);
    const isIdleHere = dispatcher.isTaking && dispatcher.isWaitingForWork && executor.free() >= (claim.item.cost ?? 1);
    const isStuck = isPauseTooLong(this.measure(claim));
    if (!isIdleHere && !isStuck) return false;
    const view = await side.jobs.viewOf(claim.item);
    const job = view.get('job', claim.job);
    if (job === undefined || !isAwaited(claim) || !progress.isAccepted || progress.intake) return false;
    if (progress.pausedSince === undefined) return isIdleHere && checks.startBeside(claim, view);
    if (!isStuck || !(isIdleHere || canStartElsewhere(claim, job))) return false;
    this.takeBack(claim, `the volunteer ${claim.run.name} has paused the job, and another machine is idle`);
    return true;
  }

  /** Returns why this node no longer waits for the run, if so. */
  private whyOver(claim: SupervisedRun): string | undefined {
    const { run } = claim;
    if (this.deps.registry.get(run.peer)?.standing !== 'active') return `the volunteer ${run.name} is no longer used`;
    const times = this.measure(claim);
    // Results wait for a probe, and must not wait for the end of a pause.
    if (claim.item === undefined && times.currentPauseMs > 0) return `the volunteer ${run.name} has paused its probe`;
    return run.result === undefined ? whyRunIsOverdue(run, times) : undefined;
  }

  private measure(claim: SupervisedRun): RunTimes {
    const { side, presence } = this.deps;
    const now = side.clock.monotonic();
    const { since, pausedMs, pausedSince = now, intake, isAccepted } = this.progressOf(claim);
    const ageMs = side.clock.now() - claim.run.startedAt;
    return {
      ageMs,
      unobservedMs: isTrial(claim) && !isAccepted ? ageMs : Math.max(0, this.startedAt - claim.run.startedAt),
      silentMs: now - (presence.get(claim.run.peer)?.heardAt ?? since),
      pausedMs: pausedMs + (now - pausedSince),
      currentPauseMs: now - pausedSince,
      receivedBytes: intake?.bytes,
    };
  }

  /** Finds a run whose result has not been stored yet. */
  private find(peer: string, job: string): SupervisedRun | undefined {
    // The claim precedes the assignment, so a volunteer never knows of a run that this does not find.
    return this.list(peer).find(({ claim }) => claim.job === job && isAwaited(claim))?.claim;
  }

  private progressOf(claim: SupervisedRun): RunProgress {
    const progress = this.progress.get(claim) ?? {
      since: this.deps.side.clock.monotonic(),
      isAccepted: false,
      misses: 0,
      pausedMs: 0,
    };
    this.progress.set(claim, progress);
    return progress;
  }
}

function isAwaited(claim: SupervisedRun): boolean {
  return claim.isOpen() && claim.run.result === undefined;
}

function isTrial(claim: SupervisedRun): claim is VolunteerTrial {
  return 'ended' in claim;
}

/** Tells the job's owner what happens. `doing` is followed by the volunteer's name. */
function report(claim: SupervisedRun, doing: string): void {
  if (!isTrial(claim)) claim.report(`${doing} the volunteer ${claim.run.name}`);
}

/** A volunteer asks for each of a run's files, which can be thousands. */
const inputBlobsByFiles = new WeakMap<object, ReadonlySet<string>>();

function getInputBlobs({ files }: { files: readonly { blob: string }[] }): ReadonlySet<string> {
  const blobs = inputBlobsByFiles.get(files) ?? new Set(files.map(({ blob }) => blob));
  inputBlobsByFiles.set(files, blobs);
  return blobs;
}
