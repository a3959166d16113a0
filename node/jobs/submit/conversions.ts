/**
 * Determines which datatype conversions a job needs, and their status. A conversion is a separate job with a hidden
 * output. Its id is derived from the content, the converter and the datatype, so all jobs that need it share one run
 * without storing a reference.
 *
 * The need for a conversion is decided once the input's content is known, which may be after submission: an upload's
 * datatype is only known when it finishes.
 */

import { getPrimaryFile } from '../../../protocol/account/entries.js';
import { wasJobUnableToRun } from '../../../protocol/account/outcome-rank.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { createCustomGenomeLengthsLookup } from '../../data/datasets/genome-builds.js';
import { getJobOutcomeMessage } from '../../data/datasets/item-info.js';
import {
  buildConverterState,
  DATATYPE_CONVERTER_INPUT_NAME,
  DATATYPE_CONVERTER_OUTPUT_NAME,
  dependsOnGenomeBuild,
  resolveInputDatasets,
  substituteConvertedInputs,
} from '../../toolbox/conversions.js';
import { getEffectiveExtension, getEffectiveGenomeBuild } from '../../toolbox/dataset-attributes.js';
import type { ToolDependencyResolver } from '../../toolbox/requirements/requirements.js';
import type {
  ExpandedJobParameters,
  ImplicitConversion,
  Tool,
  Toolbox,
  ToolInputDataset,
  ToolParameterDataLookup,
} from '../../toolbox/tool.js';
import { computeNodeSpecificToolDigest } from '../../toolbox/tool-digest.js';
import { loadAccountUserTool } from '../../toolbox/user-tool/user-tools.js';
import { findCollectionOperation, readsDeferredInput } from '../collection-ops/operations.js';
import { jobErrors } from '../errors.js';
import type { DeferredContentRequest, JobSubmission, SpooledUploadItem } from '../job.js';
import { getDeferredUploadOptions, toDeferredDownloadItem } from './deferred.js';
import type { JobAndOutputIds, JobSubmissionLogDrafts } from './submission.js';
import { planSubmission, planUploadJob, uploadOutputName } from './submission.js';
import { createToolParameterDataLookup, type ToolParameterDataLookupDeps } from './tool-context.js';

export interface DatatypeConversionDeps extends ToolParameterDataLookupDeps {
  toolbox: Pick<Toolbox, 'tool' | 'ofUser' | 'conversions'>;
  programs?: Pick<ToolDependencyResolver, 'refuse'> | undefined;
}

/** `passesOnBuild` marks a step whose output gives the source's genome build to a step that depends on it. */
type ConversionStep = ImplicitConversion & { passesOnBuild?: boolean };

/** A conversion with the id of its job and the dataset that it reads: the source, or an earlier step's result. */
export type JobInputConversion = ConversionStep & { job: string; reads: ToolInputDataset };

export type InputConversionStatus = JobInputConversion &
  (
    | { is: 'made'; dataset: DatasetRecord }
    | { is: 'under way' }
    | { is: 'failed'; reason: string }
    /** The conversion has not been submitted, or its result was deleted. */
    | { is: 'absent' }
  );

const FETCH = '__DATA_FETCH__';

type DependentJob = Pick<JobRecord, 'tool' | 'toolVersion' | 'history' | 'params' | 'inputs' | 'createdAt'>;

export function findJobTool(
  { toolbox }: Pick<DatatypeConversionDeps, 'toolbox'>,
  view: AccountView,
  job: DependentJob,
): Tool | undefined {
  return toolbox.tool(job.tool, job.toolVersion) ?? loadAccountUserTool(toolbox, view, job.tool);
}

/** Returns the conversions that the job's finished inputs need, each with its status. */
export function getRequiredConversions(
  deps: DatatypeConversionDeps,
  view: AccountView,
  job: DependentJob,
): InputConversionStatus[] {
  const given = createToolParameterDataLookup(view, job.history, deps);
  const fetched = getDeferredDownloads(deps, view, job, given);
  // Wait for downloads first, because a deferred dataset's datatype depends on its content.
  if (fetched.some(({ is }) => is !== 'made')) return fetched;
  const tool = deps.toolbox.conversions && findJobTool(deps, view, job);
  if (tool === undefined) return fetched;
  const inputs = selectConvertibleInputs(job);
  const { job: asked, context } = applyFinishedConversions(view, { state: job.params, inputs }, given, fetched);
  const wanted = deps.toolbox.conversions?.(tool, asked, context) ?? [];
  return [...fetched, ...wanted.flatMap((conversion) => getProgress(deps, view, job, conversion) ?? [])];
}

