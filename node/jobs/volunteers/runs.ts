/**
 * Supervises the runs on volunteers: counts their slots, takes in their results, and takes a job back if its volunteer
 * is silent, has lost it, fails it or may no longer have it.
 */

import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { LinkSpeeds } from '../../../protocol/blobs/link-speeds.js';
import type { VolunteerRunRef } from '../../../protocol/calls/volunteer.js';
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
import { sumFileSizes } from '../rules/loan.js';
import { getSilentRunWaitMs } from '../rules/silent-runs.js';
import { UNKNOWN_OWNER_REASON } from '../rules/volunteer-consent.js';
import { reportsMissingProgram } from './check-policy.js';
import type { VolunteerChecks } from './checks.js';
import { VOLUNTEER_SILENCE_MS, type VolunteerClient, type VolunteerPresence } from './presence.js';
import type { VolunteerRegistry } from './registry.js';
import { assertRecordable, buildVolunteerOutcome, type ResultFileDeps, receiveResultFiles } from './result-intake.js';

const PASS_MS = 1000;
/** How often the owners' rules are applied again to running jobs, for example to notice new access roles. */
const RULES_MS = 30_000;
/** The longest wait for a silent volunteer. Below it, the wait equals the time that the job has run. */
const SILENCE_MS_MAX = 3_600_000;
/** The time that volunteers have to reconnect after this node has started. */
const RECONNECT_MS = 60_000;
/** The run time after which a job without a walltime is taken back. */
const RUN_MS_MAX = 72 * 3_600_000;
/** The time allowed for transfers, on top of the run: this base, and the inputs twice at a very slow rate. */
const TRANSFER_MS_MIN = 300_000;
const TRANSFER_BYTES_PER_MS = 125;
const TRANSFER_FAILURES_MAX = 5;
/** How long a `result` call waits for the files, within the call's deadline. */
const RESULT_WAIT_MS = 5000;

export interface VolunteerRunsDeps {
  side: JobPoolSide;
  registry: VolunteerRegistry;
  presence: VolunteerPresence;
  checks: Pick<VolunteerChecks, 'settle'>;
  client: VolunteerClient;
  blobs: ResultFileDeps['blobs'];
  speeds: LinkSpeeds;
  /** Returns why volunteers may not see the job, by the owners' current rules. */
  whyForbidden(item: TrackedJob): Promise<string | undefined>;
  nodeName(): string;
}

