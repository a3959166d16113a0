/**
 * Computes the current state of datasets and collections. None of it is stored: state, size and content are derived
 * from the job's outcome (or from the record, for a copy), so merging two logs cannot leave a state that contradicts
 * the content.
 */

import type { DatasetContent } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { DatasetTraits } from '../../../protocol/account/item-summary.js';
import {
  type AccountView,
  type CollectionRecord,
  type DatasetRecord,
  getDatasetContent,
  getHistoryItemNumber,
  getMergedMetadata,
  type JobRecord,
} from '../../../protocol/account/records.js';
import type { DataPlace } from '../../../protocol/risk/holding.js';
import type { CollectionPopulatedState } from '../collections/traversal.js';
import { findProducingJob } from '../provenance/lineage.js';
import { describeRecomputedDataset } from '../provenance/recomputed.js';
import { CACHED_RESULT_NOTE, describeReusedResult } from '../provenance/reused-result.js';
import { getCopyAccess, toClosedCopy } from '../sharing/copy-control.js';
import { withoutForeignSecrets } from '../sharing/foreign-copies.js';
import { getJobState, type InMemoryActiveJobState, isUploadJob, type JobState } from './job-state.js';
import type { LostSuffixes } from './lost-content.js';
import { getIndexProblem } from './stored-index.js';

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

/** Terminal dataset states, which only change through a user action. */
export const TERMINAL_DATASET_STATES: ReadonlySet<DatasetState> = new Set([
  'ok',
  'empty',
  'error',
  'failed_metadata',
  'deferred',
  'discarded',
]);

/** In-memory state of the jobs that this node is processing. */
export interface LiveJobStates {
  /** PeerId of this node. If undefined, all linked files are assumed to be on this node. */
  readonly node?: string | undefined;
  local(job: string): InMemoryActiveJobState | undefined;
  /** Returns the time of the job's last local state change in milliseconds, or 0 if there was none. */
  touchedAt(job: string): number;
  /** Whether no holder has the file. */
  isLost?(blob: string): boolean;
  /** Returns where a file is that no responding holder has, or undefined for any other file. */
  placeOf?(blob: string): DataPlace | undefined;
  /** Returns the lost files in the form that summaries use. The set is the same object until they change. */
  lostSuffixes?(): LostSuffixes;
  /** Subscribes to state changes of the account's jobs. The listener is held weakly, so the caller must retain it. */
  follow?(account: string, follower: LiveJobStateListener): void;
}

/** An empty `LiveJobStates`, for callers that do not need the state of unfinished jobs. */
export const NO_LIVE_JOB_STATES: LiveJobStates = { local: () => undefined, touchedAt: () => 0 };

export interface LiveJobStateListener {
  /** Called when `LiveJobStates.local` or `LiveJobStates.touchedAt` may have changed for the job. */
  jobMoved(job: string): void;
}

export interface ComputedDatasetState {
  kind: 'dataset';
  record: DatasetRecord;
  id: string;
  /** Galaxy's `dataset_id`, which copies share: the id of the first original. A withheld copy does not reveal it. */
  sharedId: string;
  hid: number;
  state: DatasetState;
  content: DatasetContent | undefined;
  extension: string;
  genomeBuild: string;
  size: number;
  info: string;
  /** Display name of the node that has the dataset's linked file, if that is not this node. */
  staysAt: string | undefined;
  /** Whether one of the dataset's non-empty files is lost. `state` ignores this, because the file can come back. */
  isLost?: boolean | undefined;
  /** Where one of its files is, if no holder that responds has it. */
  missingAt?: DataPlace | undefined;
  /** Set for a controlled copy that may not be read. `record` and `content` then have nothing of its files. */
  isClosed?: true | undefined;
  metadata: JsonObject;
  job: JobRecord | undefined;
  deleted: boolean;
  purged: boolean;
  visible: boolean;
  tags: readonly string[];
  updatedAt: number;
}

export interface ComputedCollectionState {
  kind: 'collection';
  record: CollectionRecord;
  id: string;
  hid: number;
  /** Number of datasets in each state, including those in nested collections. */
  states: Partial<Record<DatasetState, number>>;
  /** Number of jobs in each state, among the jobs that produce the collection. */
  jobs: Partial<Record<JobState, number>>;
  /** The first of those jobs. They all run the same tool. */
  job?: JobRecord | undefined;
  population: CollectionPopulatedState;
  state: DatasetState;
  extensions: string[];
  genomeBuilds: string[];
  elementsDeleted: number;
  deleted: boolean;
  visible: boolean;
  tags: readonly string[];
  updatedAt: number;
}

export type ComputedHistoryItemState = ComputedDatasetState | ComputedCollectionState;

export function getDatasetState(view: AccountView, dataset: DatasetRecord, activity: LiveJobStates): DatasetState {
  const content = getDatasetContent(view, dataset);
  if (content) return stateOfContent(content);
  const job = dataset.job === undefined ? undefined : view.get('job', dataset.job);
  if (job === undefined) return dataset.job === undefined ? 'empty' : 'new';
  return stateWithoutContent(getJobState(job, activity.local(job.id)));
}

function findMissingFile(content: ComputedDatasetState['content'], activity: LiveJobStates): DataPlace | undefined {
  const file = content?.files.find(({ blob, size }) => size > 0 && activity.placeOf?.(blob));
  return file && activity.placeOf?.(file.blob);
}

/** Returns the state by which a dataset is shown, counted and filtered. */
export function getShownState({ state, isLost }: Pick<ComputedDatasetState, 'state' | 'isLost'>): DatasetState {
  return isLost ? 'error' : state;
}