/** A collection operation reads only its file of names. It passes the other datasets on as they are. */
function selectConvertibleInputs({ tool, inputs }: DependentJob): DependentJob['inputs'] {
  const operation = findCollectionOperation(tool);
  if (operation === undefined) return inputs;
  return Object.fromEntries(Object.entries(inputs).filter(([path]) => operation.files?.includes(path)));
}

/**
 * Returns the downloads of deferred inputs, modelled as conversions that use the upload tool. A collection operation
 * needs only those whose content it reads.
 */
export function getDeferredDownloads(
  deps: DatatypeConversionDeps,
  view: AccountView,
  job: DependentJob,
  context = createToolParameterDataLookup(view, job.history, deps),
): InputConversionStatus[] {
  const operation = findCollectionOperation(job.tool);
  return Object.entries(job.inputs).flatMap(([path, references]) =>
    resolveInputDatasets(references, context).flatMap((source) => {
      if (source.content?.deferred === undefined) return [];
      if (operation && !readsDeferredInput(operation, path, source.record)) return [];
      return (
        lookUp(deps, view, job, { path, source, reads: source, to: getEffectiveExtension(source), tool: FETCH }) ?? []
      );
    }),
  );
}

/** Returns the downloads of deferred datasets that are read without a job. */
export function findRequestedDownloads(
  deps: DatatypeConversionDeps,
  view: AccountView,
  { history, datasets, since }: DeferredContentRequest,
): InputConversionStatus[] {
  const inputs = { input: datasets.map((id) => ({ kind: 'dataset' as const, id })) };
  return getDeferredDownloads(deps, view, { tool: '', toolVersion: '', history, params: {}, inputs, createdAt: since });
}

/**
 * Returns the datasets that a collection operation reads instead of its inputs, by the input's id. Undefined while a
 * download or conversion is unfinished.
 */
export function indexInputSubstitutes(
  conversions: readonly InputConversionStatus[],
): Map<string, DatasetRecord> | undefined {
  const results = new Map<string, DatasetRecord>();
  for (const one of conversions) {
    if (one.is !== 'made') return undefined;
    results.set(one.source.record.id, one.dataset);
  }
  // A downloaded deferred dataset may itself have been converted.
  return new Map(Array.from(results, ([input, result]) => [input, results.get(result.id) ?? result]));
}

export function isDeferredDatasetDownload({ tool }: Pick<ImplicitConversion, 'tool'>): boolean {
  return tool === FETCH;
}

/** Returns the first unfinished step of a conversion, or its last step. Undefined if there is nothing to convert. */
function getProgress(
  deps: DatatypeConversionDeps,
  view: AccountView,
  job: DependentJob,
  conversion: ConversionStep,
): InputConversionStatus | undefined {
  const { after, source, path, rejection } = conversion;
  if (rejection !== undefined) return { ...conversion, reads: source, job: '', is: 'failed', reason: rejection };
  if (after === undefined) return lookUp(deps, view, job, { ...conversion, reads: source });
  const passesOnBuild = dependsOnGenomeBuild(after.to, conversion.to);
  const before = getProgress(deps, view, job, { path, source, ...after, passesOnBuild });
  if (before?.is !== 'made') {
    // If the last conversion in a chain cannot run, fail now instead of starting the earlier conversions.
    const last = missing(deps, { ...conversion, reads: source, job: '' });
    return before && last.is === 'failed' ? last : before;
  }
  const { dataset } = before;
  const reads = { hid: source.hid, record: dataset, content: getDatasetContent(view, dataset) };
  return lookUp(deps, view, job, { ...conversion, reads }) ?? before;
}

type ConversionInput = Omit<JobInputConversion, 'job'>;

