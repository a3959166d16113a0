/**
 * Accepts a volunteer's result, holds it back, or has this node run the job too. check-policy.ts decides which, and
 * check-review.ts compares the runs. The state of a check is in the job's queue record, so it survives a restart.
 */

import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { GroupedSet } from '../../../protocol/runtime/grouped-set.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { raceWithAbortSignal, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import { shrinkOutcomeToFit } from '../../data/datasets/outcome-size.js';
import type { CheckClaim, VolunteerClaim } from '../dispatch/delegated-runs.js';
import { getJobPlace } from '../queue/place.js';
import type { VolunteerCheck } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import type { ComparedRun } from '../rules/result-comparison.js';
import { decideResultHandling } from './check-policy.js';
import { CheckReview, type CheckReviewDeps, VERDICT_WAIT_MS } from './check-review.js';
import { digestJobOptions, type VolunteerRecord } from './registry.js';
import type { VolunteerTrial, VolunteerTrials } from './trials.js';
import { isVarying, narrowToOptions } from './verdicts.js';
import { buildUncheckedResultRow } from './warnings.js';

/** A result that is held back for this long is checked itself. */
const HOLD_MS_MAX = 24 * 3_600_000;
/** How long results wait for a tool's first check to get a slot. */
const SLOT_WAIT_MS = 15_000;

export interface VolunteerChecksDeps extends CheckReviewDeps {
  trials: VolunteerTrials;
  random: Random;
  /** Called when held results may be decidable. */
  onChange(): void;
}

export class VolunteerChecks {
  /** The jobs that this node is checking, by volunteer and by tool. */
  private readonly byVolunteer = new GroupedSet<TrackedJob>();
  private readonly byTool = new GroupedSet<TrackedJob>();
  /** When each check began, on the monotonic clock, and the volunteer's run if that had not ended then. */
  private readonly open = new Map<TrackedJob, { tool: string; since: number; trial: VolunteerTrial | undefined }>();
  /** Unix milliseconds. */
  private lastEndedAt = 0;
  private readonly draws = new WeakMap<VolunteerClaim, number>();
  /** The number of accepted results of each tool that has never been checked. */
  private readonly acceptedCounts = new Map<string, number>();
  /** Machines that took longer than a check beside them. Such checks would never see their results. */
  private readonly slowMachines = new Set<string>();
  private readonly reviews: CheckReview;
  private readonly resumed = createDeferred();

  constructor(
    private readonly deps: VolunteerChecksDeps,
    private readonly options: { checkEvery: number },
  ) {
    this.reviews = new CheckReview(deps);
  }

  /** Finds the checks from before a restart. Returns a function that ends the observation of jobs. */
  resume(): () => void {
    const { jobs } = this.deps.side;
    for (const item of jobs.all()) {
      const place = getJobPlace(item.note);
      if (place.at === 'check') this.begin(item, place.check);
    }
    this.resumed.end();
    return jobs.events.forgotten.add((item) => this.end(item));
  }

  /** Accepts a result, starts its check, or returns false if it must be held back. */
  async settle(claim: VolunteerClaim, result: ComparedRun): Promise<boolean> {
    const { side, registry } = this.deps;
    const view = await side.jobs.viewOf(claim.item);
    const { peer, name } = claim.run;
    const volunteer = registry.get(peer);
    if (!claim.isOpen()) return true;
    if (volunteer?.standing !== 'active') {
      claim.release(`the volunteer ${name} is no longer used`);
      return true;
    }
    const isEmpty = Object.values(result.outcome.outputs).some(({ state, size }) => state === 'empty' || size === 0);
    const handling = this.decide(claim, volunteer, view, isEmpty);
    if (handling === 'hold' && side.clock.now() - result.outcome.endedAt < HOLD_MS_MAX) {
      claim.report(`ran on the volunteer ${name}; waiting until this node has checked an earlier result`);
      return false;
    }
    if (handling === 'accept') this.accept(claim, result, view);
    else await this.start(claim, result, undefined);
    return true;
  }

  /** Starts the check of a run that has not ended, if one is due, in a slot that is idle. Returns whether it did. */
  async startBeside(claim: VolunteerClaim, view: AccountView): Promise<boolean> {
    const { side, registry, trials } = this.deps;
    const { item, run, attempt } = claim;
    const [volunteer, record] = [registry.get(run.peer), view.get('job', item.job)];
    if (!volunteer || !record || item.note.loan !== undefined || !side.jobs.isHome(item.account)) return false;
    if (this.slowMachines.has(run.peer) || !claim.hasInputs(view)) return false;
    if (this.decide(claim, volunteer, view, false) !== 'check') return false;
    // The volunteer notices nothing: its run goes on as a trial, while the job returns to this node.
    await this.start(claim, undefined, trials.adopt({ item, run, attempt, record }));
    return true;
  }

