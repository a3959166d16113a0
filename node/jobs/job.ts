/**
 * A job's life, as Galaxy names it. States are derived: from the log (submitted, cancelled, outcome) and from what this
 * node is doing with it (waiting for inputs, queued, running).
 *
 * new → waiting (inputs not ready) → queued → running → ok | error | deleted | failed | stopped
 *                                  ↘ paused (an input failed)
 */

import type { FileHash, JobOutcome, LinkedFile, SampleSheet } from '../../protocol/account/entries.js';
import type { Draft, JsonObject } from '../../protocol/account/entry.js';
import type { JobRecord } from '../../protocol/account/records.js';
import type { JobStateSource } from '../data/datasets/job-state.js';
import type { Remote } from '../remote/download.js';
import type { EmptyList } from '../toolbox/tool.js';

export interface Prospect {
  /** In the queue, counted from 1. */
  position: number;
  /** Undefined: nobody can say. */
  waitMs: number | undefined;
}

/** In UTF-16 units, as Galaxy's client counts what it has got already. */
export interface TextRange {
  position: number;
  length: number;
}

/** What the API and the composition root need of the job side. */
export interface JobService extends JobStateSource {
  /** Submits the jobs of one request; accepted (fsynced) when it resolves. `job` and dataset ids are final. */
  submit(
    account: string,
    submissions: Submission[],
    implicit?: ImplicitCollection[],
    options?: SubmitOptions,
  ): Promise<SubmittedJob[]>;
  /** An upload: the same life, run by the node itself. */
  submitFetch(account: string, fetch: FetchSubmission): Promise<SubmittedJob>;
  cancel(account: string, job: string, reason?: string): Promise<void>;
  /** Looks again at the inputs of a paused job. Does nothing to a job in another state. */
  resume?(account: string, job: string): Promise<void>;
  /** Undefined: it is not in this node's queue. */
  prospect?(job: string): Prospect | undefined;
  /** What a tool has written so far; undefined when it does not run here. */
  liveLog?(job: string, log: 'stdout' | 'stderr', range: TextRange): Promise<string | undefined>;
  counts(): { queued: number; running: number; slots: number };
  /** An administrator's word: jobs are accepted and do not start. Uploads do. Forgotten at the next start. */
  lock(active: boolean): void;
  readonly isLocked: boolean;
}

export interface SubmitOptions {
  /** The jobs belong to a workflow that another node accepted, so they wait for missing programs and are not refused. */
  waitsForPrograms?: boolean | undefined;
  /** A job that failed, whose outputs the one job of this request makes in its place. */
  replaces?: string | undefined;
  /**
   * Who the jobs are, one for each submission, when that follows from something else. Those that the log has already are
   * left as they are: submitting the same again completes what a crash cut short.
   */
  jobs?: readonly string[];
  /** What goes into the log with the first of them. */
  drafts?: readonly Draft[];
  /** The id of the request that asks for them, for the log. */
  request?: string | undefined;
}

export interface Submission extends Pick<JobRecord, 'outputChanges' | 'skipped' | 'references' | 'toolCode'> {
  tool: string;
  toolVersion: string;
  history: string;
  state: JsonObject;
  inputs: Record<string, { kind: 'dataset' | 'collection'; id: string }[]>;
  outputs: SubmittedOutput[];
  collections?: SubmittedCollection[];
  /** Everything that the job makes gets them. */
  tags?: string[];
  /** How it ends, when that is known: a step that is left out, or what was done before with the same inputs. It is not run. */
  known?: KnownEnd;
  /** The earlier job whose end that is. */
  copiedFrom?: string;
  /** Its outputs are checked against their datatypes before it ends. */
  validates?: true;
}

/** By output name, as an outcome says it. */
export type KnownEnd = Pick<JobOutcome, 'state' | 'outputs'> & Partial<JobOutcome>;

export interface SubmittedOutput {
  name: string;
  label: string;
  extension: string;
  hidden: boolean;
  genomeBuild?: string | undefined;
  /** The element of one of the job's collections that it is. */
  element?: { collection: string; identifiers: string[] } | undefined;
  /** Besides those of the submission. */
  tags?: string[];
  /** The datatype's metadata; stands above what the bytes will say. */
  metadata?: JsonObject;
}

