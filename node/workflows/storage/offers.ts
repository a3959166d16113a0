/**
 * This folder decides what the storage dashboard offers, and purges what the user chooses. This file finds the offers of
 * each category. It only reads.
 */
import { getIntermediatesIndexKey } from '../../../protocol/account/intermediates.js';
import { isInvocationInProgress } from '../../../protocol/account/kinds/invocation.js';
import { loadRecordGroup } from '../../../protocol/account/record-groups.js';
import {
  type AccountView,
  getLastChangeTime,
  type HistoryRecord,
  type InvocationRecord,
  listUnpurged,
} from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { hasFailed } from '../../data/provenance/attempts.js';
import { isHistoryShared } from '../../data/sharing/sharing.js';
import { findDiscardedDatasets } from '../../data/storage/discarded-datasets.js';
import type { PurgeChoice } from '../../data/storage/freed-bytes.js';
import { listUnpurgedDatasets, OuterCollections, readStoredDataset } from '../../data/storage/stored-datasets.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { hasMarkedOutputs } from '../intermediates/kept-outputs.js';
import { BY_REFERENCE as INVOCATIONS_BY_REFERENCE } from '../invocations/invocations.js';
import { iterateAllInvocationJobs, type ResolvedWorkflowInvocation } from '../invocations/progress.js';
import { isSuperseded } from '../revisions/superseded.js';
import { findNeededDatasets, isGrantedToOthers, resolveStoredRun } from './needed-items.js';
import { listUnmarkedDatasets, selectUnusedOutputs } from './unmarked-outputs.js';

export interface StorageOffer extends PurgeChoice {
  type: 'dataset' | 'history' | 'invocation';
  name: string;
  updatedAt: number;
}

/** Why none of a run's outputs can be freed. */
export type IntermediatesObstacle =
  'subworkflow' | 'no_marked_outputs' | 'history_unavailable' | 'shared' | 'unfinished' | 'failed';

export interface StorageOffersDeps {
  log: Pick<AccountLog, 'listedFor'>;
  toolbox: Pick<Toolbox, 'tool' | 'ofUser'>;
}

/** Finds the offers for one request. */
export class StorageOffers {
  private readonly slices = new EventLoopYielder('finding what can be freed');
  private needed: Promise<(dataset: { id: string; history: string }) => boolean> | undefined;

  constructor(
    private readonly deps: StorageOffersDeps,
    private readonly view: AccountView,
  ) {}

  async ofDatasets(): Promise<StorageOffer[]> {
    const { view, slices } = this;
    const discarded = await findDiscardedDatasets(view, slices);
    if (discarded.length === 0) return [];
    const isNeeded = await this.findNeeded();
    const offers: StorageOffer[] = [];
    await slices.each(discarded, (dataset) => {
      const { id, name, updatedAt, deleted } = dataset;
      if (isNeeded(dataset) || (!deleted && isGrantedToOthers(view, view.get('dataset', id)))) return;
      if (!isEmptyLeftover(view, id)) offers.push({ id, type: 'dataset', name, updatedAt, datasets: [id] });
    });
    return offers;
  }

  /** Leaves out a history with a dataset that something outside the deleted and archived histories needs. */
  async ofHistories(...flags: ('deleted' | 'archived')[]): Promise<StorageOffer[]> {
    const { view, slices } = this;
    const closed = new Map<string, HistoryRecord>();
    await slices.each(listUnpurged(view, 'history'), (one) => (one.deleted || one.archived) && closed.set(one.id, one));
    const chosen = [...closed.values()].filter((record) => flags.some((flag) => record[flag]));
    if (chosen.length === 0) return [];
    const isNeeded = await slices.run(findNeededDatasets(view, new Set(closed.keys())));
    const outer = new OuterCollections(view);
    const offers: StorageOffer[] = [];
    for (const record of chosen) {
      const { id: history, name } = record;
      const isElsewhere = (id: string) =>
        outer.of(id).some((one) => !one.isDiscarded && one.history !== history && !closed.get(one.history)?.deleted);
      const datasets = await slices.run(listUnpurgedDatasets(view, history));
      let isFree = true;
      await slices.each(datasets, (id) => {
        isFree &&= !isNeeded({ id, history }) && !isElsewhere(id);
      });
      if (isFree) offers.push({ id: history, type: 'history', name, updatedAt: getLastChangeTime(record), datasets });
    }
    return offers;
  }

