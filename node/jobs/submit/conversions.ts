/**
 * What has to be converted before a job can run, and how far that is. A conversion is a job of its own with a hidden
 * output, named after what it reads: the bytes, the converter and the datatype. So it is found again by whoever wants the
 * same, made once however many ask at a time, and nothing of it is noted with the jobs that wait. Pure.
 *
 * Whether a dataset fits is decided when its content is known, which is after a request was accepted: an upload says its
 * datatype when it has ended.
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

/** With the job that makes it, or will, and what that reads: the source, or what was made of it before. */
export type JobConversion = Conversion & { job: string; reads: ToolDataset };

export type Converted = JobConversion &
  (
    | { is: 'made'; dataset: DatasetRecord }
    | { is: 'under way' }
    | { is: 'failed'; reason: string }
    /** Nobody has asked for it yet, or what was made is gone. */
    | { is: 'absent' }
  );

const FETCH = '__DATA_FETCH__';

type Wanting = Pick<JobRecord, 'tool' | 'toolVersion' | 'history' | 'params' | 'inputs' | 'createdAt'>;

export function toolOf(
  { toolbox }: Pick<ConversionDeps, 'toolbox'>,
  view: AccountView,
  job: Wanting,
): Tool | undefined {
  return toolbox.tool(job.tool, job.toolVersion) ?? ownTool(toolbox, view, job.tool);
}

/** What this job needs that its inputs are not, of those whose content is known. */
export function conversionsFor(deps: ConversionDeps, view: AccountView, job: Wanting): Converted[] {
  const given = toolContext(view, job.history, deps);
  const fetched = fetchesFor(deps, view, job, given);
  // Its bytes say what a deferred dataset is.
  if (fetched.some(({ is }) => is !== 'made')) return fetched;
  const tool = deps.toolbox.conversions && toolOf(deps, view, job);
  if (tool === undefined) return fetched;
  const { job: asked, context } = asConverted(view, { state: job.params, inputs: job.inputs }, given, fetched);
  const wanted = deps.toolbox.conversions?.(tool, asked, context) ?? [];
  return [...fetched, ...wanted.flatMap((conversion) => howFar(deps, view, job, conversion) ?? [])];
}

/** Deferred inputs are fetched first, by an upload in the place of a converter. */
function fetchesFor(deps: ConversionDeps, view: AccountView, job: Wanting, context: ToolContext): Converted[] {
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

/** The first of several steps that is not done, or the last. Undefined: there is nothing to convert. */
function howFar(deps: ConversionDeps, view: AccountView, job: Wanting, conversion: Conversion): Converted | undefined {
  const { after, source, path, hopeless } = conversion;
  if (hopeless !== undefined) return { ...conversion, reads: source, job: '', is: 'failed', reason: hopeless };
  if (after === undefined) return lookUp(deps, view, job, { ...conversion, reads: source });
  const before = howFar(deps, view, job, { path, source, ...after });
  if (before?.is !== 'made') {
    // Nothing is begun that cannot be finished.
    const last = missing(deps, { ...conversion, reads: source, job: '' });
    return before && last.is === 'failed' ? last : before;
  }
  const { dataset } = before;
  const reads = { hid: source.hid, record: dataset, content: contentOf(view, dataset) };
  return lookUp(deps, view, job, { ...conversion, reads }) ?? before;
}

type Reading = Omit<JobConversion, 'job'>;

/** Undefined: there is nothing to convert. */
function keyOf({ toolbox }: ConversionDeps, view: AccountView, { reads, tool, to }: Reading): string | undefined {
  const { origin, deferred } = reads.content ?? {};
  if (deferred) return derivedId(view.account, 'fetched', JSON.stringify([origin, deferred]));
  const file = mainFile(reads.content);
  if (file === undefined) return undefined;
  // Users say which column is which, of intervals for one.
  const said = Object.entries(reads.record.metadata).sort(([a], [b]) => (a < b ? -1 : 1));
  // The same bytes have no detected columns if 0.2.0 stored them.
  said.push(['detected', reads.content?.metadata?.chromCol ?? null]);
  // A bigWig file holds the chromosome lengths of its genome build.
  const build = genomeBuildOf(reads);
  if (to === 'bigwig') said.push([build, ownLengths(view)(build) ?? null]);
  const converter = toolbox.tool(tool);
  const version = converter ? `${converter.version} ${toolDigest(converter)}` : '';
  return derivedId(view.account, 'conversion', tool, version, to, extensionOf(reads), file.id, JSON.stringify(said));
}

/** The first of its kind that is of use: one that failed before the job was submitted, or was deleted, is made again. */
function lookUp(deps: ConversionDeps, view: AccountView, wanting: Wanting, conversion: Reading): Converted | undefined {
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
      // An upload that its node has forgotten can be begun again: what it fetches is not there alone.
      const isLost = isFetch(conversion) && record.outcome !== undefined && isUnable(record.outcome);
      if (isLost || record.createdAt < wanting.createdAt) continue;
      return { ...conversion, job, is: 'failed', reason: whyFailed(record) };
    }
    if (!isGone) return { ...conversion, job, is: 'made', dataset };
  }
}

/** In one line, with what the converter itself said last. */
function whyFailed(record: JobRecord): string {
  if (record.outcome === undefined) return 'The conversion was cancelled.';
  return failureOf(record).split('\n').join(' ') || 'The conversion made nothing.';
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
 * The entries of a conversion, which is a job as any other; its output has a number of its own, because the web client
 * keeps one item for each number, hidden or not, and would show this one in the place of its source. `now`: not
 * before the job that waits for it was submitted, whoever's clock is behind: by that it knows which failures are its own.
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

/** The dataset that a job reads in the place of one that it was given. */
export function insteadOf(conversions: readonly Converted[]): (path: string, dataset: string) => string | undefined {
  const made = new Map<string, string>();
  for (const one of conversions) {
    if (one.is === 'made') made.set(JSON.stringify([one.path, one.source.record.id]), one.dataset.id);
  }
  const next = (path: string, dataset: string) => made.get(JSON.stringify([path, dataset]));
  return (path, dataset) => {
    if (made.size === 0) return undefined;
    const first = next(path, dataset);
    // What was fetched may have been converted.
    return first && (next(path, first) ?? first);
  };
}

/** The job with what was made for it: called as what it was made of is called, with the content of the other. */
export function asConverted(
  view: AccountView,
  job: ExpandedJob,
  context: ToolContext,
  conversions: readonly Converted[],
): { job: ExpandedJob; context: ToolContext } {
  const fetched = conversions.filter(isFetch);
  const first = inPlaceOf(view, job, context, fetched);
  const others = conversions.filter((one) => !isFetch(one));
  return inPlaceOf(view, first.job, first.context, others);
}

function inPlaceOf(
  view: AccountView,
  job: ExpandedJob,
  context: ToolContext,
  conversions: readonly Converted[],
): { job: ExpandedJob; context: ToolContext } {
  const made = new Map<Conversion, DatasetRecord>();
  for (const one of conversions) {
    if (one.is !== 'made') throw cannotConvert(one, one.is === 'failed' ? one.reason : 'It is not done yet.');
    made.set(one, one.dataset);
  }
  return withConversions(job, context, conversions, (conversion) => {
    const { source, to } = conversion;
    const dataset = made.get(conversion) as DatasetRecord;
    const { id, uuid, metadata } = dataset;
    const content = contentOf(view, dataset);
    const extension = isFetch(conversion) ? (content?.extension ?? to) : to;
    return { hid: source.hid, record: { ...source.record, id, uuid, extension, metadata }, content };
  });
}
