/**
 * Completes the entries of an append for intermediates (intermediates.ts). One that is copied, shared or used
 * outside its run becomes ordinary data in the same commit. The account log applies this to every append, so that no
 * feature has to remember it. Pure.
 */
import { createDraftEntry, type LogEntryPayload } from './entries.js';
import type { DraftLogEntry } from './entry.js';
import { isUnpurgedIntermediate } from './intermediates.js';
import { KEPT_FILES_PER_ENTRY_MAX } from './kinds/dataset.js';
import { listRecordGroup, type RecordGrouping } from './record-groups.js';
import { type AccountView, getDatasetContent, type JobRecord } from './records.js';

type ItemOrValue = { kind: 'dataset' | 'collection'; id: string } | { kind: 'value' };
type NewDataset = LogEntryPayload<'dataset.created'>;
type SubmittedJob = LogEntryPayload<'job.submitted'>;
type NewCollection = LogEntryPayload<'collection.created'>;

/** Planning a step reads such values, and they have only a few bytes. */
export const VALUE_DATATYPE = 'expression.json';
/** The reasons against reusing a result that also rule out making it again. */
const UNREPEATABLE_OBSTACLES: ReadonlySet<string> = new Set(['network', 'credentials', 'side-effects']);
const POSSIBLE_IDS = /(?<![0-9a-f])[0-9a-f]{16}(?![0-9a-f])/g;

export const RUNS_BY_HISTORY: RecordGrouping<'invocation'> = {
  kind: 'invocation',
  keyOf: ({ keepsOnlyMarked, history }) => (keepsOnlyMarked ? history : undefined),
};

export function applyIntermediateRules(view: AccountView, given: readonly DraftLogEntry[]): readonly DraftLogEntry[] {
  const drafts = given.map((draft) => (draft.type === 'dataset.created' ? correctMarker(view, draft) : draft));
  const uses = new IntermediateUses(view, drafts);
  for (const draft of drafts) uses.read(draft);
  return uses.ids.size === 0 ? drafts : [...drafts, ...[...uses.ids].flatMap((id) => buildKeptDrafts(view, id))];
}

/** Marks the conversion of an intermediate, and unmarks a plain value. */
function correctMarker(view: AccountView, draft: DraftLogEntry): DraftLogEntry {
  const { intermediateOf, derivedFrom, extension } = draft.payload as NewDataset;
  if (intermediateOf !== undefined && extension === VALUE_DATATYPE) {
    const { intermediateOf: _, ...payload } = draft.payload;
    return { ...draft, payload };
  }
  const source = derivedFrom === undefined ? undefined : view.get('dataset', derivedFrom);
  if (!source?.intermediateOf || source.kept || getDatasetContent(view, source)?.deferred) return draft;
  return { ...draft, payload: { ...draft.payload, intermediateOf: source.intermediateOf } };
}

/** Builds the entries that turn an intermediate into ordinary data. */
export function buildKeptDrafts(view: AccountView, id: string): DraftLogEntry[] {
  const dataset = view.get('dataset', id);
  const files = ((dataset && getDatasetContent(view, dataset))?.files ?? []).map(({ blob, size }) => ({ blob, size }));
  const drafts: DraftLogEntry[] = [];
  do drafts.push(createDraftEntry('dataset.kept', { id, files: files.splice(0, KEPT_FILES_PER_ENTRY_MAX) }));
  while (files.length > 0);
  return drafts;
}

/**
 * Returns the run whose intermediates a job may read without keeping them. A conversion belongs to a run only through
 * its output, and the jobs of a run that was freed afterwards have no marker.
 */
export function findJobRun(view: AccountView, job: JobRecord | undefined): string | undefined {
  const [output = ''] = Object.values(job?.outputs ?? {});
  return job?.intermediates?.run ?? view.get('dataset', output)?.intermediateOf ?? findOutermost(view, job?.invocation);
}

function findOutermost(view: AccountView, id: string | undefined): string | undefined {
  const outer = view.get('invocation', id ?? '')?.parent?.invocation;
  return outer === undefined ? id : findOutermost(view, outer);
}

/** Collects the intermediates that the entries of one append use. */
class IntermediateUses {
  readonly ids = new Set<string>();
  private readonly visited = new Set<string>();
  private readonly newCollections = new Map<string, NewCollection>();
  /** The new intermediates, by job. */
  private readonly newOutputs = new Map<string, NewDataset[]>();

  constructor(
    private readonly view: AccountView,
    drafts: readonly DraftLogEntry[],
  ) {
    for (const { type, payload } of drafts) {
      if (type === 'collection.created') this.newCollections.set(String(payload.id), payload as NewCollection);
      if (type === 'dataset.created' && payload.intermediateOf !== undefined)
        this.newOutputs.getOrInsert(String(payload.job), []).push(payload as NewDataset);
    }
  }

