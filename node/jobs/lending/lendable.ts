/**
 * Decides which jobs can run on another node, and builds the records that are sent with a job.
 *
 * A wrapper does not declare which node-local data it reads: a template may use any data table. The home node therefore
 * renders the command twice, normally and from the records and the pinned rows alone, and offloads only if both match. If it lacks the tool
 * or data needed to render, the lender checks the tool and the reference data digests instead.
 */

import type { JsonValue } from '../../../protocol/account/entry.js';
import { SITE_DATATYPES_MAX, type SiteDatatype } from '../../../protocol/account/kinds/site-datatypes.js';
import {
  type AccountView,
  getDatasetContent,
  getHistoryItemNumber,
  isAnonymousAccount,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { hasUrlSecret, listSelectedTexts } from '../../../protocol/account/url-secrets.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import {
  DATA_ITEMS_PER_LENT_JOB_MAX,
  type JobResources,
  LENT_JOB_ACCOUNT_DATA_BYTES_MAX,
  type LentJobAccountData,
  lentJobAccountDataSchema,
} from '../../../protocol/calls/lending.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { findCollectionElementById } from '../../data/collections/lookup.js';
import { iterateNestedCollections } from '../../data/collections/traversal.js';
import { createCustomGenomeLengthsLookup } from '../../data/datasets/genome-builds.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import { getJsonByteLength } from '../../data/datasets/outcome-size.js';
import type { ToolAndDataRequirementChecker } from '../../toolbox/capabilities.js';
import { restrictTablesToRows, usesDataTables } from '../../toolbox/data-tables/used-lines.js';
import { getEffectiveGenomeBuild } from '../../toolbox/dataset-attributes.js';
import { asLoadedTool } from '../../toolbox/loaded.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { computeNodeSpecificToolDigest, mayProvideMetadata } from '../../toolbox/tool-digest.js';
import { findCollectionOperation } from '../collection-ops/operations.js';
import type { JobDestination } from '../destination.js';
import { type PreparedJobRun, prepareJobRun } from '../dispatch/prepared-run.js';
import type { ToolProgramResolver } from '../dispatch/run-sandbox.js';
import { findClosedInput, listJobInputDatasets } from '../rules/job-inputs.js';
import { createLentJobAccountView, listLentJobInputFiles } from '../rules/loan.js';
import type { JobRunSpec } from '../run-spec.js';
import { getRequiredConversions, isDeferredDatasetDownload } from '../submit/conversions.js';
import { createToolParameterDataLookup, type ToolParameterDataLookupDeps } from '../submit/tool-context.js';
import { describeOtherVersions } from './same-programs.js';

export interface JobOffloadCheckDeps {
  toolbox: Pick<Toolbox, 'tool' | 'outputPlan' | 'prepare' | 'evaluate' | 'ofUser' | 'conversions' | 'siteDatatypes'> &
    Partial<Pick<Toolbox, 'expand'>>;
  tables: ToolParameterDataLookupDeps['tables'];
  blobs: Pick<BlobStore, 'path'>;
  programs?: ToolProgramResolver;
  capabilities?: ToolAndDataRequirementChecker | undefined;
}

const NO_TABLES: JobOffloadCheckDeps['tables'] = { table: () => undefined };
const TOO_MANY = 'the job has too many inputs or parameters to send';
const READS_NODE = "the job uses this node's data tables or a custom genome build";

/**
 * Returns why jobs of a tool cannot be offloaded, or undefined if they can. Both nodes check their own copy of the
 * tool.
 */
export function checkToolOffloadable(
  { toolbox }: Pick<JobOffloadCheckDeps, 'toolbox'>,
  id: string,
  version: string,
): string | undefined {
  if (isUploadJob({ tool: id })) return 'uploads run on the node that received the files';
  if (findCollectionOperation(id) !== undefined) return 'collection operations do not need a slot';
  const tool = toolbox.tool(id, version);
  if (tool === undefined || tool.version !== version) return `${id} ${version} is not installed`;
  if (tool.confine !== undefined) return "user-defined tools run only on their owner's home node";
  if (tool.dataManager !== undefined) return 'a data manager fills the data tables of its own node';
  if (tool.credentials) return "tools that use credentials run only on the user's home node";
  if ('entryPoints' in tool) return "interactive tools run only on the user's home node";
  return ['internal', 'operation', 'source', 'expression', 'export'].includes(tool.action)
    ? 'the tool runs inside the node itself'
    : undefined;
}

