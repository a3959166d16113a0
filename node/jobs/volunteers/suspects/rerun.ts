/**
 * Runs a suspect job again into new datasets, after the suspect jobs that made its inputs. A rerun's id is derived from
 * the job's, so a second click submits nothing, and later jobs find their new inputs without a stored link.
 */
import type { AccountView, CollectionRecord, DatasetRecord, JobRecord } from '../../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../../protocol/runtime/event-loop-yielder.js';
import { deriveEntityId } from '../../../../protocol/wire/ids.js';
import type { NewCollectionElement } from '../../../data/collections/new-collection.js';
import { getPopulatedState } from '../../../data/collections/traversal.js';
import type { Histories } from '../../../data/histories/histories.js';
import { isImportedJob, remapJobItemIds } from '../../../data/provenance/job-references.js';
import { findHistoryItem, type HistoryItemRecord } from '../../../data/provenance/lineage.js';
import { isSuspect, isSuspectJob, SUSPECT_TAG } from '../../../data/provenance/suspect-tag.js';
import { asLoadedTool } from '../../../toolbox/loaded.js';
import type { Tool, Toolbox } from '../../../toolbox/tool.js';
import type { JobSubmission } from '../../job.js';
import { checkJobFitsVolunteer } from '../../rules/volunteer-limits.js';
import type { ToolRunDeps } from '../../submit/run-tool.js';
import { createToolParameterDataLookup } from '../../submit/tool-context.js';
import { planToolRunAsync } from '../../submit/tool-run.js';
import { suspectErrors } from './errors.js';
import { checkDiscoveredElements, checkOutputsKept, checkSubstitute } from './lost-settings.js';
import { findCopyingOperation, listReadInputs } from './trace.js';

const JOBS_PER_REQUEST_MAX = 1000;
const UNFINISHED = 'an earlier job is running again, and must finish first';

export interface SuspectRerunDeps extends Omit<ToolRunDeps, 'notices' | 'mail'> {
  histories: Pick<Histories, 'target'>;
}

export function listLiveOutputs(view: AccountView, job: JobRecord): HistoryItemRecord[] {
  return [...Object.values(job.outputs), ...Object.values(job.outputCollections ?? {})]
    .flatMap((id) => findHistoryItem(view, id) ?? [])
    .filter((item) => !item.deleted && !('purged' in item && item.purged));
}

/** Returns the id of the job's rerun, which may not exist yet. One that failed, was deleted or is suspect is skipped. */
export function getRerunId(view: AccountView, job: string): string {
  const id = deriveEntityId(job, 'rerun of a suspect job');
  const rerun = view.get('job', id);
  if (rerun === undefined) return id;
  const hasFailed = rerun.cancelled || (rerun.outcome?.state ?? 'ok') !== 'ok';
  return hasFailed || isSuspectJob(view, rerun) || listLiveOutputs(view, rerun).length === 0
    ? getRerunId(view, id)
    : id;
}

/** Returns why only the user can run the job again, as a lower-case clause. */
export function checkRerunnable(toolbox: Pick<Toolbox, 'tool'>, view: AccountView, job: JobRecord): string | undefined {
  if (isForeignJob(job)) return 'the job was imported, so ask its owner for a new result';
  const tool = toolbox.tool(job.tool, job.toolVersion);
  if (tool?.version !== job.toolVersion) return `this node's tools do not include ${job.tool} ${job.toolVersion}`;
  if (job.outcome === undefined && !job.cancelled) return 'the job has not finished';
  if (tool.action === 'internal' || tool.dataManager || checkJobFitsVolunteer(tool, job, getJobCode(tool, job)))
    return `${tool.name} may send data elsewhere, or change more than your history`;
  return job.skipped ||
    job.outcome?.state === 'skipped' ||
    job.valuesFrom?.some((id) => isSuspect(view.get('dataset', id)))
    ? 'a workflow decided how the job ran, so run the workflow again'
    : undefined;
}