  /** Returns the outcome to record for this node's run of a checked job, or undefined if it must run once more. */
  async review(claim: CheckClaim, outcome: JobOutcome): Promise<JobOutcome | undefined> {
    const { clock, background } = this.deps.side;
    await raceWithAbortSignal(this.resumed.ended, background.signal);
    const trial = this.open.get(claim.item)?.trial;
    if (trial?.isOpen() && outcome.state === 'ok') {
      await waitAtMost(clock, VERDICT_WAIT_MS, trial.ended);
      if (trial.isOpen()) this.slowMachines.add(trial.run.peer);
    }
    const theirs = claim.check.theirs ?? trial?.result;
    return theirs ? this.reviews.review({ ...claim, check: { ...claim.check, theirs } }, outcome) : outcome;
  }

  private decide(claim: VolunteerClaim, volunteer: VolunteerRecord, view: AccountView, hasEmptyOutput: boolean) {
    const { side, registry, probes, random } = this.deps;
    const { peer, tool, startedAt } = claim.run;
    const job = view.get('job', claim.job);
    const isBundled = job && side.toolbox.tool(job.tool, job.toolVersion)?.bundled;
    const draw = this.draws.get(claim) ?? random.float();
    this.draws.set(claim, draw);
    // A check that is paused or waits for something else must not hold up other results.
    const isLive = ({ phase }: TrackedJob) => phase !== 'paused' && phase !== 'waiting';
    const isMoving = (item: TrackedJob) =>
      side.dispatcher.holds(item.job) || side.clock.monotonic() - (this.open.get(item)?.since ?? 0) < SLOT_WAIT_MS;
    return decideResultHandling({
      volunteer,
      tool: narrowToOptions(registry.tool(tool), job && digestJobOptions(job)),
      bundledResults: isBundled ? (this.acceptedCounts.get(tool) ?? 0) : undefined,
      hasEmptyOutput,
      hasInputs: claim.hasInputs(view),
      running: {
        probe: probes.isRunning(peer),
        ofVolunteer: hasMatch(this.byVolunteer.of(peer), isLive),
        ofTool: hasMatch(this.byTool.of(tool), isLive),
        ofBoth: hasMatch(this.byVolunteer.of(peer), (item) => isLive(item) && this.open.get(item)?.tool === tool),
      },
      isSponsorBusy: !hasMatch(this.byTool.of(tool), isMoving),
      isQuiet: this.open.size === 0 && this.lastEndedAt <= startedAt,
      checkEvery: this.options.checkEvery,
      draw,
    });
  }

  private async start(claim: VolunteerClaim, theirs: ComparedRun | undefined, trial: VolunteerTrial | undefined) {
    const { peer, name, tool, resources, inputsDigest } = claim.run;
    const check = { peer, name, tool, resources, inputsDigest, theirs };
    this.begin(claim.item, check, trial);
    claim.release(`running the job again to check the volunteer ${name}`, { place: { at: 'check', check } });
    await this.deps.registry.update(peer, () => ({ isCheckOwed: true }));
  }

  private accept(
    { item, run, finish }: VolunteerClaim,
    { outcome, folders, host }: ComparedRun,
    view: AccountView,
  ): void {
    const { side, registry } = this.deps;
    const { peer, tool, inputsDigest } = run;
    const job = view.get('job', item.job);
    // The paths may contain the name of the machine's owner.
    const commandLine = folders.reduce((line, folder) => line.replaceAll(folder, '/volunteer'), outcome.commandLine);
    const record = narrowToOptions(registry.tool(tool), job && digestJobOptions(job));
    if (record.state === undefined) this.acceptedCounts.set(tool, (this.acceptedCounts.get(tool) ?? 0) + 1);
    const metrics = { ...outcome.metrics, ...(isVarying(record) && { tool_varies: 'yes' }) };
    const row = buildUncheckedResultRow(peer, item, side.clock.now(), { tool, inputsDigest, folders, host });
    finish(shrinkOutcomeToFit({ ...outcome, metrics, commandLine: commandLine.slice(0, 16_384) }), () =>
      // A suspension may have overtaken this result.
      registry.update(peer, ({ standing }) => (standing === 'suspended' ? { owesWarnings: true } : {}), [row]),
    );
  }

  private begin(item: TrackedJob, { peer, tool }: VolunteerCheck, trial?: VolunteerTrial): void {
    this.open.set(item, { tool, trial, since: this.deps.side.clock.monotonic() });
    this.byVolunteer.add(item, peer);
    this.byTool.add(item, tool);
  }

  private end(item: TrackedJob): void {
    this.open.get(item)?.trial?.release();
    if (!this.open.delete(item)) return;
    this.byVolunteer.delete(item);
    this.byTool.delete(item);
    this.reviews.forget(item);
    this.lastEndedAt = this.deps.side.clock.now();
    this.deps.onChange();
  }
}

function hasMatch<T>(items: Iterable<T>, matches: (item: T) => boolean): boolean {
  for (const item of items) if (matches(item)) return true;
  return false;
}
