/** Yields the units of the jobs in some histories, with the builder of the archive importer. No job is left to run. */
import { createDraftEntry, type JobOutcome } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import {
  clipText,
  getJsonByteLength,
  JOB_OUTCOME_BYTES_MAX,
  shrinkOutcomeToFit,
} from '../../data/datasets/outcome-size.js';
import { mapArchiveKeysToIds } from '../../data/model-store/archive-ids.js';
import type { ModelStoreJob } from '../../data/model-store/attributes.js';
import { buildImportedJob, type ImportedIdLookup, type ImportedJob } from '../../data/model-store/imported-jobs.js';
import {
  findDataReferencePaths,
  mapDataReferences,
  UNAVAILABLE_INPUT_REF,
  withholdJobText,
} from '../../data/provenance/job-references.js';
import type { GalaxyImportContext, ImportFinding, ImportUnit } from '../context.js';
import type { HistoryGroup, JobCopy } from './history-group.js';
import { getElementCopyKey, HDA, HDCA, LDDA } from './history-outline.js';
import { isImportedJob } from './item-origins.js';
import { readElementResolver } from './job-elements.js';
import { describeJobEnd, describeJobMetrics, getJobStream, isFinishedJob } from './job-outcomes.js';
import { decodeJobParameters, LIBRARY_KEY_PREFIX, withoutUploadRequest } from './job-parameters.js';
import { type GalaxyJob, type NamedRow, readJobs } from './job-rows.js';
import { getNumber, getText, getTime, isRowNumber, listNumbers, splitIntoPages } from './row-values.js';

export const JOB_IMPORT_RULES = {
  'job-unfinished':
    'A job was not finished. It never runs here, and shows as failed until a later run finds its result. After the final run, its user must run it again.',
  'job-internal': 'A job that set metadata, imported or exported a history, or names no tool is left out.',
  'job-parameters-too-large':
    "A job's parameters exceed 60 KiB. The largest are marked as unavailable, so a rerun needs them entered again.",
  'job-input-unavailable':
    "A job's parameter names no existing item. It is marked as unavailable, and so is not rerun.",
  'job-clipped': "A job's command line, messages, metrics or list of inputs or outputs is too long, and is shortened.",
};

const JOBS_PER_UNIT = 200;
/** Leaves space in an outcome for the ids of two blobs. */
const OUTCOME_BYTES_MAX = JOB_OUTCOME_BYTES_MAX - 512;
const STREAMS = ['stdout', 'stderr'] as const;

/** Everything that the entries of one job depend on, apart from the history's items. */
interface PlacedJob {
  job: GalaxyJob;
  history: number;
  outputCollections: [name: string, id: string][];
  /** Set for a job of another user. */
  copy?: { id: string; mayReadInputs: boolean };
}

type Note = (rule: keyof typeof JOB_IMPORT_RULES, detail?: string) => void;

export async function* generateJobUnits(group: HistoryGroup): AsyncIterable<ImportUnit> {
  const { database } = group.context;
  const { outline, origins, key } = group.parts;
  const own = await database.select('job', { history_id: listNumbers(outline.histories, 'id') }, ['id', 'history_id']);
  const lists: [string, (Omit<JobCopy, 'id'> & { id?: string })[]][] = [
    ['jobs', own.map(({ id, history_id: history }) => ({ row: id, history: Number(history) }))],
    ['job-copies', [...group.jobCopies.values()]],
  ];
  const copiesIn = createCopyFinder(group);
  for (const [name, places] of lists) {
    for (const [number, page] of splitIntoPages(places, JOBS_PER_UNIT).entries()) {
      const rows = await database.snapshot(() => readJobs(database, [...new Set(page.map(({ row }) => row))]));
      const jobs = page.flatMap(({ row, history, id }): PlacedJob[] => {
        const job = rows.get(row);
        const copy = id !== undefined && { copy: { id, mayReadInputs: origins.mayReadInputs(row) } };
        return job ? [{ job, history, outputCollections: group.listOutputCollections(history, row), ...copy }] : [];
      });
      // A further copy in the history can be the input of another user's job.
      const items = name === 'jobs' ? 0 : outline.datasets.length + outline.collections.length;
      yield {
        key: `${key}/${name}/${number}`,
        source: [
          jobs,
          items,
          outline.elementCopies.size,
          jobs.some(({ job }) => !isFinishedJob(job.row)) && group.context.isFinal,
        ],
        build: (_view, report) => buildDrafts(group, jobs, copiesIn, report),
      };
    }
  }
}

