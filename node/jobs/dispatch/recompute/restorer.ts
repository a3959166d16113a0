/**
 * Restores the kept datasets of a run with intermediates whose files no node provides. Such a dataset takes the content
 * of a repeat, also if the bytes differ, because it would otherwise be awaited for as long as its node stays away.
 */
import { createDraftEntry, type DatasetContent } from '../../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import { isIntermediate } from '../../../../protocol/account/intermediates.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../../protocol/runtime/event-loop-yielder.js';
import { splitLongFileLists } from '../../../data/datasets/content-files.js';
import { getJobFigures } from '../../../data/provenance/job-figures.js';
import { buildRestatedDatasetDraft } from '../../../data/sharing/copy-control.js';
import type { WaitingJobIndex } from '../../queue/waiters.js';
import { COUNT_METADATA } from './conflicts.js';
import { type InputRecomputer, type InputRecomputerDeps, RECOMPUTE_AFTER_MS_MIN } from './recomputer.js';
import { findIntermediateSource, findOrigin, type RecomputeFailure, type SourceContext } from './sources.js';
import type { RepeatSupervisor } from './supervisor.js';

/** Limits one write. The rest follows in further ones. */
const DATASETS_PER_APPEND = 200;

/** A dataset with a file that no responding holder has. */
export interface MissingOutput {
  dataset: string;
  blob: string;
  /** When this node first missed the file. */
  since: number;
  /** Whether all holders have responded, so that no node is expected back with the file. */
  isLost: boolean;
}

export interface RestorationReport {
  /** The files that the datasets had before. */
  replaced: string[];
  /** The datasets that cannot be restored. `nameJob` names the step and the sample, for which it reads the whole run. */
  failures: { dataset: DatasetRecord; original: JobRecord; nameJob: () => Promise<string>; reason: string }[];
}

export interface OutputRestorerDeps extends Pick<InputRecomputerDeps, 'keeper' | 'dispatcher' | 'log' | 'clock'> {
  recomputer: Pick<InputRecomputer, 'context' | 'write' | 'explain' | 'nameJob'>;
  supervisor: Pick<RepeatSupervisor, 'holdForOutputs'>;
  waiters: Pick<WaitingJobIndex, 'of' | 'settle'>;
}

type Restoration =
  | { is: 'repeat'; original: JobRecord; run: string }
  | { is: 'under way'; repeat: string }
  | { is: 'ready'; drafts: DraftLogEntry[] }
  | (RecomputeFailure & { original: JobRecord; dataset: DatasetRecord });

export class OutputRestorer {
  constructor(private readonly deps: OutputRestorerDeps) {}

  /** Takes the next step for each of an account's missing datasets. Repeats that the last call held are released. */
  async restore(
    account: string,
    missing: readonly MissingOutput[],
    isMissing: (blob: string) => boolean,
  ): Promise<RestorationReport> {
    const { log, keeper, recomputer, supervisor, waiters, clock } = this.deps;
    const context: SourceContext = { ...recomputer.context, isUnfetchable: () => true, isMissing };
    const decide = (view: AccountView, one: MissingOutput) =>
      isMissing(one.blob)
        ? decideRestoration(view, one, this.findLastRequest(view, one), clock.now(), context)
        : undefined;
    const report: RestorationReport = { replaced: [], failures: [] };
    const held: string[] = [];
    const [absent, ready]: [MissingOutput[], MissingOutput[]] = [[], []];
    const slices = new EventLoopYielder('checking missing outputs');
    for (const one of missing) {
      if (slices.isDue()) await slices.pause();
      const view = await log.view(account);
      const next = decide(view, one);
      if (next?.is === 'under way') held.push(next.repeat);
      if (next?.is === 'repeat') absent.push(one);
      if (next?.is === 'ready') ready.push(one);
      if (next?.is !== 'failed') continue;
      await this.failReaders(view, one, next);
      report.failures.push({ ...next, nameJob: () => recomputer.nameJob(view, next.original) });
    }
    supervisor.holdForOutputs(account, held);
    while (absent.length > 0) {
      const some = absent.splice(0, DATASETS_PER_APPEND);
      const submitted = await recomputer.write(account, (view) =>
        some.flatMap((one) => {
          const next = decide(view, one);
          return next?.is === 'repeat' ? { repeats: [next], since: this.findLastRequest(view, one) } : [];
        }),
      );
      held.push(...submitted);
      supervisor.holdForOutputs(account, held);
    }
    while (ready.length > 0) {
      const some = ready.splice(0, DATASETS_PER_APPEND);
      await log.append(account, (view) =>
        some.flatMap((one) => {
          const next = decide(view, one);
          return next?.is === 'ready' ? next.drafts : [];
        }),
      );
      for (const { blob } of some) keeper.wake(waiters.settle('blob', blob));
      report.replaced.push(...some.map(({ blob }) => blob));
    }
    return report;
  }

