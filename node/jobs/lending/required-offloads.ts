/**
 * Finds lenders for the jobs that can run only on another node: those whose tool or reference data this node lacks, and
 * those that are routed to another institution.
 */

import { getJobRunRequirements, type ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { formatUnlendableJobMessage } from '../destination.js';
import { canOffloadJob } from '../dispatch/offloaded-runs.js';
import { isUnrunnableOnThisNodeError } from '../dispatch/prepared-run.js';
import type { TrackedJob } from '../queue/tracked.js';
import { listPastLenders } from '../rules/failed-runs.js';
import { listLentJobInputFiles } from '../rules/loan.js';
import { chooseLenderForUnrunnableJob } from './choice.js';
import { buildLentJobRecords, buildUncheckedLentJobRecords, getRequestedResources } from './lendable.js';
import type { OffloadedJobDispatcher } from './lent-jobs.js';
import { findLastingObstacle, listInstitutionNodes } from './named-institution.js';
import { buildToolAndReferenceNeedsKey } from './refusals.js';
import type { LenderSlotQueries, LenderSlotQueriesDeps } from './slot-queries.js';

export interface RequiredOffloadsDeps extends Pick<LenderSlotQueriesDeps, 'side' | 'peers' | 'whyNotPlaced'> {
  /** Returns the members that advertise all of the required tools and reference data. They are queried first. */
  nodesWith?(needs: ToolOrDataRequirement[], signal: AbortSignal): Promise<string[]>;
  queries: LenderSlotQueries;
  lent: Pick<OffloadedJobDispatcher, 'send'>;
}

/** Maximum number of rejections in a round for jobs that wait behind a rejected job of their kind. */
const TURNS_PER_ROUND_MAX = 16;
/** The pause before a job that could not be sent is examined again. */
const STAY_PAUSE_MS = 30_000;
/**
 * Backoff before a job that a lender returned is offered to lenders again. A job that only other nodes can run is
 * retried indefinitely.
 */
const RETURN_PAUSE = { firstMs: 2000, mostMs: 6 * 3_600_000 };

export class RequiredOffloads {
  /** Monotonic time after which a job that this node cannot run may be offered again. */
  private readonly pausedUntil = new WeakMap<TrackedJob, number>();
  /** Jobs that were rejected for reasons of their own since all waiting jobs last had a turn. */
  private hadTurn = new WeakSet<TrackedJob>();

  constructor(private readonly deps: RequiredOffloadsDeps) {}

  /**
   * Offers the jobs to lenders, and returns whether any was offered. Once a job finds no lender, further jobs of the
   * same kind are not offered. If the cause may lie in that job alone, they take turns over the rounds.
   */
  async offerAll(signal: AbortSignal): Promise<boolean> {
    const { dispatcher, needs, queue, log, clock } = this.deps.side;
    const stuck = new Map<string, string[]>();
    const rejectedKinds = new Set<string>();
    let turnsLeft = TURNS_PER_ROUND_MAX;
    const slices = new EventLoopYielder('finding nodes with the tools and data that jobs need');
    let wasOffered = false;
    for (const item of [...needs.waiting.keys(), ...queue.upcoming(['remote'])]) {
      if (slices.isDue()) await slices.pause();
      if (!dispatcher.isTaking || signal.aborted) break;
      if (!canOffloadJob(this.deps.side, item) || (this.pausedUntil.get(item) ?? 0) > clock.monotonic()) continue;
      const view = await log.view(item.account);
      const job = view.get('job', item.job);
      if (job === undefined || queue.heldBy(item.job) !== undefined) continue;
      const place = item.lane === 'remote' ? JSON.stringify({ ...item.destination, claim: undefined }) : '';
      const kind = `${item.account} ${buildToolAndReferenceNeedsKey(job)} ${place}`;
      const reasons = stuck.get(kind);
      if (reasons) item.lending = reasons;
      const isBehindRejected = rejectedKinds.has(kind);
      if (reasons || (isBehindRejected && (turnsLeft === 0 || this.hadTurn.has(item)))) continue;
      const result = await this.offer(item, view, job, signal);
      if (result === 'no lender') stuck.set(kind, item.lending ?? []);
      else if (result === 'rejected') {
        rejectedKinds.add(kind);
        this.hadTurn.add(item);
        if (isBehindRejected) turnsLeft -= 1;
      } else {
        const pauseMs =
          result === 'offered' ? getExponentialDelayMs(listPastLenders(job).length, RETURN_PAUSE) : STAY_PAUSE_MS;
        this.pausedUntil.set(item, clock.monotonic() + pauseMs);
        wasOffered ||= result === 'offered';
      }
    }
    if (turnsLeft > 0) this.hadTurn = new WeakSet();
    return wasOffered;
  }

  private async offer(
    item: TrackedJob,
    view: AccountView,
    job: JobRecord,
    signal: AbortSignal,
  ): Promise<'offered' | 'no lender' | 'rejected' | 'stays'> {
    const { side, nodesWith } = this.deps;
    const { router } = side;
    const route = router.route(view, job, item.note);
    const packed = route.is === 'placed' ? buildUncheckedLentJobRecords(side, view, job) : { why: route.reason };
    const destination = route.is === 'placed' ? route.destination : undefined;
    const institution = destination?.institution;
    const isWaiting = () => side.needs.waiting.has(item) || (item.lane === 'remote' && side.queue.has(item.job));
    const nodes = institution === undefined ? undefined : listInstitutionNodes(this.deps.peers.list(), institution);
    if (institution !== undefined && nodes !== undefined) {
      const whyNotPlaced = (peer: string) => this.deps.whyNotPlaced(item.account, peer);
      const why = 'why' in packed ? packed.why : findLastingObstacle(side, job, nodes, whyNotPlaced);
      if (why !== undefined && isWaiting()) return this.fail(item, formatUnlendableJobMessage(institution, why));
      if (nodes.length === 0) {
        item.lending = [`No other node of the network is named ${institution}.`];
        return 'no lender';
      }
    }
    if ('why' in packed) {
      item.lending = [`The job stays on this node: ${packed.why.replace(/\.$/, '')}.`];
      return 'stays';
    }
    // The tools and data that members advertise are only a hint for whom to query. Each member's response decides.
    const advertising = await nodesWith?.(getJobRunRequirements(job), signal).catch(() => []);
    const { open, closed } = this.deps.queries.sortPeers(item.account, job, [], advertising, nodes);
    const query = this.deps.queries.build(
      job,
      listLentJobInputFiles(packed.records),
      getRequestedResources(destination, true),
    );
    const responses = await Promise.all(open.map((peer) => this.deps.queries.ask(item, peer, query, signal)));
    const { to, reasons } = chooseLenderForUnrunnableJob([...responses, ...closed], listPastLenders(job));
    item.lending = reasons;
    if (to === undefined) return responses.some((one) => 'of' in one && one.of === 'job') ? 'rejected' : 'no lender';
    const problem = institution === undefined ? undefined : await this.compareCommands(item, view, job, institution);
    if (destination === undefined || !isWaiting()) return 'stays';
    // A queued job has been placed, and the rules may have changed since the query.
    if (!side.queue.has(item.job)) router.place(item, destination);
    else if (item.destination?.institution !== institution) return 'stays';
    if (problem !== undefined) return this.fail(item, problem);
    return (await this.deps.lent.send(item, to, packed.records, signal, true)) ? 'offered' : 'stays';
  }

  /**
   * Returns the error for a job whose command cannot be built, or would differ at the lender. If this node lacks what
   * rendering needs, only the lender's own checks apply.
   */
  private async compareCommands(
    item: TrackedJob,
    view: AccountView,
    job: JobRecord,
    institution: string,
  ): Promise<string | undefined> {
    const { side } = this.deps;
    const { needs, router } = side;
    if (needs.waiting.has(item) || needs.lackOf(view, job) !== undefined) return undefined;
    const built = await buildLentJobRecords(side, view, job, router.provision(item));
    if ('records' in built || isUnrunnableOnThisNodeError(built.error)) return undefined;
    return built.error === undefined ? formatUnlendableJobMessage(institution, built.why) : describeError(built.error);
  }

  private async fail(item: TrackedJob, message: string): Promise<'stays'> {
    await this.deps.side.jobs.end(item, 'error', message);
    return 'stays';
  }
}