/** Returns the state of a summarised dataset, which has content or a finished job. */
export function getSummarisedDatasetState({ content, job }: DatasetTraits): DatasetState {
  return content ? stateOfContent(content) : stateWithoutContent(job?.state ?? 'new');
}

function stateOfContent({ state, deferred }: Pick<DatasetContent, 'state'> & { deferred?: unknown }): DatasetState {
  // The account log marks a zero-byte file as `empty`. Galaxy calls it `ok`, and its clients reject any other state.
  return deferred ? 'deferred' : state === 'empty' ? 'ok' : state;
}

/** Maps a job's state to the state of an output for which the job has reported no content. */
export function stateWithoutContent(state: JobState): DatasetState {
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
    // The job finished without reporting this output.
    case 'ok':
    case 'error':
    case 'failed':
      return 'error';
  }
}

const UNDECIDED = new Set(['auto', '_sniff_', '']);

/** Returns a dataset's own extension, or that of its content if the datatype was left to detection. */
export function resolveDatasetExtension(extension: string, content: { extension: string } | undefined): string {
  return UNDECIDED.has(extension) ? (content?.extension ?? extension) : extension;
}

export function getComputedDatasetState(
  view: AccountView,
  stored: DatasetRecord,
  activity: LiveJobStates,
): ComputedDatasetState {
  const access = getCopyAccess(view, stored);
  const record = withoutForeignSecrets(view, access === 'open' ? stored : toClosedCopy(view, stored, access));
  const content = getDatasetContent(view, record);
  const producer = record.isWithheld ? undefined : findProducingJob(view, record);
  const job = producer && view.get('job', producer.job);
  // A copy of a finished dataset may be shared without its original, so do not show the producing job's messages on the
  // copy.
  const reporting = record.copiedFrom !== undefined && record.content ? undefined : job;
  const linked = content?.linked;
  const isLocal = linked === undefined || activity.node === undefined || linked.node === activity.node;
  const staysAt = isLocal ? undefined : linked.nodeName;
  const extension = resolveDatasetExtension(record.extension, content);
  const info =
    record.info ?? (withLink(content, staysAt, infoOf(content, reporting)) || getWaitReason(reporting, activity));
  return {
    kind: 'dataset',
    record,
    id: record.id,
    hid: getHistoryItemNumber(record),
    sharedId: record.isWithheld ? record.id : (record.firstOriginal ?? record.copiedFrom ?? record.id),
    state: getDatasetState(view, record, activity),
    content,
    extension,
    genomeBuild: record.genomeBuild ?? '?',
    size: content?.size ?? 0,
    info: withNote(
      getIndexProblem({ record, content, extension }),
      withNote(describeRecomputedDataset(view, record), info),
    ),
    staysAt,
    isClosed: access === 'open' ? undefined : true,
    isLost: !record.purged && content?.files.some(({ blob, size }) => size > 0 && activity.isLost?.(blob)),
    missingAt: record.purged ? undefined : findMissingFile(content, activity),
    metadata: getMergedMetadata(content, record),
    job,
    deleted: record.purged || (record.deleted ?? false),
    purged: record.purged,
    visible: record.visible ?? true,
    tags: record.tags ?? [],
    updatedAt: Math.max(record.applied, job?.applied ?? 0, job ? activity.touchedAt(job.id) : 0),
  };
}

/** The edit form saves whatever its field showed, so the Info may have the note already. */
function withNote(note: string | undefined, info: string): string {
  return note === undefined || info.includes(note) ? info : `${note}\n${info}`.trimEnd();
}

function withLink(content: DatasetContent | undefined, staysAt: string | undefined, info: string): string {
  if (content?.linked === undefined) return info;
  const text =
    staysAt === undefined
      ? `Linked to ${content.linked.uri}. The file was not copied, so there is no other copy.`
      : `The data is only available at ${staysAt}, because the file there was linked instead of copied.`;
  return [text, info].filter(Boolean).join('\n');
}

export const IMPORT_NOTE_START = 'Too large to import in full:';

/** Returns a dataset's info text. A tool job's message applies to all outputs, but each uploaded file has its own. */
function infoOf(content: DatasetContent | undefined, job: JobRecord | undefined): string {
  if (content && job && isUploadJob(job)) return content.info;
  // An import's note is about one item, so the job's neither replaces nor hides the dataset's.
  if (content && [content.info, job?.outcome?.message].some((text) => text?.startsWith(IMPORT_NOTE_START)))
    return content.info;
  const info = getJobOutcomeMessage(job) || content?.info || '';
  const origin = job?.outcome?.reusedFrom;
  const note = origin ? describeReusedResult(origin) : job?.outcome && job.copiedFrom && CACHED_RESULT_NOTE;
  return note ? `${note}\n${info}`.trimEnd() : info;
}

/** Returns the reason why a job is blocked or paused, so that the user can resolve it; otherwise an empty string. */
function getWaitReason(job: JobRecord | undefined, activity: LiveJobStates): string {
  const local = job && activity.local(job.id);
  if (!job || local === undefined || job.outcome) return '';
  return local.notice ?? (getJobState(job, local) === 'paused' ? local.reason : '');
}

/** Number of trailing stderr lines shown with a failed dataset. The cause is usually in the last lines. */
const REASON_LINES = 5;
const REASON_CHARS = 500;

/** Returns a finished job's message for its datasets. For a failed job, this includes the end of the tool's stderr. */
export function getJobOutcomeMessage(job: JobRecord | undefined): string {
  const { state, message = '', stderr = '' } = job?.outcome ?? {};
  if (state !== 'error') return message;
  const lines = stderr.split('\n').filter((line) => line.trim() !== '' && !message.includes(line.trim()));
  const text = lines.slice(-REASON_LINES).join('\n').slice(-REASON_CHARS);
  return [message, text].filter(Boolean).join('\n');
}