/** What this node remembers of a run only in memory. */
interface RunProgress {
  /** The monotonic time from which the volunteer's silence counts, unless it has reported since. */
  since: number;
  /** Whether the volunteer has accepted the run, and the number of reports in a row that have not named it. */
  isAccepted: boolean;
  misses: number;
  /** Set once the run has ended. Its slots are then free. */
  intake?: {
    received: Map<string, number>;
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
  private readonly progress = new WeakMap<VolunteerClaim, RunProgress>();
  /** When the owners' rules are next applied to all runs, on the monotonic clock. */
  private rulesDueAt = 0;
  private areHeldDue = false;

  constructor(private readonly deps: VolunteerRunsDeps) {
    this.background = new BackgroundTasks({ log: deps.side.logger });
    this.wakeup = new WakeupSignal(deps.side.clock);
  }

  async start(): Promise<void> {
    const { side, registry } = this.deps;
    const since = side.clock.monotonic() + RECONNECT_MS;
    for (const { claim } of this.list()) this.progress.set(claim, { since, isAccepted: true, misses: 0 });
    this.background.repeat('supervising volunteers', {
      clock: side.clock,
      wakeup: this.wakeup,
      wakeOn: [(wake) => registry.changes.add(wake)],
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
    this.areHeldDue = true;
    this.wakeup.wake();
  }

  /** Lists the runs, including those whose results are being received or held back. */
  list(peer?: string): { claim: VolunteerClaim; item: TrackedJob; run: VolunteerRun; hasEnded: boolean }[] {
    return this.deps.side.jobs.atVolunteers.list(peer).map((claim) => {
      const { item, run } = claim;
      return { claim, item, run, hasEnded: run.result !== undefined || this.progress.get(claim)?.intake !== undefined };
    });
  }

  /** Called when the volunteer has accepted the job. */
  accepted(claim: VolunteerClaim): void {
    this.progressOf(claim).isAccepted = true;
    claim.report(`running on the volunteer ${claim.run.name}`);
    this.wakeup.wake();
  }

  /** Compares a report with this node's records, and returns the reported runs that are no longer wanted. */
  reconcile(peer: string, reported: readonly VolunteerRunRef[]): VolunteerRunRef[] {
    const named = new Set(reported.map(({ job, attempt }) => `${job}-${attempt}`));
    const wanted = new Set<string>();
    for (const { claim, item, run } of this.list(peer)) {
      if (run.result !== undefined) continue;
      wanted.add(`${item.job}-${item.attempt}`);
      const progress = this.progressOf(claim);
      // One report may have been written just before the volunteer accepted the job.
      progress.misses = named.has(`${item.job}-${item.attempt}`) || !progress.isAccepted ? 0 : progress.misses + 1;
      if (progress.misses > 1 && !progress.intake?.transfer)
        this.takeBack(claim, `the volunteer ${run.name} has lost the job`);
    }
    return reported.filter(({ job, attempt }) => !wanted.has(`${job}-${attempt}`));
  }

  gaveUp(peer: string, job: string, reason: string): void {
    const claim = this.find(peer, job);
    if (claim && !this.progressOf(claim).intake)
      this.takeBack(claim, `the volunteer ${claim.run.name} returned the job: ${reason}`);
  }

  /** Takes in a result. Returns whether the volunteer may forget it. */
  async receive(peer: string, outcome: JobOutcome, folders: string[]): Promise<boolean> {
    const claim = this.find(peer, outcome.id);
    if (claim?.item.attempt !== outcome.attempt) return true;
    const { run } = claim;
    if (outcome.state !== 'ok' || reportsMissingProgram(outcome.stderr)) {
      this.fail(claim, `the job failed on the volunteer ${run.name}, and runs again at a node`);
      return true;
    }
    const progress = this.progressOf(claim);
    progress.intake ??= {
      received: new Map(run.files.map(({ blob, size }) => [blob, size])),
      failures: 0,
      abort: new AbortController(),
    };
    const { intake } = progress;
    if (intake.transfer === undefined) {
      const { ended, end } = createDeferred();
      intake.transfer = ended;
      this.changes.tell();
      this.background.run("receiving a volunteer's result", (signal) =>
        this.transfer(claim, { outcome, folders }, intake, signal).finally(() => {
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
    return this.list(peer).some(({ run, hasEnded }) => !hasEnded && run.files.some((file) => file.blob === blob));
  }

  /** Tells the volunteer, without retrying, to drop a run. Otherwise the response to its next report does. */
  recall(claim: VolunteerClaim): void {
    const { job, attempt } = claim.item;
    this.progress.get(claim)?.intake?.abort.abort(new Error('the result is no longer wanted'));
    this.changes.tell();
    this.background.run('recalling a job', (signal) =>
      this.deps.client.recall(claim.run.peer, { job, attempt }, signal).catch((err: unknown) => {
        this.deps.side.logger.debug({ job, err }, 'failed to recall a job from a volunteer');
      }),
    );
  }

  /** Requeues a job. */
  takeBack(claim: VolunteerClaim, why: string, change?: JobRecordChange): void {
    const { item, run } = claim;
    if (!claim.isOpen()) return;
    this.deps.side.logger.info({ job: item.job, volunteer: run.name, reason: why }, 'took a job back from a volunteer');
    claim.release(why, change);
    this.recall(claim);
  }

  /** Requeues a job that is not sent to another machine again. */
  private fail(claim: VolunteerClaim, why: string): void {
    const { item, run } = claim;
    this.deps.side.cooldowns.failed({ id: item.job, tool: item.tool }, run.peer);
    this.takeBack(claim, why, { hasFailedAtLender: true });
  }

  private async transfer(
    claim: VolunteerClaim,
    reported: { outcome: JobOutcome; folders: string[] },
    intake: NonNullable<RunProgress['intake']>,
    stopped: AbortSignal,
  ): Promise<void> {
    const { side, registry, presence, checks, client, blobs, speeds } = this.deps;
    const { item, run } = claim;
    const abort = () => intake.abort.abort(stopped.reason);
    stopped.addEventListener('abort', abort);
    try {
      const view = await side.jobs.viewOf(item);
      const job = view.get('job', item.job);
      if (job === undefined) return this.takeBack(claim, 'the job no longer exists');
      const outcome = buildVolunteerOutcome(reported.outcome, {
        job,
        run,
        node: this.deps.nodeName(),
        now: side.clock.now(),
      });
      claim.report(`receiving the outputs from the volunteer ${run.name}`);
      const { received } = intake;
      const [knownFiles, began] = [received.size, side.clock.monotonic()];
      const read = (blob: string, signal: AbortSignal) => client.readFile(run.peer, blob, signal);
      const list = await receiveResultFiles(
        { blobs, read },
        outcome,
        { received, outputBytesMax: run.resources.outputBytesMax },
        intake.abort.signal,
      );
      assertRecordable(view, outcome, list, run);
      const bytes = [...received.values()].slice(knownFiles).reduce((sum, size) => sum + size, 0);
      speeds.record(run.peer, bytes, side.clock.monotonic() - began);
      presence.addFiles(run.peer, received.keys());
      if (!claim.isOpen()) return;
      const result = { outcome, folders: reported.folders };
      if (!(await checks.settle(claim, result))) {
        await claim.keepResult(result);
        // The check may have ended while the result was being stored.
        await checks.settle(claim, result);
      }
      this.changes.tell();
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
    const areHeldDue = this.areHeldDue || areRulesDue;
    this.areHeldDue = false;
    const slices = new EventLoopYielder('supervising volunteers');
    for (const { claim, item, run } of this.list()) {
      if (slices.isDue()) await slices.pause();
      const answer = areRulesDue && !run.result ? await whyForbidden(item) : undefined;
      // An owner's node that is briefly unreachable has not withdrawn its consent.
      const forbidden = answer === UNKNOWN_OWNER_REASON ? undefined : answer;
      if (!claim.isOpen()) continue;
      const why = forbidden ?? this.whyOver(claim);
      if (why !== undefined) this.takeBack(claim, why);
      else if (areHeldDue && run.result && (await checks.settle(claim, run.result))) this.changes.tell();
      if (forbidden !== undefined) await registry.dropFiles();
    }
  }

  /** Returns why this node no longer waits for the run, if so. */
  private whyOver(claim: VolunteerClaim): string | undefined {
    const { run } = claim;
    const { side, registry, presence } = this.deps;
    if (registry.get(run.peer)?.standing !== 'active') return `the volunteer ${run.name} is no longer used`;
    if (run.result !== undefined) return undefined;
    const ageMs = side.clock.now() - run.startedAt;
    const silentMs = side.clock.monotonic() - (presence.get(run.peer)?.heardAt ?? this.progressOf(claim).since);
    if (silentMs > getSilentRunWaitMs(ageMs - silentMs, { leastMs: VOLUNTEER_SILENCE_MS, mostMs: SILENCE_MS_MAX }))
      return `the volunteer ${run.name} has stopped responding`;
    const transferMs = TRANSFER_MS_MIN + sumFileSizes(run.files) / TRANSFER_BYTES_PER_MS;
    return ageMs > (run.resources.walltimeMs ?? RUN_MS_MAX) + transferMs
      ? `the volunteer ${run.name} took too long`
      : undefined;
  }

  /** Finds a run whose result has not been stored yet. */
  private find(peer: string, job: string): VolunteerClaim | undefined {
    // The claim precedes the assignment, so a volunteer never knows of a run that this does not find.
    return this.deps.side.jobs.atVolunteers.list(peer).find((claim) => claim.item.job === job && isAwaited(claim));
  }

  private progressOf(claim: VolunteerClaim): RunProgress {
    const progress = this.progress.get(claim) ?? {
      since: this.deps.side.clock.monotonic(),
      isAccepted: false,
      misses: 0,
    };
    this.progress.set(claim, progress);
    return progress;
  }
}

function isAwaited(claim: VolunteerClaim): boolean {
  return claim.isOpen() && claim.run.result === undefined;
}