/** Rendered config files are not stored, and a job that never started has no command, so the templates count too. */
function getJobCode(tool: Tool, job: JobRecord): string {
  const { templateText, userCommand, source } = asLoadedTool(tool);
  return [job.outcome?.commandLine, userCommand ? source : templateText].join('\n');
}

/** The reruns of one request. */
export class SuspectRerun {
  private readonly replacements = new Map<string, string>();
  /** The items whose replacements are being made. Records from an archive can form a cycle. */
  private readonly open = new Set<string>();
  private readonly yielder = new EventLoopYielder('running suspect jobs again');
  private submitted = 0;

  constructor(
    private readonly deps: SuspectRerunDeps,
    private readonly view: AccountView,
  ) {}

  /**
   * Returns the job's rerun, after submitting it if necessary.
   * @throws `suspects/no-rerun`, and the errors of a submission
   */
  async run(job: JobRecord): Promise<JobRecord> {
    const id = getRerunId(this.view, job.id);
    if (this.view.get('job', id) === undefined) await this.submit(job, id);
    return this.view.get('job', id) ?? reject('the new job was not saved');
  }

  private async submit(job: JobRecord, id: string): Promise<void> {
    const { deps, view } = this;
    const obstacle = checkRerunnable(deps.toolbox, view, job);
    const tool = deps.toolbox.tool(job.tool, job.toolVersion);
    if (obstacle !== undefined || tool === undefined) reject(obstacle ?? 'the tool is missing');
    await deps.histories.target(view, job.history);
    for (const input of Object.values(job.inputs).flat()) await this.replace(input.id);
    if (this.submitted >= JOBS_PER_REQUEST_MAX) reject(`one click starts at most ${JOBS_PER_REQUEST_MAX} jobs`);
    const { params } = remapJobItemIds(job, (_kind, item) => this.replacements.get(item) ?? item);
    const plan = await planToolRunAsync(
      deps.toolbox,
      tool,
      params,
      createToolParameterDataLookup(view, job.history, deps),
    );
    if ('errors' in plan) reject(`a parameter is not valid now (${Object.values(plan.errors).join(' ')})`);
    const [submission, ...more] = plan.submissions;
    const isSound = Object.values(submission?.inputs ?? {})
      .flat()
      .every((input) => !isSuspect(findHistoryItem(view, input.id)));
    if (submission === undefined || more.length > 0 || !isSound) reject('its inputs must be chosen in the tool form');
    const complete = copyOutputSettings(view, job, submission);
    rejectLoss(checkOutputsKept(view, job, complete));
    this.submitted += 1;
    await deps.jobs.submit(view.account, [complete], [], { jobs: [id] });
  }

  /** Returns the id of the item to read instead of a suspect one. */
  private async replace(id: string): Promise<string> {
    const item = findHistoryItem(this.view, id);
    if (item === undefined || !isSuspect(item) || this.replacements.has(id)) return this.replacements.get(id) ?? id;
    if (this.open.has(id)) reject(`"${item.name}" was made from itself`);
    this.open.add(id);
    try {
      // The wait also keeps the stack short in a long chain of copies.
      await (this.yielder.isDue() ? this.yielder.pause() : undefined);
      const replacement = await ('elements' in item ? this.replaceCollection(item) : this.replaceDataset(item));
      this.replacements.set(id, replacement);
      return replacement;
    } finally {
      this.open.delete(id);
    }
  }

