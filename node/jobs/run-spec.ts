/**
 * The specification of a job's run, and the messages that the node and its handler processes exchange about it as JSON
 * over IPC. A run is identified by (job, attempt); messages about other attempts are stale.
 *
 * An untrusted tool only declares `confine: 'sandbox'` (`Tool` and `RenderedJobCommand`, toolbox/tool.ts). The
 * toolbox's resolver chooses how to confine it on this node. If no confinement is available, the job is rejected at
 * submission and again at preparation. The runner receives the choice as `place`.
 */

import { z } from 'zod';
import { datatypeValidationResultSchema } from '../../protocol/account/content.js';
import type { JobOutcome } from '../../protocol/account/entries.js';
import {
  deferredDatasetUploadOptionsSchema,
  type LinkedFile,
  linkedFileSchema,
  uploadSourceAndHashesSchema,
} from '../../protocol/account/entries.js';
import type { JsonObject } from '../../protocol/account/entry.js';
import { matchedToolRulesSchema } from '../../protocol/account/kinds/job.js';
import type { SiteDatatype } from '../../protocol/account/kinds/site-datatypes.js';
import type { OfferedFileSource } from '../data/file-sources/file-sources.js';
import type { FileSizeAndMtime } from '../data/file-sources/linked-files.js';
import type { ContentScan } from '../formats/datatypes/content-scan.js';
import type { RemoteFileRequest } from '../remote/download.js';
import { type ContainerEngine, hasImageStore } from '../toolbox/requirements/requirement-engine.js';
import type { DatasetDiscoveryRule, RenderedJobCommand } from '../toolbox/tool.js';
import type { JobDestination } from './destination.js';
import type {
  DiscoveredUploadDatasetTarget,
  FileHash,
  UploadArchiveExtractionOptions,
  UploadCollectionSpec,
  UploadExtraFile,
} from './job.js';

export interface JobRunOutputSpec {
  name: string;
  /** Absolute path of the output file, inside the run's `outputs/`. */
  file: string;
  /** The datatype extension, or `auto` to detect it from the content. */
  extension: string;
  /** Path relative to `working/` at which the tool writes the output. The file is moved after the run. */
  fromWorkDir?: string;
  /** The dataset's name, which is also used to name the datasets discovered for this output. */
  label?: string;
  /** Metadata that overrides the values detected from the content. */
  metadata?: JsonObject;
  discover?: DatasetDiscoveryRule[];
  /** Whether to create the output's extra files folder before the tool runs. */
  precreateFolder?: boolean;
  /** Whether the output's extra files become this node's reference data instead of part of the dataset. */
  leavesFiles?: boolean;
}

/** An output collection whose elements are discovered after the run. */
export interface DiscoveredCollectionSpec {
  name: string;
  collectionType: string;
  discover: DatasetDiscoveryRule[];
}

/** A link to a local file, created before the tool runs. */
export interface JobInputFileLink {
  /** Absolute path of the link, inside the run's folder. */
  path: string;
  target: string;
  /** Size and modification time of a linked (not copied) input, used to detect changes while the tool reads it. */
  stays?: FileSizeAndMtime & { name: string };
}

/** One item of an upload run: a local file that the run only reads, or a file that it downloads. */
export interface UploadJobFileSpec {
  name: string;
  source: string;
  /** The scan of `source` from when it was written. */
  scan?: ContentScan | undefined;
  /** The remote file to download to `source` first. */
  remote?: RemoteFileRequest;
  /** What the dataset records as its source, in place of the URL. */
  originUri?: string | undefined;
  toPosixLines: boolean;
  spaceToTab: boolean;
  autoDecompress: boolean;
  /** User-supplied text for the dataset's info field. */
  info?: string;
  /** The dataset's extra files, each with its relative path and its local file. */
  extra?: (Omit<UploadExtraFile, 'source'> & { file: string; remote?: RemoteFileRequest })[];
  output: JobRunOutputSpec;
  /** Whether this is the generated index page of a composite dataset, which is stored unchanged. */
  isPage?: boolean;
  baseName?: string;
  /** Whether a file name that the server suggests replaces `name`. */
  takesServerName?: boolean;
  /** If set, the dataset links to the file named by `remote`, and nothing is copied. */
  link?: Pick<LinkedFile, 'node' | 'nodeName'>;
  /** Whether the download is postponed until the dataset is needed. */
  isDeferred?: boolean;
  sourceNode?: string;
  /** The name of the uploaded file, or else the dataset's original name. */
  createdFrom?: string;
  /** Target of an item that is not one of the job's declared outputs. */
  place?: DiscoveredUploadDatasetTarget;
  archive?: UploadArchiveExtractionOptions;
  hashes?: FileHash[];
  tags?: string[];
  genomeBuild?: string;
}

