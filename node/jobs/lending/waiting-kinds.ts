/** Groups this node's waiting jobs by what decides whether a member can take them. It asks no other node. */

import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { JobResources } from '../../../protocol/calls/lending.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { canOffloadJob } from '../dispatch/offloaded-runs.js';
import { isUnrunnableOnThisNodeError } from '../dispatch/prepared-run.js';
import { isJobAt } from '../queue/place.js';
import type { TrackedJob } from '../queue/tracked.js';
import { listPastLenders } from '../rules/failed-runs.js';
import type { JobSlotLenderCandidate } from './choice.js';
import type { JobPoolSide } from './job-side.js';
import {
  buildLentJobRecords,
  buildUncheckedLentJobRecords,
  checkDestinationOffloadable,
  getRequestedResources,
} from './lendable.js';
import { describeLastingObstacle, describePlacementObstacle, type PoolingObstacle } from './obstacles.js';
import { OFFLOADS_PER_JOB_MAX } from './offloader.js';
import { buildToolAndReferenceNeedsKey } from './refusals.js';

export interface WaitingKindsDeps {
  side: JobPoolSide;
  /** Returns why placement rules forbid running the account's jobs on the peer, if they do. */
  whyNotPlaced(account: string, peer: string): string | undefined;
}

/** Jobs with the same prospects. The first of them stands for all. */
export interface WaitingJobKind {
  item: TrackedJob;
  view: AccountView;
  job: JobRecord;
  count: number;
  /** Whether this node lacks the tool, its programs or the reference data. */
  isLacking: boolean;
  resources: JobResources | undefined;
  /** Why the jobs can go to no member. */
  whyKept: string | undefined;
  /** What keeps the jobs from a member by this node's own knowledge, by PeerId. */
  barriers: Record<string, PoolingObstacle | undefined>;
  datatypes: readonly unknown[] | undefined;
}

const SCANNED_JOBS_MAX = 500;
const KINDS_MAX = 5;

/** Whether one of this node's own jobs waits for a slot, or for a tool or reference data. */
export function isWaitingForPlace({ needs }: JobPoolSide, item: TrackedJob): boolean {
  if (item.note.loan !== undefined) return false;
  return needs.waiting.has(item) || (item.phase === 'queued' && item.note.fetch === undefined);
}

/** Returns the most frequent kinds among the first jobs. */
export async function listWaitingJobKinds(
  deps: WaitingKindsDeps,
  items: readonly TrackedJob[],
  members: readonly JobSlotLenderCandidate[],
): Promise<WaitingJobKind[]> {
  const kinds = new Map<string, WaitingJobKind>();
  const slices = new EventLoopYielder('grouping waiting jobs');
  for (const item of items.slice(0, SCANNED_JOBS_MAX)) {
    if (slices.isDue()) await slices.pause();
    const view = await deps.side.log.view(item.account);
    const job = view.get('job', item.job);
    if (job === undefined) continue;
    const kind = describeKind(deps, { item, view, job }, members);
    const key = JSON.stringify([buildToolAndReferenceNeedsKey(job), kind.resources, kind.whyKept, kind.barriers]);
    const known = kinds.get(key);
    if (known === undefined) kinds.set(key, kind);
    else known.count += 1;
  }
  const frequent = [...kinds.values()].sort((a, b) => b.count - a.count).slice(0, KINDS_MAX);
  return Promise.all(frequent.map((kind) => checkRecords(deps.side, kind)));
}

/** Applies the rules of offloader.ts and required-offloads.ts. */
function describeKind(
  { side, whyNotPlaced }: WaitingKindsDeps,
  { item, view, job }: Pick<WaitingJobKind, 'item' | 'view' | 'job'>,
  members: readonly JobSlotLenderCandidate[],
): WaitingJobKind {
  const isLacking = side.needs.waiting.has(item);
  const route = isLacking ? side.router.route(view, job, item.note) : undefined;
  const destination = route?.is === 'placed' ? route.destination : item.destination;
  const institution = destination?.institution;
  const canRunHere = !isLacking && institution === undefined;
  const pastLenders = canRunHere ? listPastLenders(job) : [];
  const findWhyKept = () => {
    if (!canOffloadJob(side, item)) return "this node is only the account's temporary home";
    if (side.queue.heldBy(item.job) !== undefined) return 'a concurrency limit holds it, which applies at lenders too';
    if (!canRunHere) return undefined;
    if (isJobAt(item, 'check')) return "it checks a volunteer's result";
    if (item.note.hasFailedAtLender) return 'it has already failed on another node';
    if (pastLenders.length >= OFFLOADS_PER_JOB_MAX) return 'other nodes have returned it too often';
    return checkDestinationOffloadable(destination, true);
  };
  const findBarrier = ({ peerId, name }: JobSlotLenderCandidate) => {
    const forbidden = whyNotPlaced(item.account, peerId);
    if (forbidden !== undefined)
      return describePlacementObstacle(forbidden, view.get('account', item.account)?.username ?? 'USER');
    if (institution !== undefined && institution !== name)
      return describeLastingObstacle('job', `the job is routed to ${institution}`);
    const why = pastLenders.includes(peerId)
      ? 'it has already been offered this job'
      : side.cooldowns.whyNot(peerId, job.tool);
    return why === undefined ? undefined : describeLastingObstacle('other', why);
  };
  return {
    ...{ item, view, job, count: 1, isLacking, datatypes: undefined },
    resources: getRequestedResources(destination, isLacking),
    whyKept: findWhyKept(),
    barriers: Object.fromEntries(members.map((member) => [member.peerId, findBarrier(member)])),
  };
}

/** Builds the records that would be sent, because that reveals the remaining reasons for a job to stay. */
async function checkRecords(side: JobPoolSide, kind: WaitingJobKind): Promise<WaitingJobKind> {
  const { item, view, job } = kind;
  if (kind.whyKept !== undefined) return kind;
  const checked = kind.isLacking ? undefined : await buildLentJobRecords(side, view, job, side.router.provision(item));
  const needsOnlyRecords =
    checked === undefined || (item.lane === 'remote' && 'why' in checked && isUnrunnableOnThisNodeError(checked.error));
  const built = needsOnlyRecords ? buildUncheckedLentJobRecords(side, view, job) : checked;
  return 'why' in built ? { ...kind, whyKept: built.why } : { ...kind, datatypes: built.records.datatypes };
}
