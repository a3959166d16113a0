/**
 * Gives waiting jobs to volunteers with free slots. Accounts are served in fair-share order; within an account, a
 * volunteer first takes the jobs whose inputs it has. lending/choice.ts decides whether sending the job is worthwhile.
 */

import type { JobRecord } from '../../../protocol/account/records.js';
import type { LinkSpeeds } from '../../../protocol/blobs/link-speeds.js';
import { getOccupiedCores, type JobResources } from '../../../protocol/calls/lending.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { VolunteerClaim } from '../dispatch/delegated-runs.js';
import { canOffloadJob } from '../dispatch/offloaded-runs.js';
import { chooseFastestLender } from '../lending/choice.js';
import { listInputFiles, OffloadEstimates } from '../lending/estimates.js';
import { type JobPoolSide, returnJobToBorrower } from '../lending/job-side.js';
import { checkDestinationOffloadable, checkToolOffloadable } from '../lending/lendable.js';
import { buildToolAndReferenceNeedsKey, type ToolAndReferenceNeeds } from '../lending/refusals.js';
import { isJobAt } from '../queue/place.js';
import type { TrackedJob } from '../queue/tracked.js';
import { getLentJobAccountView, sumFileSizes } from '../rules/loan.js';
import { buildOfferedJob, buildVolunteerOffer, toJobResources } from './assignment.js';
import {
  checkVolunteerFits,
  checkVolunteerFree,
  getReservedMemoryMb,
  scoreLocality,
  type VolunteerLoad,
} from './matching.js';
import type { PresentVolunteer, VolunteerClient, VolunteerPresence } from './presence.js';
import type { VolunteerProbes } from './probes.js';
import { getCheckedToolKey, type VolunteerRegistry } from './registry.js';
import type { VolunteerRuns } from './runs.js';
import { isBarred } from './verdicts.js';

/** After this many attempts on volunteers, a job runs at a node. */
const ATTEMPTS_PER_JOB_MAX = 5;
/** A round considers this many jobs from the front of the queue, after looking at no more than `SCANNED_JOBS_MAX`. */
const CONSIDERED_JOBS_MAX = 300;
const SCANNED_JOBS_MAX = 5000;
const MISSES_PER_ROUND_MAX = 8;
const COMPARED_VOLUNTEERS_MAX = 8;
/** The number of volunteers that an explanation names. */
const LISTED_VOLUNTEERS_MAX = 4;
/** How long a job's exclusion is remembered. The owners' rules may change. */
const EXCLUSION_MS = 60_000;
const ROUND_PAUSE_MS = 20;
const POLL_BACKOFF = { firstMs: 250, mostMs: 10_000 };

export interface VolunteerAssignerDeps {
  side: JobPoolSide;
  registry: VolunteerRegistry;
  presence: VolunteerPresence;
  runs: Pick<VolunteerRuns, 'list' | 'changes' | 'accepted' | 'takeBack'>;
  client: Pick<VolunteerClient, 'probe' | 'assign'>;
  probes: Pick<VolunteerProbes, 'isRunning' | 'ends'>;
  speeds: LinkSpeeds;
  whyNotDeliver(item: TrackedJob): Promise<string | undefined>;
  groupsOf(account: string): string[];
}

interface WaitingJob {
  item: TrackedJob;
  job: JobRecord;
  files: { blob: string; size: number }[];
  resources: JobResources;
}

interface Candidate {
  volunteer: PresentVolunteer;
  name: string;
  group: string | undefined;
  load: VolunteerLoad;
}