  read({ type, payload }: DraftLogEntry): void {
    const id = String(payload.id);
    switch (type) {
      case 'dataset.created':
        if (payload.copiedFrom && payload.intermediateOf === undefined) this.addDataset(String(payload.copiedFrom));
        break;
      case 'dataset.updated':
        if (payload.grants === true) this.addDataset(id);
        break;
      case 'collection.created':
      case 'collection.elements':
        if (!this.isMadeByJobs(id)) this.addItems((payload as NewCollection).elements);
        break;
      case 'job.submitted':
        this.readJob(payload as SubmittedJob);
        break;
      case 'job.inputs':
        if (payload.recomputedInputs) this.readSwitch(id, payload.inputs as SubmittedJob['inputs']);
        break;
      case 'job.outcome':
        this.readOutcome(payload as LogEntryPayload<'job.outcome'>);
        break;
      case 'invocation.created':
        if (!payload.parent) this.addItems(Object.values((payload as LogEntryPayload<typeof type>).inputs ?? {}));
        break;
      case 'history.updated':
        if (this.opensHistory(payload as LogEntryPayload<'history.updated'>)) this.addHistory(id);
        break;
      case 'history.shared':
        if (Object.values(payload.with ?? {}).some((user) => user !== null)) this.addHistory(id);
        break;
      default:
        // Pages and visualisations name their items anywhere in their text.
        if (type.startsWith('page.') || type.startsWith('visualization.')) this.readText(JSON.stringify(payload));
    }
  }

  private readJob({ id, inputs, intermediates }: SubmittedJob): void {
    const conversion = this.newOutputs.get(id)?.find(({ derivedFrom }) => derivedFrom !== undefined);
    this.addItems(Object.values(inputs ?? {}).flat(), intermediates?.run ?? conversion?.intermediateOf);
  }

  /** A job outside the run keeps what it reads in place of a lost intermediate, as it would the intermediate. */
  private readSwitch(id: string, inputs: SubmittedJob['inputs']): void {
    const job = this.view.get('job', id);
    this.addItems(Object.values(inputs).flat(), findJobRun(this.view, job));
  }

  /** Only its run shows that a tool has downloaded something. */
  private readOutcome({ id, digests }: LogEntryPayload<'job.outcome'>): void {
    if (!UNREPEATABLE_OBSTACLES.has(digests?.obstacle ?? '')) return;
    for (const dataset of this.view.madeBy(id)) this.addDataset(dataset);
    for (const dataset of this.newOutputs.get(id) ?? []) this.ids.add(dataset.id);
  }

  private readText(text: string): void {
    for (const id of new Set(text.match(POSSIBLE_IDS)))
      this.addItems([{ kind: this.view.get('collection', id) ? 'collection' : 'dataset', id }]);
  }

  private opensHistory(change: LogEntryPayload<'history.updated'>): boolean {
    const flags = (['published', 'importable', 'archived'] as const).filter((flag) => change[flag] === true);
    return flags.some((flag) => !this.view.get('history', change.id)?.[flag]);
  }

  private isMadeByJobs(id: string): boolean {
    const seen = new Set<string>();
    for (let next: string | undefined = id; next !== undefined && !seen.has(next);) {
      seen.add(next);
      const collection: Omit<NewCollection, 'id'> | undefined =
        this.newCollections.get(next) ?? this.view.get('collection', next);
      if (collection?.copiedFrom === undefined && (collection?.implicit || collection?.job)) return true;
      next = collection?.parent;
    }
    return false;
  }

  private addHistory(history: string): void {
    if (listRecordGroup(this.view, RUNS_BY_HISTORY, history).length === 0) return;
    for (const id of this.view.itemIds(history, 'dataset')) {
      if (this.view.summaryOf?.('dataset', id)?.traits.purged) continue;
      this.addDataset(id);
    }
  }

  private addItems(items: readonly ItemOrValue[] = [], ownRun?: string): void {
    for (const item of items) {
      if (item.kind === 'value') continue;
      const { kind, id } = item;
      if (kind === 'dataset') this.addDataset(id, ownRun);
      if (kind !== 'collection' || this.visited.has(`${id}/${ownRun}`)) continue;
      this.visited.add(`${id}/${ownRun}`);
      this.addItems(this.view.get('collection', id)?.elements, ownRun);
    }
  }

  private addDataset(id: string, ownRun?: string): void {
    const dataset = this.view.get('dataset', id);
    if (isUnpurgedIntermediate(dataset) && dataset?.intermediateOf !== ownRun) this.ids.add(id);
  }
}
