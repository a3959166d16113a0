/**
 * Types for submitting and querying jobs. Job states use Galaxy's names. They are derived from the account log
 * (submitted, cancelled, outcome) and from the job's phase on this node (waiting for inputs, queued, running):
 *
 * new → waiting (inputs not ready) → queued → running → ok | error | deleted | failed | stopped
 *
 * A waiting job is paused if one of its inputs fails.
 */

import type { CopyControl } from '../../protocol/account/copy-control.js';
import type { FileHash, JobOutcome, LinkedFile, SampleSheet } from '../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../protocol/account/entry.js';
import type { LibraryUpload } from '../../protocol/account/kinds/job.js';
import type { AccountView, DatasetRecord, JobRecord } from '../../protocol/account/records.js';
import type { JobStateSource } from '../data/datasets/job-state.js';
import type { HistoryImportRequest } from '../data/model-store/import-job.js';
import type { ContentScan } from '../formats/datatypes/content-scan.js';
import type { RemoteFileRequest } from '../remote/download.js';
import type { MapOverEmptyListPosition } from '../toolbox/tool.js';

export interface JobQueueEstimate {
  /** The job's 1-based position in the queue. */
  position: number;
  /** Estimated time until the job starts, or undefined if there is no estimate. */
  waitMs: number | undefined;
}

/** A range of log text in UTF-16 code units, which is how Galaxy's client counts the text it has received. */
export interface JobConsoleTextRange {
  position: number;
  length: number;
}

/** The job operations that the API and the composition root use. */
export interface JobService extends JobStateSource {
  /** Submits the jobs of one request. Resolves once they are accepted (fsynced), with final job and dataset ids. */
  submit(
    account: string,
    submissions: JobSubmission[],
    implicit?: ImplicitCollection[],
    options?: JobSubmitOptions,
  ): Promise<SubmittedJob[]>;
  /** Submits an upload job. It has the same lifecycle as a tool job, but the node runs it itself. */
  submitFetch(account: string, fetch: UploadJobSubmission): Promise<SubmittedJob>;
  /** Submits the import of a history, and returns the job's id once it is fsynced. */
  submitImport(account: string, submission: HistoryImportSubmission): Promise<string>;
  /**
   * Starts downloads of deferred datasets that a workflow run reads, unless they exist. Downloads that failed before
   * `since` are repeated.
   */
  download?(account: string, wanted: DeferredContentRequest): Promise<void>;
  /** Fetches the intermediates that a workflow step reads while it is planned, or has them computed again. */
  provideIntermediates(account: string, request: IntermediateRequest, signal: AbortSignal): Promise<IntermediateSupply>;
  /**
   * Whether a finished job would run in the same way now, with the same programs, and may be reused. With `withoutFiles`,
   * its inputs may be deleted, and their files absent.
   */
  isCurrent?(view: AccountView, job: JobRecord, withoutFiles?: boolean): Promise<boolean>;
  cancel(account: string, job: string, reason?: string): Promise<void>;
  /** Cancels the running ones of these jobs, and then the others in the given order. */
  cancelAll(account: string, jobs: readonly string[], reason?: string): Promise<void>;
  /** Re-checks the inputs of a paused job. Has no effect on a job in another state. */
  resume?(account: string, job: string): Promise<void>;
  /** Returns the job's queue position and estimated wait, or undefined if the job is not queued on this node. */
  prospect?(job: string): JobQueueEstimate | undefined;
  /** Reads a running tool's stdout or stderr. Returns undefined unless this node runs the job or has offloaded it. */
  liveLog?(job: string, log: 'stdout' | 'stderr', range: JobConsoleTextRange): Promise<string | undefined>;
  counts(): { queued: number; running: number; slots: number };
  /** Sets the administrator's job lock: jobs are accepted, but only uploads start. A restart clears the lock. */
  lock(active: boolean): void;
  readonly isLocked: boolean;
  /** Spaces out the starts of tools for a moment, because submissions are backed up. */
  throttleStarts?(): void;
}

export interface DeferredContentRequest {
  history: string;
  datasets: readonly string[];
  since: number;
}

export interface IntermediateRequest {
  invocation: string;
  /** Those that are ordinary data are ignored. */
  datasets: readonly string[];
  /** A repeat that failed before this time is tried again. */
  since: number;
}

export type IntermediateSupply =
  /** For each intermediate, the dataset to read. Its files are on this node, even if it is purged. */
  | { is: 'here'; datasets: ReadonlyMap<string, DatasetRecord> }
  /** Ask again when this job has ended. */
  | { is: 'under way'; job: string }
  | { is: 'failed'; reason: string };