export const LENDER_TOOL_MISMATCH_MESSAGE =
  'it has a different release or a different copy of the tool, which could change the result';

/**
 * Returns the digest of this node's copy of the job's tool, or undefined if it is missing or differs from the submitted
 * one.
 */
export function getLocalToolDigest(
  { toolbox, capabilities }: Pick<JobOffloadCheckDeps, 'toolbox' | 'capabilities'>,
  job: Pick<JobRecord, 'tool' | 'toolVersion' | 'toolCode'>,
): string | undefined {
  const tool = toolbox.tool(job.tool, job.toolVersion);
  return tool && capabilities?.hasCode(tool, job.toolCode) !== false ? computeNodeSpecificToolDigest(tool) : undefined;
}

/**
 * Returns why the job's destination prevents offloading, or undefined if it does not. `hasGpus` says that the receiver
 * is asked for the job's GPUs.
 */
export function checkDestinationOffloadable(
  destination: JobDestination | undefined,
  hasGpus = false,
): string | undefined {
  if (destination?.runner !== 'local') return 'the job is not routed to the local runner';
  if (destination.institution !== undefined) return `the job is routed to ${destination.institution}`;
  const isSetUp = destination.setUp !== undefined || Object.keys(destination.env).length > 0;
  return isSetUp || (destination.gpus > 0 && !hasGpus)
    ? `the job's environment ${destination.environment} has settings specific to this node`
    : undefined;
}

/** Returns what a lender must give the job. A job that this node cannot run takes whatever a lender's rules give it. */
export function getRequestedResources(
  destination: JobDestination | undefined,
  isLacking = false,
): JobResources | undefined {
  if (destination === undefined || (isLacking && destination.institution === undefined)) return undefined;
  const { cores, sharedCores, memoryMb, gpus, walltimeMs, outputBytesMax } = destination;
  const limits = { memoryMb: memoryMb || null, gpus, walltimeMs: walltimeMs || null, outputBytesMax };
  return { cores, ...(sharedCores && { mayShareCores: true }), ...limits };
}

/**
 * Validates the job's parameters against the local tool, using only the job's recorded table rows. Returns any problem.
 */
export function checkOffloadedParameters(
  deps: JobOffloadCheckDeps,
  view: AccountView,
  job: JobRecord,
): string | undefined {
  const tool = deps.toolbox.tool(job.tool, job.toolVersion);
  const context = createToolParameterDataLookup(view, job.history, {
    blobs: deps.blobs,
    tables: restrictTablesToRows(deps.tables, job.references ?? [], 'emptied'),
  });
  const expansion = tool && deps.toolbox.expand?.(tool, job.params, context);
  if (expansion === undefined) return undefined;
  const [first] = Object.entries(expansion.errors);
  if (first !== undefined) return `the parameter ${first[0]} is only valid on the job's home node: ${first[1]}`;
  const [checked, ...more] = expansion.jobs;
  if (checked === undefined || more.length > 0) return 'the parameters do not describe exactly one job';
  return containsState(job.params, checked.state) ? undefined : "the job's parameters differ from their validated form";
}

/**
 * Whether the state to be rendered contains all of the validated state. Validation recomputes a conditional's case
 * while rendering trusts it, so a different case number would let unvalidated values into the command.
 */
function containsState(rendered: JsonValue | undefined, checked: JsonValue): boolean {
  if (typeof checked !== 'object' || checked === null) return rendered === checked;
  if (typeof rendered !== 'object' || rendered === null) return false;
  if (Array.isArray(checked)) {
    const isAsLong = Array.isArray(rendered) && rendered.length === checked.length;
    return isAsLong && checked.every((one, index) => containsState(rendered[index], one));
  }
  if (Array.isArray(rendered)) return false;
  return Object.entries(checked).every(([key, one]) => containsState(rendered[key], one));
}

/**
 * Builds the records to send with an offloaded job, or returns why it must stay. `run` has the job's local resources.
 * `error` is set if the command cannot be built on this node either.
 */
