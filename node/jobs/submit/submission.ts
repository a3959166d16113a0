/**
 * Converts a submission to account log entries: the job, and a dataset for each output. The caller supplies the ids.
 */

import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { getIntermediateMarker } from '../../../protocol/account/intermediates.js';
import type { AccountView } from '../../../protocol/account/records.js';
import {
  ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX,
  LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX,
} from '../../../protocol/wire/limits.js';
import {
  buildElementTree,
  buildElementTreeDrafts,
  buildNewCollectionDrafts,
  type CollectionElementWithPath,
  createEmptyListElement,
  deriveNestedCollectionId,
} from '../../data/collections/collection-drafts.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import {
  getJsonByteLength,
  JOB_OUTCOME_BYTES_MAX,
  LONG_JOB_OUTCOME_BYTES_MAX,
} from '../../data/datasets/outcome-size.js';
import { deriveDatasetUuid } from '../../formats/uuid.js';
import { DISCOVERED_DATASETS_MAX } from '../../toolbox/outputs/discovery-limit.js';
import { GALAXY_VERSION } from '../../version.js';
import { jobErrors } from '../errors.js';
import type {
  ImplicitCollection,
  ImplicitCollectionPlan,
  ImplicitCollectionsByOutput,
  JobOutputCollectionDeclaration,
  JobSubmission,
  SubmittedJob,
  UploadJobSubmission,
} from '../job.js';
import { getDiscoveredDatasetIdSeed } from '../outputs/discovered-list.js';
import { computeSmallestJobOutcomeBytes } from '../outputs/outcome.js';
import { buildEmptyListParams } from '../rules/empty-lists.js';
import { getSharedNameTags } from '../rules/name-tags.js';

/** Number of jobs written to the account log per batch. A request up to this size is accepted atomically. */
export const JOBS_PER_SUBMIT_BATCH = 200;
/** Number of jobs per batch for a workflow step. Smaller, as a step can resume and each batch delays other requests. */
export const WORKFLOW_JOBS_PER_BATCH = 50;
/** Maximum number of files in one upload request. */
export const UPLOAD_ITEMS_MAX = DISCOVERED_DATASETS_MAX;
/**
 * Maximum number of uploaded files described in the outcome entry itself. The rest are recorded as discovered outputs.
 */
const FETCH_OUTPUTS_MAX = 100;
/** Reduced maximum number of files in the outcome entry, for uploads that also record a URL, link or checksums. */
const OUTPUTS_WITH_ORIGIN_MAX = 25;
/** The space in a job's log entry for ids and names. */
const JOB_FIELDS_BYTES = 4 * 1024;
/** Maximum size of a request's jobs that need long entries, with their outcomes. */
const LONG_JOBS_BYTES_MAX = 2 * LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX;

export interface JobAndOutputIds {
  job: string;
  /** Derives the id of one of the job's outputs from its name. */
  output(name: string): string;
}

export interface JobSubmissionLogDrafts {
  submitted: SubmittedJob;
  drafts: DraftLogEntry[];
  /** Number of history item numbers (hids) that the job uses. */
  hids: number;
}

/**
 * Checks that each job and its future outcome fit into the account log. `longBytes` is the size of the request's earlier
 * jobs that need long entries. Returns that size with these jobs.
 * @throws `jobs/too-large`, `jobs/too-many-outputs`, `jobs/request-too-large`
 */
export function assertJobsFitInLog(submissions: readonly JobSubmission[], first = 0, longBytes = 0): number {
  let total = longBytes;
  for (const [at, submission] of submissions.entries()) {
    const { state, inputs, outputs, collections, outputChanges, references, valuesFrom } = submission;
    const index = first + at + 1;
    const names = [...outputs, ...(collections ?? [])].map(({ name }) => [name, '0123456789abcdef']);
    const bytes = getJsonByteLength({ state, inputs, names, outputChanges, references, valuesFrom }) + JOB_FIELDS_BYTES;
    const outcomeBytes = computeSmallestJobOutcomeBytes(outputs);
    if (outcomeBytes > LONG_JOB_OUTCOME_BYTES_MAX)
      throw jobErrors('too-many-outputs', { index, count: outputs.length, max: LONG_JOB_OUTCOME_BYTES_MAX });
    if (bytes > LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX)
      throw jobErrors('too-large', { index, bytes, max: LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX });
    if (bytes > ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX || outcomeBytes > JOB_OUTCOME_BYTES_MAX)
      total += bytes + outcomeBytes;
    if (total > LONG_JOBS_BYTES_MAX) throw jobErrors('request-too-large', { count: index, max: LONG_JOBS_BYTES_MAX });
  }
  return total;
}