export interface SubmittedCollection {
  name: string;
  label: string;
  collectionType: string;
  hidden: boolean;
  /** Its elements are known when the job has ended. */
  discovered: boolean;
  /** The columns of a sample sheet. An operation adds the rows when it ends. */
  sheet?: SampleSheet | undefined;
  tags?: string[];
}

/** What comes of running a tool over collections: the outputs of one name of all jobs. */
export interface ImplicitCollection {
  output: string;
  label: string;
  collectionType: string;
  hidden: boolean;
  /** One for each submission, in order; undefined where the job has no such output. */
  identifiers: (string[] | undefined)[];
  emptyLists?: EmptyList[];
  sheet?: SampleSheet | undefined;
  tags?: string[];
}

/** What a URL stands for is fetched by the job itself. */
export type UploadSource =
  | { kind: 'file'; path: string }
  | { kind: 'text'; text: string | Uint8Array }
  | ({ kind: 'url' } & Remote);

/** The place of an item that is no dataset from the start: it becomes one, or several, when the job has ended. */
export interface FetchPlace {
  /** By its name; none: a dataset of the history. */
  collection?: string;
  /** From the outermost list to its own; one that is unpacked adds to them. */
  identifiers: string[];
  /** When it fails it stays in its collection, as a dataset that says why; else the collection fails with it. */
  mayFail?: boolean;
}

/** An archive whose files are to be taken, each for itself. */
export interface FetchArchive {
  kind: 'archive' | 'bag';
  /** The one folder that everything is in is no name of its own. */
  dropsRoot: boolean;
}

/** One that belongs to a dataset. Of an archive each file in it is one, and `path` the folder that they go to. */
export interface ExtraFile<Source = UploadSource> {
  path: string;
  source: Source;
  archive?: FetchArchive | undefined;
}

export type { FileHash };

export interface FetchItem {
  name: string;
  /** `auto` sniffs. */
  extension: string;
  genomeBuild: string;
  toPosixLines: boolean;
  spaceToTab: boolean;
  autoDecompress: boolean;
  /** Its user's own words about it. */
  info?: string | undefined;
  tags: string[];
  source: UploadSource;
  /** Files that belong to it, as a page's pictures do; taken as they are. */
  extra?: ExtraFile[];
  /** Written by this node for a dataset that is the files beside it: taken as it is. */
  isPage?: boolean | undefined;
  /** Whether a file name that the server suggests replaces `name`. */
  takesServerName?: boolean | undefined;
  /** It is not copied: it stays in a folder of this node, which others know by this name. */
  link?: Pick<LinkedFile, 'node' | 'nodeName'> | undefined;
  place?: FetchPlace | undefined;
  /** Left out: that of the whole upload. In a library it is a folder. */
  history?: string | undefined;
  archive?: FetchArchive | undefined;
  /** Its bytes are left where they are until somebody needs them. */
  isDeferred?: boolean | undefined;
  /** No item that its user sees. */
  isHidden?: boolean | undefined;
  /** The name of the file that was sent, or else the dataset's first name. */
  createdFrom?: string | undefined;
  /** What its bytes must be, as they come. */
  hashes?: FileHash[] | undefined;
}

/** Made at once; what is in it is known when the job has ended. */
export interface FetchCollection {
  name: string;
  label: string;
  collectionType: string;
  tags: string[];
  sheet?: SampleSheet;
}

export interface FetchSubmission {
  history: string;
  tool: 'upload1' | '__DATA_FETCH__';
  items: FetchItem[];
  collections?: FetchCollection[];
  /** The id of the request that asks for it, for the log. */
  request?: string | undefined;
}

export interface SubmittedJob {
  job: string;
  /** Output name → dataset. */
  outputs: Record<string, string>;
  /** Output name → collection. */
  collections?: Record<string, string>;
  /** Output name → the collection that all jobs of the request make together. */
  implicit?: Record<string, string>;
}
