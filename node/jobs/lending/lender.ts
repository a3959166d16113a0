/**
 * This folder implements lending: running one node's jobs in another node's free slots.
 *
 * This file is the lender. It accepts offered jobs and periodically asks their home nodes whether they are still
 * wanted. An accepted job has an ordinary queue record, so input fetching, dispatch, recovery and outcome delivery work
 * as usual. An unresponsive home node does not stop the job: it may be restarting, or the account may be moving.
 */

import { describeToolOrDataRequirement } from '../../../protocol/account/needs.js';
import { isBlobId } from '../../../protocol/blobs/manifest.js';
import type {
  JobOfferToLender,
  JobSlotAvailabilityRequest,
  JobSlotAvailabilityResponse,
  LendingRejection,
  LentJobAttemptRef,
  LentJobRenewal,
} from '../../../protocol/calls/lending.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { clipText } from '../../data/datasets/outcome-size.js';
import { listUnpinnedPrograms } from '../../toolbox/requirements/pinned-versions.js';
import { hasToolDigest } from '../../toolbox/tool-digest.js';
import type { JobDestination } from '../destination.js';
import { checkInputReadiness } from '../dispatch/inputs/readiness.js';
import { isJobAt } from '../queue/place.js';
import type { JobQueueRecord } from '../queue/queue.js';
import { createTrackedJob, type TrackedJob, usesLocalSlot } from '../queue/tracked.js';
import { isAttemptObsolete } from '../rules/fence.js';
import { type AcceptedLentJob, createLentJobAccountView, listLentJobInputFiles, sumFileSizes } from '../rules/loan.js';
import { UNKNOWN_OWNER_REASON, type VolunteerConsent } from '../rules/volunteer-consent.js';
import { getRequiredConversions } from '../submit/conversions.js';
import { type ClusterLendingOptions, isClusterLoan, LentCluster } from './cluster.js';
import { type JobPoolSide, returnJobToBorrower } from './job-side.js';
import {
  checkDestinationOffloadable,
  checkLentCommandReproducible,
  checkOffloadedParameters,
  checkToolOffloadable,
  getLocalToolDigest,
  LENDER_TOOL_MISMATCH_MESSAGE,
} from './lendable.js';
import type { ToolAndReferenceNeeds } from './refusals.js';
import { checkSameVersions } from './same-programs.js';

export interface JobSlotLenderDeps {
  side: JobPoolSide;
  /** Asks the account's home node whether the attempt is obsolete. Rejects if that node does not respond. */
  renew(attempt: LentJobAttemptRef, signal: AbortSignal): Promise<boolean>;
  /** Like `renew`, but also asks whether this node's volunteers may still run the job. */
  renewForVolunteer?(attempt: LentJobAttemptRef, signal: AbortSignal): Promise<LentJobRenewal>;
  /** Returns the name of a member's institution. */
  nameOf(peer: string): string;
  /**
   * Verifies that the lease makes the peer the account's home, and returns its epoch.
   * @throws `trust/…`
   */
  epochOf(lease: string, account: string, peer: string): number;
  /** The cores of this node's volunteers that could run other nodes' jobs, and how many of them are free. */
  volunteerCores?(kind?: ToolAndReferenceNeeds): { all: number; free: number };
  volunteerRules?: Pick<VolunteerConsent, 'whyNot' | 'whyKept'>;
}

export interface JobSlotLenderOptions {
  /** Maximum number of slots lent at a time. 0 disables lending, but jobs already accepted still finish. */
  slots: number;
  mayHoldFrom: readonly string[] | null;
  /** If omitted, the cluster is not lent. */
  cluster?: ClusterLendingOptions | undefined;
}

export const LENT_JOB_RENEW_INTERVAL_MS = 30_000;
/** Base time allowed for fetching an accepted job's inputs. Their transfer time over a very slow link is added. */
export const LENT_JOB_INPUT_FETCH_TIMEOUT_MS_MIN = 300_000;
const FETCH_BYTES_PER_MS = 250;
const REASON_CHARS_MAX = 400;