export function planSubmission(
  submission: JobSubmission,
  identity: JobAndOutputIds,
  hid: number,
  now: number,
  around: ImplicitCollectionsByOutput = new Map(),
): JobSubmissionLogDrafts {
  const { numbers, next } = numberOutputs(submission, hid, around);
  const datasets = submission.outputs.map((output) => ({
    output: output.name,
    hid: numbers.get(output) ?? hid,
    name: output.label,
    extension: output.extension,
    ...(output.genomeBuild === undefined ? {} : { genomeBuild: output.genomeBuild }),
    ...(output.derivedFrom === undefined ? {} : { derivedFrom: output.derivedFrom }),
    ...(output.recomputes === undefined ? {} : { recomputes: output.recomputes }),
    ...(output.hidden || around.has(output.name) ? { visible: false } : {}),
    ...tagged(submission.tags, output.tags),
    ...getIntermediateMarker(submission, output.name, output.element?.collection),
  }));
  const job: JsonObject = {
    tool: submission.tool,
    toolVersion: submission.toolVersion,
    params: submission.state,
    inputs: submission.inputs,
    ...(submission.outputChanges && { outputChanges: submission.outputChanges as JsonObject }),
    ...(submission.toolCode && { toolCode: submission.toolCode }),
    ...(submission.references && { references: submission.references as JsonObject[] }),
    ...(submission.credentials && { credentials: submission.credentials }),
    ...(submission.valuesFrom && { valuesFrom: submission.valuesFrom }),
    ...(submission.invocation && { invocation: submission.invocation }),
    ...(submission.replaces && { replaces: submission.replaces }),
    ...(submission.intermediates && { intermediates: submission.intermediates }),
    ...(submission.repeats && { repeats: submission.repeats }),
    ...(submission.useCached && { useCached: true }),
    ...(submission.skipped && { skipped: true }),
    ...(submission.validates ? { validates: true } : {}),
    ...(submission.copiedFrom === undefined ? {} : { copiedFrom: submission.copiedFrom }),
  };
  const { history, collections = [] } = submission;
  const ids = new Map(collections.map(({ name }) => [name, identity.output(`collection/${name}`)]));
  if (ids.size > 0) job.outputCollections = Object.fromEntries(ids);
  const planned = plan(history, job, datasets, identity, hid, now);
  const place = { history, createdAt: now, job: identity.job };
  for (const collection of collections) {
    const outer = around.get(collection.name);
    const members = submission.outputs.flatMap(({ name, element }) =>
      element?.collection === collection.name
        ? [{ identifiers: element.identifiers, id: planned.submitted.outputs[name] ?? '', kind: 'dataset' as const }]
        : [],
    );
    const at = { ...place, id: ids.get(collection.name) ?? '', hid: outer?.hid ?? numbers.get(collection) ?? hid };
    planned.drafts.push(
      ...collectionDrafts({ ...collection, ...tagged(submission.tags, collection.tags) }, at, members, outer?.id),
    );
  }
  for (const { name, metadata } of submission.outputs) {
    const id = planned.submitted.outputs[name];
    if (metadata && id) planned.drafts.push({ type: 'dataset.updated', payload: { id, metadata } });
  }
  // A new home may have only the first of these entries. It must not run the job, whose collection would then look
  // complete although it lacks elements.
  if (collections.some(({ discovered }) => !discovered)) planned.drafts.push(...planned.drafts.splice(0, 1));
  planned.hids = next - hid;
  if (ids.size > 0) planned.submitted.collections = Object.fromEntries(ids);
  return planned;
}

/**
 * Numbers a job's outputs as Galaxy does: each collection directly after its known elements, and then the plain
 * datasets. A collection inside an implicit collection gets no number of its own.
 */
function numberOutputs(
  { outputs, collections = [] }: JobSubmission,
  first: number,
  around: ImplicitCollectionsByOutput,
): { numbers: Map<object, number>; next: number } {
  const numbers = new Map<object, number>();
  let next = first;
  for (const collection of collections) {
    for (const output of outputs) if (output.element?.collection === collection.name) numbers.set(output, next++);
    if (around.has(collection.name)) continue;
    next += collection.reservedHids ?? 0;
    numbers.set(collection, next++);
  }
  for (const output of outputs) if (!numbers.has(output)) numbers.set(output, next++);
  return { numbers, next };
}

function tagged(...lists: (readonly string[] | undefined)[]): { tags?: string[] } {
  const tags = [...new Set(lists.flatMap((list) => list ?? []))];
  return tags.length > 0 ? { tags } : {};
}

type ItemPosition = { id: string; history: string; hid: number; createdAt: number; job?: string };

