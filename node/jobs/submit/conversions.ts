/**
 * Determines which datatype conversions a job needs, and their status. A conversion is a separate job with a hidden
 * output. Its id is derived from the content, the converter and the datatype, so all jobs that need it share one run
 * without storing a reference.
 *
 * The need for a conversion is decided once the input's content is known, which may be after submission: an upload's
 * datatype is only known when it finishes.
 */

import { mainFile } from '../../../protocol/account/entries.js';
import { isUnable } from '../../../protocol/account/outcome-rank.js';
import { type AccountView, contentOf, type DatasetRecord, type JobRecord } from '../../../protocol/account/records.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { derivedId } from '../../../protocol/wire/ids.js';
import { failureOf } from '../../data/datasets/facts.js';
import { ownLengths } from '../../data/datasets/genome-builds.js';
import { CONVERTER_INPUT, CONVERTER_OUTPUT, datasetsAt, withConversions } from '../../toolbox/conversions.js';
import { extensionOf, genomeBuildOf } from '../../toolbox/dataset-facts.js';
import type { Conversion, ExpandedJob, Tool, Toolbox, ToolContext, ToolDataset } from '../../toolbox/tool.js';
import { toolDigest } from '../../toolbox/tool-digest.js';
import { ownTool } from '../../toolbox/user-tool/user-tools.js';
import type { Programs } from '../dispatch/run-place.js';
import { jobErrors } from '../errors.js';
import type { Submission } from '../job.js';
import { fetchOf } from './deferred.js';
import type { FetchFile } from './spool.js';
import type { Identity, PlannedJob } from './submission.js';
import { fetchOutput, planFetch, planSubmission } from './submission.js';
import { type ToolContextDeps, toolContext } from './tool-context.js';

export interface ConversionDeps extends ToolContextDeps {
  toolbox: Pick<Toolbox, 'tool' | 'ofUser' | 'conversions'>;
  programs?: Programs | undefined;
}

/** A conversion with the id of its job and the dataset that it reads: the source, or an earlier step's result. */
export type JobConversion = Conversion & { job: string; reads: ToolDataset };

export type Converted = JobConversion &
  (
    | { is: 'made'; dataset: DatasetRecord }
    | { is: 'under way' }
    | { is: 'failed'; reason: string }
    /** The conversion has not been submitted, or its result was deleted. */
    | { is: 'absent' }
  );

const FETCH = '__DATA_FETCH__';

type DependentJob = Pick<JobRecord, 'tool' | 'toolVersion' | 'history' | 'params' | 'inputs' | 'createdAt'>;

export function toolOf(
  { toolbox }: Pick<ConversionDeps, 'toolbox'>,
  view: AccountView,
  job: DependentJob,
): Tool | undefined {
  return toolbox.tool(job.tool, job.toolVersion) ?? ownTool(toolbox, view, job.tool);
}

/** Returns the conversions that the job's finished inputs need, each with its status. */
export function conversionsFor(deps: ConversionDeps, view: AccountView, job: DependentJob): Converted[] {
  const given = toolContext(view, job.history, deps);
  const fetched = fetchesFor(deps, view, job, given);
  // Wait for downloads first, because a deferred dataset's datatype depends on its content.
  if (fetched.some(({ is }) => is !== 'made')) return fetched;
  const tool = deps.toolbox.conversions && toolOf(deps, view, job);
  if (tool === undefined) return fetched;
  const { job: asked, context } = asConverted(view, { state: job.params, inputs: job.inputs }, given, fetched);
  const wanted = deps.toolbox.conversions?.(tool, asked, context) ?? [];
  return [...fetched, ...wanted.flatMap((conversion) => getProgress(deps, view, job, conversion) ?? [])];
}