  private listReaders({ account }: AccountView, { blob }: MissingOutput) {
    const { keeper, waiters } = this.deps;
    const items = waiters.of('blob', blob).flatMap((job) => keeper.get(job) ?? []);
    return items.filter((item) => item.account === account && item.note.loan === undefined);
  }

  /** A job that is submitted after a repeat has failed gets a new one. */
  private findLastRequest(view: AccountView, one: MissingOutput): number {
    const times = this.listReaders(view, one).map(({ job }) => view.get('job', job)?.createdAt ?? 0);
    return times.reduce((last, time) => Math.max(last, time), one.since);
  }

  private async failReaders(view: AccountView, one: MissingOutput, failure: RecomputeFailure): Promise<void> {
    const { keeper, dispatcher, recomputer } = this.deps;
    for (const item of this.listReaders(view, one)) {
      const message = await recomputer.explain(view, failure);
      if (keeper.get(item.job) === item && item.phase === 'waiting' && !dispatcher.holds(item.job))
        await dispatcher.endWithout(item, 'error', message);
    }
  }
}

/** Returns undefined for a dataset that is not restored, or not yet. Failed repeats before `since` do not count. */
function decideRestoration(
  view: AccountView,
  missing: MissingOutput,
  since: number,
  now: number,
  context: SourceContext,
): Restoration | undefined {
  const dataset = view.get('dataset', missing.dataset);
  if (dataset === undefined || dataset.purged || dataset.deleted || isIntermediate(dataset)) return undefined;
  if (!getDatasetContent(view, dataset)?.files.some(({ blob }) => blob === missing.blob)) return undefined;
  const original = findOrigin(view, dataset)?.original;
  const run = dataset.intermediateOf ?? original?.intermediates?.run;
  if (original === undefined || run === undefined) return undefined;
  const waitMs = Math.max(RECOMPUTE_AFTER_MS_MIN, (getJobFigures(original).runtimeSeconds ?? 0) * 1000);
  if (!missing.isLost && now < missing.since + waitMs) return undefined;
  // A conversion is for the bytes of its source, and runs again when a job needs it.
  if (dataset.derivedFrom !== undefined)
    return { is: 'ready', drafts: [createDraftEntry('dataset.purged', { id: dataset.id })] };
  const source = findIntermediateSource(view, dataset, since, context);
  if (source.is === 'own') return undefined;
  if (source.is === 'under way') return source;
  if (source.is === 'failed') return { ...source, original, dataset };
  // The file of the last restoration can be lost in turn.
  if (source.is === 'absent' || source.dataset.job === dataset.restoredBy) return { is: 'repeat', original, run };
  return { is: 'ready', drafts: buildRestorationDrafts(view, dataset, source.dataset) };
}

/** The new content has a higher rank than the old one, and than the further files that belong to that. */
function buildRestorationDrafts(view: AccountView, dataset: DatasetRecord, source: DatasetRecord): DraftLogEntry[] {
  const first = dataset.content ? undefined : view.get('job', dataset.job ?? '')?.outcome;
  const { epoch = 0, attempt = 0 } = dataset.made ?? first ?? {};
  const made = { epoch, attempt: attempt + 1 };
  const fresh = getDatasetContent(view, source);
  // A copy has the datatype and the edited metadata of its original only in its content.
  const isCopy = findOrigin(view, dataset)?.output !== dataset.id;
  const content = fresh && isCopy && dataset.content ? withAttributesOf(dataset.content, fresh) : fresh;
  const fields = { output: dataset.output, content, made, restoredBy: source.job };
  return splitLongFileLists([buildRestatedDatasetDraft(dataset, fields)]);
}

function withAttributesOf({ extension, metadata }: DatasetContent, fresh: DatasetContent): DatasetContent {
  const attributes = Object.entries(metadata).filter(([name]) => !COUNT_METADATA.includes(name));
  return { ...fresh, extension, metadata: { ...fresh.metadata, ...Object.fromEntries(attributes) } };
}