function collectionDrafts(
  collection: JobOutputCollectionDeclaration & { isImplicit?: boolean; elementHids?: number },
  place: ItemPosition,
  members: readonly CollectionElementWithPath[],
  parent: string | undefined,
): DraftLogEntry[] {
  const { id, ...base } = place;
  const { collectionType } = collection;
  const created = buildNewCollectionDrafts({
    ...base,
    id,
    name: collection.label,
    collectionType,
    elements: [],
    ...(collection.isImplicit ? { implicit: true } : { output: collection.name }),
    ...(collection.hidden ? { visible: false } : {}),
    ...(parent === undefined ? {} : { parent }),
    ...(collection.discovered ? { discovered: true } : {}),
    ...(collection.elementHids ? { elementHids: collection.elementHids } : {}),
    ...tagged(collection.tags),
    ...(collection.sheet ? { sheet: collection.sheet } : {}),
  });
  const inside = collection.discovered
    ? []
    : buildElementTreeDrafts(id, buildElementTree(members), { ...base, collectionType });
  return [...created, ...inside];
}

/** Plans the implicit collections of a mapped-over run. `jobs` has the job ids in submission order. */
export function planImplicitCollections(
  implicit: readonly ImplicitCollection[],
  submissions: readonly JobSubmission[],
  jobs: readonly JobAndOutputIds[],
  hid: number,
  now: number,
): ImplicitCollectionPlan {
  const around = submissions.map(() => new Map<string, { id: string; hid: number }>());
  const ids: Record<string, string> = {};
  const drafts: DraftLogEntry[] = [];
  const [first] = jobs;
  const history = submissions[0]?.history ?? '';
  const tags = getSharedNameTags(submissions.map((submission) => submission.tags));
  for (const [index, { output, label, collectionType, hidden, identifiers, sheet, tags: own }] of implicit.entries()) {
    const id = first?.output(`implicit/${output}`) ?? '';
    ids[output] = id;
    const place = { id, history, hid: hid + index, createdAt: now };
    const ofJobs = identifiers.map((names, number): CollectionElementWithPath[] => {
      const job = jobs[number];
      if (names === undefined || job === undefined) return [];
      const parent = names.slice(0, -1).reduce(deriveNestedCollectionId, id);
      around[number]?.set(output, { id: parent, hid: place.hid });
      const isCollection = submissions[number]?.collections?.some(({ name }) => name === output) ?? false;
      const member = isCollection ? job.output(`collection/${output}`) : job.output(output);
      return [{ identifiers: names, id: member, kind: isCollection ? 'collection' : 'dataset' }];
    });
    const empty = new Map<number, CollectionElementWithPath[]>();
    for (const list of implicit[index]?.emptyLists ?? []) {
      const element = createEmptyListElement(list);
      if (empty.get(list.before)?.push(element) === undefined) empty.set(list.before, [element]);
    }
    const members = [...ofJobs, []].flatMap((made, number) => [...(empty.get(number) ?? []), ...made]);
    const collection = { name: output, label, collectionType, hidden, sheet, discovered: false, isImplicit: true };
    drafts.push(...collectionDrafts({ ...collection, ...tagged(tags, own) }, place, members, undefined));
  }
  return { drafts, hids: implicit.length, around, ids };
}

/** Drops the drafts for items that a partly written submission has already created, so that they retain their hids. */
export function dropExistingItemDrafts(view: AccountView, drafts: readonly DraftLogEntry[]): DraftLogEntry[] {
  return drafts.filter(({ type, payload }) => {
    const kind = type === 'dataset.created' ? 'dataset' : type === 'collection.created' ? 'collection' : undefined;
    return kind === undefined || view.get(kind, String(payload.id)) === undefined;
  });
}

/** Rebuilds the plan of implicit collections that were already written with the first job. It has no new entries. */
export function resumeImplicitCollections(
  view: AccountView,
  implicit: readonly ImplicitCollection[],
  submissions: readonly JobSubmission[],
  jobs: readonly JobAndOutputIds[],
): ImplicitCollectionPlan {
  const first = view.get('collection', jobs[0]?.output(`implicit/${implicit[0]?.output}`) ?? '');
  return { ...planImplicitCollections(implicit, submissions, jobs, first?.hid ?? 1, 0), drafts: [], hids: 0 };
}

