/**
 * Finds the members with free slots, and what keeps this node's waiting jobs from each. Only administrators' commands
 * use it, and it changes nothing.
 *
 * A member hears of a job only if the offloader could ask it about that job too. Otherwise it gets one constant query,
 * and its tools and reference data are looked up in the catalogue that it has given to the coordinator.
 */

import { getRequiredTool, hasProvisionalDigest, type ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import type { JobSlotAvailabilityRequest } from '../../../protocol/calls/lending.js';
import type { PeerStatus } from '../../../protocol/calls/register.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { TrackedJob } from '../queue/tracked.js';
import type { VolunteerConsent } from '../rules/volunteer-consent.js';
import { checkLenderEligibility, type JobSlotLenderCandidate } from './choice.js';
import { listInputFiles } from './estimates.js';
import type { JobSlotLenderClient } from './lent-jobs.js';
import {
  describeJobRejection,
  describeLastingObstacle,
  describeMissingReference,
  describeMissingTool,
  describeNodeRejection,
  describeOtherToolCopy,
  describeShortfall,
  describeUnlistedMember,
  findReleaseObstacle,
  LEND_OFF,
  OFFLOAD_OFF,
  type PoolingObstacle,
  type RemedyContext,
  UNREACHABLE,
} from './obstacles.js';
import { JobLendingRejectionCache } from './refusals.js';
import { LenderSlotQueries } from './slot-queries.js';
import { isWaitingForPlace, listWaitingJobKinds, type WaitingJobKind, type WaitingKindsDeps } from './waiting-kinds.js';

type Member = JobSlotLenderCandidate & Pick<PeerStatus, 'version'>;

export interface IdleMemberSurveyDeps extends WaitingKindsDeps {
  line: Pick<JobSlotLenderClient, 'slot'>;
  peers: { list(): Member[] };
  /** Asks the coordinator, and never a member, which nodes advertise a tool or reference data. */
  listAdvertisers(need: ToolOrDataRequirement, signal: AbortSignal): Promise<string[]>;
  /** Asks the coordinator, because the job counts in `peers` date from a member's last other change. */
  listFreeSlots(signal: AbortSignal): Promise<{ node: string; free: number }[]>;
  volunteerRules: Pick<VolunteerConsent, 'whyNot'> | undefined;
}

export interface IdleMemberSurveyOptions {
  isOffloading: boolean;
  maySendTo: readonly string[] | null;
  institution: string;
  version: string;
}

export interface IdleMember {
  peer: string;
  name: string;
  freeSlots: number;
  /** Cores of its cluster and its volunteers. */
  spareCores: number;
  /** `jobs` counts the examined jobs that an obstacle affects. It is null for an obstacle to any job. */
  obstacles: (PoolingObstacle & { jobs: number | null })[];
  /** The number of examined jobs that nothing keeps from this member. */
  acceptableJobs: number;
}

export interface IdleMemberReport {
  waitingJobs: number;
  examinedJobs: number;
  members: IdleMember[];
  /** What could not be checked. */
  gaps: string[];
}

/** Every lender rejects an upload, but only after it has checked whether it lends to the caller at all. */
const CONSTANT_QUERY: JobSlotAvailabilityRequest = { tool: 'upload1', toolVersion: '', files: [] };
const ASKED_MEMBERS_MAX = 64;
/** Limits the look-ups at the coordinator, and then the queries of each member. */
const STEP_TIMEOUT_MS = 5000;
const LOOKED_UP_REFERENCES_MAX = 8;
const NOT_ASKED = describeLastingObstacle('other', `it was not asked, as ${ASKED_MEMBERS_MAX} members have more slots`);

/** Returns what a member lacks for one kind of job, according to its catalogue. */
type CatalogCheck = (peer: string) => PoolingObstacle[];

export class IdleMemberSurvey {
  constructor(
    private readonly deps: IdleMemberSurveyDeps,
    private readonly options: IdleMemberSurveyOptions,
  ) {}

  ofWaitingJobs(signal?: AbortSignal): Promise<IdleMemberReport> {
    const { side } = this.deps;
    const waiting = [...side.jobs.all()].filter((item) => isWaitingForPlace(side, item));
    return this.survey(waiting, signal);
  }

  /** Returns undefined unless the job waits for a slot, a tool or reference data. */
  async ofJob(job: string, signal?: AbortSignal): Promise<IdleMemberReport | undefined> {
    const { side } = this.deps;
    const item = side.jobs.get(job);
    return item && isWaitingForPlace(side, item) ? this.survey([item], signal) : undefined;
  }

  private async survey(items: TrackedJob[], signal: AbortSignal | undefined): Promise<IdleMemberReport> {
    const { side, peers, listFreeSlots } = this.deps;
    const current = await runWithTimeout(side.clock, STEP_TIMEOUT_MS, signal, listFreeSlots).catch(() => undefined);
    const freeSlots = new Map(current?.map(({ node, free }) => [node, free]));
    const idle = peers
      .list()
      .map((one) => ({ ...one, running: one.slots - (freeSlots.get(one.peerId) ?? countFreeSlots(one)) }))
      .filter((one) => one.state === 'serving' && (countFreeSlots(one) > 0 || one.spareCores))
      .sort((a, b) => countFreeSlots(b) - countFreeSlots(a) || a.name.localeCompare(b.name));
    const kinds = idle.length === 0 ? [] : await listWaitingJobKinds(this.deps, items, idle);
    const catalogs = await Promise.all(kinds.map((kind) => this.lookUpCatalogs(kind, signal)));
    const asked = new Set(idle.filter(({ routable }) => routable).slice(0, ASKED_MEMBERS_MAX));
    const examine = async (member: Member, limit: AbortSignal): Promise<IdleMember> => {
      const general = [...this.listOwnObstacles(member, idle), ...(await this.probe(member, asked.has(member), limit))];
      const obstacles: IdleMember['obstacles'] = general.map((one) => ({ ...one, jobs: null }));
      let acceptableJobs = 0;
      for (const [index, kind] of kinds.entries()) {
        const found = await this.examineKind(member, kind, general, catalogs[index], limit);
        if (found.length + general.length === 0) acceptableJobs += kind.count;
        for (const obstacle of found) addObstacle(obstacles, obstacle, kind.count);
      }
      const { peerId: peer, name, spareCores = 0 } = member;
      return { peer, name, freeSlots: countFreeSlots(member), spareCores, obstacles, acceptableJobs };
    };
    const members = await runWithTimeout(this.deps.side.clock, STEP_TIMEOUT_MS, signal, (limit) =>
      // Each member gets a signal of its own, because one signal warns of a leak at ten listeners.
      Promise.all(idle.map((member) => examine(member, AbortSignal.any([limit])))),
    );
    const isIncomplete = catalogs.includes(undefined) && members.some(({ acceptableJobs }) => acceptableJobs === 0);
    return {
      waitingJobs: items.length,
      examinedJobs: kinds.reduce((sum, { count }) => sum + count, 0),
      members,
      gaps: [
        ...(isIncomplete ? ['The coordinator did not respond, so members may also lack tools or reference data.'] : []),
        ...(current ? [] : ['The coordinator did not report the free slots, so their numbers may be outdated.']),
      ],
    };
  }

  private listOwnObstacles(member: Member, idle: Member[]): PoolingObstacle[] {
    const { isOffloading, maySendTo, institution, version } = this.options;
    const isUnlisted = ({ name }: Member) => maySendTo !== null && name !== institution && !maySendTo.includes(name);
    const listWider = () => [...new Set([...(maySendTo ?? []), ...idle.filter(isUnlisted).map(({ name }) => name)])];
    return [
      isOffloading ? undefined : OFFLOAD_OFF,
      isUnlisted(member) ? describeUnlistedMember(listWider()) : undefined,
      findReleaseObstacle(version, member.version),
    ].filter((one) => one !== undefined);
  }

  /** Finds out whether the member lends to this node, without a word about any job. */
  private async probe(member: Member, mayAsk: boolean, signal: AbortSignal): Promise<PoolingObstacle[]> {
    const unavailable = checkLenderEligibility(member, null, false);
    if (unavailable !== undefined)
      return [member.awayUntil === undefined ? UNREACHABLE : describeLastingObstacle('unreachable', unavailable)];
    if (!mayAsk) return [NOT_ASKED];
    try {
      const response = await raceWithAbortSignal(this.deps.line.slot(member.peerId, CONSTANT_QUERY, signal), signal);
      const isRejected = 'refusal' in response && response.refusal.of === 'node';
      return isRejected ? [describeNodeRejection(response.refusal.reason)] : [];
    } catch (error) {
      // A node that has never pooled does not serve the lending protocol.
      return [isDomainError(error, 'host/not-supported') ? LEND_OFF : UNREACHABLE];
    }
  }

  private async examineKind(
    member: Member,
    kind: WaitingJobKind,
    general: PoolingObstacle[],
    checkCatalog: CatalogCheck | undefined,
    signal: AbortSignal,
  ): Promise<PoolingObstacle[]> {
    if (kind.whyKept !== undefined) return [describeLastingObstacle('job', `the job stays here: ${kind.whyKept}`)];
    const barrier = kind.barriers[member.peerId];
    if (barrier !== undefined) {
      // An institution's rule shows both as an option of its node and as a placement rule of its users.
      const option = /\(replication\.\w+\)$/.exec(barrier.reason)?.[0].slice(1, -1);
      return option !== undefined && general.some(({ reason }) => reason.includes(option)) ? [] : [barrier];
    }
    if (general.length === 0) return this.ask(member, kind, signal);
    if (general.some(({ cause }) => cause === 'unreachable')) return [];
    const { cores } = this.getRemedyContext(kind);
    const isTooSmall = member.slots < cores && !member.spareCores;
    const shortfall = `it would get ${pluralise(member.slots, 'core')} instead of ${cores}`;
    return [...(checkCatalog?.(member.peerId) ?? []), ...(isTooSmall ? [describeShortfall(shortfall, cores)] : [])];
  }

  /** Sends the offloader's query. The offloader's cache of rejections is neither read nor changed. */
  private async ask(member: Member, kind: WaitingJobKind, signal: AbortSignal): Promise<PoolingObstacle[]> {
    const { item, view, job, resources } = kind;
    const { side, volunteerRules } = this.deps;
    const getVolunteerConsent = async () =>
      volunteerRules && (await volunteerRules.whyNot(view, job, member.peerId)) === undefined
        ? { mayUseVolunteers: true as const }
        : {};
    const refusals = new JobLendingRejectionCache(side);
    const queries = new LenderSlotQueries(
      { ...this.deps, refusals, lent: { getVolunteerConsent }, bytesPerSecond: () => undefined },
      this.options,
    );
    const query = queries.build(job, listInputFiles(view, job), resources);
    try {
      const asking = queries.ask(item, member, query, signal);
      const { whyNot } = await raceWithAbortSignal(asking, signal);
      return whyNot === undefined ? [] : [describeJobRejection(whyNot, this.getRemedyContext(kind))];
    } catch (error) {
      if (!signal.aborted) throw error;
      return [UNREACHABLE];
    }
  }

  /** Returns undefined if the coordinator does not respond. It knows of these needs already, to choose homes. */
  private async lookUpCatalogs(kind: WaitingJobKind, signal: AbortSignal | undefined) {
    if (kind.whyKept !== undefined) return () => [];
    const { job } = kind;
    const { side, listAdvertisers } = this.deps;
    const rows = (job.references ?? []).slice(0, LOOKED_UP_REFERENCES_MAX);
    const needs: ToolOrDataRequirement[] = [
      getRequiredTool({ ...job, toolCode: undefined }),
      getRequiredTool(job),
      ...rows.map((row) => ({
        ...row,
        kind: 'reference' as const,
        digest: hasProvisionalDigest(row) ? undefined : row.digest,
      })),
    ];
    const found = await runWithTimeout(side.clock, STEP_TIMEOUT_MS, signal, (limit) =>
      Promise.all(needs.map((need) => listAdvertisers(need, AbortSignal.any([limit])))),
    ).catch((err: unknown) => side.logger.debug({ err }, "failed to look up members' tools at the coordinator"));
    if (!found) return undefined;
    const [withVersion, withCode, ...withRows] = found;
    const context = this.getRemedyContext(kind);
    return (peer: string) => {
      const lacking = rows.filter((_, index) => !withRows[index]?.includes(peer));
      const data = lacking.map((row) => describeMissingReference(row, context));
      if (!withVersion?.includes(peer)) return [describeMissingTool(context, true), ...data];
      return withCode?.includes(peer) ? data : [describeOtherToolCopy(context), ...data];
    };
  }

  private getRemedyContext({ job, isLacking, resources }: WaitingJobKind): RemedyContext {
    const { institution } = this.options;
    const cores = resources?.mayShareCores ? 1 : Math.ceil(resources?.cores ?? 1);
    return { job, institution, canPublish: !isLacking, cores };
  }
}

function countFreeSlots({ slots, running }: Member): number {
  return Math.max(0, slots - running);
}

function addObstacle(obstacles: IdleMember['obstacles'], obstacle: PoolingObstacle, jobs: number): void {
  const toKey = ({ reason, remedies }: PoolingObstacle) => JSON.stringify([reason, remedies]);
  const known = obstacles.find((one) => toKey(one) === toKey(obstacle));
  if (known === undefined) obstacles.push({ ...obstacle, jobs });
  else if (known.jobs !== null) known.jobs += jobs;
}
