/**
 * Routes for datatype conversions: /api/datasets/{id}/converted. A missing conversion is created by a converter job as
 * a hidden dataset in the same history, like an implicit conversion for a tool.
 */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { JOBS_BY_FIRST_INPUT, toJobInputKey } from '../../../protocol/account/job-groupings.js';
import { type AccountView, getLastChangeTime, type JobRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { datasetErrors } from '../../data/datasets/errors.js';
import type { ComputedDatasetState } from '../../data/datasets/item-info.js';
import { findGroupedJobs } from '../../data/datasets/job-queries.js';
import { submitToolRun } from '../../jobs/submit/run-tool.js';
import {
  buildConverterState,
  DATATYPE_CONVERTER_INPUT_NAME,
  DATATYPE_CONVERTER_OUTPUT_NAME,
  dependsOnGenomeBuild,
} from '../../toolbox/conversions.js';
import type { Tool } from '../../toolbox/tool.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { fieldSelectionParams } from '../http/queries.js';
import type { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { entityIdParam, parseRequestInput } from '../http/validation.js';
import { serializeDatasetDetails } from '../serializers/dataset.js';
import { selectHistoryItemFields } from '../serializers/item-keys.js';

type Uses = 'histories' | 'datasets' | 'datatypes' | 'toolbox' | 'jobs';

export const datasetConversionRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { histories, datasets, datatypes } = deps;

  const source = async ({ caller, params }: FastifyRequest) => {
    const id = entityIdParam(params);
    const view = datasets.held(await histories.holderOf(caller, id), id);
    return { view, facts: datasets.get(view, id) };
  };

  app.get('/api/datasets/:id/converted', reads(), async (request) => {
    const { view, facts } = await source(request);
    const readable = (await listConversions(deps, view, facts)).filter(({ record }) =>
      histories.items.mayRead(request.caller, view, record),
    );
    return Object.fromEntries(readable.map(({ extension, id }) => [extension, id]));
  });

  app.get('/api/datasets/:id/converted/:ext', reads({ ids: { ext: null } }), async (request) => {
    const { view, facts } = await source(request);
    const wanted = parseRequestInput(z.object(fieldSelectionParams), request.query);
    const { ext } = request.params as { ext: string };
    const found = await findOrStartConversion(deps, request, view, facts, ext);
    return selectHistoryItemFields(
      found,
      () => serializeDatasetDetails(found, datatypes, view.account),
      wanted,
      'detailed',
    );
  });
};

/** Returns a dataset's conversion, starting it if there is none. One that failed after `failedSince` is not repeated. */
export async function findOrStartConversion(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  view: AccountView,
  facts: ComputedDatasetState,
  to: string,
  failedSince?: number,
): Promise<ComputedDatasetState> {
  // Derive the job id before any await, so that concurrent requests share one job.
  const job = listJobIds(view, facts, to).at(-1) as string;
  const known = (await listConversions(deps, view, facts, failedSince)).findLast(({ extension }) => extension === to);
  const found = known ?? (await convert(deps, request, view, facts, { to, job }));
  if (!deps.histories.items.mayRead(request.caller, view, found.record)) throw datasetErrors('not-accessible');
  return found;
}

/**
 * Lists a dataset's conversions, oldest first, except deleted ones, those that an edit has outdated and those that
 * failed before `failedSince`.
 */
async function listConversions(
  { datasets, toolbox }: Pick<ApiDeps, 'datasets' | 'toolbox'>,
  view: AccountView,
  facts: ComputedDatasetState,
  failedSince = Number.POSITIVE_INFINITY,
): Promise<ComputedDatasetState[]> {
  const { id, extension } = facts;
  const keys = (toolbox.convertersOf?.(extension) ?? []).map(({ tool }) => toJobInputKey(tool, id));
  const slices = new EventLoopYielder('finding conversions');
  const jobs = await findGroupedJobs(view, { grouping: JOBS_BY_FIRST_INPUT, keys }, (job) => !job.cancelled, slices);
  return jobs.reverse().flatMap((job) => {
    const output = datasets.find(view, Object.values(job.outputs)[0] ?? '');
    if (output === undefined || output.deleted || !isCurrent(view, facts, job, output)) return [];
    return output.state !== 'error' || output.updatedAt > failedSince ? [output] : [];
  });
}

function wasEdited({ record }: ComputedDatasetState): boolean {
  return record.inspected !== undefined || Object.keys(record.metadata).length > 0;
}

/** Whether a conversion was made from the dataset's present datatype and metadata. */
function isCurrent(view: AccountView, source: ComputedDatasetState, job: JobRecord, output: ComputedDatasetState) {
  if (dependsOnGenomeBuild(source.extension, output.extension) && output.genomeBuild !== source.genomeBuild)
    return false;
  if (!wasEdited(source) || job.createdAt > getLastChangeTime(source.record)) return true;
  return listJobIds(view, source, output.extension).includes(job.id);
}

/** Returns the ids of the jobs that were requested for the dataset as it is now, followed by the next free id. */
function listJobIds(view: AccountView, source: ComputedDatasetState, to: string): string[] {
  const fields = Object.entries(source.metadata).sort(([a], [b]) => (a < b ? -1 : 1));
  const edits = wasEdited(source) ? [source.extension, JSON.stringify(fields)] : [];
  const ids: string[] = [];
  do ids.push(deriveEntityId(source.id, 'converted', to, ids.length, ...edits));
  while (view.get('job', ids.at(-1) as string) !== undefined);
  return ids;
}

async function convert(
  { histories, datasets, toolbox, jobs }: Pick<ApiDeps, Uses>,
  { caller }: FastifyRequest,
  view: AccountView,
  facts: ComputedDatasetState,
  { to, job }: { to: string; job: string },
): Promise<ComputedDatasetState> {
  const { id, record, genomeBuild } = facts;
  const tool = requireConverter(toolbox, facts, to);
  // Only the owner may convert, because the result is added to the owner's history and disk usage.
  if (caller.account !== view.account) throw apiErrors('not-owner', { what: 'dataset' });
  if (facts.purged) throw datasetErrors('purged', { name: record.name });
  if (facts.content === undefined) throw datasetErrors('not-ready', { name: record.name, state: facts.state });
  const history = await histories.target(view, record.history);
  const submission = {
    tool: tool.id,
    toolVersion: tool.version,
    history: history.id,
    state: buildConverterState(tool.id, { src: 'hda', id }, to),
    inputs: { [DATATYPE_CONVERTER_INPUT_NAME]: [{ kind: 'dataset' as const, id }] },
    outputs: [
      {
        name: DATATYPE_CONVERTER_OUTPUT_NAME,
        label: record.name,
        extension: to,
        hidden: true,
        derivedFrom: id,
        ...(genomeBuild === '?' ? {} : { genomeBuild }),
      },
    ],
  };
  await jobs.submit(view.account, [submission], [], { jobs: [job], request: caller.request });
  // Another request may have made the job first.
  return datasets.get(view, view.get('job', job)?.outputs[DATATYPE_CONVERTER_OUTPUT_NAME] ?? '');
}

function requireConverter(toolbox: ApiDeps['toolbox'], { extension }: ComputedDatasetState, to: string): Tool {
  const converters = toolbox.convertersOf?.(extension) ?? [];
  const converter = converters.find((one) => one.to === to);
  const tool = converter && toolbox.tool(converter.tool);
  if (tool !== undefined) return tool;
  const others =
    converters.length > 0
      ? `the available conversions are ${converters.map((one) => one.to).join(', ')}`
      : 'no converters are available';
  const reason = `cannot be produced from a ${extension} dataset: ${others}`;
  throw apiErrors('bad-parameter', { parameter: `The datatype ${to.slice(0, 64)}`, reason });
}

/** Lists the datatypes that the edit page offers, labelled as in Galaxy. */
export function listConversionOptions(
  { toolbox }: Pick<ApiDeps, 'toolbox'>,
  { extension }: ComputedDatasetState,
): [label: string, to: string][] {
  const converters = toolbox.convertersOf?.(extension) ?? [];
  return converters.map(({ to, tool }) => [`${to} (using '${toolbox.tool(tool)?.name ?? tool}')`, to]);
}

export type VisibleConversionDeps = Pick<
  ApiDeps,
  'histories' | 'datasets' | 'toolbox' | 'jobs' | 'datatypes' | 'blobs' | 'tables' | 'notices' | 'mail' | 'collections'
>;

/** Runs a converter like any other tool, so that its output is visible and the checks of every job apply. */
export async function startVisibleConversion(
  deps: VisibleConversionDeps,
  caller: ReturnType<typeof requireUserOrAnonymousAccount>,
  facts: ComputedDatasetState,
  to: string,
): Promise<void> {
  const tool = requireConverter(deps.toolbox, facts, to);
  const history = await deps.histories.target(caller.view, facts.record.history);
  const inputs = buildConverterState(tool.id, { src: 'hda', id: facts.id }, to);
  await deps.datasets.refreshMetadata(caller.view, inputs);
  const result = await submitToolRun(deps, caller, {
    id: caller.request ?? '',
    history: history.id,
    tool,
    inputs,
    convertedFrom: facts.id,
    usesJobCache: false,
    isMailWanted: () => false,
    replacedJob: () => undefined,
  });
  if (!('errors' in result)) return;
  const reason = `cannot be converted. ${Object.values(result.errors).join(' ').replace(/\.$/, '')}`;
  throw apiErrors('bad-parameter', { parameter: 'This dataset', reason });
}