/** Plans the log entries of an upload job. `node` runs it, unless it is a transfer that moves (transfer-plan.ts). */
export function planUploadJob(
  fetch: UploadJobSubmission,
  identity: JobAndOutputIds,
  hid: number,
  now: number,
  node: string,
): JobSubmissionLogDrafts {
  const datasets = fetch.items.flatMap((item, index) => {
    if (item.place !== undefined) return [];
    const { name, extension, genomeBuild } = item;
    const own: JsonObject = {
      ...(item.history === undefined ? {} : { history: item.history }),
      ...(item.isHidden ? { visible: false } : {}),
      ...(item.uuid === undefined ? {} : { uuid: item.uuid }),
      ...fetch.deferredSource,
    };
    return [{ output: uploadOutputName(index), name, extension, genomeBuild, ...tagged(item.tags), ...own }];
  });
  const hasOrigin = fetch.items.some(({ link, source, hashes }) => link || hashes || source.kind === 'url');
  const declaredMax = hasOrigin ? OUTPUTS_WITH_ORIGIN_MAX : FETCH_OUTPUTS_MAX;
  const { collections = [], history } = fetch;
  const job: JsonObject = {
    tool: fetch.tool,
    toolVersion: fetch.tool === 'upload1' ? '1.1.7' : '0.1.0',
    params: {
      upload_node: node,
      file_count: fetch.items.length,
      files: fetch.items.slice(0, 20).map(describeItem),
      ...buildEmptyListParams(collections),
    },
    inputs: {},
    ...(fetch.library && { library: fetch.library as JsonObject }),
    ...(fetch.items.length === 1 &&
      fetch.items[0]?.source.kind === 'url' &&
      !fetch.deferredSource && { isDirect: true }),
  };
  const ids = new Map(collections.map(({ name }) => [name, identity.output(`collection/${name}`)]));
  if (ids.size > 0) job.outputCollections = Object.fromEntries(ids);
  const planned = plan(history, job, datasets.slice(0, declaredMax), identity, hid, now);
  for (const { output, ...fields } of datasets.slice(declaredMax)) {
    const id = identity.output(getDiscoveredDatasetIdSeed(output));
    const place = {
      id,
      history,
      hid: hid + planned.hids,
      uuid: deriveDatasetUuid(id),
      createdAt: now,
      job: identity.job,
    };
    planned.drafts.push({ type: 'dataset.created', payload: { ...place, ...fields } });
    planned.submitted.outputs[output] = id;
    planned.hids += 1;
  }
  for (const collection of collections) {
    const at = {
      id: ids.get(collection.name) ?? '',
      history,
      hid: hid + planned.hids,
      createdAt: now,
      job: identity.job,
    };
    // Reserve the elements' numbers, so that the outputs of later jobs cannot come before them.
    const elementHids = fetch.items.filter(
      ({ place, archive }) => place?.collection === collection.name && !archive,
    ).length;
    planned.drafts.push(
      ...collectionDrafts({ ...collection, hidden: false, discovered: true, elementHids }, at, [], undefined),
    );
    planned.hids += 1 + elementHids;
  }
  if (ids.size > 0) planned.submitted.collections = Object.fromEntries(ids);
  return planned;
}

export function uploadOutputName(index: number): string {
  return `output${index}`;
}

/** Returns the PeerId of the node that has an upload's files, or undefined if the job is not an upload. */
export function getUploadSourceNode(job: { tool: string; params: JsonObject }): string | undefined {
  if (!isUploadJob(job)) return undefined;
  const node = job.params.upload_node;
  return typeof node === 'string' ? node : undefined;
}

function plan(
  history: string,
  job: JsonObject,
  datasets: (JsonObject & { output: string })[],
  identity: JobAndOutputIds,
  hid: number,
  now: number,
): JobSubmissionLogDrafts {
  const outputs: Record<string, string> = {};
  const drafts: DraftLogEntry[] = [];
  for (const [index, fields] of datasets.entries()) {
    const id = identity.output(fields.output);
    outputs[fields.output] = id;
    const payload = { id, history, hid: hid + index, uuid: deriveDatasetUuid(id), createdAt: now, job: identity.job };
    drafts.push({ type: 'dataset.created', payload: Object.assign(payload, fields) });
  }
  const payload = Object.assign({ id: identity.job, history, outputs, createdAt: now }, job, {
    galaxyVersion: GALAXY_VERSION.major,
  });
  drafts.unshift({ type: 'job.submitted', payload });
  return { submitted: { job: identity.job, outputs: { ...outputs } }, drafts, hids: datasets.length };
}

function describeItem({
  name,
  extension,
  genomeBuild,
  link,
  source,
}: UploadJobSubmission['items'][number]): JsonObject {
  const described = { name: name.slice(0, 255), ext: extension, dbkey: genomeBuild };
  return link && source.kind === 'url' ? { ...described, linked: source.url.slice(0, 4096) } : described;
}

/** Returns the URI of the file that an upload's output links to. Available before the upload finishes. */
export function getUploadLinkUri(job: { tool: string; params: JsonObject }, output: string): string | undefined {
  const { files } = job.params;
  if (!isUploadJob(job) || !Array.isArray(files)) return undefined;
  const item = files.find((_, index) => uploadOutputName(index) === output) as JsonObject | undefined;
  return typeof item?.linked === 'string' ? item.linked : undefined;
}