export async function buildLentJobRecords(
  deps: JobOffloadCheckDeps,
  view: AccountView,
  job: JobRecord,
  run: Pick<JobRunSpec, 'cores' | 'memoryMb' | 'limits'>,
): Promise<{ records: LentJobAccountData } | { why: string; error?: unknown }> {
  const why = checkToolOffloadable(deps, job.tool, job.toolVersion);
  const packed = why === undefined ? packRecords(deps, view, job) : { why };
  if ('why' in packed) return packed;
  const { records } = packed;
  const render = async (seen: AccountView, tables: JobOffloadCheckDeps['tables']) =>
    JSON.stringify((await renderForComparison({ ...deps, tables }, seen, job, run)).spec.work);
  try {
    const recordsView = createLentJobAccountView(view.account, records);
    const localCommand = await render(view, deps.tables);
    const pinned = job.references?.length ? restrictTablesToRows(deps.tables, job.references, 'emptied') : NO_TABLES;
    if (localCommand !== (await render(recordsView, pinned).catch(() => undefined))) return { why: READS_NODE };
    const problem = checkOffloadedParameters(deps, recordsView, job);
    return problem === undefined ? { records } : { why: problem };
  } catch (error) {
    return { why: `the job's command could not be built: ${describeError(error)}`, error };
  }
}

/** Prepares a run in a fixed folder and without confinement, because only its command is compared and nothing runs. */
export function renderForComparison(
  deps: JobOffloadCheckDeps,
  view: AccountView,
  job: JobRecord,
  run: Pick<JobRunSpec, 'cores' | 'memoryMb' | 'limits'>,
): Promise<PreparedJobRun> {
  const links = { path: () => Promise.reject(new Error('an input is a linked file')) };
  const request = { job, view, fetch: undefined, sharedHome: '/home', run: { ...run, attempt: 1, folder: '/job' } };
  return prepareJobRun(
    { dataManagers: undefined, confinement: undefined, ...deps, isolation: undefined, links },
    request,
  );
}

/**
 * Builds the records to send to a lender with a job that this node cannot run. Skips the usual check that they render
 * the same command.
 */
export function buildUncheckedLentJobRecords(
  deps: JobOffloadCheckDeps,
  view: AccountView,
  job: JobRecord,
): { records: LentJobAccountData } | { why: string } {
  const why = deps.toolbox.tool(job.tool, job.toolVersion) && checkToolOffloadable(deps, job.tool, job.toolVersion);
  if (why !== undefined) return { why };
  const lengthsOf = createCustomGenomeLengthsLookup(view);
  const hasOwnBuild = listJobInputDatasets(view, job).some(
    ({ dataset }) =>
      dataset && lengthsOf(getEffectiveGenomeBuild({ record: dataset, content: getDatasetContent(view, dataset) })),
  );
  return hasOwnBuild ? { why: 'an input uses a custom genome build' } : packRecords(deps, view, job);
}

/**
 * Returns why the lender might render a different command from the job's records, or undefined. Used when the home node
 * cannot run the job and so could not check that itself.
 */
export function checkLentCommandReproducible(
  { toolbox }: JobOffloadCheckDeps,
  job: LentJobAccountData['job'],
): string | undefined {
  const tool = toolbox.tool(job.tool, job.toolVersion);
  if (tool === undefined) return undefined;
  if (job.references === undefined && usesDataTables(tool)) return 'the job does not identify its reference data';
  return /\.(?:creating_job|history)\b/.test(asLoadedTool(tool).templateText ?? '')
    ? 'the tool reads the history or the creating job of its inputs'
    : undefined;
}

function packRecords(
  deps: JobOffloadCheckDeps,
  view: AccountView,
  job: JobRecord,
): { records: LentJobAccountData } | { why: string } {
  const why = checkInputs(deps, view, job);
  if (why !== undefined) return { why };
  const versions = describeOtherVersions(deps.programs, deps.toolbox.tool(job.tool, job.toolVersion));
  if ('why' in versions) return versions;
  // Parsing strips all fields that the lender must not see.
  const records = lentJobAccountDataSchema.safeParse({ ...recordsOf(deps, view, job), ...versions }).data;
  if (records === undefined || getJsonByteLength(records) > LENT_JOB_ACCOUNT_DATA_BYTES_MAX) return { why: TOO_MANY };
  if (listLentJobInputFiles(records).length > DATA_ITEMS_PER_LENT_JOB_MAX) return { why: TOO_MANY };
  const datatypes = listJobDatatypes(deps, records);
  if (datatypes.length > SITE_DATATYPES_MAX) return { why: TOO_MANY };
  return { records: datatypes.length > 0 ? { ...records, datatypes } : records };
}