  private async replaceDataset(dataset: DatasetRecord): Promise<string> {
    const { view } = this;
    const { name, copiedFrom = '', job = '', output } = dataset;
    const operation = findCopyingOperation(view, dataset);
    if (operation && listReadInputs(operation).some((id) => isSuspect(findHistoryItem(view, id))))
      reject(
        `"${name}" was selected, sorted or labelled using an affected result, so its replacement must be chosen in the tool form`,
      );
    const original = view.get('dataset', copiedFrom);
    if (original) {
      rejectLoss(checkSubstitute(view, dataset, original));
      return this.replace(copiedFrom);
    }
    const producer = view.get('job', job);
    if (producer === undefined || isForeignJob(producer))
      reject(`its input "${name}" was imported, so ask that dataset's owner for a new result`);
    const rerun = await this.run(producer);
    const declared = rerun.outputs[output ?? ''];
    if (declared !== undefined) return declared;
    if (rerun.outcome === undefined) reject(UNFINISHED);
    const [discovered, ...more] = view.madeBy(rerun.id).flatMap((id) => {
      const record = view.get('dataset', id);
      return record?.name === name && record.copiedFrom === undefined ? record : [];
    });
    if (discovered === undefined || more.length > 0)
      reject(`the replacement of "${name}" must be chosen in the tool form`);
    // Detected metadata changes with the content.
    rejectLoss(checkSubstitute(view, dataset, discovered, ['metadata']));
    return discovered.id;
  }

  private async replaceCollection(collection: CollectionRecord): Promise<string> {
    const { deps, view } = this;
    const { history, name, collectionType: type, sheet, implicit, job = '', output = '' } = collection;
    const producer = implicit ? undefined : view.get('job', job);
    if (producer?.outputCollections?.[output] !== undefined) {
      const made = view.get('collection', (await this.run(producer)).outputCollections?.[output] ?? '');
      if (!made || getPopulatedState(view, made).is !== 'ok') reject(UNFINISHED);
      rejectLoss(checkDiscoveredElements(view, collection.id, made.id));
      return made.id;
    }
    const elements = await this.replaceElements(collection);
    const tags = withoutSuspectTag(collection);
    return (
      await deps.collections.create(view.account, {
        history,
        name: `${name.slice(0, 200)} (run again)`,
        type,
        sheet,
        tags,
        elements,
        copyElements: false,
        hideSource: false,
      })
    ).id;
  }

  private async replaceElements(collection: CollectionRecord): Promise<NewCollectionElement[]> {
    const elements: NewCollectionElement[] = [];
    for (const { identifier, id } of collection.elements) {
      const inner = this.view.get('collection', id);
      // A tool's nested collection is replaced whole, because its rerun may have other elements.
      if (inner === undefined) elements.push({ identifier, dataset: await this.replace(id) });
      else if (inner.output !== undefined && !inner.implicit)
        elements.push({ identifier, collection: await this.replace(id) });
      else elements.push({ identifier, elements: await this.replaceElements(inner) });
    }
    return elements;
  }
}

/** Gives the new outputs the names, datatypes, metadata and tags that a workflow or the user gave to the old ones. */
function copyOutputSettings(view: AccountView, job: JobRecord, submission: JobSubmission): JobSubmission {
  const { outputChanges, valuesFrom } = job;
  const outputs = submission.outputs.map((output) => {
    const old = view.get('dataset', job.outputs[output.name] ?? '');
    if (old === undefined) return output;
    const { name, extension, genomeBuild } = old;
    // A default name would point to the suspect inputs.
    const label = / on (data|collection) \d/.test(name) ? output.label : name;
    const edits = Object.keys(old.metadata).length > 0 && { metadata: { ...output.metadata, ...old.metadata } };
    return { ...output, ...edits, label, extension, genomeBuild, tags: withoutSuspectTag(old) };
  });
  return { ...submission, outputs, ...(outputChanges && { outputChanges }), ...(valuesFrom && { valuesFrom }) };
}

function withoutSuspectTag({ tags = [] }: HistoryItemRecord): string[] {
  return tags.filter((tag) => tag !== SUSPECT_TAG);
}

function rejectLoss(loss: string | undefined): void {
  if (loss !== undefined) reject(loss);
}

function reject(reason: string): never {
  throw suspectErrors('no-rerun', { reason });
}

/** A collection operation on a standalone node looks imported, except for the digest of its result. */
function isForeignJob(job: JobRecord): boolean {
  return isImportedJob(job) && job.outcome?.result === undefined;
}