/** Returns the downloads of deferred inputs, modelled as conversions that use the upload tool. */
function fetchesFor(deps: ConversionDeps, view: AccountView, job: DependentJob, context: ToolContext): Converted[] {
  return Object.entries(job.inputs).flatMap(([path, references]) =>
    datasetsAt(references, context).flatMap((source) => {
      if (source.content?.deferred === undefined) return [];
      return lookUp(deps, view, job, { path, source, reads: source, to: extensionOf(source), tool: FETCH }) ?? [];
    }),
  );
}

export function isFetch({ tool }: Pick<Conversion, 'tool'>): boolean {
  return tool === FETCH;
}

/** Returns the first unfinished step of a conversion, or its last step. Undefined if there is nothing to convert. */
function getProgress(
  deps: ConversionDeps,
  view: AccountView,
  job: DependentJob,
  conversion: Conversion,
): Converted | undefined {
  const { after, source, path, hopeless } = conversion;
  if (hopeless !== undefined) return { ...conversion, reads: source, job: '', is: 'failed', reason: hopeless };
  if (after === undefined) return lookUp(deps, view, job, { ...conversion, reads: source });
  const before = getProgress(deps, view, job, { path, source, ...after });
  if (before?.is !== 'made') {
    // Fail early if the last step cannot run, instead of starting the earlier steps.
    const last = missing(deps, { ...conversion, reads: source, job: '' });
    return before && last.is === 'failed' ? last : before;
  }
  const { dataset } = before;
  const reads = { hid: source.hid, record: dataset, content: contentOf(view, dataset) };
  return lookUp(deps, view, job, { ...conversion, reads }) ?? before;
}

type ConversionInput = Omit<JobConversion, 'job'>;

/** Returns the key from which a conversion's job id is derived, or undefined if there is nothing to convert. */
function keyOf(
  { toolbox }: ConversionDeps,
  view: AccountView,
  { reads, tool, to }: ConversionInput,
): string | undefined {
  const { origin, deferred } = reads.content ?? {};
  if (deferred) return derivedId(view.account, 'fetched', JSON.stringify([origin, deferred]));
  const file = mainFile(reads.content);
  if (file === undefined) return undefined;
  // Include user-set metadata, such as the column assignments of an interval file.
  const keyParts = Object.entries(reads.record.metadata).sort(([a], [b]) => (a < b ? -1 : 1));
  // Include the detected columns, which are missing if release 0.2.0 stored the same content.
  keyParts.push(['detected', reads.content?.metadata?.chromCol ?? null]);
  // A bigWig file holds the chromosome lengths of its genome build.
  const build = genomeBuildOf(reads);
  if (to === 'bigwig') keyParts.push([build, ownLengths(view)(build) ?? null]);
  const converter = toolbox.tool(tool);
  const version = converter ? `${converter.version} ${toolDigest(converter)}` : '';
  return derivedId(
    view.account,
    'conversion',
    tool,
    version,
    to,
    extensionOf(reads),
    file.id,
    JSON.stringify(keyParts),
  );
}

/** Finds the first usable job for a conversion. Skips deleted results, and failures from before the dependent job. */
function lookUp(
  deps: ConversionDeps,
  view: AccountView,
  dependent: DependentJob,
  conversion: ConversionInput,
): Converted | undefined {
  const key = keyOf(deps, view, conversion);
  if (key === undefined) return undefined;
  for (let number = 0; ; number += 1) {
    const job = derivedId(key, number);
    const record = view.get('job', job);
    if (record === undefined) return missing(deps, { ...conversion, job });
    const output = isFetch(conversion) ? fetchOutput(0) : CONVERTER_OUTPUT;
    const dataset = view.get('dataset', record.outputs[output] ?? '');
    const content = dataset && contentOf(view, dataset);
    const isGone = dataset === undefined || dataset.deleted || dataset.purged;
    if (!record.cancelled && record.outcome === undefined && !isGone) return { ...conversion, job, is: 'under way' };
    if (record.outcome?.state !== 'ok' || content === undefined) {
      // Retry a download that was lost with its node, because the source URL is still available.
      const isLost = isFetch(conversion) && record.outcome !== undefined && isUnable(record.outcome);
      if (isLost || record.createdAt < dependent.createdAt) continue;
      return { ...conversion, job, is: 'failed', reason: whyFailed(record) };
    }
    if (!isGone) return { ...conversion, job, is: 'made', dataset };
  }
}