export type UploadCollectionNameAndType = Pick<UploadCollectionSpec, 'name' | 'collectionType' | 'emptyLists'>;

export type JobRunWorkload =
  | {
      kind: 'command';
      command: RenderedJobCommand;
      outputs: JobRunOutputSpec[];
      collections?: DiscoveredCollectionSpec[];
      /** Whether every output is validated against its datatype. */
      validates?: boolean;
      links?: JobInputFileLink[];
      /** Whether the links become copies if the job runs without a sandbox (isolation/input-copies.ts). */
      copiesInputs?: boolean;
      /** For a batch job, one input in each added storage folder. The job fails if its machine lacks one. */
      storageProbes?: string[];
      /** Absolute path of the HOME folder for tools that use a shared one. */
      sharedHome?: string;
      /** The administrator's shell code to run before the command. The job fails if this code fails. */
      setUp?: string;
      /** Whether the job gets the locale and the Python settings that wrappers expect. Bundled tools do not. */
      hasWrapperEnvironment?: boolean;
      /** The files that such a job reads. It runs in the C locale if one is a text that is not UTF-8. */
      textInputs?: string[];
      /** Programs that PATH has under another name, by the name that the wrapper calls. */
      renamedPrograms?: Record<string, string>;
      /** Environment variables set by the administrator. The tool's own variables override them. */
      environment?: Record<string, string>;
      /** Environment variables with the user's tool credentials. They are omitted from the saved run. */
      credentials?: Record<string, string>;
      /** The sandbox or container to run in. If omitted, the tool uses the programs installed on the machine. */
      place?: SandboxOrContainer;
      /**
       * File system isolation settings. Set for a local job without a sandbox or container, unless the node cannot
       * isolate jobs.
       */
      isolation?: JobIsolationSpec;
      /** Takes the place of `isolation` for a batch job. */
      batchIsolation?: BatchJobIsolationSpec;
    }
  | {
      kind: 'fetch';
      items: UploadJobFileSpec[];
      collections?: UploadCollectionNameAndType[];
      /** Set for a transfer. Its downloaded files are in a folder that outlasts the run (upload/kept-files.ts). */
      transfer?: { account: string };
    };

/** The sandbox or container in which a tool and its version command run. There is no fallback if it fails. */
export type SandboxOrContainer = SandboxSpec | ContainerSpec;

/**
 * Whether the tool is confined as untrusted. Its outputs are then untrusted too: they may exploit programs that read
 * them.
 */
export function isConfinedAsUntrusted(place: SandboxOrContainer | undefined): boolean {
  return place !== undefined && (place.kind === 'sandbox' || place.confined);
}

/** Whether the run uses a container engine that creates its own cgroups, as engines with an image store do. */
export function usesEngineCgroups(work: JobRunWorkload): boolean {
  return work.kind === 'command' && work.place?.kind === 'container' && hasImageStore(work.place.engine);
}

interface ReadOnlyMounts {
  /** Files and folders that are mounted read-only at their host paths, in addition to the run's folder. */
  reads: string[];
  /** The blobs among `reads`, if there are so many that they share one mount (isolation/staged-inputs.ts). */
  stagedBlobs?: string[] | undefined;
  /** The PATH on which bubblewrap or the engine is found. Defaults to the tool's, which its wrapper can set. */
  searchPath?: string | undefined;
}

