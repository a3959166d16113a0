/** From what was asked for to log entries: the job and a dataset for each of its outputs. Pure, ids are handed in. */

import type { Draft, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { ENTRY_PAYLOAD_BYTES_MAX } from '../../../protocol/wire/limits.js';
import {
  creationDrafts,
  emptyList,
  innerCollectionId,
  levelDrafts,
  levelFrom,
  type Member,
} from '../../data/collections/collection-drafts.js';
import { isUpload } from '../../data/datasets/job-state.js';
import { jsonBytes, OUTCOME_BYTES_MAX } from '../../data/datasets/outcome-size.js';
import { uuidOf } from '../../formats/uuid.js';
import { jobErrors } from '../errors.js';
import type { FetchSubmission, ImplicitCollection, Submission, SubmittedCollection, SubmittedJob } from '../job.js';
import { FOUND_MAX, foundName } from '../outputs/found.js';
import { leastOutcomeBytes } from '../outputs/outcome.js';
import { nameTags } from './name-tags.js';

/** Jobs that go to the log in one batch: a request for no more is accepted whole or not at all. */
export const BATCH_JOBS = 200;
/** The same for a workflow's step, which goes on where it stopped: one batch holds up everybody else's requests. */
export const STEP_BATCH_JOBS = 50;
/** Files of one upload request. */
export const FETCH_ITEMS_MAX = FOUND_MAX;
/** What an outcome says of each of its outputs must fit into one entry: the others are told as what is found after a run. */
const FETCH_OUTPUTS_MAX = 100;
/** The same where it also says where they came from. */
const FAR_OUTPUTS_MAX = 25;
/** Room for ids and names beside the parameters. */
const PARAMS_BYTES_MAX = ENTRY_PAYLOAD_BYTES_MAX - 4 * 1024;

export interface Identity {
  job: string;
  /** The id of a dataset from its job and output name. */
  output(name: string): string;
}

export interface PlannedJob {
  submitted: SubmittedJob;
  drafts: Draft[];
  /** Numbers of the history that it takes. */
  hids: number;
}

/** Output names of a job that is one of many → the collection around what it makes. */
export type Around = ReadonlyMap<string, { id: string; hid: number }>;

/** Errors: `jobs/too-large`, `jobs/too-many-outputs` for the first one that would not fit into an entry, or could not end in one. */
export function checkSizes(submissions: readonly Submission[], first = 0): void {
  for (const [at, { state, inputs, outputs, collections, outputChanges, references }] of submissions.entries()) {
    const index = first + at;
    const names = [...outputs, ...(collections ?? [])].map(({ name }) => [name, '0123456789abcdef']);
    const bytes = jsonBytes({ state, inputs, names, outputChanges, references });
    if (bytes > PARAMS_BYTES_MAX) throw jobErrors('too-large', { index: index + 1, bytes, max: PARAMS_BYTES_MAX });
    if (leastOutcomeBytes(outputs) > OUTCOME_BYTES_MAX) {
      throw jobErrors('too-many-outputs', { index: index + 1, count: outputs.length });
    }
  }
}

export function planSubmission(
  submission: Submission,
  identity: Identity,
  hid: number,
  now: number,
  around: Around = new Map(),
): PlannedJob {
  const datasets = submission.outputs.map((output) => ({
    output: output.name,
    name: output.label,
    extension: output.extension,
    ...(output.genomeBuild === undefined ? {} : { genomeBuild: output.genomeBuild }),
    ...(output.hidden || around.has(output.name) ? { visible: false } : {}),
    ...tagged(submission.tags, output.tags),
  }));
  const job: JsonObject = {
    tool: submission.tool,
    toolVersion: submission.toolVersion,
    params: submission.state,
    inputs: submission.inputs,
    ...(submission.outputChanges && { outputChanges: submission.outputChanges as JsonObject }),
    ...(submission.toolCode && { toolCode: submission.toolCode }),
    ...(submission.references && { references: submission.references as JsonObject[] }),
    ...(submission.skipped && { skipped: true }),
    ...(submission.validates ? { validates: true } : {}),
    ...(submission.copiedFrom === undefined ? {} : { copiedFrom: submission.copiedFrom }),
  };
  const { history, collections = [] } = submission;
  const ids = new Map(collections.map(({ name }) => [name, identity.output(`collection/${name}`)]));
  if (ids.size > 0) job.outputCollections = Object.fromEntries(ids);
  // As in Galaxy, a job's collections are numbered after its datasets.
  const planned = plan(history, job, datasets, identity, hid, now);
  const place = { history, createdAt: now, job: identity.job };
  for (const [index, collection] of collections.entries()) {
    const outer = around.get(collection.name);
    const members = submission.outputs.flatMap(({ name, element }) =>
      element?.collection === collection.name
        ? [{ identifiers: element.identifiers, id: planned.submitted.outputs[name] ?? '', kind: 'dataset' as const }]
        : [],
    );
    const at = { ...place, id: ids.get(collection.name) ?? '', hid: outer?.hid ?? hid + datasets.length + index };
    planned.drafts.push(
      ...collectionDrafts({ ...collection, ...tagged(submission.tags, collection.tags) }, at, members, outer?.id),
    );
  }
  for (const { name, metadata } of submission.outputs) {
    const id = planned.submitted.outputs[name];
    if (metadata && id) planned.drafts.push({ type: 'dataset.updated', payload: { id, metadata } });
  }
  planned.hids += collections.length;
  if (ids.size > 0) planned.submitted.collections = Object.fromEntries(ids);
  return planned;
}

function tagged(...lists: (readonly string[] | undefined)[]): { tags?: string[] } {
  const tags = [...new Set(lists.flatMap((list) => list ?? []))];
  return tags.length > 0 ? { tags } : {};
}

type Place = { id: string; history: string; hid: number; createdAt: number; job?: string };

function collectionDrafts(
  collection: SubmittedCollection & { isImplicit?: boolean },
  place: Place,
  members: readonly Member[],
  parent: string | undefined,
): Draft[] {
  const { id, ...base } = place;
  const { collectionType } = collection;
  const created = creationDrafts({
    ...base,
    id,
    name: collection.label,
    collectionType,
    elements: [],
    ...(collection.isImplicit ? { implicit: true } : { output: collection.name }),
    ...(collection.hidden ? { visible: false } : {}),
    ...(parent === undefined ? {} : { parent }),
    ...(collection.discovered ? { discovered: true } : {}),
    ...tagged(collection.tags),
    ...(collection.sheet ? { sheet: collection.sheet } : {}),
  });
  const inside = collection.discovered ? [] : levelDrafts(id, levelFrom(members), { ...base, collectionType });
  return [...created, ...inside];
}

export interface ImplicitPlan {
  drafts: Draft[];
  hids: number;
  /** One for each job, in order. */
  around: Around[];
  /** Output name → collection. */
  ids: Record<string, string>;
}

/** The collections around the outputs of many jobs. `jobs`: who they are, in the order of the submissions. */
export function planImplicit(
  implicit: readonly ImplicitCollection[],
  submissions: readonly Submission[],
  jobs: readonly Identity[],
  hid: number,
  now: number,
): ImplicitPlan {
  const around = submissions.map(() => new Map<string, { id: string; hid: number }>());
  const ids: Record<string, string> = {};
  const drafts: Draft[] = [];
  const [first] = jobs;
  const history = submissions[0]?.history ?? '';
  const tags = nameTags(submissions.map((submission) => submission.tags));
  for (const [index, { output, label, collectionType, hidden, identifiers, sheet, tags: own }] of implicit.entries()) {
    const id = first?.output(`implicit/${output}`) ?? '';
    ids[output] = id;
    const place = { id, history, hid: hid + index, createdAt: now };
    const ofJobs = identifiers.map((names, number): Member[] => {
      const job = jobs[number];
      if (names === undefined || job === undefined) return [];
      const parent = names.slice(0, -1).reduce(innerCollectionId, id);
      around[number]?.set(output, { id: parent, hid: place.hid });
      const isCollection = submissions[number]?.collections?.some(({ name }) => name === output) ?? false;
      const member = isCollection ? job.output(`collection/${output}`) : job.output(output);
      return [{ identifiers: names, id: member, kind: isCollection ? 'collection' : 'dataset' }];
    });
    const empty = implicit[index]?.emptyLists ?? [];
    const members = [...ofJobs, []].flatMap((made, number) => [
      ...empty.filter(({ before }) => before === number).map(emptyList),
      ...made,
    ]);
    const collection = { name: output, label, collectionType, hidden, sheet, discovered: false, isImplicit: true };
    drafts.push(...collectionDrafts({ ...collection, ...tagged(tags, own) }, place, members, undefined));
  }
  return { drafts, hids: implicit.length, around, ids };
}

/** Without what was made before by a submission of which not everything has arrived: that keeps its number. */
export function notMadeYet(view: AccountView, drafts: readonly Draft[]): Draft[] {
  return drafts.filter(({ type, payload }) => {
    const kind = type === 'dataset.created' ? 'dataset' : type === 'collection.created' ? 'collection' : undefined;
    return kind === undefined || view.get(kind, String(payload.id)) === undefined;
  });
}

/** The collections around many jobs when the first of these is in the log already, and the collections with it. */
export function openedBefore(
  view: AccountView,
  implicit: readonly ImplicitCollection[],
  submissions: readonly Submission[],
  jobs: readonly Identity[],
): ImplicitPlan {
  const first = view.get('collection', jobs[0]?.output(`implicit/${implicit[0]?.output}`) ?? '');
  return { ...planImplicit(implicit, submissions, jobs, first?.hid ?? 1, 0), drafts: [], hids: 0 };
}

/** `node`: where the uploaded bytes are; only that node can run the job. */
export function planFetch(
  fetch: FetchSubmission,
  identity: Identity,
  hid: number,
  now: number,
  node: string,
): PlannedJob {
  const datasets = fetch.items.flatMap((item, index) => {
    if (item.place !== undefined) return [];
    const { name, extension, genomeBuild } = item;
    const own: JsonObject = {
      ...(item.history === undefined ? {} : { history: item.history }),
      ...(item.isHidden ? { visible: false } : {}),
    };
    return [{ output: fetchOutput(index), name, extension, genomeBuild, ...tagged(item.tags), ...own }];
  });
  const isFar = fetch.items.some(({ link, source, hashes }) => link || hashes || source.kind === 'url');
  const declaredMax = isFar ? FAR_OUTPUTS_MAX : FETCH_OUTPUTS_MAX;
  const { collections = [], history } = fetch;
  const job: JsonObject = {
    tool: fetch.tool,
    toolVersion: fetch.tool === 'upload1' ? '1.1.7' : '0.1.0',
    params: { upload_node: node, file_count: fetch.items.length, files: fetch.items.slice(0, 20).map(describeItem) },
    inputs: {},
  };
  const ids = new Map(collections.map(({ name }) => [name, identity.output(`collection/${name}`)]));
  if (ids.size > 0) job.outputCollections = Object.fromEntries(ids);
  const planned = plan(history, job, datasets.slice(0, declaredMax), identity, hid, now);
  for (const { output, ...fields } of datasets.slice(declaredMax)) {
    const id = identity.output(foundName(output));
    const place = { id, history, hid: hid + planned.hids, uuid: uuidOf(id), createdAt: now, job: identity.job };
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
    planned.drafts.push(...collectionDrafts({ ...collection, hidden: false, discovered: true }, at, [], undefined));
    planned.hids += 1;
  }
  if (ids.size > 0) planned.submitted.collections = Object.fromEntries(ids);
  return planned;
}

export function fetchOutput(index: number): string {
  return `output${index}`;
}

/** The node that holds the bytes of an upload; undefined for any other job. */
export function uploadNode(job: { tool: string; params: JsonObject }): string | undefined {
  if (!isUpload(job)) return undefined;
  const node = job.params.upload_node;
  return typeof node === 'string' ? node : undefined;
}

function plan(
  history: string,
  job: JsonObject,
  datasets: (JsonObject & { output: string })[],
  identity: Identity,
  hid: number,
  now: number,
): PlannedJob {
  const outputs: Record<string, string> = {};
  const drafts: Draft[] = [];
  for (const [index, fields] of datasets.entries()) {
    const id = identity.output(fields.output);
    outputs[fields.output] = id;
    const payload = { id, history, hid: hid + index, uuid: uuidOf(id), createdAt: now, job: identity.job };
    drafts.push({ type: 'dataset.created', payload: Object.assign(payload, fields) });
  }
  const payload = Object.assign({ id: identity.job, history, outputs, createdAt: now }, job);
  drafts.unshift({ type: 'job.submitted', payload });
  return { submitted: { job: identity.job, outputs: { ...outputs } }, drafts, hids: datasets.length };
}

function describeItem({ name, extension, genomeBuild, link, source }: FetchSubmission['items'][number]): JsonObject {
  const described = { name: name.slice(0, 255), ext: extension, dbkey: genomeBuild };
  return link && source.kind === 'url' ? { ...described, linked: source.url.slice(0, 4096) } : described;
}

/** The address of the file that such an output is to be a link to, which is known before the upload has ended. */
export function linkedBy(job: { tool: string; params: JsonObject }, output: string): string | undefined {
  const { files } = job.params;
  if (!isUpload(job) || !Array.isArray(files)) return undefined;
  const item = files.find((_, index) => fetchOutput(index) === output) as JsonObject | undefined;
  return typeof item?.linked === 'string' ? item.linked : undefined;
}