/** Describes a failed conversion in one line, including the end of the converter's stderr. */
function whyFailed(record: JobRecord): string {
  if (record.outcome === undefined) return 'The conversion was cancelled.';
  return failureOf(record).split('\n').join(' ') || 'The conversion produced no output.';
}

function missing({ toolbox, programs }: ConversionDeps, conversion: JobConversion): Converted {
  const tool = toolbox.tool(conversion.tool);
  try {
    if (tool) programs?.refuse(tool);
    return { ...conversion, is: 'absent' };
  } catch (error) {
    return { ...conversion, is: 'failed', reason: describeError(error) };
  }
}

export function cannotConvert(conversion: Conversion, reason: string) {
  const { source, to } = conversion;
  if (isFetch(conversion)) return jobErrors('not-fetched', { hid: source.hid, name: source.record.name, reason });
  return jobErrors('not-converted', {
    hid: source.hid,
    name: source.record.name,
    from: extensionOf(source),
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
  conversion: JobConversion,
  { toolbox }: Pick<ConversionDeps, 'toolbox'>,
  hid: number,
  now: number,
  node: string,
): PlannedJob & { fetch?: FetchFile[] } {
  const { source, reads, tool, to, job } = conversion;
  const { record } = source;
  const identity: Identity = { job, output: (name) => derivedId(job, name) };
  const item = isFetch(conversion) ? fetchOf(record, source.content) : undefined;
  if (item) {
    const items = [{ ...item, isHidden: true }];
    return { ...planFetch({ history: record.history, tool: FETCH, items }, identity, hid, now, node), fetch: items };
  }
  const genomeBuild = genomeBuildOf(source);
  const submission: Submission = {
    tool,
    toolVersion: toolbox.tool(tool)?.version ?? '',
    history: record.history,
    state: { [CONVERTER_INPUT]: { src: 'hda', id: reads.record.id } },
    inputs: { [CONVERTER_INPUT]: [{ kind: 'dataset', id: reads.record.id }] },
    outputs: [
      {
        name: CONVERTER_OUTPUT,
        label: record.name,
        extension: to,
        hidden: true,
        ...(genomeBuild === '?' ? {} : { genomeBuild }),
      },
    ],
  };
  return planSubmission(submission, identity, hid, now);
}

/** Returns a function that maps an input dataset to the converted dataset that the job reads instead. */
export function insteadOf(conversions: readonly Converted[]): (path: string, dataset: string) => string | undefined {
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
export function asConverted(
  view: AccountView,
  job: ExpandedJob,
  context: ToolContext,
  conversions: readonly Converted[],
): { job: ExpandedJob; context: ToolContext } {
  const fetched = conversions.filter(isFetch);
  const first = substitute(view, job, context, fetched);
  const others = conversions.filter((one) => !isFetch(one));
  return substitute(view, first.job, first.context, others);
}

function substitute(
  view: AccountView,
  job: ExpandedJob,
  context: ToolContext,
  conversions: readonly Converted[],
): { job: ExpandedJob; context: ToolContext } {
  const results = new Map<Conversion, DatasetRecord>();
  for (const one of conversions) {
    if (one.is !== 'made')
      throw cannotConvert(one, one.is === 'failed' ? one.reason : 'The conversion has not finished yet.');
    results.set(one, one.dataset);
  }
  return withConversions(job, context, conversions, (conversion) => {
    const { source, to } = conversion;
    const dataset = results.get(conversion) as DatasetRecord;
    const { id, uuid, metadata } = dataset;
    const content = contentOf(view, dataset);
    const extension = isFetch(conversion) ? (content?.extension ?? to) : to;
    return { hid: source.hid, record: { ...source.record, id, uuid, extension, metadata }, content };
  });
}