/** A bubblewrap sandbox with read-only system programs and the run's folder, but no network or other processes. */
export interface SandboxSpec extends ReadOnlyMounts {
  kind: 'sandbox';
  /** Files that are mounted read-only at another path, by that path. */
  substitutes?: Record<string, string> | undefined;
}

export interface ContainerSpec extends ReadOnlyMounts {
  kind: 'container';
  engine: ContainerEngine;
  image: string;
  /** Whether the engine may fetch an image that it does not have. */
  pull: boolean;
  network: boolean;
  /** Whether the container engine limits cores, memory and processes. */
  limits: boolean;
  arguments?: readonly string[] | undefined;
  /**
   * Whether the tool is untrusted. The image is then read-only, and only the tool's part of the run folder is writable.
   */
  confined: boolean;
  /** Environment variables for the container engine's process. They are not passed into the container. */
  engineEnvironment: Record<string, string>;
}

/** The parts of the file system that an installed tool can access (see isolation/). */
export interface JobIsolationSpec extends JobIsolationPaths {
  bubblewrap: BubblewrapInfo;
}

/** Where a program may read a user's file to index it. With `refused`, the node's own indexers do the work. */
export type IndexingSandbox = JobIsolationSpec | 'unisolated' | 'refused';

export interface BatchJobIsolationSpec extends JobIsolationPaths {
  /** Whether the tool must not start on a machine where bubblewrap does not work. */
  isRequired: boolean;
  /** The node's own bubblewrap, in which it indexes the outputs. */
  bubblewrap?: BubblewrapInfo | undefined;
}

export interface JobIsolationPaths {
  rules: JobSandboxPathAccessRule[];
  /** The machine's folders that the job gets its own version of, whatever the rules say. */
  privateFolders?: string[] | undefined;
  /** The paths of the blobs that the job reads. */
  blobs: string[];
  /** The subset of `blobs` for which the job sees a copy with the usual file mode. */
  copied?: string[] | undefined;
}

export interface JobSandboxPathAccessRule {
  /** Absolute path to which the access rule applies. It need not exist. */
  path: string;
  access: 'hidden' | 'read' | 'write';
}

/** The path and supported features of a bubblewrap installation that works on this machine. */
export interface BubblewrapInfo {
  program: string;
  /** Whether `env` can start bubblewrap with signals ignored (requires coreutils 8.31). */
  ignoresSignals: boolean;
  disablesUserNamespaces: boolean;
  /** Set for a job that gets no network. */
  isOffline?: boolean;
}

/** Why jobs are not isolated. `cause` is a clause, and `remedy` a sentence. */
export interface JobIsolationProblem {
  cause: string;
  remedy: string;
}

export type JobIsolationSupport = BubblewrapInfo | JobIsolationProblem;

export interface JobRunSpec {
  job: string;
  attempt: number;
  /** Id of the request that created the job, for the handler's log. */
  request?: string | undefined;
  /** The job's owner, whose later runs may get this one's emptied folders. */
  account?: string | undefined;
  /** Absolute path of the run's folder, which is used by this attempt only. */
  folder: string;
  /** The run's path in the data folder, if `folder` is in the shared folder (see run-folder/shared-run.ts). */
  localPath?: string | undefined;
  work: JobRunWorkload;
  /** The sites' own datatypes, which a handler does not know by itself. */
  datatypes?: SiteDatatype[] | undefined;
  limits: JobRunResourceLimits;
  /** Number of cores announced to the tool. */
  cores: number;
  memoryMb: number;
  /** Number of local job slots that the run occupies. Defaults to 1. */
  slots?: number;
  /** Batch system settings. If omitted, the job runs on this machine. */
  batch?: {
    system: Exclude<JobDestination['runner'], 'local'>;
    gpus: number;
    arguments: string[];
    isBorrowed?: boolean | undefined;
  };
  /** Set for a run that has no sandbox of its own on this machine, such as an upload. */
  indexSandbox?: IndexingSandbox | undefined;
  /** How memory, core and process limits are enforced. If omitted, they are not enforced. */
  bounds?: ResourceLimitBackend;
  /** Whether a volunteer measures the run's memory and may pause it. Such a run ends when its handler does. */
  isOnVolunteer?: boolean | undefined;
  /** Details that the node needs for the job's outcome. Saved with the run so that they survive a node restart. */
  facts?: {
    commandLine: string;
    inputBlobs: Record<string, string>;
    inputBytes?: number | undefined;
    programs?: JobOutcome['programs'];
    digests?: JobOutcome['digests'];
    epoch: number;
    environment?: string | undefined;
  };
}

