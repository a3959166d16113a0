/**
 * Which jobs can run at another node, and the records that go with one.
 *
 * What a command reads of its node cannot be seen in the wrapper: a template may look into any data table. So the home renders it
 * twice, once as it would itself and once from the records alone, and lends only when both are the same. A home that
 * lacks what the job needs cannot render it. The lender then checks the tool, and the digests of the job's reference data.
 */

import type { JsonValue } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  type CollectionRecord,
  contentOf,
  hidOf,
  isVisitor,
  type JobRecord,
} from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { LOAN_BYTES_MAX, LOAN_ITEMS_MAX, type LoanRecords, loanRecords } from '../../../protocol/calls/lending.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { collectionsIn, findPlace, placesIn } from '../../data/collections/places.js';
import { ownLengths } from '../../data/datasets/genome-builds.js';
import { isUpload } from '../../data/datasets/job-state.js';
import { jsonBytes } from '../../data/datasets/outcome-size.js';
import type { Capabilities } from '../../toolbox/capabilities.js';
import { onlyLines, readsTables } from '../../toolbox/data-tables/used-lines.js';
import { genomeBuildOf } from '../../toolbox/dataset-facts.js';
import { loaded } from '../../toolbox/loaded.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { toolDigest } from '../../toolbox/tool-digest.js';
import { operationOf } from '../collection-ops/operations.js';
import type { Destination } from '../destination.js';
import { prepareRun } from '../dispatch/prepared-run.js';
import { inputDatasets } from '../dispatch/readiness.js';
import type { Programs } from '../dispatch/run-place.js';
import type { RunSpec } from '../run-spec.js';
import { conversionsFor, isFetch } from '../submit/conversions.js';
import { type ToolContextDeps, toolContext } from '../submit/tool-context.js';
import { filesOfRecords, viewOfRecords } from './loan.js';

export interface LendableDeps {
  toolbox: Pick<Toolbox, 'tool' | 'outputPlan' | 'prepare' | 'evaluate' | 'ofUser' | 'conversions'> &
    Partial<Pick<Toolbox, 'expand'>>;
  tables: ToolContextDeps['tables'];
  blobs: Pick<BlobStore, 'path'>;
  programs?: Programs;
  capabilities?: Capabilities | undefined;
}

const NO_TABLES: LendableDeps['tables'] = { table: () => undefined };
const TOO_MANY = 'it has too many inputs or parameters to send';
const READS_NODE = "it reads this node's data tables, or a genome build of its owner's";

/** Both sides ask it of their own copy of the tool. A clause; undefined when jobs of the tool can be lent. */
export function whyNotTool(
  { toolbox }: Pick<LendableDeps, 'toolbox'>,
  id: string,
  version: string,
): string | undefined {
  if (isUpload({ tool: id })) return 'an upload runs where its bytes are';
  if (operationOf(id) !== undefined) return 'an operation on collections needs no slot';
  const tool = toolbox.tool(id, version);
  if (tool === undefined || tool.version !== version) return `${id} ${version} is not among the node's tools`;
  if (tool.confine !== undefined) return "a user's own tool runs at her home";
  if (tool.dataManager !== undefined) return 'a data manager fills the data tables of its own node';
  if ('entryPoints' in tool) return 'an interactive tool runs where its user is';
  return ['internal', 'operation', 'source', 'expression'].includes(tool.action)
    ? 'its tool is a part of the node'
    : undefined;
}

export const OTHER_TOOL = 'its release or its copy of the tool differs, and could give another result';

/** The digest of this node's copy of a job's tool, unless the job was accepted with other code. */
export function digestHere(
  { toolbox, capabilities }: Pick<LendableDeps, 'toolbox' | 'capabilities'>,
  job: Pick<JobRecord, 'tool' | 'toolVersion' | 'toolCode'>,
): string | undefined {
  const tool = toolbox.tool(job.tool, job.toolVersion);
  return tool && capabilities?.hasCode(tool, job.toolCode) !== false ? toolDigest(tool) : undefined;
}