export class VolunteerAssigner implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly estimates: OffloadEstimates;
  private readonly waiting = new WeakMap<TrackedJob, Omit<WaitingJob, 'resources'>>();
  private readonly excludedUntil = new WeakMap<TrackedJob, number>();
  /** Jobs that are being sent, whose slots are reserved. */
  private readonly sending = new Map<TrackedJob, { peer: string; resources: JobResources }>();
  /** The number of times that a free volunteer has found no job. */
  private misses = 0;

  constructor(private readonly deps: VolunteerAssignerDeps) {
    this.background = new BackgroundTasks({ log: deps.side.logger });
    this.wakeup = new WakeupSignal(deps.side.clock);
    this.estimates = new OffloadEstimates(deps.side);
  }

  async start(): Promise<void> {
    const { side, presence, runs, registry, probes } = this.deps;
    let rounds = 0;
    this.background.repeat('assigning jobs to volunteers', {
      clock: side.clock,
      wakeup: this.wakeup,
      wakeOn: [
        (wake) => side.jobs.events.enqueued.add(wake),
        (wake) => presence.changes.add(wake),
        (wake) => runs.changes.add(wake),
        (wake) => registry.changes.add(wake),
        (wake) => probes.ends.add(wake),
        () => this.estimates.listen(),
      ],
      pass: async (signal) => {
        const hasWork = side.queue.sizeWithoutTransfers > 0 && presence.list().length > 0;
        rounds = !hasWork || (side.dispatcher.isTaking && (await this.round())) ? 0 : rounds + 1;
        if (!hasWork) return 'idle';
        // The wait on this node grows without any event when a run takes longer than expected.
        await sleep(side.clock, ROUND_PAUSE_MS * (rounds === 0 ? 1 : 5), signal);
        return getExponentialDelayMs(rounds, POLL_BACKOFF);
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Counts the cores that could run other nodes' jobs, or one kind of them. */
  countLendableCores(kind?: ToolAndReferenceNeeds): { all: number; free: number } {
    const cores = { all: 0, free: 0 };
    if (kind && this.deps.registry.tool(getCheckedToolKey(kind)).state === 'unfit') return cores;
    for (const one of this.listCandidates()) {
      const { slots, pause } = one.volunteer.report;
      if (one.group !== undefined || pause !== undefined || (kind && this.whyNotKind(one, kind))) continue;
      cores.all += slots;
      if (this.isFree(one)) cores.free += slots - one.load.cores;
    }
    return cores;
  }

  get hasFreeVolunteer(): boolean {
    return this.listCandidates().some((one) => this.isFree(one));
  }

  /** Sends a borrowed job to a volunteer, or returns it to its home node. */
  placeLoan(item: TrackedJob): void {
    const onStay = () => {
      if (this.deps.side.jobs.loans.has(item))
        returnJobToBorrower(this.deps.side, item, 'no volunteer of that node can run it');
    };
    const view = getLentJobAccountView(item.note);
    const job = view?.get('job', item.job);
    if (view === undefined || job === undefined || this.sending.has(item)) return;
    const waiting = { item, job, files: listInputFiles(view, job), resources: this.resourcesOf(item) };
    const fitting = this.listCandidates().filter((one) => this.isFree(one) && this.whyNot(one, waiting) === undefined);
    const [best] = fitting.sort((a, b) => this.lackingBytes(a, waiting) - this.lackingBytes(b, waiting));
    if (best === undefined || this.whyExcluded(item, job) !== undefined) onStay();
    else this.send(waiting, best, onStay);
  }

  /** Whether another volunteer is idle, and could start a job that is paused. */
  canStartElsewhere({ item, run: { files, resources } }: VolunteerClaim, job: JobRecord): boolean {
    if (this.whyExcluded(item, job) !== undefined) return false;
    return this.listCandidates().some((one) => this.isFree(one) && !this.whyNot(one, { item, job, files, resources }));
  }

  /** Fills the free slots, and returns whether it has sent any job. */
  private async round(): Promise<boolean> {
    if (!this.hasFreeVolunteer) return false;
    let jobs = await this.listWaitingJobs();
    const candidates = this.listCandidates();
    const before = this.sending.size;
    let open = candidates.filter((one) => this.isFree(one));
    // A round gives up after a few volunteers have found no job, so each round starts with others.
    open.push(...open.splice(0, this.misses % Math.max(1, open.length)));
    const missesMax = this.misses + MISSES_PER_ROUND_MAX;
    while (open.length > 0 && jobs.length > 0 && this.misses < missesMax) {
      // The least busy volunteer chooses first, so that a short queue is spread over the machines.
      const candidate = open.reduce((a, b) => (b.load.cores < a.load.cores ? b : a));
      const choice = this.choose(candidate, jobs, open.slice(0, COMPARED_VOLUNTEERS_MAX));
      if (choice === undefined) this.misses += 1;
      else {
        jobs = rotateAccounts(jobs, choice.waiting);
        this.send(choice.waiting, choice.candidate);
      }
      open = open.filter((one) => this.isFree(one) && (choice !== undefined || one !== candidate));
    }
    return this.sending.size > before;
  }

  /** Finds the job that the volunteer should take. It goes to another free volunteer if that one is faster. */
  private choose(candidate: Candidate, jobs: readonly WaitingJob[], candidates: readonly Candidate[]) {
    const { presence, speeds } = this.deps;
    const has = {
      here: (blob: string) => candidate.volunteer.files.has(blob),
      anywhere: (blob: string) => presence.isOnAnyVolunteer(blob),
    };
    const turns = new Map([...new Set(jobs.map(({ item }) => item.account))].map((account, turn) => [account, turn]));
    const ranked = jobs.map((waiting) => ({
      waiting,
      turn: turns.get(waiting.item.account) ?? 0,
      score: scoreLocality(waiting.files, has),
    }));
    for (const { waiting } of ranked.sort((a, b) => a.turn - b.turn || a.score - b.score)) {
      const { item, job, files } = waiting;
      const whyNot = this.whyNot(candidate, waiting);
      if (whyNot !== undefined)
        item.volunteering = [`Cannot use the volunteer ${candidate.name}: ${whyNot.replace(/\.$/, '')}.`];
      const wait = whyNot === undefined ? this.estimates.waitOf(item) : undefined;
      if (wait === undefined) continue;
      const rivals = candidates
        .filter((one) => one !== candidate && this.isFree(one) && this.whyNot(one, waiting) === undefined)
        .sort((a, b) => this.lackingBytes(a, waiting) - this.lackingBytes(b, waiting));
      const places = [candidate, ...rivals].slice(0, LISTED_VOLUNTEERS_MAX);
      const peers = places.map((one) => ({
        ...{ peer: one.volunteer.peer, name: `Volunteer ${one.name}`, isVolunteer: true },
        ...{ lackingBytes: this.lackingBytes(one, waiting), bytesPerSecond: speeds.bytesPerSecond(one.volunteer.peer) },
      }));
      const { to, reasons } = chooseFastestLender({
        ...this.estimates.sizesOf(job.tool, files),
        wait,
        bytesPerSecond: undefined,
        peers,
      });
      item.volunteering = reasons;
      const chosen = places.find(({ volunteer }) => volunteer.peer === to?.peer);
      if (chosen !== undefined) return { waiting, candidate: chosen };
    }
    return undefined;
  }

  /** Lists the front of the queue, and its last job, for which even a long transfer may be worthwhile. */
  private async listWaitingJobs(): Promise<WaitingJob[]> {
    const { queue, log, clock } = this.deps.side;
    const now = clock.monotonic();
    const isOpen = (item: TrackedJob) =>
      !this.sending.has(item) && isJobAt(item, 'here') && (this.excludedUntil.get(item) ?? 0) <= now;
    const items = new Set<TrackedJob>();
    let scanned = 0;
    for (const item of queue.upcoming(['local'])) {
      if (isOpen(item)) items.add(item);
      if (items.size >= CONSIDERED_JOBS_MAX || ++scanned >= SCANNED_JOBS_MAX) break;
    }
    const last = queue.last(['local'], isOpen, CONSIDERED_JOBS_MAX);
    const jobs: WaitingJob[] = [];
    for (const item of last ? items.add(last) : items) {
      let known = this.waiting.get(item);
      if (known === undefined) {
        const view = await log.view(item.account);
        const job = view.get('job', item.job);
        if (job === undefined) continue;
        known = { item, job, files: listInputFiles(view, job) };
        this.waiting.set(item, known);
      }
      const why = this.whyExcluded(item, known.job);
      if (why === undefined) jobs.push({ ...known, resources: this.resourcesOf(item) });
      else this.exclude(item, why);
    }
    return jobs;
  }

  private listCandidates(): Candidate[] {
    const { presence, registry, runs } = this.deps;
    const candidates = new Map<string, Candidate>();
    for (const volunteer of presence.list()) {
      const { standing, name = '', group } = registry.get(volunteer.peer) ?? {};
      const load = { cores: 0, memoryMb: 0, results: 0 };
      if (standing === 'active') candidates.set(volunteer.peer, { volunteer, name, group, load });
    }
    for (const { item, run, hasEnded } of runs.list()) {
      const candidate = candidates.get(run.peer);
      if (candidate !== undefined && hasEnded) candidate.load.results += 1;
      else if (item === undefined || !this.sending.has(item)) addLoad(candidate, run.resources, item);
    }
    for (const [item, { peer, resources }] of this.sending) addLoad(candidates.get(peer), resources, item);
    return [...candidates.values()];
  }

  private isFree({ volunteer, load }: Candidate): boolean {
    return !this.deps.probes.isRunning(volunteer.peer) && checkVolunteerFree(volunteer.report, load) === undefined;
  }

  /** Returns why no volunteer may take the job, as far as that is known without its records. */
  private whyExcluded(item: TrackedJob, job: JobRecord): string | undefined {
    const { side, registry } = this.deps;
    const { hasFailedAtLender, volunteerAttempts = 0, resubmitted, loan, shortage } = item.note;
    if (hasFailedAtLender || resubmitted) return 'it has failed before';
    if (shortage?.memoryMb && shortage.memoryMb >= (this.resourcesOf(item).memoryMb ?? Number.POSITIVE_INFINITY))
      return 'it has exceeded its memory limit';
    if (volunteerAttempts >= ATTEMPTS_PER_JOB_MAX) return 'volunteers have returned it too often';
    if (loan === undefined && !canOffloadJob(side, item)) return "this node is not the account's regular home";
    if (registry.tool(getCheckedToolKey(job)).state === 'unfit') return 'the tool gives other results on volunteers';
    if (item.destination?.gpus) return 'it needs a GPU';
    return checkToolOffloadable(side, job.tool, job.toolVersion) ?? checkDestinationOffloadable(item.destination);
  }

  private whyNot(candidate: Candidate, waiting: WaitingJob): string | undefined {
    const { volunteer, group, load } = candidate;
    const { item, job, resources } = waiting;
    if (group !== undefined && (item.note.loan !== undefined || !this.deps.groupsOf(item.account).includes(group)))
      return `it runs only jobs of the group ${group}`;
    return (
      checkVolunteerFits(volunteer.report, load, {
        resources,
        shortage: item.note.shortage,
        lackingBytes: this.lackingBytes(candidate, waiting),
      }) ?? this.whyNotKind(candidate, job)
    );
  }

  private whyNotKind({ volunteer: { peer, answers } }: Candidate, kind: ToolAndReferenceNeeds): string | undefined {
    if (isBarred(this.deps.registry.tool(getCheckedToolKey(kind)), peer))
      return "its results of this tool differ from this node's";
    return this.deps.side.cooldowns.whyNot(peer, kind.tool) ?? answers.refusals.whyNot(peer, kind);
  }

  private lackingBytes({ volunteer }: Candidate, { files }: WaitingJob): number {
    return sumFileSizes(files.filter(({ blob }) => !volunteer.files.has(blob)));
  }

  private resourcesOf(item: TrackedJob): JobResources {
    return toJobResources(this.deps.side.router.provision(item), item);
  }

  private exclude(item: TrackedJob, why: string): void {
    this.excludedUntil.set(item, this.deps.side.clock.monotonic() + EXCLUSION_MS);
    item.volunteering = [`The job is not given to volunteers: ${why.replace(/\.$/, '')}.`];
  }

  private send(waiting: WaitingJob, candidate: Candidate, onStay?: () => void): void {
    const { item, resources } = waiting;
    this.sending.set(item, { peer: candidate.volunteer.peer, resources });
    addLoad(candidate, resources, item);
    this.background.run('sending a job to a volunteer', async (signal) => {
      try {
        await this.deliver(waiting, candidate, signal);
      } catch (error) {
        this.exclude(item, `it could not be sent (${describeError(error)})`);
        throw error;
      } finally {
        this.sending.delete(item);
        this.waiting.delete(item);
        if (!this.deps.side.dispatcher.holds(item.job)) onStay?.();
        this.wakeup.wake();
      }
    });
  }

  private async deliver({ item, job }: WaitingJob, { volunteer, name }: Candidate, signal: AbortSignal): Promise<void> {
    const { side, client, runs, presence, whyNotDeliver } = this.deps;
    const { jobs } = side;
    const { peer, answers } = volunteer;
    const forbidden = await whyNotDeliver(item);
    const built = forbidden === undefined ? await buildOfferedJob(side, item) : { why: forbidden };
    if ('why' in built) return this.exclude(item, built.why);
    const offer = await buildVolunteerOffer(side, { ...volunteer, name }, built);
    if ('refusal' in offer) return answers.refusals.remember(peer, job, offer.refusal);
    const { kind, assignment, run } = offer;
    const key = `${kind.toolDigest} ${buildToolAndReferenceNeedsKey(built.records.job)}`;
    const unanswered = (error: unknown) => {
      signal.throwIfAborted();
      return { of: 'node', reason: `it did not respond (${describeError(error)})` } as const;
    };
    const lack = answers.confirmed.has(key) ? undefined : await client.probe(peer, kind, signal).catch(unanswered);
    if (lack !== undefined) {
      if (lack.of === 'job') this.exclude(item, lack.reason);
      // Probes that were lost together, as on the connection from before a restart, lengthen the back-off only once.
      if (lack.of === 'node' && answers.refusals.whyNot(peer, job) !== undefined) return;
      return answers.refusals.remember(peer, job, lack);
    }
    answers.confirmed.add(key);
    const claim = jobs.get(item.job) === item ? await jobs.atVolunteers.claim(item, run) : undefined;
    if (claim === undefined) return;
    // Consent may have been withdrawn during the probe. From now on, the supervision of runs notices that.
    const withdrawn = await whyNotDeliver(item).catch((error: unknown) => describeError(error));
    if (!claim.isOpen()) return;
    if (withdrawn !== undefined) return runs.takeBack(claim, withdrawn);
    presence.addFiles(
      peer,
      run.files.map(({ blob }) => blob),
    );
    const refusal = await client.assign(peer, { ...assignment, attempt: claim.attempt }, signal).catch(unanswered);
    if (refusal === undefined) {
      answers.refusals.forget(peer);
      side.logger.info({ job: item.job, volunteer: name, attempt: item.attempt }, 'gave a job to a volunteer');
      return runs.accepted(claim);
    }
    answers.confirmed.delete(key);
    answers.refusals.remember(peer, job, refusal);
    runs.takeBack(claim, `the volunteer ${name} did not take the job: ${refusal.reason}`);
  }
}

function addLoad(candidate: Candidate | undefined, resources: JobResources, item: TrackedJob | undefined): void {
  if (candidate === undefined) return;
  candidate.load.cores += getOccupiedCores(resources, candidate.volunteer.report.slots);
  candidate.load.memoryMb += getReservedMemoryMb(candidate.volunteer.report, {
    resources,
    shortage: item?.note.shortage,
  });
}

/** Removes a job that has been placed, and gives its account the last turn. */
function rotateAccounts(jobs: readonly WaitingJob[], placed: WaitingJob): WaitingJob[] {
  const isOwn = ({ item }: WaitingJob) => item.account === placed.item.account;
  return [...jobs.filter((one) => !isOwn(one)), ...jobs.filter((one) => isOwn(one) && one !== placed)];
}