/** Returns the key from which a conversion's job id is derived, or undefined if there is nothing to convert. */
function keyOf(
  { toolbox }: DatatypeConversionDeps,
  view: AccountView,
  { reads, tool, to, passesOnBuild }: ConversionInput,
): string | undefined {
  const deferred = getDeferredUploadOptions(reads.record, reads.content);
  if (deferred) return deriveEntityId(view.account, 'fetched', JSON.stringify([reads.content?.origin, deferred]));
  const file = getPrimaryFile(reads.content);
  if (file === undefined) return undefined;
  // Include user-set metadata in the conversion's cache key, such as the column assignments of an interval file.
  const keyParts = Object.entries(reads.record.metadata).sort(([a], [b]) => (a < b ? -1 : 1));
  // Include the detected chromosome column in the conversion's cache key, because the same content stored by release
  // 0.2.0 lacks that metadata.
  keyParts.push(['detected', reads.content?.metadata?.chromCol ?? null]);
  const build = getEffectiveGenomeBuild(reads);
  if (passesOnBuild || dependsOnGenomeBuild(getEffectiveExtension(reads), to))
    keyParts.push([build, createCustomGenomeLengthsLookup(view)(build) ?? null]);
  const converter = toolbox.tool(tool);
  const version = converter ? `${converter.version} ${computeNodeSpecificToolDigest(converter)}` : '';
  return deriveEntityId(
    view.account,
    'conversion',
    tool,
    version,
    to,
    getEffectiveExtension(reads),
    file.id,
    JSON.stringify(keyParts),
  );
}

/**
 * Finds the first usable job for a datatype conversion. Skips jobs whose result was deleted, and those that failed
 * before the job that needs the conversion was submitted.
 */
function lookUp(
  deps: DatatypeConversionDeps,
  view: AccountView,
  dependent: DependentJob,
  conversion: ConversionInput,
): InputConversionStatus | undefined {
  const key = keyOf(deps, view, conversion);
  if (key === undefined) return undefined;
  for (let number = 0; ; number += 1) {
    const job = deriveEntityId(key, number);
    const record = view.get('job', job);
    if (record === undefined) return missing(deps, { ...conversion, job });
    const output = isDeferredDatasetDownload(conversion) ? uploadOutputName(0) : DATATYPE_CONVERTER_OUTPUT_NAME;
    const dataset = view.get('dataset', record.outputs[output] ?? '');
    const content = dataset && getDatasetContent(view, dataset);
    const isGone = dataset === undefined || dataset.deleted || dataset.purged;
    if (!record.cancelled && record.outcome === undefined && !isGone) return { ...conversion, job, is: 'under way' };
    if (record.outcome?.state !== 'ok' || content === undefined) {
      // Retry a download that was lost with its node, because the source URL is still available.
      const isLost =
        isDeferredDatasetDownload(conversion) && record.outcome !== undefined && wasJobUnableToRun(record.outcome);
      if (isLost || record.createdAt < dependent.createdAt) continue;
      return { ...conversion, job, is: 'failed', reason: whyFailed(record) };
    }
    if (!isGone && !wasRunByOtherCode(deps, record)) return { ...conversion, job, is: 'made', dataset };
  }
}

/** Whether a conversion that this release submitted ran after its account had moved to a node of another release. */
function wasRunByOtherCode({ toolbox }: DatatypeConversionDeps, { tool, outcome }: JobRecord): boolean {
  const converter = tool === FETCH ? undefined : toolbox.tool(tool);
  const digest = outcome?.digests?.tool;
  return converter !== undefined && digest !== undefined && digest !== computeNodeSpecificToolDigest(converter);
}

/** Describes a failed conversion in one line, including the end of the converter's stderr. */
function whyFailed(record: JobRecord): string {
  if (record.outcome === undefined) return 'The conversion was cancelled.';
  return getJobOutcomeMessage(record).split('\n').join(' ') || 'The conversion produced no output.';
}

function missing({ toolbox, programs }: DatatypeConversionDeps, conversion: JobInputConversion): InputConversionStatus {
  const tool = toolbox.tool(conversion.tool);
  try {
    if (tool) programs?.refuse(tool);
    return { ...conversion, is: 'absent' };
  } catch (error) {
    return { ...conversion, is: 'failed', reason: describeError(error) };
  }
}

export function conversionFailedError(conversion: ImplicitConversion, reason: string) {
  const { source, to } = conversion;
  if (isDeferredDatasetDownload(conversion))
    return jobErrors('not-fetched', { hid: source.hid, name: source.record.name, reason });
  return jobErrors('not-converted', {
    hid: source.hid,
    name: source.record.name,
    from: getEffectiveExtension(source),
    to,
    reason,
  });
}