/** Why the rules of its home keep a job there. */
export function whyNotDestination(destination: Destination | undefined): string | undefined {
  if (destination?.runner !== 'local') return 'it does not run on this machine';
  const isSetUp = destination.setUp !== undefined || Object.keys(destination.env).length > 0;
  return isSetUp || destination.gpus > 0 ? `environment ${destination.environment} is set up for it here` : undefined;
}

/** Why the parameters are not what this node's copy of the tool takes, with only the job's own table lines to choose from. */
export function whyNotParameters(deps: LendableDeps, view: AccountView, job: JobRecord): string | undefined {
  const tool = deps.toolbox.tool(job.tool, job.toolVersion);
  const context = toolContext(view, job.history, {
    blobs: deps.blobs,
    tables: onlyLines(deps.tables, job.references ?? [], 'emptied'),
  });
  const expansion = tool && deps.toolbox.expand?.(tool, job.params, context);
  if (expansion === undefined) return undefined;
  const [first] = Object.entries(expansion.errors);
  if (first !== undefined) return `its parameter ${first[0]} does not hold away from its home: ${first[1]}`;
  const [checked, ...more] = expansion.jobs;
  if (checked === undefined || more.length > 0) return 'its parameters are not those of one job';
  return holds(job.params, checked.state) ? undefined : 'its parameters are not those that its tool makes of them';
}

/**
 * Whether the state that will be rendered says all that the checked one says. Checking works out the case of a conditional anew,
 * and rendering believes it, so another number there would bring unchecked values into the command.
 */
function holds(rendered: JsonValue | undefined, checked: JsonValue): boolean {
  if (typeof checked !== 'object' || checked === null) return rendered === checked;
  if (typeof rendered !== 'object' || rendered === null) return false;
  if (Array.isArray(checked)) {
    const isAsLong = Array.isArray(rendered) && rendered.length === checked.length;
    return isAsLong && checked.every((one, index) => holds(rendered[index], one));
  }
  if (Array.isArray(rendered)) return false;
  return Object.entries(checked).every(([key, one]) => holds(rendered[key], one));
}

/** The records of a job whose inputs are here, or why it has to stay. `run`: what it would be given here. */
export async function pack(
  deps: LendableDeps,
  view: AccountView,
  job: JobRecord,
  run: Pick<RunSpec, 'cores' | 'memoryMb' | 'limits'>,
): Promise<{ records: LoanRecords } | { why: string }> {
  const why = whyNotTool(deps, job.tool, job.toolVersion);
  const packed = why === undefined ? packRecords(deps, view, job) : { why };
  if ('why' in packed) return packed;
  const { records } = packed;
  const render = async (seen: AccountView, tables: LendableDeps['tables']) => {
    const links = { path: () => Promise.reject(new Error('an input is linked')) };
    const asked = {
      job,
      view: seen,
      fetch: undefined,
      sharedHome: '/home',
      run: { ...run, attempt: 1, folder: '/job' },
    };
    return JSON.stringify((await prepareRun({ ...deps, tables, links }, asked)).spec.work);
  };
  try {
    const alone = viewOfRecords(view.account, records);
    const here = await render(view, deps.tables);
    if (here !== (await render(alone, NO_TABLES).catch(() => undefined))) return { why: READS_NODE };
    const unfit = whyNotParameters(deps, alone, job);
    return unfit === undefined ? { records } : { why: unfit };
  } catch (error) {
    return { why: `its command cannot be made: ${describeError(error)}` };
  }
}

/** As `pack`, for a job that this node cannot run. */
export function packUnchecked(
  deps: LendableDeps,
  view: AccountView,
  job: JobRecord,
): { records: LoanRecords } | { why: string } {
  const why = deps.toolbox.tool(job.tool, job.toolVersion) && whyNotTool(deps, job.tool, job.toolVersion);
  if (why !== undefined) return { why };
  const lengthsOf = ownLengths(view);
  const hasOwnBuild = inputDatasets(view, job).some(
    ({ dataset }) => dataset && lengthsOf(genomeBuildOf({ record: dataset, content: contentOf(view, dataset) })),
  );
  return hasOwnBuild ? { why: "an input has a genome build of its owner's" } : packRecords(deps, view, job);
}