/** The mechanism that enforces resource limits on local runs, with its cgroup folders or program. */
export type ResourceLimitBackend =
  | { by: 'cgroup v2'; folder: string }
  | { by: 'cgroup v1'; memory: string; pids: string; cpu: string }
  | { by: 'prlimit'; program: string }
  | { by: 'none' };

export interface JobRunResourceLimits {
  /** Memory limit. Defaults to most of the machine's memory. */
  memoryMbMax?: number | undefined;
  /** Core limit. If omitted, the run shares all cores with the other jobs. */
  coresMax?: number | undefined;
  processesMax?: number | undefined;
  /** Maximum size of each output. */
  outputBytesMax?: number;
  /** Maximum run time, or null for no limit. */
  walltimeMs: number | null;
  /** Maximum size of stdout and of stderr. */
  logBytesMax: number;
  /** Delay between SIGTERM and SIGKILL. */
  killGraceMs: number;
  /** Maximum size of one uploaded file after decompression. */
  fetchBytesMax: number;
  /** Disk space that must stay free while uploads are unpacked. Defaults to 0. */
  minFreeBytes?: number;
  /** Non-public hosts from which URL uploads are allowed. */
  privateHosts?: readonly string[];
  /** The file sources that resolve `gxfiles://` URLs. */
  fileSources?: readonly OfferedFileSource[];
  /** The node's folder for the host keys of file sources. */
  fileSourceFolder?: string;
}

const jsonObject = z.custom<JsonObject>((value) => typeof value === 'object' && value !== null);

const runOutputResult = z.object({
  name: z.string(),
  /** Absolute path of the output, a regular file. Omitted if there is no content to store. */
  file: z.string().optional(),
  /** The manifest of an upload's `file`, if it was computed while the file was written. */
  hashed: z.object({ manifest: z.string(), stamp: z.string() }).optional(),
  /** Set instead of `file` for an upload that was linked rather than copied. */
  linked: linkedFileSchema.optional(),
  /** The source of an upload's content. */
  origin: uploadSourceAndHashesSchema.optional(),
  deferred: deferredDatasetUploadOptionsSchema.optional(),
  validation: datatypeValidationResultSchema.optional(),
  state: z.enum(['ok', 'empty', 'error', 'failed_metadata']),
  extension: z.string(),
  peek: z.string(),
  blurb: z.string(),
  metadata: jsonObject,
  info: z.string(),
  /** A dataset name provided by the tool. */
  label: z.string().optional(),
  genomeBuild: z.string().optional(),
  /** The file's name at its source. */
  createdFrom: z.string().optional(),
  /** The dataset's extra files, with their relative paths. */
  extra: z.array(z.object({ path: z.string(), file: z.string() })).optional(),
  metadataFiles: z.array(z.object({ name: z.string(), file: z.string() })).optional(),
});

const foundFile = runOutputResult.extend({
  file: z.string(),
  /** Identifies the discovered file, in the form `output/designation`. */
  key: z.string(),
  visible: z.boolean(),
  tags: z.array(z.string()).optional(),
});

const runLog = z.object({
  /** The beginning of the tool's stdout or stderr, as text. */
  head: z.string(),
  /** Path of the complete log, if it is longer than `head`. */
  file: z.string().optional(),
});

