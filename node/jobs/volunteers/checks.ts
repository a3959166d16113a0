/**
 * Checks volunteers' results by running jobs again on this node. check-policy.ts decides; this file carries that out.
 * The state of a check is in the job's queue record, so it survives a restart.
 */

import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { GroupedSet } from '../../../protocol/runtime/grouped-set.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import { shrinkOutcomeToFit } from '../../data/datasets/outcome-size.js';
import type { CheckClaim, VolunteerClaim } from '../dispatch/delegated-runs.js';
import type { JobPoolSide } from '../lending/job-side.js';
import { getJobPlace } from '../queue/place.js';
import type { VolunteerCheck } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import { type ComparedRun, compareJobResults } from '../rules/result-comparison.js';
import { type CheckVerdict, decideResultHandling, judgeDifference, updateToolRecord } from './check-policy.js';
import type { VolunteerRegistry } from './registry.js';
import { buildUncheckedResultRow } from './warnings.js';

/** A result that is held back for this long is checked itself. */
const HOLD_MS_MAX = 24 * 3_600_000;

export interface VolunteerChecksDeps {
  side: JobPoolSide;
  registry: VolunteerRegistry;
  blobs: Pick<BlobStore, 'read'>;
  random: Random;
  /** This node's folders, which a comparison ignores wherever they appear in an output. */
  folders(): string[];
  /** Called when held results may be decidable. */
  onChange(): void;
}

export class VolunteerChecks {
  /** The jobs that this node is checking, by volunteer and by tool. */
  private readonly byVolunteer = new GroupedSet<TrackedJob>();
  private readonly byTool = new GroupedSet<TrackedJob>();
  /** The pairs of a volunteer and a tool whose results have been compared without a fault since the start. */
  private readonly compared = new Set<string>();
  private readonly resumed = createDeferred();