/** Why a lender cannot be sure that the records alone give the command that the job was accepted with. */
export function whyNotUnchecked({ toolbox }: LendableDeps, job: LoanRecords['job']): string | undefined {
  const tool = toolbox.tool(job.tool, job.toolVersion);
  if (tool === undefined) return undefined;
  if (job.references === undefined && readsTables(tool)) return 'the job does not identify its reference data';
  return /\.(?:creating_job|history)\b/.test(loaded(tool).templateText ?? '')
    ? 'the tool reads where its inputs come from'
    : undefined;
}

function packRecords(
  deps: LendableDeps,
  view: AccountView,
  job: JobRecord,
): { records: LoanRecords } | { why: string } {
  const why = whyNotInputs(deps, view, job);
  if (why !== undefined) return { why };
  // The schema leaves out whatever the lender is not to learn.
  const records = loanRecords.safeParse(recordsOf(deps, view, job)).data;
  if (records === undefined || jsonBytes(records) > LOAN_BYTES_MAX) return { why: TOO_MANY };
  if (filesOfRecords(records).length > LOAN_ITEMS_MAX) return { why: TOO_MANY };
  return { records };
}

function whyNotInputs(deps: LendableDeps, view: AccountView, job: JobRecord): string | undefined {
  if (job.validates) return 'its outputs must be validated, which an older node would not do';
  const inputs = inputDatasets(view, job);
  if (inputs.length > LOAN_ITEMS_MAX) return TOO_MANY;
  if (inputs.some(({ dataset }) => dataset && contentOf(view, dataset)?.linked)) {
    return 'an input is a link to a file of this node';
  }
  return conversionsFor(deps, view, job).some(isFetch) ? 'an input is deferred' : undefined;
}

function recordsOf(deps: LendableDeps, view: AccountView, job: JobRecord): unknown {
  const inputs = inputDatasets(view, job).flatMap(({ dataset }) => dataset ?? []);
  // The second step of a conversion is known by what the first has made.
  const converted = conversionsFor(deps, view, job).flatMap((one) =>
    one.is === 'made' ? [one.dataset, ...(one.reads.record.id === one.source.record.id ? [] : [one.reads.record])] : [],
  );
  const outputs = Object.values(job.outputs).flatMap((id) => view.get('dataset', id) ?? []);
  const given = Object.values(job.inputs)
    .flat()
    .flatMap(({ kind, id }) => (kind === 'collection' ? (view.get('collection', id) ?? []) : []));
  const collections = new Set([
    ...given.flatMap((record) => [...collectionsIn(view, record)]),
    ...placesNamed(job.params).flatMap((place) => holderOf(view, place) ?? []),
  ]);
  const owner = view.get('account', view.account);
  return {
    job,
    ...(owner === undefined || isVisitor(owner) ? {} : { user: owner }),
    datasets: [
      ...inputs.map((record) => ({ ...record, hid: hidOf(record), content: contentOf(view, record) })),
      ...converted.map((record) => ({ ...record, content: contentOf(view, record), conversion: record.job })),
      ...outputs.map((record) => ({ ...record, hid: hidOf(record), content: undefined })),
    ],
    collections: [...collections].map((record) => ({ ...record, hid: hidOf(record) })),
  };
}

/** A job that is one of many over a collection names its input by the place that it has there. */
function placesNamed(value: JsonValue | undefined): string[] {
  if (typeof value !== 'object' || value === null) return [];
  if (!Array.isArray(value) && value.src === 'dce' && typeof value.id === 'string') return [value.id];
  return Object.values(value).flatMap(placesNamed);
}

function holderOf(view: AccountView, place: string): CollectionRecord | undefined {
  const outer = findPlace(view, place)?.outer;
  return outer && [...collectionsIn(view, outer)].find((one) => placesIn(view, one).some(({ id }) => id === place));
}
