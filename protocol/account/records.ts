/** The user's things as the API reads them: what folding the entries gives. Only records whose creation has arrived. */

import { WRONG_CLOCK_MS } from '../runtime/cautious-clock.js';
import type { ViewChanges } from './changes.js';
import { type Content, mainFile } from './content.js';
import type { JsonObject } from './entry.js';
import type { Folded, NamedBlob } from './kind.js';
import type { CollectionRecord } from './kinds/collection.js';
import type { DatasetRecord } from './kinds/dataset.js';
import type { JobRecord } from './kinds/job.js';
import { KINDS, kindOf, type RecordKind, type Records } from './kinds.js';

export type { AccountRecord, KeyRecord, SessionRecord } from './kinds/account.js';
export { isVisitor } from './kinds/account.js';
export type { CollectionRecord } from './kinds/collection.js';
export type { DatasetRecord } from './kinds/dataset.js';
export type { GenomeBuildRecord } from './kinds/genome-build.js';
export type { HistoryRecord } from './kinds/history.js';
export type { InvocationInput, InvocationRecord, StepProgress } from './kinds/invocation.js';
export type { JobRecord } from './kinds/job.js';
export type { LibraryFolderRecord, LibraryRecord } from './kinds/library.js';
export type { PageRecord, PageRevisionRecord } from './kinds/page.js';
export type { RoleRecord } from './kinds/role.js';
export { SHOWN_KINDS, type Shown, type ShownKind } from './kinds/shown.js';
export type { ToolRequestRecord } from './kinds/tool-request.js';
export type { UploadRecord } from './kinds/upload.js';
export type { UserToolRecord } from './kinds/user-tool.js';
export type { VisualizationRecord, VisualizationRevisionRecord } from './kinds/visualization.js';
export type { WorkflowRecord, WorkflowVersionRecord } from './kinds/workflow.js';
export type { RecordKind, Records } from './kinds.js';

/** One account's folded state, in memory. Reads are synchronous and see every append that was begun on this node. */
export interface AccountView {
  readonly account: string;
  get<K extends RecordKind>(kind: K, id: string): Records[K] | undefined;
  /** In order of creation: by id, and revisions by their place in the log. */
  list<K extends RecordKind>(kind: K): Iterable<Records[K]>;
  /** Datasets and collections of one history, without order. The datasets are read when they are first asked for. */
  items(history: string): { datasets: DatasetRecord[]; collections: CollectionRecord[] };
  /** Their ids, without reading a record. `get` gives nothing for one whose creation has not arrived. */
  itemIds(history: string, kind: 'dataset' | 'collection'): string[];
  /** The largest `applied` of the history and everything in it: what the client's poll compares. 0 when unknown. */
  changedAt(history: string): number;
  /** The largest hid seen in that history + 1. */
  nextHid(history: string): number;
  /** Jobs without an outcome, in order of creation: without looking at those that have one. */
  openJobs(): JobRecord[];
  /** Ids of the jobs that have had `outcomeRivals`. Absent from a view that is made for one use. */
  jobsWithRivals?(): ReadonlySet<string>;
  /** Datasets that name this job, also where their creation has not arrived. */
  madeBy(job: string): string[];
  /** Bytes of everything that is not purged, each blob once; and every tag, sorted. */
  usage(): { bytes: number; tags: string[] };
  /** Histories in which two items have one number. */
  historiesWithCollisions(): Iterable<string>;
  /** Absent from a view that is made for one use. */
  readonly changes?: ViewChanges;
}

/**
 * What a dataset holds now: the outcome's word, or its own when it is a copy; undefined while a job is under way. Peek,
 * words and metadata are those of the datatype that it was given since.
 */
export function contentOf(view: AccountView, dataset: DatasetRecord): Content | undefined {
  const made = madeContent(view, dataset);
  const seen = dataset.inspected;
  if (made === undefined || seen === undefined || seen.extension !== dataset.extension) return made;
  if (mainFile(made)?.id !== seen.blob) return made;
  return {
    ...made,
    peek: seen.peek,
    blurb: seen.blurb,
    metadata: seen.metadata,
    ...(seen.validation ? { validation: seen.validation } : {}),
  };
}

/** The datatype's metadata: what the bytes say, and over it what users say. */
export function metadataOf(content: Content | undefined, record: Pick<DatasetRecord, 'metadata'>): JsonObject {
  const all: JsonObject = { ...content?.metadata, ...record.metadata };
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== ''));
}

function madeContent(view: AccountView, dataset: DatasetRecord): Content | undefined {
  const { content, job, output, made } = dataset;
  if (content) return withMoreFiles(content, dataset, made);
  if (job === undefined || output === undefined) return undefined;
  const outcome = view.get('job', job)?.outcome;
  const decided = outcome?.outputs[output];
  return decided && withMoreFiles(decided, dataset, outcome);
}

/** Those of another run than the content's are none of it: that run lost, or its content has not arrived. */
function withMoreFiles(
  content: Content,
  { moreFiles, moreFilesRank: rank }: DatasetRecord,
  by: { epoch: number; attempt: number } | undefined,
): Content {
  if (!moreFiles?.length || rank?.[0] !== by?.epoch || rank?.[1] !== by?.attempt) return content;
  return { ...content, files: [...content.files, ...moreFiles] };
}

/** Every blob that a record of the account needs now; one that several need comes several times. */
export function* blobsNeededBy(view: AccountView): Generator<NamedBlob, void, undefined> {
  const outcomeOf = (job: string) => view.get('job', job)?.outcome;
  for (const kind of Object.keys(KINDS) as RecordKind[]) {
    const needs = kindOf(kind)?.needs;
    if (needs) for (const record of view.list(kind)) yield* needs(record, outcomeOf);
  }
}

/** By what the directory knows an account: its API keys, and its identities. */
export function keyHashesOf(view: Pick<AccountView, 'list'>): { hash: string; revoked: boolean }[] {
  return [...view.list('key'), ...view.list('identity')];
}

export function isPurged(view: AccountView): boolean {
  return view.get('account', view.account)?.purged ?? false;
}

export function hidOf(item: { hid: number; settledHid?: number }): number {
  return item.settledHid ?? item.hid;
}

/**
 * When these were last changed, as people are shown it. A clock that runs ahead moves all later times of its account, and
 * nobody is shown a time to come.
 */
export function lastChange(...records: readonly Pick<Folded, 'writtenAt' | 'applied'>[]): number {
  return Math.max(...records.map(({ writtenAt, applied }) => Math.min(writtenAt, applied)));
}

/** The time of creation that is shown. Nothing was created after its last change, whatever a wrong clock wrote. */
export function creationTime({ createdAt, applied }: { createdAt: number; applied: number }): number {
  return applied > 0 && createdAt > applied + WRONG_CLOCK_MS ? applied : createdAt;
}