  constructor(
    private readonly deps: VolunteerChecksDeps,
    private readonly options: { checkEvery: number },
  ) {}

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
    const { side, registry, random } = this.deps;
    const { item, run } = claim;
    const view = await side.jobs.viewOf(item);
    const { peer, name, tool, resources, inputsDigest } = run;
    const volunteer = registry.get(peer);
    if (!claim.isOpen()) return true;
    if (volunteer?.standing !== 'active') {
      claim.release(`the volunteer ${name} is no longer used`);
      return true;
    }
    // A check that is paused or waits for something else must not hold up other results.
    const isLive = ({ phase }: TrackedJob) => phase !== 'paused' && phase !== 'waiting';
    const own = [...this.byVolunteer.of(peer)].filter(isLive);
    const { state } = registry.tool(tool);
    const isEmpty = Object.values(result.outcome.outputs).some(({ state, size }) => state === 'empty' || size === 0);
    const handling = decideResultHandling({
      volunteer,
      tool: state,
      isDoubtful: isEmpty && !this.compared.has(`${peer} ${tool}`),
      hasInputs: claim.hasInputs(view),
      running: {
        ofVolunteer: own.length > 0,
        ofTool: state === undefined && hasMatch(this.byTool.of(tool), isLive),
        afterDifference: own.some(({ note }) => note.check?.ours !== undefined),
      },
      checkEvery: this.options.checkEvery,
      draw: random.float(),
    });
    if (handling === 'hold' && side.clock.now() - result.outcome.endedAt < HOLD_MS_MAX) {
      claim.report(`ran on the volunteer ${name}; waiting until this node has checked an earlier result`);
      return false;
    }
    if (handling === 'accept') this.accept(claim, result);
    else {
      const check = { peer, name, tool, resources, inputsDigest, theirs: result };
      this.begin(item, check);
      claim.release(`running the job again to check the volunteer ${name}`, { place: { at: 'check', check } });
      await registry.update(peer, () => ({ isCheckOwed: true }));
    }
    return true;
  }

  /** Returns the outcome to record for this node's run of a checked job, or undefined if it must run once more. */
  async review({ item, check, repeat }: CheckClaim, outcome: JobOutcome): Promise<JobOutcome | undefined> {
    const { side } = this.deps;
    await raceWithAbortSignal(this.resumed.ended, side.background.signal);
    const own = { outcome, folders: this.deps.folders() };
    // After a crash, the first run may be found and finished a second time.
    const first = check.ours?.outcome.startedAt === outcome.startedAt ? undefined : check.ours;
    // A second run that fails has no say, but the first one's result stands.
    if (outcome.state !== 'ok')
      return first ? label({ ...first.outcome, attempt: outcome.attempt }, check, undefined) : outcome;
    // The user may have renamed an input, or a rule may have given this run other resources.
    const { digests, metrics } = outcome;
    if (digests?.inputs !== check.inputsDigest || metrics?.galaxy_slots !== Math.ceil(check.resources.cores))
      return label(outcome, check, undefined);
    const verdict = await this.judge(check.theirs, first, own).catch((err: unknown) => {
      if (!isDomainError(err)) throw err;
      side.logger.warn({ job: item.job, err }, "failed to compare a volunteer's result");
      return null;
    });
    if (verdict === undefined && (await repeat({ ...check, ours: own }))) return undefined;
    if (verdict) await this.record(item, check, verdict);
    // A difference that is blamed on the tool says nothing about the machine.
    const isExcused = verdict?.is === 'failed' && this.deps.registry.get(check.peer)?.standing === 'active';
    return label(outcome, check, isExcused ? undefined : (verdict ?? undefined));
  }

  /** Returns undefined if the node's second run is needed. */
  private async judge(theirs: ComparedRun, first: ComparedRun | undefined, own: ComparedRun) {
    const compare = (a: ComparedRun, b: ComparedRun) =>
      compareJobResults(this.deps, a, b, this.deps.side.background.signal);
    const withOwn = await compare(theirs, own);
    if (withOwn.different.length === 0) return { is: 'passed' } as const;
    if (first === undefined) return undefined;
    return judgeDifference({
      withFirst: await compare(theirs, first),
      withSecond: withOwn,
      betweenOwn: await compare(first, own),
    });
  }

  private async record(
    item: TrackedJob,
    { peer, name, tool: key }: VolunteerCheck,
    verdict: CheckVerdict,
  ): Promise<void> {
    const { registry, side } = this.deps;
    // The verdict has been recorded if saving the outcome failed and is being repeated.
    if (!this.byTool.has(item)) return;
    await registry.updateTool(key, async (known) => {
      const machine = { peer, wasExcused: registry.get(peer)?.wasExcused ?? false, now: side.clock.now() };
      const { tool, isExcused } = updateToolRecord(known, verdict, machine);
      const isProven = verdict.is === 'passed' || (verdict.is === 'inconclusive' && verdict.isPartlyConfirmed);
      const isFaulty = verdict.is === 'failed' && !isExcused;
      const reason = isFaulty
        ? `its result of job ${item.job} differs from two runs at a node, in ${verdict.part}`
        : '';
      await registry.update(peer, ({ checks }) => ({
        checks: checks + 1,
        ...(isProven && { hasPassed: true, isCheckOwed: false, wasExcused: false }),
        ...(isExcused && { hasPassed: false, wasExcused: true }),
        ...(isFaulty && { standing: 'suspended', reason: reason.slice(0, 400), owesWarnings: true }),
      }));
      const details = { job: item.job, tool: item.tool, volunteer: name };
      if (isFaulty) side.logger.warn({ ...details, reason }, 'suspended a volunteer');
      if (isExcused) side.logger.warn(details, 'a tool gives other results on volunteers, and stays at nodes');
      return tool;
    });
    if (verdict.is === 'failed') this.compared.delete(`${peer} ${key}`);
    else this.compared.add(`${peer} ${key}`);
    this.end(item);
  }

  private accept({ item, run: { peer }, finish }: VolunteerClaim, { outcome, folders }: ComparedRun): void {
    const { side, registry } = this.deps;
    // The paths may contain the name of the machine's owner.
    const commandLine = folders.reduce((line, folder) => line.replaceAll(folder, '/volunteer'), outcome.commandLine);
    const row = buildUncheckedResultRow(peer, item, side.clock.now());
    finish(shrinkOutcomeToFit({ ...outcome, commandLine: commandLine.slice(0, 16_384) }), () =>
      // A suspension may have overtaken this result.
      registry.update(peer, ({ standing }) => (standing === 'suspended' ? { owesWarnings: true } : {}), [row]),
    );
  }

  private begin(item: TrackedJob, { peer, tool }: VolunteerCheck): void {
    this.byVolunteer.add(item, peer);
    this.byTool.add(item, tool);
  }

  private end(item: TrackedJob): void {
    this.byVolunteer.delete(item);
    if (this.byTool.delete(item)) this.deps.onChange();
  }
}

function hasMatch<T>(items: Iterable<T>, matches: (item: T) => boolean): boolean {
  for (const item of items) if (matches(item)) return true;
  return false;
}

function label(outcome: JobOutcome, { name }: VolunteerCheck, verdict: CheckVerdict | undefined): JobOutcome {
  const metrics = { ...outcome.metrics, volunteer: name, volunteer_check: verdict?.is ?? 'inconclusive' };
  return shrinkOutcomeToFit({ ...outcome, metrics });
}