/** Returns a function that maps the items of other users to their closest copies in a history, as in an archive. */
function createCopyFinder({ context: { idOf }, parts: { outline, origins } }: HistoryGroup) {
  const found = new Map<number, ImportedIdLookup>();
  const index = (history: number): ImportedIdLookup => {
    const isHere = (place: { history: number }) => place.history === history;
    const keysOf = (chain: { id: number }[]) => chain.slice(1).map(({ id }) => id);
    const copies = [...outline.elementCopies.values()].filter(({ table }) => table === HDA);
    const datasets = [...outline.datasets, ...copies].filter(isHere).map((place) => {
      const { id } = place.row;
      const keys = [id, ...keysOf(origins.datasetChain(id))];
      return ['id' in place ? String(place.id) : idOf(HDA, id), { keys }] as const;
    });
    const collections = outline.collections.filter(isHere).map(({ row: { id } }) => {
      const chain = keysOf(origins.collectionChain(id));
      return [
        idOf(HDCA, id),
        { encoded_id: id, copied_from_history_dataset_collection_association_id_chain: chain },
      ] as const;
    });
    const steps = mapArchiveKeysToIds(new Map(datasets), new Map(collections));
    for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
  };
  return (history: number) => {
    if (!found.has(history)) found.set(history, index(history));
    return found.get(history) as ImportedIdLookup;
  };
}

async function buildDrafts(
  group: HistoryGroup,
  jobs: readonly PlacedJob[],
  copiesIn: (history: number) => ImportedIdLookup,
  report: (finding: ImportFinding) => void,
): Promise<DraftLogEntry[]> {
  const { context } = group;
  const states = jobs.map((placed) => decodeState(context, placed));
  const elements = new Set<number>();
  for (const state of states) {
    mapDataReferences(state, ({ src, id }) => {
      if (src === 'dce' && isRowNumber(id)) elements.add(id);
      return null;
    });
  }
  const resolveElement = await readElementResolver(context.database, [...elements]);
  const drafts: DraftLogEntry[] = [];
  for (const [index, placed] of jobs.entries()) {
    const { job, history, copy } = placed;
    const noted = new Set<string>();
    const note: Note = (rule, detail) => {
      if (!noted.has(rule + detail)) report({ rule, table: 'job', row: job.row.id, ...(detail && { detail }) });
      noted.add(rule + detail);
    };
    if (!isImportedJob(job.row)) {
      note('job-internal', getText(job.row.tool_id));
      continue;
    }
    const items = copy ? copiesIn(history) : createOwnIdLookup(group, placed);
    const ids: ImportedIdLookup = {
      ...items,
      inner: { get: (id) => (placed.outputCollections.some(([, output]) => output === id) ? id : undefined) },
      elements: { get: (key) => resolveElement(Number(key), history, items) },
    };
    // The findings about a copied job are those of its original.
    const built = buildJob(context, placed, states[index] as JsonObject, ids, copy ? () => {} : note);
    const { submitted, outcome } = copy ? redact(built, copy.mayReadInputs) : await addStreams(context, job, built);
    // With the outcome first, no crash or partial replication shows a job that a node would then run.
    drafts.push(createDraftEntry('job.outcome', outcome), createDraftEntry('job.submitted', submitted));
  }
  return drafts;
}

function decodeState(context: GalaxyImportContext, { job, copy }: PlacedJob): JsonObject {
  const recorded = (['dce', 'hdca', 'ldda', 'hda'] as const).flatMap((src) =>
    job.inputs[src].map(([name, row]) => [name, { src, row }] as const),
  );
  const state = decodeJobParameters(context, job.parameters, new Map(recorded));
  if (isUploadJob({ tool: String(job.row.tool_id) })) return copy ? {} : withoutUploadRequest(state);
  if (job.conversions.length === 0) return state;
  // As with Galaxy's rerun, the input is the dataset that the user chose, which is converted again when needed.
  const sources = new Map<unknown, number>(job.conversions);
  return mapDataReferences(state, (one) =>
    one.src === 'hda' ? { ...one, id: sources.get(one.id) ?? one.id ?? null } : one,
  );
}

/** An item of another account keeps its id, which is checked whenever somebody uses it. */
function createOwnIdLookup({ context: { idOf }, parts }: HistoryGroup, { history }: PlacedJob): ImportedIdLookup {
  const isRow = (key: string) => /^[1-9]\d{0,14}$/.test(key);
  const findDataset = (key: string) => {
    const [table, row] = key.startsWith(LIBRARY_KEY_PREFIX)
      ? ([LDDA, key.slice(LIBRARY_KEY_PREFIX.length)] as const)
      : ([HDA, key] as const);
    const copy = parts.outline.elementCopies.get(getElementCopyKey(history, table, row));
    return copy?.id ?? (isRow(row) ? idOf(table, Number(row)) : undefined);
  };
  return {
    datasets: { get: findDataset },
    collections: { get: (key) => (isRow(key) ? idOf(HDCA, Number(key)) : undefined) },
  };
}