export const jobRunResultSchema = z.object({
  state: z.enum(['ok', 'error', 'stopped']),
  /** Whether the disk was full. The result is then discarded, and the job runs again once there is space. */
  noRoom: z.boolean().optional(),
  /** Free disk space needed for a retry, if known. */
  neededBytes: z.number().optional(),
  exitCode: z.number().int().nullable(),
  /** Why the tool's run failed. */
  failure: z.enum(['memory_limit_reached', 'walltime_reached', 'tool_detected_failure', 'unknown_error']).optional(),
  /** The job's id in the batch system. */
  externalId: z.string().max(100).optional(),
  message: z.string().optional(),
  matchedRules: matchedToolRulesSchema.optional(),
  stdout: runLog,
  stderr: runLog,
  startedAt: z.number().int(),
  endedAt: z.number().int(),
  outputs: z.array(runOutputResult),
  toolVersion: z.string().optional(),
  usage: z.object({ cpuSeconds: z.number().optional(), memoryPeakBytes: z.number().optional() }).optional(),
  /** Additional output datasets that were discovered among the tool's files after the run. */
  found: z.array(foundFile).optional(),
  /** Elements of discovered collections, by output. */
  elements: z.record(z.string(), z.array(z.object({ identifiers: z.array(z.string()), key: z.string() }))).optional(),
});

export type DiscoveredJobOutputFile = z.output<typeof foundFile>;
export type JobRunOutputResult = z.output<typeof runOutputResult>;
export type CapturedJobStdoutOrStderr = z.output<typeof runLog>;
export type JobRunResult = z.output<typeof jobRunResultSchema>;

/**
 * Messages from the node to a handler. `prepare` creates the run's folder without starting anything; a `run` with
 * `isPrepared` follows unless the start is aborted. `follow` reattaches to a run that another handler started.
 */
export type MessageToJobHandlerProcess =
  | { type: 'prepare'; spec: JobRunSpec }
  | { type: 'run' | 'follow'; spec: JobRunSpec; isPrepared?: boolean }
  | { type: 'cancel'; job: string; attempt: number }
  | { type: 'remove'; removal: number; folder: string }
  | { type: 'log-level'; level: string };

const run = { job: z.string(), attempt: z.number().int().positive() };

/** Schema of the messages from a handler to the node. */
export const messageFromJobHandlerSchema = z.discriminatedUnion('type', [
  z.object({ type: z.literal('ready') }),
  z.object({ type: z.literal('beat') }),
  z.object({ type: z.literal('removed'), removal: z.number().int(), isRemoved: z.boolean() }),
  z.object({ type: z.literal('started'), ...run, pid: z.number().int().nullable(), at: z.number().int() }),
  /** Reports why the batch system has not started the run yet. */
  z.object({ type: z.literal('queued'), ...run, text: z.string().max(1000) }),
  z.object({ type: z.literal('lost'), ...run, text: z.string().max(1000) }),
  /** Reports that the tool has exited and that storing its outputs is waiting for disk space. */
  z.object({ type: z.literal('waiting'), ...run }),
  /** Reports the run's current activity, for display to the user. */
  z.object({ type: z.literal('progress'), ...run, text: z.string().max(1000) }),
  z.object({ type: z.literal('finished'), ...run, result: jobRunResultSchema }),
]);

export type MessageFromJobHandlerProcess = z.output<typeof messageFromJobHandlerSchema>;

export interface JobRunCallbacks {
  started(at: number): void;
  /** Called when the run's outputs cannot be collected until disk space is freed. */
  waiting(): void;
  /** Reports the run's current activity, for display to the user. */
  progress?(text: string): void;
  /** Reports why the run has not started, as a clause. */
  queued?(why: string): void;
  finished(result: JobRunResult): void;
  /** Called when the run has ended without a result and all its processes are gone. */
  lost(reason: string): void;
}