  /** Returns one offer for each run that has intermediates to free, among all runs or those with the ids in `only`. */
  async ofRuns(only?: Iterable<string>): Promise<StorageOffer[]> {
    const { view, slices } = this;
    const offers: StorageOffer[] = [];
    for (const id of only ?? (await this.listRuns())) {
      if (slices.isDue()) await slices.pause();
      const record = view.get('invocation', id);
      const run = record && resolveStoredRun(view, record);
      const datasets = run ? await this.listIntermediates(run) : [];
      if (run === undefined || datasets.length === 0) continue;
      const workflow = view.get('workflow', run.record.workflow)?.name ?? run.definition.name;
      const name = `${workflow} in "${view.get('history', run.record.history)?.name}"`;
      offers.push({ id, type: 'invocation', name, updatedAt: getLastChangeTime(run.record), datasets });
    }
    return offers;
  }

  async findObstacle(run: ResolvedWorkflowInvocation): Promise<IntermediatesObstacle | undefined> {
    let obstacle = findRecordedObstacle(run);
    if (obstacle !== undefined) return obstacle;
    await this.slices.each(iterateAllInvocationJobs(run), (job) => {
      if (hasFailed(job)) obstacle = 'failed';
      else if (job.outcome === undefined) obstacle ??= 'unfinished';
    });
    return obstacle;
  }

  private async listRuns(): Promise<string[]> {
    const { view, slices } = this;
    const ids: string[] = [];
    for (const { id, deleted, archived } of listUnpurged(view, 'history')) {
      if (slices.isDue()) await slices.pause();
      const runs: InvocationRecord[] =
        deleted || archived ? [] : await loadRecordGroup(view, INVOCATIONS_BY_REFERENCE, id, slices);
      for (const run of runs) if (run.parent === undefined) ids.push(run.id);
    }
    return ids;
  }

  private async listIntermediates(run: ResolvedWorkflowInvocation): Promise<string[]> {
    if (findRecordedObstacle(run) !== undefined) return [];
    const { view, slices } = this;
    const { id, history, keepsOnlyMarked } = run.record;
    // An ordinary run has datasets with the marker too, if a revision has computed freed outputs again.
    const listed = await Array.fromAsync(this.deps.log.listedFor(getIntermediatesIndexKey(id), 'dataset'));
    const unmarked = keepsOnlyMarked
      ? new Set<string>()
      : await slices.run(listUnmarkedDatasets(run, this.deps.toolbox));
    // The jobs are read only for a run that has something left.
    if (listed.length + unmarked.size === 0 || (await this.findObstacle(run)) !== undefined) return [];
    const needed = await this.findNeeded();
    const isNeeded = (dataset: string) => needed({ id: dataset, history });
    const found = new Set(unmarked.size > 0 ? await slices.run(selectUnusedOutputs(run, unmarked, isNeeded)) : []);
    await slices.each(listed, (one) => {
      if (one.account === view.account && readStoredDataset(view, one.id)?.purged === false && !isNeeded(one.id))
        found.add(one.id);
    });
    return found.values().every((dataset) => isEmptyLeftover(view, dataset)) ? [] : [...found];
  }

  private findNeeded() {
    this.needed ??= this.slices.run(findNeededDatasets(this.view));
    return this.needed;
  }
}

/** A change of samples cancels jobs, which deletes their outputs. The user did not discard those, and they take no space. */
function isEmptyLeftover(view: AccountView, id: string): boolean {
  if (view.countedFilesOf?.(id).some(({ size }) => size > 0)) return false;
  const dataset = view.get('dataset', id);
  return dataset?.deleted === true && isSuperseded(dataset);
}

/** Returns an obstacle that shows without reading the run's jobs. */
function findRecordedObstacle({
  view,
  record,
  definition,
}: ResolvedWorkflowInvocation): IntermediatesObstacle | undefined {
  const history = view.get('history', record.history);
  if (record.parent !== undefined) return 'subworkflow';
  if (!hasMarkedOutputs(definition)) return 'no_marked_outputs';
  if (history === undefined || history.deleted || history.purged || history.archived) return 'history_unavailable';
  if (isHistoryShared(history)) return 'shared';
  if (isInvocationInProgress(record)) return 'unfinished';
  return record.ended?.state === 'scheduled' ? undefined : 'failed';
}
