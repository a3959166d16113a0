/**
 * What can be said of a dataset now. Nothing of it is stored: state, size and content come from the outcome of its job
 * (or from itself, when it is a copy), so a merge of two logs can never leave a state that contradicts the content.
 */
import type { Content } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  type CollectionRecord,
  contentOf,
  type DatasetRecord,
  hidOf,
  type JobRecord,
  metadataOf,
} from '../../../protocol/account/records.js';
import { datasetsIn, jobsMaking, type Population, populationOf } from '../collections/places.js';
import { makerOf } from '../provenance/lineage.js';
import { isUpload, type JobState, jobState, type LocalJobState } from './job-state.js';

export const DATASET_STATES = [
  'new',
  'upload',
  'queued',
  'running',
  'ok',
  'empty',
  'error',
  'paused',
  'setting_metadata',
  'failed_metadata',
  'deferred',
  'discarded',
] as const;

export type DatasetState = (typeof DATASET_STATES)[number];

/** States after which a dataset changes no more by itself. */
export const SETTLED: ReadonlySet<DatasetState> = new Set([
  'ok',
  'empty',
  'error',
  'failed_metadata',
  'deferred',
  'discarded',
]);

/** What this node knows of the jobs it works on. */
export interface JobActivity {
  /** PeerId of this node; undefined: what is linked is taken to be here. */
  readonly node?: string | undefined;
  local(job: string): LocalJobState | undefined;
  /** When the local state last changed, milliseconds; 0 when it has not. */
  touchedAt(job: string): number;
  /** The follower is told of the account's jobs for as long as somebody else holds it. */
  follow?(account: string, follower: JobFollower): void;
}

/** For those who ask nothing about jobs under way. */
export const NO_ACTIVITY: JobActivity = { local: () => undefined, touchedAt: () => 0 };

export interface JobFollower {
  /** `local` or `touchedAt` may say something else of it than before. */
  jobMoved(job: string): void;
}

export interface DatasetFacts {
  kind: 'dataset';
  record: DatasetRecord;
  id: string;
  hid: number;
  state: DatasetState;
  content: Content | undefined;
  extension: string;
  genomeBuild: string;
  size: number;
  info: string;
  /** What people call the only node that has its data, when that is another. */
  staysAt: string | undefined;
  metadata: JsonObject;
  job: JobRecord | undefined;
  deleted: boolean;
  purged: boolean;
  visible: boolean;
  tags: readonly string[];
  updatedAt: number;
}

export interface CollectionFacts {
  kind: 'collection';
  record: CollectionRecord;
  id: string;
  hid: number;
  /** How many of the datasets in it, however deep, are in which state. */
  states: Partial<Record<DatasetState, number>>;
  /** How many of the jobs that make it are in which state. */
  jobs: Partial<Record<JobState, number>>;
  population: Population;
  state: DatasetState;
  extensions: string[];
  genomeBuilds: string[];
  elementsDeleted: number;
  deleted: boolean;
  visible: boolean;
  tags: readonly string[];
  updatedAt: number;
}

export type ItemFacts = DatasetFacts | CollectionFacts;

export function datasetState(view: AccountView, dataset: DatasetRecord, activity: JobActivity): DatasetState {
  const content = contentOf(view, dataset);
  // The log marks a file without bytes as `empty`. Galaxy calls it `ok`, and its clients refuse any other state.
  if (content) return content.deferred ? 'deferred' : content.state === 'empty' ? 'ok' : content.state;
  const job = dataset.job === undefined ? undefined : view.get('job', dataset.job);
  if (job === undefined) return dataset.job === undefined ? 'empty' : 'new';
  return stateWithoutContent(jobState(job, activity.local(job.id)));
}

/** The state of what a job is to make, and has said nothing of. */
function stateWithoutContent(state: JobState): DatasetState {
  switch (state) {
    case 'new':
    case 'waiting':
      return 'new';
    case 'queued':
    case 'running':
    case 'paused':
      return state;
    case 'deleted':
    case 'stopped':
    case 'skipped':
      return 'discarded';
    // The job has ended and said nothing of this output.
    case 'ok':
    case 'error':
    case 'failed':
      return 'error';
  }
}

const UNDECIDED = new Set(['auto', '_sniff_', '']);

export function datasetFacts(view: AccountView, record: DatasetRecord, activity: JobActivity): DatasetFacts {
  const content = contentOf(view, record);
  const maker = makerOf(view, record);
  const job = maker && view.get('job', maker.job);
  // A finished copy may be shared without its original, so it does not quote the job's messages.
  const reporting = record.copiedFrom !== undefined && record.content ? undefined : job;
  const linked = content?.linked;
  const isHere = linked === undefined || activity.node === undefined || linked.node === activity.node;
  const staysAt = isHere ? undefined : linked.nodeName;
  return {
    kind: 'dataset',
    record,
    id: record.id,
    hid: hidOf(record),
    state: datasetState(view, record, activity),
    content,
    extension: UNDECIDED.has(record.extension) ? (content?.extension ?? record.extension) : record.extension,
    genomeBuild: record.genomeBuild ?? '?',
    size: content?.size ?? 0,
    info: record.info ?? (withLink(content, staysAt, infoOf(content, reporting)) || whyWaiting(reporting, activity)),
    staysAt,
    metadata: metadataOf(content, record),
    job,
    deleted: record.purged || (record.deleted ?? false),
    purged: record.purged,
    visible: record.visible ?? true,
    tags: record.tags ?? [],
    updatedAt: Math.max(record.applied, job?.applied ?? 0, job ? activity.touchedAt(job.id) : 0),
  };
}