export interface JobSubmitOptions {
  /**
   * Whether the jobs wait for missing programs instead of being rejected. Set for workflows that another node accepted.
   */
  waitsForPrograms?: boolean | undefined;
  /** Id of a failed job whose outputs are replaced by those of this request's single job. */
  replaces?: string | undefined;
  /** The invocation of that job, which does not name it if a release up to 0.6.0 submitted it. */
  replacedIn?: string | undefined;
  /**
   * Predetermined job ids, one per submission. Jobs that are already in the account log are skipped, so repeating the
   * call completes a submission that a crash interrupted.
   */
  jobs?: readonly string[];
  /** Replaces the planning of the implicit collections from the submissions alone. */
  collections?: ImplicitCollectionPlanner | undefined;
  /** Extra entries to append to the account log together with the first job. */
  drafts?: readonly DraftLogEntry[];
  /** Ids of the credential groups to use instead of those that the user has selected. */
  credentials?: readonly string[] | undefined;
  /** Id of the request that submitted the jobs, for logging. */
  request?: string | undefined;
}

export interface JobSubmission
  extends Pick<JobRecord, 'outputChanges' | 'skipped' | 'references' | 'toolCode' | 'credentials' | 'useCached'> {
  tool: string;
  toolVersion: string;
  history: string;
  state: JsonObject;
  inputs: Record<string, { kind: 'dataset' | 'collection'; id: string }[]>;
  outputs: JobOutputDeclaration[];
  collections?: JobOutputCollectionDeclaration[];
  /** Tags to add to every output of the job. */
  tags?: string[];
  /** The job's outcome if it is known in advance (a skipped step or a job cache hit). The job is then not run. */
  known?: PrecomputedJobOutcome;
  /** Id of the earlier job whose outcome is reused. */
  copiedFrom?: string;
  /** Ids of the datasets from which a workflow read parameter values. */
  valuesFrom?: string[];
  /** Id of the failed job whose place the job takes. */
  replaces?: string;
  /** Which outputs are intermediates. */
  intermediates?: JobRecord['intermediates'];
  /** Id of the finished job that this one runs again (dispatch/recompute/). */
  repeats?: string;
  /** Id of the workflow run that submits the job. */
  invocation?: string;
  /** Whether the outputs are validated against their datatypes before the job finishes. */
  validates?: true;
}

/** A job outcome that is known without running the job. Outputs are keyed by output name. */
export type PrecomputedJobOutcome = Pick<JobOutcome, 'state' | 'outputs'> & Partial<JobOutcome>;

export interface JobOutputDeclaration {
  name: string;
  label: string;
  extension: string;
  hidden: boolean;
  genomeBuild?: string | undefined;
  /** The output's position in one of the job's output collections, if it is a collection element. */
  element?: { collection: string; identifiers: string[] } | undefined;
  /** The id of the input dataset at the same position, if the collection is structured like an input. */
  counterpart?: string | undefined;
  /** Tags for this output, in addition to the submission's tags. */
  tags?: string[];
  /** Datatype metadata that overrides the values detected from the content. */
  metadata?: JsonObject;
  /** The dataset of which this output is a conversion. */
  derivedFrom?: string;
  /** The dataset that this output of a repeat makes again. */
  recomputes?: string;
}

export interface JobOutputCollectionDeclaration {
  name: string;
  label: string;
  collectionType: string;
  hidden: boolean;
  /** Whether the collection's elements are unknown until the job finishes and its output files are discovered. */
  discovered: boolean;
  /** How many item numbers before the collection's own stay free for the elements of a collection operation. */
  reservedHids?: number | undefined;
  /** The columns of a sample sheet. A collection operation adds the rows when it finishes. */
  sheet?: SampleSheet | undefined;
  tags?: string[];
}

/** A collection created by mapping a tool over collections. It gathers the same output of every job. */
export interface ImplicitCollection {
  output: string;
  label: string;
  collectionType: string;
  hidden: boolean;
  /** Element identifiers for each submission, in order. Undefined where the job does not have this output. */
  identifiers: (string[] | undefined)[];
  emptyLists?: MapOverEmptyListPosition[];
  sheet?: SampleSheet | undefined;
  tags?: string[];
}

/** For a mapped-over job: output name → the implicit collection that contains the output. */
export type ImplicitCollectionsByOutput = ReadonlyMap<string, { id: string; hid: number }>;

export interface ImplicitCollectionPlan {
  drafts: DraftLogEntry[];
  hids: number;
  /** The parent collections of each job's outputs, in submission order. */
  around: ImplicitCollectionsByOutput[];
  /** Ids of the implicit collections, by output name. */
  ids: Record<string, string>;
}

/** Plans implicit collections that also have the outputs of jobs which exist already. */
export interface ImplicitCollectionPlanner {
  plan(hid: number, now: number): ImplicitCollectionPlan;
  /** See `resumeImplicitCollections`. */
  resume(): ImplicitCollectionPlan;
}

/** The source of an upload's content. URLs are downloaded by the upload job itself. */
export type UploadSource =
  | { kind: 'file'; path: string; scan?: ContentScan | undefined }
  | { kind: 'text'; text: string | Uint8Array }
  | ({ kind: 'url' } & RemoteFileRequest);