/** Returns the sites' datatypes that the job's datasets have or its wrapper names, or all if the run chooses one. */
function listJobDatatypes({ toolbox }: JobOffloadCheckDeps, { job, datasets }: LentJobAccountData): SiteDatatype[] {
  const all = toolbox.siteDatatypes?.select() ?? [];
  if (all.length === 0) return all;
  const tool = toolbox.tool(job.tool, job.toolVersion);
  const source = tool?.source ?? '';
  if (tool && (mayProvideMetadata(tool) || asLoadedTool(tool).outputs.some(({ discover }) => discover.length > 0)))
    return all;
  const used = datasets.flatMap(({ extension, content }) => [extension, content?.extension ?? extension]);
  const named = Array.from(source.matchAll(/\bformat=["']([^"']*)/g), ([, list = '']) => list.split(/[\s,]+/));
  return toolbox.siteDatatypes?.select([...used, ...named.flat()]) ?? [];
}

function checkInputs(deps: JobOffloadCheckDeps, view: AccountView, job: JobRecord): string | undefined {
  if (findClosedInput(view, job)) return 'an input is a closed copy of restricted data';
  if (job.credentials) return "the job uses its owner's credentials";
  if (listSelectedTexts(job.params, true, hasUrlSecret).length > 0)
    return 'a parameter is a URL that may contain a secret';
  // A lender may pass the job to a volunteer, whose validation is not trusted.
  if (job.validates) return "the job's outputs must be validated on this node";
  const inputs = listJobInputDatasets(view, job);
  if (inputs.length > DATA_ITEMS_PER_LENT_JOB_MAX) return TOO_MANY;
  if (inputs.some(({ dataset }) => dataset && getDatasetContent(view, dataset)?.linked)) {
    return 'an input is a link to a file on this node';
  }
  return getRequiredConversions(deps, view, job).some(isDeferredDatasetDownload) ? 'an input is deferred' : undefined;
}

function recordsOf(deps: JobOffloadCheckDeps, view: AccountView, job: JobRecord): object {
  const inputs = listJobInputDatasets(view, job).flatMap(({ dataset }) => dataset ?? []);
  // Include the intermediate dataset of a two-step conversion, because the second step is identified by it.
  const converted = getRequiredConversions(deps, view, job).flatMap((one) =>
    one.is === 'made' ? [one.dataset, ...(one.reads.record.id === one.source.record.id ? [] : [one.reads.record])] : [],
  );
  const outputs = Object.values(job.outputs).flatMap((id) => view.get('dataset', id) ?? []);
  const given = Object.values(job.inputs)
    .flat()
    .flatMap(({ kind, id }) => (kind === 'collection' ? (view.get('collection', id) ?? []) : []));
  const collections = new Set([
    ...given.flatMap((record) => [...iterateNestedCollections(view, record)]),
    ...elementIdsIn(job.params).flatMap((place) => findCollectionElementById(view, place)?.parent ?? []),
  ]);
  const owner = view.get('account', view.account);
  return {
    job,
    ...(owner === undefined || isAnonymousAccount(owner) ? {} : { user: owner }),
    datasets: [
      ...inputs.map((record) => ({
        ...record,
        hid: getHistoryItemNumber(record),
        content: getDatasetContent(view, record),
      })),
      ...converted.map((record) => ({ ...record, content: getDatasetContent(view, record), conversion: record.job })),
      ...outputs.map((record) => ({ ...record, hid: getHistoryItemNumber(record), content: undefined })),
    ],
    collections: [...collections].map((record) => ({ ...record, hid: getHistoryItemNumber(record) })),
  };
}

/** Returns the collection element ids in the parameters, by which a mapped-over job refers to its inputs. */
function elementIdsIn(value: JsonValue | undefined): string[] {
  if (typeof value !== 'object' || value === null) return [];
  if (!Array.isArray(value) && value.src === 'dce' && typeof value.id === 'string') return [value.id];
  return Object.values(value).flatMap(elementIdsIn);
}