function withLink(content: Content | undefined, staysAt: string | undefined, info: string): string {
  if (content?.linked === undefined) return info;
  const words =
    staysAt === undefined
      ? `Linked to ${content.linked.uri}, not copied: there is no other copy.`
      : `The data stays at ${staysAt}: it is a file there that was linked, not copied.`;
  return [words, info].filter(Boolean).join('\n');
}

/** The word of a tool is for all that it made; of an upload each file has its own. */
function infoOf(content: Content | undefined, job: JobRecord | undefined): string {
  if (content && job && isUpload(job)) return content.info;
  return failureOf(job) || content?.info || '';
}

/** It goes on when something has been done, and that its user can only see to when she knows what it waits for. */
function whyWaiting(job: JobRecord | undefined, activity: JobActivity): string {
  const local = job && activity.local(job.id);
  if (!job || local === undefined || job.outcome) return '';
  return local.notice ?? (jobState(job, local) === 'paused' ? local.reason : '');
}

/** Lines of what a failed tool wrote that are shown beside its dataset, from the end: there the reason stands. */
const REASON_LINES = 5;
const REASON_CHARS = 500;

/** What a job's end says of its datasets: of a failure the tool's own last words too, not the exit code alone. */
export function failureOf(job: JobRecord | undefined): string {
  const { state, message = '', stderr = '' } = job?.outcome ?? {};
  if (state !== 'error') return message;
  const lines = stderr.split('\n').filter((line) => line.trim() !== '' && !message.includes(line.trim()));
  const words = lines.slice(-REASON_LINES).join('\n').slice(-REASON_CHARS);
  return [message, words].filter(Boolean).join('\n');
}

export function collectionFacts(view: AccountView, record: CollectionRecord, activity: JobActivity): CollectionFacts {
  const states: Partial<Record<DatasetState, number>> = {};
  const extensions = new Set<string>();
  const genomeBuilds = new Set<string>();
  let elementsDeleted = 0;
  let updatedAt = record.applied;
  for (const dataset of datasetsIn(view, record)) {
    const facts = datasetFacts(view, dataset, activity);
    states[facts.state] = (states[facts.state] ?? 0) + 1;
    extensions.add(facts.extension);
    genomeBuilds.add(facts.genomeBuild);
    if (facts.deleted) elementsDeleted += 1;
    updatedAt = Math.max(updatedAt, facts.updatedAt);
  }
  const jobStates: Partial<Record<JobState, number>> = {};
  for (const id of jobsMaking(view, record)) {
    const job = view.get('job', id);
    if (job === undefined) continue;
    const state = jobState(job, activity.local(id));
    jobStates[state] = (jobStates[state] ?? 0) + 1;
    updatedAt = Math.max(updatedAt, job.applied, activity.touchedAt(id));
  }
  const population = populationOf(view, record);
  return {
    kind: 'collection',
    record,
    id: record.id,
    hid: hidOf(record),
    states,
    jobs: jobStates,
    population,
    state: worst(population.is === 'ok' ? states : { ...states, ...stillWithout(jobStates) }),
    extensions: [...extensions].sort(),
    genomeBuilds: [...genomeBuilds].sort(),
    elementsDeleted,
    deleted: record.deleted ?? false,
    visible: record.visible ?? true,
    tags: record.tags ?? [],
    updatedAt,
  };
}

/** What the datasets will be in that nobody knows of yet. */
function stillWithout(jobs: Partial<Record<JobState, number>>): Partial<Record<DatasetState, number>> {
  return Object.fromEntries(
    (Object.keys(jobs) as JobState[]).filter((state) => state !== 'ok').map((state) => [stateWithoutContent(state), 1]),
  );
}

/** What a set of datasets is in together: what still moves first, then what failed. */
const RANK: readonly DatasetState[] = [
  'error',
  'failed_metadata',
  'paused',
  'running',
  'setting_metadata',
  'upload',
  'queued',
  'new',
  'discarded',
  'deferred',
];

function worst(states: Partial<Record<DatasetState, number>>): DatasetState {
  return RANK.find((state) => (states[state] ?? 0) > 0) ?? 'ok';
}

/** Every item of a history, with what can be said of it. */
export function historyItems(view: AccountView, history: string, activity: JobActivity): ItemFacts[] {
  const { datasets, collections } = view.items(history);
  return [
    ...datasets.map((record) => datasetFacts(view, record, activity)),
    ...collections.map((record) => collectionFacts(view, record, activity)),
  ];
}