/** Slot and handler statistics of a job executor. */
export interface JobExecutorStats {
  slotsTaken: number;
  handlers: Record<'starting' | 'serving' | 'late', number>;
  /** Number of handlers that exited or were killed since the node started. */
  replaced: number;
}

/** Runs jobs. Implemented by the pool of handler processes, and by fakes in tests. */
export interface JobExecutor {
  slots(): number;
  /** Returns the number of free slots, or 0 while no handler process has sent a recent heartbeat. */
  free(): number;
  /** Whether a run that needs no slot could start. If not implemented, such a run needs a free slot. */
  isReady?(): boolean;
  /** Returns statistics for metrics. Not implemented by executors without handler processes. */
  figures?(): JobExecutorStats;
  /** Returns the mechanism that enforces resource limits on runs. */
  bounds?(): ResourceLimitBackend['by'];
  /** Reports whether this machine can isolate runs. Undefined for an executor that starts no processes. */
  isolationSupport?(): JobIsolationSupport | undefined;
  /** Reattaches to a run from before the node restarted. If not implemented, runs stop when the node does. */
  follow?(spec: JobRunSpec, events: JobRunCallbacks): void;
  /**
   * Sets up a run, without starting any process, while its start is being fsynced. `run` may follow with the same
   * `work`.
   */
  prepare?(spec: JobRunSpec): void;
  /** Starts a run. Returns false, with nothing started, if no handler could accept it. */
  run(spec: JobRunSpec, events: JobRunCallbacks): boolean;
  cancel(job: string, attempt: number): void;
  /** Removes an ended run's folders in another process. Resolves with false if the caller must remove them. */
  remove?(folder: string): Promise<boolean>;
  /** Registers a listener that is called when slots may have become free. */
  onFree(listener: () => void): () => void;
}

/** Returns the paths of the standard files and subfolders in a run's folder. */
export function getJobRunFolderPaths(folder: string) {
  return {
    working: `${folder}/working`,
    outputs: `${folder}/outputs`,
    /** Folder for discovered datasets, inside `outputs`. */
    found: `${folder}/outputs/found`,
    temporary: `${folder}/tmp`,
    home: `${folder}/home`,
    inputs: `${folder}/inputs`,
    /** Folder with `python` and the renamed programs, which is added to PATH if that lacks one of them. */
    commands: `${folder}/commands`,
    script: `${folder}/tool_script.sh`,
    /** Entry script that the sandbox or container starts. It sets the environment and runs the tool script. */
    entry: `${folder}/entry.sh`,
    environment: `${folder}/environment.sh`,
    setUp: `${folder}/set_up.sh`,
    /** Marker file that the entry script creates when the tool's own run time begins. */
    entered: `${folder}/tmp/.entered`,
    /** Marker file that is created if the `setUp` script fails. */
    setUpFailed: `${folder}/tmp/.set_up_failed`,
    /** Marker file that tells the run's shell that an input is not UTF-8. */
    byteLocale: `${folder}/tmp/.byte_locale`,
    /** Lists the exit codes and names of the programs that were missing or have crashed. */
    programFaults: `${folder}/tmp/.program_faults`,
    /** What the first process of an engine's container has measured. */
    containerUsage: `${folder}/tmp/.usage`,
    /** Marker file that is created if the job's machine lacks a storage folder. */
    storageMissing: `${folder}/tmp/.storage_missing`,
    /**
     * Log in which an isolated run's shell reports a signal that killed the tool, since bubblewrap does not pass it on.
     */
    shellLog: `${folder}/shell.log`,
    stdout: `${folder}/stdout`,
    stderr: `${folder}/stderr`,
  };
}

/** The folder beside the runs that holds their certificate authorities. */
export const JOB_AUTHORITIES_FOLDER = 'authorities';

/** The folder beside the runs' that has the copies of the system's settings, which their sandboxes show. */
export const JOB_SETTINGS_FOLDER = 'settings';

/** Environment variable set in every process of a run, used to find processes that left the run's process group. */
export const JOB_PROCESS_MARKER_ENV_VARIABLE = 'GALAXY_JOB_FOLDER';