function buildJob(
  { idOf, node, now, isFinal }: GalaxyImportContext,
  { job, history, outputCollections, copy }: PlacedJob,
  state: JsonObject,
  ids: ImportedIdLookup,
  note: Note,
): Omit<ImportedJob, 'omitted'> {
  const { row } = job;
  const toMapping = (rows: readonly (NamedRow | [string, string])[]) =>
    Object.fromEntries(rows.map(([name, key]) => [name, [key]]));
  const attributes: ModelStoreJob = {
    tool_id: clipText(String(row.tool_id), 255),
    tool_version: clipText(getText(row.tool_version) ?? '', 255),
    // Even an empty version tells the builder that the parameters are decoded.
    galaxy_version: clipText(getText(row.galaxy_version) ?? '', 255),
    state: 'ok',
    exit_code: getNumber(row.exit_code),
    command_line: getText(row.command_line),
    tool_stdout: getJobStream(row, 'stdout'),
    tool_stderr: getJobStream(row, 'stderr'),
    create_time: String(getTime(row.create_time, row.update_time)),
    update_time: String(getTime(row.update_time)),
    input_dataset_mapping: toMapping(job.inputs.hda),
    input_dataset_collection_mapping: toMapping(job.inputs.hdca),
    output_dataset_mapping: toMapping(job.outputs),
    implicit_output_dataset_collection_mapping: toMapping(outputCollections),
  };
  const target = {
    history: idOf('history', history),
    node,
    ids,
    timeOf: (time?: string | null) => Math.min(now, Number(time)),
  };
  const { built, dropped } = fitParameters(state, (params) =>
    buildImportedJob({ ...attributes, params }, copy?.id ?? idOf('job', row.id), target),
  );
  const { submitted, omitted } = built;
  const onClipped = (what: string) => note('job-clipped', what);
  for (const field of omitted) onClipped(field);
  const names = clipText(dropped.join(', '), 255);
  if (dropped.length > 0) note('job-parameters-too-large', names);
  for (const path of listUnavailableInputs(submitted.params))
    if (!dropped.includes(path)) note('job-input-unavailable', clipText(path, 255));
  if (!isFinishedJob(row)) note('job-unfinished', getText(row.state));
  const whole: JobOutcome = {
    ...built.outcome,
    ...describeJobEnd(row, isFinal, onClipped),
    ...(!copy && describeJobMetrics(job.metrics, onClipped)),
    ...(job.programVersion && { toolVersion: clipText(job.programVersion, 1024) }),
  };
  if (dropped.length > 0) {
    const warning = `Some parameters were too large to import, and must be entered again for a rerun: ${names}.`;
    whole.message = clipText(`${warning}\n${whole.message ?? ''}`.trim(), 4096);
  }
  const outcome = shrinkOutcomeToFit(whole, OUTCOME_BYTES_MAX);
  if (outcome.commandLine !== (attributes.command_line ?? '')) onClipped('command line');
  if (outcome.matchedRules !== whole.matchedRules) onClipped('messages');
  const cached = copy ? undefined : getNumber(row.copied_from_job_id);
  return {
    submitted: {
      ...submitted,
      finalUpdateTime: built.outcome.endedAt,
      ...(cached && { copiedFrom: idOf('job', cached) }),
    },
    outcome,
  };
}

/**
 * Marks the largest parameters as unavailable until the job fits its entry. Without any parameters, as the builder
 * leaves such a job, a rerun would silently use the tool's defaults.
 */
function fitParameters(state: JsonObject, build: (params: JsonObject) => ImportedJob) {
  let built = build(state);
  const fits = () => !built.omitted.has('params') && !built.omitted.has('inputs');
  const dropped: string[] = [];
  if (fits()) return { built, dropped };
  const params = { ...state };
  const sizes = Object.entries(state).map(([name, value]) => ({ name, size: getJsonByteLength(value) }));
  for (const { name, size } of sizes.sort((a, b) => b.size - a.size)) {
    if (fits() || size <= getJsonByteLength(UNAVAILABLE_INPUT_REF)) break;
    params[name] = { src: 'hda', id: null };
    dropped.push(name);
    built = build(params);
  }
  return { built, dropped };
}

function listUnavailableInputs(params: JsonObject): Set<string> {
  return findDataReferencePaths(params, ({ id }) => id === UNAVAILABLE_INPUT_REF.id);
}

/** Stores the streams that are longer than the outcome holds. */
async function addStreams(
  { files }: GalaxyImportContext,
  { row }: GalaxyJob,
  { submitted, outcome }: Omit<ImportedJob, 'omitted'>,
) {
  const complete = { ...outcome };
  for (const stream of STREAMS) {
    const text = getJobStream(row, stream);
    if (text !== outcome[stream]) complete[`${stream}Blob`] = await files.storeText(text);
  }
  return { submitted, outcome: complete };
}

/** Removes from another user's job what a copy made here would lack. */
function redact({ submitted, outcome }: Omit<ImportedJob, 'omitted'>, mayReadInputs: boolean) {
  const showsConsole = mayReadInputs && !isUploadJob(submitted) && listUnavailableInputs(submitted.params).size === 0;
  const record = { ...submitted, outcome, applied: 0, writtenAt: 0, attempts: {}, cancelled: false };
  const shown = withholdJobText(record, showsConsole);
  return {
    submitted: { ...submitted, params: shown.params },
    outcome: { ...(shown.outcome as Omit<JobOutcome, 'id'>), id: outcome.id },
  };
}