export class JobSlotLender implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  /** Accepted jobs whose queue records are being written. */
  private readonly accepting = new Set<TrackedJob>();
  private readonly cluster: LentCluster;

  constructor(
    private readonly deps: JobSlotLenderDeps,
    private readonly options: JobSlotLenderOptions,
  ) {
    this.background = new BackgroundTasks({ log: deps.side.logger });
    this.wakeup = new WakeupSignal(deps.side.clock);
    this.cluster = new LentCluster({ ...deps, loans: () => [...deps.side.jobs.loans, ...this.accepting] }, options);
  }

  async start(): Promise<void> {
    const { jobs, clock, router } = this.deps.side;
    // A node that has stopped lending still finishes its loans.
    router.lentSlots = () => Math.max(1, this.options.slots);
    this.background.repeat('renewing lent slots', {
      clock,
      wakeup: this.wakeup,
      pass: async (signal) => {
        await Promise.all([...jobs.loans].map((item) => this.renew(item, signal)));
        return jobs.loans.size === 0 ? 'idle' : LENT_JOB_RENEW_INTERVAL_MS;
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  slot(peer: string, query: JobSlotAvailabilityRequest): JobSlotAvailabilityResponse {
    const unfit = this.checkJobKind(peer, query);
    const room = unfit ? { refusal: unfit } : this.findRoom(peer, query);
    if ('refusal' in room) return room;
    return {
      ...room,
      lackingBytes: this.missingBytes(query.files),
      toolDigest: getLocalToolDigest(this.deps.side, query),
      checksPrograms: true,
    };
  }

  /** Returns how many cores this node could lend besides its own slots. Members learn it as a hint for whom to ask. */
  spareCores(): number {
    return this.options.slots === 0 ? 0 : this.cluster.spareCores() + (this.deps.volunteerCores?.().all ?? 0);
  }

  /** Handles a job offer. Returns a rejection, or undefined once the job is stored on disk. */
  async offer(peer: string, offer: JobOfferToLender): Promise<LendingRejection | undefined> {
    const { account, lease, attempt, records, toolDigest, isUnchecked, resources, isRemoteOnly } = offer;
    const { side, epochOf } = this.deps;
    const { jobs, queue, store, blobs, clock, logger } = side;
    const { id: job, tool, toolVersion, toolCode, references } = records.job;
    const epoch = epochOf(lease, account, peer);
    const known = jobs.get(job);
    if (known?.account === account && known.note.loan?.attempt === attempt) return undefined;
    if (known !== undefined || jobs.isHome(account) || [...this.accepting].some((item) => item.job === job)) {
      return refuse('job', 'it already has this job');
    }
    const files = listLentJobInputFiles(records);
    const loan: AcceptedLentJob = {
      home: peer,
      lender: side.self,
      attempt,
      acceptedAt: clock.now(),
      records,
      resources,
      isRemoteOnly,
    };
    const note: JobQueueRecord = { account, job, order: queue.nextOrder(), epoch, forgiven: 1, loan };
    const incoming = createTrackedJob(note, { attempt, crashes: 0 });
    const { otherVersions } = records;
    const uncertain = isUnchecked ? checkLentCommandReproducible(side, records.job) : undefined;
    const refusal =
      this.checkJobKind(peer, { tool, toolVersion, toolDigest, toolCode, otherVersions, references, files }) ??
      (uncertain === undefined ? undefined : refuse('tool', uncertain)) ??
      this.checkJob(incoming, loan);
    if (refusal !== undefined) return refusal;
    const noRoom = this.checkRoom(peer, incoming.destination);
    if (noRoom !== undefined && !this.hasFreeVolunteer({ ...offer, ...offer.records.job }, incoming.destination))
      return noRoom;
    if (noRoom !== undefined) loan.isForVolunteer = true;
    this.accepting.add(incoming);
    try {
      // Mark inputs that are already stored as recently used, so that garbage collection spares them during the run
      // (see `busySince`).
      await blobs.keep(files.map(({ blob }) => blob));
      await store.commit([queue.record(note)]);
    } finally {
      this.accepting.delete(incoming);
    }
    const item = jobs.admit(incoming, createLentJobAccountView(account, records));
    if (!side.dispatcher.isTaking) returnJobToBorrower(side, item, 'that node is no longer starting jobs');
    if (jobs.loans.size === 1) this.wakeup.wake();
    logger.info({ job, peer, attempt }, 'accepted a job from another node');
    return undefined;
  }

  /**
   * Drops a job recalled by the node that offered it. A recall from any other peer triggers a check with the home node.
   */
  async recall(peer: string, { account, job, attempt }: LentJobAttemptRef): Promise<void> {
    const item = this.deps.side.jobs.get(job);
    const loan = item?.note.loan;
    if (item?.account !== account || loan?.attempt !== attempt) return;
    if (loan.home === peer) await this.drop(item);
    else this.wakeup.wake();
  }

  /** Tells a lender whether an attempt is obsolete, according to this node's copy of the account log. */
  async isOver({ account, job, attempt }: LentJobAttemptRef): Promise<boolean> {
    const { jobs, log } = this.deps.side;
    return jobs.isHome(account) && isAttemptObsolete((await log.view(account)).get('job', job), attempt);
  }

  /** Like `isOver`, but also tells the attempt's lender whether its volunteers may still run the job, if that is known. */
  async reviewConsent(peer: string, request: LentJobAttemptRef): Promise<LentJobRenewal> {
    const { side, volunteerRules } = this.deps;
    const isOver = await this.isOver(request);
    if (isOver || volunteerRules === undefined || !side.jobs.isHome(request.account)) return { isOver };
    const view = await side.log.view(request.account);
    const job = view.get('job', request.job);
    if (job?.attempts[request.attempt]?.executor !== peer) return { isOver };
    const why = await volunteerRules.whyNot(view, job, peer);
    // An owner's node that is briefly unreachable has not withdrawn its consent.
    return why === UNKNOWN_OWNER_REASON ? { isOver } : { isOver, mayUseVolunteers: why === undefined };
  }

  /** Asks a borrowed job's home node now whether a volunteer may get the job. No response counts as a refusal. */
  async confirmConsent(item: TrackedJob): Promise<boolean> {
    return (await this.askHome(item, this.background.signal))?.mayUseVolunteers === true;
  }

  private async renew(item: TrackedJob, signal: AbortSignal): Promise<void> {
    const { side } = this.deps;
    const { note } = item;
    if (note.loan === undefined) return;
    const { acceptedAt, records } = note.loan;
    const fetchMs =
      LENT_JOB_INPUT_FETCH_TIMEOUT_MS_MIN + sumFileSizes(listLentJobInputFiles(records)) / FETCH_BYTES_PER_MS;
    if (side.clock.now() - acceptedAt > fetchMs && !isJobAt(item, 'check'))
      returnJobToBorrower(side, item, "the job's inputs did not arrive in time");
    if (isClusterLoan(item)) this.cluster.returnIfWaiting(item);
    await this.askHome(item, signal);
  }

  /** Acts on what the job's home node says, and returns it. Undefined if that node does not respond. */
  private async askHome(item: TrackedJob, signal: AbortSignal): Promise<LentJobRenewal | undefined> {
    const { side } = this.deps;
    const { account, job, note } = item;
    if (note.loan === undefined) return undefined;
    const request = { account, job, attempt: note.loan.attempt };
    const isHome = side.jobs.isHome(account);
    try {
      let renewal: LentJobRenewal | undefined;
      if (note.loan.isForVolunteer)
        renewal = await (isHome
          ? this.reviewConsent(side.self, request)
          : this.deps.renewForVolunteer?.(request, signal));
      renewal ??= { isOver: await (isHome ? this.isOver(request) : this.deps.renew(request, signal)) };
      if (renewal.mayUseVolunteers === false) item.isConsentWithdrawn = true;
      if (renewal.isOver) await this.drop(item);
      return renewal;
    } catch (error) {
      if (!signal.aborted)
        side.logger.debug({ job, err: error }, "failed to renew a lent slot with the job's home node");
      return undefined;
    }
  }

  /** Kills the run without reporting an outcome. If the job is already finishing, the home node rejects its outcome. */
  private async drop(item: TrackedJob): Promise<void> {
    const { side } = this.deps;
    const { jobs, store, queue } = side;
    if (!jobs.loans.has(item) || item.phase === 'ending') return;
    jobs.kill(item);
    returnJobToBorrower(side, item, 'the run is no longer needed');
    await store.commit([queue.forget(item.job)]);
  }

  /** Checks whether this node accepts jobs with this tool, reference data and inputs from the peer. */
  private checkJobKind(peer: string, query: JobSlotAvailabilityRequest): LendingRejection | undefined {
    const { tool: id, toolVersion, toolDigest, files } = query;
    const { side, nameOf } = this.deps;
    const { slots, mayHoldFrom } = this.options;
    if (slots === 0) return refuse('node', 'it does not lend slots (jobs.lend)');
    if (mayHoldFrom !== null && !mayHoldFrom.includes(nameOf(peer))) {
      return refuse('node', `it does not accept data from ${nameOf(peer)} (replication.mayHoldFrom)`);
    }
    const why = checkToolOffloadable(side, id, toolVersion);
    if (why !== undefined) return refuse('tool', why);
    const tool = side.toolbox.tool(id, toolVersion);
    const own = getLocalToolDigest(side, query);
    if (own === undefined || !tool || !hasToolDigest(tool, toolDigest ?? own))
      return refuse('tool', LENDER_TOOL_MISMATCH_MESSAGE);
    try {
      const resolution = side.programs?.refuse(tool);
      const difference = checkSameVersions(resolution ? listUnpinnedPrograms(tool, resolution) : [], query);
      if (difference !== undefined) return refuse('tool', difference);
    } catch (error) {
      return refuse('tool', describeError(error));
    }
    for (const reference of query.references ?? []) {
      const state = reference.digest === undefined ? 'different' : side.capabilities?.references.stateOf(reference);
      const name = describeToolOrDataRequirement({ kind: 'reference', ...reference });
      if (state === 'checking') return refuse('busy', `it is still checking ${name}`);
      if (state !== 'present') return refuse('tool', `it does not have ${name} with the same content`);
    }
    if (!files.every(({ blob }) => isBlobId(blob))) return refuse('job', 'an input has an invalid content id');
    return this.missingBytes(files) > side.blobs.room()
      ? refuse('job', 'it does not have enough disk space for the inputs')
      : undefined;
  }

  /** Validates an offered job against the local tool and routing rules, and sets the number of slots that it needs. */
  private checkJob(item: TrackedJob, loan: AcceptedLentJob): LendingRejection | undefined {
    const { records } = loan;
    const { side } = this.deps;
    const { router } = side;
    const view = createLentJobAccountView(item.account, records);
    const [job] = view.openJobs();
    if (job === undefined) throw new Error('the offered records contain no job');
    const others = records.datatypes ? [...side.jobs.loans, ...this.accepting] : [];
    const inUse = others.flatMap(({ note }) => note.loan?.records.datatypes ?? []);
    const differing = side.toolbox.siteDatatypes?.borrow(records.datatypes, inUse);
    if (differing !== undefined) return refuse('job', `it defines the datatype ${differing} differently`);
    try {
      const ready = checkInputReadiness(view, job, {
        peerId: side.self,
        hasBlob: () => true,
        isPaused: () => false,
        conversions: () => getRequiredConversions(side, view, job),
      });
      const why =
        ready.is === 'ready'
          ? checkOffloadedParameters(side, view, job)
          : `the job's inputs are not ready: ${ready.reason}`;
      if (why !== undefined) return { ...refuse('job', why), isFinal: true };
    } catch (error) {
      return refuse('job', describeError(error));
    }
    const route = router.route(view, job, item.note);
    if (route.is !== 'placed') return refuseRoute(route.reason);
    router.place(item, route.destination);
    if (item.lane === 'batch') loan.clusterCores = item.cost;
    return undefined;
  }

  /** Checks whether a job that the peer asks about would have room where this node's rules probably send it. */
  private findRoom(
    peer: string,
    query: JobSlotAvailabilityRequest,
  ): { refusal: LendingRejection } | { waitMs?: number } {
    const { route, isCertain } = this.deps.side.router.predict(query);
    const institution = this.deps.nameOf(peer);
    const checkAnywhere = (cores: number) =>
      this.cluster.whyBusy(institution, cores) === undefined ? undefined : this.checkCapacity(cores);
    let refusal = route.is === 'placed' ? this.checkRoom(peer, route.destination) : refuseRoute(route.reason);
    if (refusal === undefined && route.is === 'placed' && route.destination.runner !== 'local')
      return { waitMs: this.cluster.waitMs(route.destination.environment) };
    if (route.is === 'placed' && this.hasFreeVolunteer(query, route.destination)) return {};
    // Only the offer can tell whether the rules accept the job with its owner and parameters.
    const { cores = 1, mayShareCores } = query.resources ?? {};
    if (refusal && refusal.of !== 'busy' && !isCertain) refusal = checkAnywhere(mayShareCores ? 1 : Math.ceil(cores));
    if (refusal === undefined) return {};
    // `busy` would keep the peer from asking about a job that is smaller, or that goes elsewhere.
    const hasOtherRoom = !checkAnywhere(1) || (this.deps.volunteerCores?.().free ?? 0) > 0;
    return { refusal: refusal.of === 'busy' && hasOtherRoom ? { ...refusal, of: 'job' } : refusal };
  }

  private checkRoom(peer: string, destination: JobDestination | undefined): LendingRejection | undefined {
    const { lane, cost } = this.deps.side.router.slotsFor(destination, true);
    if (lane !== 'batch') return this.checkCapacity(cost);
    const institution = this.deps.nameOf(peer);
    if (this.cluster.budgetOf(institution) === 0)
      return refuse(
        'tool',
        'its routing rules send this job to a batch system, which it does not lend (jobs.lendClusterCores)',
      );
    const why = this.cluster.whyBusy(institution, cost, destination?.environment);
    return why === undefined ? undefined : refuse('busy', why);
  }

  private hasFreeVolunteer(
    kind: ToolAndReferenceNeeds & Pick<JobSlotAvailabilityRequest, 'mayUseVolunteers'>,
    destination: JobDestination | undefined,
  ): boolean {
    const { jobs, dispatcher, queue } = this.deps.side;
    if (!kind.mayUseVolunteers || checkDestinationOffloadable(destination) !== undefined) return false;
    if (this.deps.volunteerRules?.whyKept(kind.tool) !== undefined) return false;
    if (!dispatcher.isTaking || queue.peek(['local']) !== undefined) return false;
    const unplaced = [...jobs.loans, ...this.accepting].filter(
      ({ job, note }) => note.loan?.isForVolunteer && !dispatcher.holds(job),
    );
    const cores = destination?.sharedCores ?? Math.ceil(destination?.cores ?? 1);
    return (this.deps.volunteerCores?.(kind).free ?? 0) - costOf(unplaced) >= cores;
  }

  private checkCapacity(cost: number): LendingRejection | undefined {
    const { jobs, dispatcher, queue, executor } = this.deps.side;
    if (!dispatcher.isTaking) return refuse('busy', 'it is not starting jobs at the moment');
    if (queue.peek(['local', 'upload']) !== undefined) return refuse('busy', 'its own users have jobs waiting');
    const loans = [...jobs.loans, ...this.accepting].filter(
      (item) => !isClusterLoan(item) && !item.note.loan?.isForVolunteer,
    );
    if (costOf(loans) + cost > this.options.slots)
      return refuse('busy', 'it has reached its limit of lent slots (jobs.lendSlots)');
    const own = dispatcher.running().filter((one) => usesLocalSlot(one) && !loans.includes(one));
    const free = Math.min(executor.free(), executor.slots() - costOf(own) - costOf(loans));
    return free < cost ? refuse('busy', 'it has no free slot') : undefined;
  }

  private missingBytes(files: JobSlotAvailabilityRequest['files']): number {
    return sumFileSizes(files.filter(({ blob }) => !this.deps.side.blobs.has(blob)));
  }
}

function costOf(items: readonly TrackedJob[]): number {
  return items.reduce((sum, { cost = 1 }) => sum + cost, 0);
}

function refuseRoute(reason: string): LendingRejection {
  return refuse('job', `its routing rules do not allow the job: ${reason}`);
}

function refuse(of: LendingRejection['of'], reason: string): LendingRejection {
  return { of, reason: clipText(reason, REASON_CHARS_MAX) };
}