/** Target of an upload item whose dataset or datasets are only created when the job finishes. */
export interface DiscoveredUploadDatasetTarget {
  /** Name of the target collection. If omitted, the item becomes a dataset in the history. */
  collection?: string;
  /** Element identifiers from the outermost list inwards. Files extracted from an archive append their own. */
  identifiers: string[];
  /** Whether a failed item stays in its collection as a failed dataset. Otherwise the whole collection fails. */
  mayFail?: boolean;
}

/** Describes an uploaded archive whose files are extracted individually. */
export interface UploadArchiveExtractionOptions {
  /** `detect` is for an extra file: an archive is extracted into the dataset's folder, and another file is kept. */
  kind: 'archive' | 'bag' | 'detect';
  /** Whether to strip the top-level folder from paths if it contains all of the archive's files. */
  dropsRoot: boolean;
}

/** An extra file of a dataset. If `archive` is set, all files of the archive are extracted into the folder `path`. */
export interface UploadExtraFile<Source = UploadSource> {
  path: string;
  source: Source;
  /** How the file is converted if it contains text. By default it is stored unchanged. */
  text?: { posix: boolean; tabs: boolean } | undefined;
  archive?: UploadArchiveExtractionOptions | undefined;
}

export type { FileHash };

export interface UploadJobItem {
  name: string;
  /** The datatype extension, or `auto` to detect it from the content. */
  extension: string;
  genomeBuild: string;
  toPosixLines: boolean;
  spaceToTab: boolean;
  autoDecompress: boolean;
  /** User-supplied text for the dataset's info field. */
  info?: string | undefined;
  tags: string[];
  source: UploadSource;
  /** What the dataset records as its source, in place of the URL. */
  originUri?: string | undefined;
  /** Extra files of the dataset, such as the images of an HTML page. For a BagIt folder, the files of the bag. */
  extra?: UploadExtraFile[];
  /** Whether this is the generated index page of a composite dataset, which is stored unchanged. */
  isPage?: boolean | undefined;
  /** The name that the files of a composite dataset share, which tools read as `metadata.base_name`. */
  baseName?: string | undefined;
  /** The UUID that the user chose for the dataset. */
  uuid?: string | undefined;
  /** Whether a file name that the server suggests replaces `name`. */
  takesServerName?: boolean | undefined;
  /** If set, the file is linked instead of copied. Identifies the node on whose disk the file stays. */
  link?: Pick<LinkedFile, 'node' | 'nodeName'> | undefined;
  place?: DiscoveredUploadDatasetTarget | undefined;
  /** Target history, or library folder for a library upload. Defaults to the target of the whole upload. */
  history?: string | undefined;
  archive?: UploadArchiveExtractionOptions | undefined;
  /** Whether the content is only downloaded when it is first needed. */
  isDeferred?: boolean | undefined;
  /** PeerId of the node at which a file of an administrator's source was chosen. */
  sourceNode?: string | undefined;
  /** Whose deferred dataset it was, if that has no `sourceNode`. */
  sourceOwner?: { account: string; original?: string | undefined } | undefined;
  /** Whether the dataset is hidden from the user. */
  isHidden?: boolean | undefined;
  /** The name of the uploaded file, or else the dataset's original name. */
  createdFrom?: string | undefined;
  /** Expected checksums of the content as received. */
  hashes?: FileHash[] | undefined;
}

/** A collection that an upload creates immediately and populates when the job finishes. */
export interface UploadCollectionSpec {
  name: string;
  label: string;
  collectionType: string;
  tags: string[];
  sheet?: SampleSheet;
  /** The inner lists that get no item. `before` is the index of the upload's next item. */
  emptyLists?: MapOverEmptyListPosition[];
}

export interface UploadJobSubmission {
  history: string;
  tool: 'upload1' | '__DATA_FETCH__';
  items: UploadJobItem[];
  collections?: UploadCollectionSpec[];
  library?: LibraryUpload;
  /** Set if the upload fetches a deferred dataset. Without `access`, the roles come from this account's datasets. */
  deferredSource?: { derivedFrom: string; access?: string[]; control?: CopyControl };
  /** Id of the request that submitted the upload, for logging. */
  request?: string | undefined;
}

export interface HistoryImportSubmission extends HistoryImportRequest {
  /** Id of the request that submitted the import, for logging. */
  request?: string | undefined;
}

export interface SubmittedJob {
  job: string;
  /** Output name → dataset. */
  outputs: Record<string, string>;
  /** Output name → collection. */
  collections?: Record<string, string>;
  /** Output name → the implicit collection that gathers this output of all jobs in the request. */
  implicit?: Record<string, string>;
}

export type FileSource = Exclude<UploadSource, { kind: 'text' }>;

/** An upload item whose pasted text has been written to a file. */
export type SpooledUploadItem = Omit<UploadJobItem, 'source' | 'extra'> & {
  source: FileSource;
  extra?: UploadExtraFile<FileSource>[];
};