/**
 * Plans the log entries of a conversion job. The hidden output gets its own hid, because the web client keeps one item
 * per hid and would show it instead of the source. `now` must not precede the dependent job's submission, even with
 * clock skew, because that job ignores older failures.
 */
export function planConversion(
  conversion: JobInputConversion,
  { toolbox }: Pick<DatatypeConversionDeps, 'toolbox'>,
  hid: number,
  now: number,
  node: string,
  useCached?: true,
): JobSubmissionLogDrafts & { fetch?: SpooledUploadItem[] } {
  const { source, reads, tool, to, job } = conversion;
  const { record } = source;
  const identity: JobAndOutputIds = { job, output: (name) => deriveEntityId(job, name) };
  const item = isDeferredDatasetDownload(conversion) ? toDeferredDownloadItem(record, source.content) : undefined;
  if (item) {
    const items = [{ ...item, isHidden: true }];
    const deferredSource = { derivedFrom: record.id };
    return {
      ...planUploadJob({ history: record.history, tool: FETCH, items, deferredSource }, identity, hid, now, node),
      fetch: items,
    };
  }
  const genomeBuild = getEffectiveGenomeBuild(source);
  const submission: JobSubmission = {
    tool,
    toolVersion: toolbox.tool(tool)?.version ?? '',
    useCached,
    history: record.history,
    state: buildConverterState(tool, { src: 'hda', id: reads.record.id }, to),
    inputs: { [DATATYPE_CONVERTER_INPUT_NAME]: [{ kind: 'dataset', id: reads.record.id }] },
    outputs: [
      {
        name: DATATYPE_CONVERTER_OUTPUT_NAME,
        label: record.name,
        extension: to,
        hidden: true,
        derivedFrom: record.id,
        ...(genomeBuild === '?' ? {} : { genomeBuild }),
      },
    ],
  };
  return planSubmission(submission, identity, hid, now);
}

/** Returns a function that maps an input dataset to the converted dataset that the job reads instead. */
export function createConvertedInputLookup(
  conversions: readonly InputConversionStatus[],
): (path: string, dataset: string) => string | undefined {
  const results = new Map<string, string>();
  for (const one of conversions) {
    if (one.is === 'made') results.set(JSON.stringify([one.path, one.source.record.id]), one.dataset.id);
  }
  const next = (path: string, dataset: string) => results.get(JSON.stringify([path, dataset]));
  return (path, dataset) => {
    if (results.size === 0) return undefined;
    const first = next(path, dataset);
    // A downloaded deferred dataset may itself have been converted.
    return first && (next(path, first) ?? first);
  };
}

/** Substitutes converted datasets for a job's inputs. Each has the source's name and the converted content. */
export function applyFinishedConversions(
  view: AccountView,
  job: ExpandedJobParameters,
  context: ToolParameterDataLookup,
  conversions: readonly InputConversionStatus[],
): { job: ExpandedJobParameters; context: ToolParameterDataLookup } {
  const fetched = conversions.filter(isDeferredDatasetDownload);
  const first = substitute(view, job, context, fetched);
  const others = conversions.filter((one) => !isDeferredDatasetDownload(one));
  return substitute(view, first.job, first.context, others);
}

function substitute(
  view: AccountView,
  job: ExpandedJobParameters,
  context: ToolParameterDataLookup,
  conversions: readonly InputConversionStatus[],
): { job: ExpandedJobParameters; context: ToolParameterDataLookup } {
  const results = new Map<ImplicitConversion, DatasetRecord>();
  for (const one of conversions) {
    if (one.is !== 'made')
      throw conversionFailedError(one, one.is === 'failed' ? one.reason : 'The conversion has not finished yet.');
    results.set(one, one.dataset);
  }
  return substituteConvertedInputs(job, context, conversions, (conversion) => {
    const { source, to } = conversion;
    const dataset = results.get(conversion) as DatasetRecord;
    const { id, uuid } = dataset;
    // The user's edits of a deferred dataset, such as its column assignments, describe the downloaded content.
    const metadata = { ...dataset.metadata, ...(isDeferredDatasetDownload(conversion) && source.record.metadata) };
    const content = getDatasetContent(view, dataset);
    const extension = isDeferredDatasetDownload(conversion) ? (content?.extension ?? to) : to;
    return { hid: source.hid, record: { ...source.record, id, uuid, extension, metadata }, content };
  });
}
