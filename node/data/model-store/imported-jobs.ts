/**
 * Imports an archive's jobs, which record the tool and parameters behind each dataset. All are imported as finished,
 * whatever their state in the archive, so none is run automatically.
 */

import { createDraftEntry, type JobOutcome, type LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { getLongPayloadBytesMax } from '../../../protocol/log/long-entries.js';
import { parseEmbeddedJsonString } from '../../../protocol/runtime/input/json.js';
import { ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX } from '../../../protocol/wire/limits.js';
import { clipText, getJsonByteLength, shrinkOutcomeToFit } from '../datasets/outcome-size.js';
import { toOutcomeSoftware } from '../provenance/job-programs.js';
import { mapDataReferences, UNAVAILABLE_INPUT_REF } from '../provenance/job-references.js';
import type { ImportedCollectionElement, ImportedIdsByModelStoreKey } from './archive-ids.js';
import { DISCOVERED_OUTPUT_PREFIX, type ModelStoreJob } from './attributes.js';
import { ClippedFields } from './clipped-fields.js';

/** The space in a job's entry for ids and the tool id. */
const JOB_FIELDS_BYTES = 4 * 1024;
const IDENTIFIER = '|__identifier__';
const KEPT_STATES = ['ok', 'deleted', 'skipped'] as const;

export interface JobsImportedFromArchive {
  drafts: DraftLogEntry[];
  /** The producing job of each dataset or collection, by new id. A discovered dataset has no output name. */
  makers: Map<string, { job: string; output?: string }>;
}

type Lookup<T> = Pick<ReadonlyMap<string, T>, 'get'>;

/** Like `ImportedIdsByModelStoreKey`, but an id may be computed when it is looked up. */
export interface ImportedIdLookup {
  datasets: Lookup<string>;
  collections: Lookup<string>;
  inner?: Lookup<string> | undefined;
  elements?: Lookup<ImportedCollectionElement> | undefined;
}

type JobInput = LogEntryPayload<'job.submitted'>['inputs'][string][number];

export interface ArchiveJobImportContext {
  history: string;
  now: number;
  /** PeerId of this node. */
  node: string;
  nextId(): string;
  /** Whether the account log accepts long entries. Otherwise a job loses what does not fit into one entry. */
  acceptsLongEntries: boolean;
  /** Maps the archive's keys to new ids. */
  ids: ImportedIdsByModelStoreKey;
  /** New ids of the implicit collections, whose elements come from several jobs. */
  mapped?: ReadonlySet<string>;
  /** Preassigned job ids, by archive key. */
  decided?: { jobs: ReadonlyMap<string, string> };
  timeOf(text: string | null | undefined): number;
}

/** Builds the log entries for imported jobs. Calls for the same archive must share the map of producing jobs. */
export function buildImportedJobs(
  jobs: readonly ModelStoreJob[],
  context: ArchiveJobImportContext,
  producers: JobsImportedFromArchive['makers'] = new Map(),
): JobsImportedFromArchive {
  const imported: JobsImportedFromArchive = { drafts: [], makers: producers };
  const bytesMax = getLongPayloadBytesMax(context);
  for (const one of jobs) {
    if (!one.tool_id) continue;
    const id = context.decided?.jobs.get(String(one.encoded_id)) ?? context.nextId();
    const job = buildImportedJob(one, id, context, producers, bytesMax);
    imported.drafts.push(
      createDraftEntry('job.submitted', job.submitted),
      createDraftEntry('job.outcome', noteOmissions(one, job)),
    );
  }
  return imported;
}

const FIELD_NAMES = { outputs: 'outputs', outputCollections: 'outputs', params: 'parameters', inputs: 'inputs' };

/** Returns the job's outcome, whose Info names what the archive has and the job lacks. */
function noteOmissions(one: ModelStoreJob, { outcome, omitted }: ImportedJob): JobOutcome {
  const clipped = new ClippedFields();
  for (const field of omitted) clipped.add(FIELD_NAMES[field]);
  if (outcome.commandLine !== (one.command_line ?? '')) clipped.add('command line');
  if (outcome.stdout !== (one.tool_stdout ?? one.stdout ?? '')) clipped.add('standard output');
  if (outcome.stderr !== (one.tool_stderr ?? one.stderr ?? '')) clipped.add('standard error');
  return clipped.hasAny
    ? shrinkOutcomeToFit({ ...outcome, message: clipped.withNote('Info', outcome.message, 4096) })
    : outcome;
}

export interface ImportedJob {
  submitted: LogEntryPayload<'job.submitted'>;
  outcome: JobOutcome;
  /** The fields of `submitted` that are empty or incomplete, because they did not fit in the entry. */
  omitted: Set<'outputs' | 'outputCollections' | 'params' | 'inputs'>;
}

/** Builds the payloads of one job, and adds its outputs to `producers`. */
export function buildImportedJob(
  one: ModelStoreJob,
  id: string,
  context: Pick<ArchiveJobImportContext, 'history' | 'node' | 'mapped' | 'timeOf'> & { ids: ImportedIdLookup },
  producers: JobsImportedFromArchive['makers'] = new Map(),
  entryBytesMax = ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX,
): ImportedJob {
  const omitted: ImportedJob['omitted'] = new Set();
  const outputs: Record<string, string> = {};
  let left = entryBytesMax - JOB_FIELDS_BYTES;
  const reservedBytes = left / 2;
  for (const [output, [dataset]] of renamed(one.output_dataset_mapping, context.ids.datasets)) {
    if (dataset === undefined || producers.has(dataset)) continue;
    const bytes = getJsonByteLength({ [output]: dataset });
    const isDiscovered = output.startsWith(DISCOVERED_OUTPUT_PREFIX);
    if (isDiscovered || left - bytes < reservedBytes) {
      if (!isDiscovered) omitted.add('outputs');
      producers.set(dataset, { job: id });
      continue;
    }
    left -= bytes;
    outputs[output] = dataset;
    producers.set(dataset, { job: id, output });
  }
  /**
   * Returns the value, or an empty object if it does not fit in the entry, so that the rest of the job is still
   * imported.
   */
  const ifItFits = <T extends object>(field: 'outputCollections' | 'params' | 'inputs', value: T) => {
    const bytes = getJsonByteLength(value);
    if (bytes > left) omitted.add(field);
    else left -= bytes;
    return omitted.has(field) ? {} : value;
  };
  const lists = [
    ...renamed(one.output_dataset_collection_mapping, context.ids.collections),
    ...renamed(one.implicit_output_dataset_collection_mapping, context.ids.inner ?? new Map()),
  ].flatMap(([name, [list]]): [string, string][] =>
    list === undefined || context.mapped?.has(list) ? [] : [[name, list]],
  );
  for (const [output, list] of lists) producers.set(list, { job: id, output });
  const outputCollections = ifItFits('outputCollections', Object.fromEntries(lists));
  const { params, inputs } = stateOf(one, context.ids);
  const createdAt = context.timeOf(one.create_time);
  const endedAt = Math.max(createdAt, context.timeOf(one.update_time));
  const submitted = {
    id,
    tool: one.tool_id ?? '',
    toolVersion: one.tool_version ?? '',
    ...(one.galaxy_version ? { galaxyVersion: one.galaxy_version } : {}),
    history: context.history,
    outputs,
    ...(Object.keys(outputCollections).length > 0 ? { outputCollections } : {}),
    createdAt,
    params: ifItFits('params', params),
    inputs: ifItFits('inputs', Object.fromEntries(inputs)),
  };
  return { submitted, outcome: outcomeOf(one, { id, createdAt, endedAt, node: context.node }), omitted };
}

function outcomeOf(
  one: ModelStoreJob,
  { id, createdAt, endedAt, node }: { id: string; createdAt: number; endedAt: number; node: string },
): JobOutcome {
  const state = KEPT_STATES.find((known) => known === one.state) ?? 'error';
  const hadEnded = state !== 'error' || one.state === 'error';
  const outcome: JobOutcome = {
    id,
    epoch: 0,
    attempt: 1,
    state,
    executor: node,
    exitCode: one.exit_code ?? null,
    ...(state === 'error' && one.info ? { message: clipText(one.info, 4096) } : {}),
    ...(hadEnded ? {} : { message: 'The job had not finished when its history was exported.' }),
    commandLine: clipText(one.command_line ?? '', 16_384),
    stdout: clipText(one.tool_stdout ?? one.stdout ?? '', 8192),
    stderr: clipText(one.tool_stderr ?? one.stderr ?? '', 8192),
    ...(one.software && toOutcomeSoftware(one.software)),
    startedAt: createdAt,
    endedAt,
    outputs: {},
  };
  return shrinkOutcomeToFit(outcome);
}

/** Translates a job's name-to-keys mapping to new ids, dropping items that are not in the archive. */
function renamed(
  mapping: ModelStoreJob['input_dataset_mapping'],
  ids: Lookup<string>,
): [name: string, datasets: string[]][] {
  return Object.entries(mapping ?? {}).map(([name, list]) => [
    name.slice(0, 255),
    (list ?? []).flatMap((id) => ids.get(String(id)) ?? []),
  ]);
}

/**
 * Returns the job's parameters and inputs with the new ids. Inputs are derived from the parameters, because Galaxy's
 * mappings also list each dataset of a collection or multiple input, under names that are not parameters.
 */
function stateOf(job: ModelStoreJob, ids: ImportedIdLookup): { params: JsonObject; inputs: Map<string, JobInput[]> } {
  const values = decodedParams(job);
  const inputs = new Map<string, JobInput[]>();
  const listAt = (path: string) => {
    const list = inputs.get(path) ?? [];
    inputs.set(path, list);
    return list;
  };
  const own = Object.entries(values).filter(([name]) => !name.endsWith(IDENTIFIER));
  const params = mapDataReferences(Object.fromEntries(own), (reference, path) => {
    const list = listAt(path);
    const found = resolved(reference, ids) ?? mappedDataset(job, reference, path, ids);
    if (found === undefined) return UNAVAILABLE_INPUT_REF;
    const { kind, id } = found;
    list.push({ kind, id });
    const identifier = reference.element_identifier ?? found.identifier ?? values[path + IDENTIFIER];
    const src = kind === 'dataset' ? 'hda' : String(reference.src);
    return { src, id, ...(typeof identifier === 'string' && { element_identifier: identifier }) };
  });
  if (inputs.size > 0) return { params, inputs };
  for (const [kind, mapping] of [
    ['dataset', job.input_dataset_mapping],
    ['collection', job.input_dataset_collection_mapping],
  ] as const) {
    for (const [name, found] of renamed(mapping, ids[`${kind}s`]))
      listAt(name).push(...found.map((id) => ({ kind, id })));
  }
  return { params, inputs };
}

type Resolved = { kind: 'dataset' | 'collection'; id: string; identifier?: string } | undefined;

function resolved(reference: JsonObject, ids: ImportedIdLookup): Resolved {
  const named = reference.id ?? reference.uuid ?? reference.hid;
  if (typeof named !== 'string' && typeof named !== 'number') return undefined;
  const key = String(named);
  const among = (kind: 'dataset' | 'collection', known: ImportedIdLookup['inner']): Resolved => {
    const id = known?.get(key);
    return id === undefined ? undefined : { kind, id };
  };
  switch (reference.src ?? 'hda') {
    case 'hda':
      return among('dataset', ids.datasets);
    case 'hdca':
      return among('collection', ids.collections);
    case 'dce':
      // In archives from version 0.2.0, a `dce` reference has the nested collection's own id, and always an
      // `element_identifier`.
      return ids.elements?.get(key) ?? ('element_identifier' in reference ? among('collection', ids.inner) : undefined);
    default:
      return undefined;
  }
}

/**
 * Resolves an element through the job's dataset mapping. In the export of a copied history, jobs refer to elements of
 * the original collection, which is absent.
 */
function mappedDataset(job: ModelStoreJob, { src }: JsonObject, path: string, ids: ImportedIdLookup): Resolved {
  const mapping = job.input_dataset_mapping ?? {};
  if (src !== 'dce' || !Object.hasOwn(mapping, path) || Object.hasOwn(mapping, `${path}1`)) return undefined;
  return resolved({ id: mapping[path]?.[0] ?? null }, ids);
}

/**
 * Decodes a job's parameters. Version 0.2.0 JSON-encoded every value; Galaxy does not, so its "1.10" must stay a
 * string.
 */
function decodedParams({ params, galaxy_version: version }: ModelStoreJob): JsonObject {
  const plain = (params ?? {}) as JsonObject;
  if (version != null) return plain;
  const decoded = Object.entries(plain).map(([name, value]) => [
    name,
    typeof value === 'string' ? parseEmbeddedJsonString(value, 'A parameter of a job in the archive') : undefined,
  ]);
  return decoded.every(([, value]) => value !== undefined) ? Object.fromEntries(decoded) : plain;
}

/**
 * Converts a Galaxy 19.01 job to the input and output mappings of later versions. `outputName` looks up a dataset by
 * hid.
 */
export function upgradeLegacyJobMappings(
  job: ModelStoreJob,
  outputName: (key: string) => string | null | undefined,
): ModelStoreJob {
  if (job.output_dataset_mapping || !job.output_datasets) return job;
  const outputs = new Map<string, (string | number | null)[]>();
  for (const [index, key] of job.output_datasets.entries()) {
    const name = outputName(String(key));
    outputs.set(name && !outputs.has(name) ? name : `output${index}`, [key]);
  }
  const inputs = Object.entries(job.input_mapping ?? {}).map(([name, key]) => [name, [key]]);
  return {
    ...job,
    input_dataset_mapping: Object.fromEntries(inputs),
    output_dataset_mapping: Object.fromEntries(outputs),
  };
}
