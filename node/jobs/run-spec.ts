/**
 * What a run of a job is made of, and what the node and its handler processes say to each other about it. Plain data:
 * it crosses an IPC channel as JSON. A run is named by (job, attempt); a word about any other attempt is stale.
 *
 * A tool whose author the node does not trust says `confine: 'sandbox'` (`Tool` and `PreparedCommand`, toolbox/tool.ts).
 * That is all it says: the toolbox's resolver decides what confines it here, and without anything it is refused when it
 * is submitted, and again when it is prepared. The runner sees the decision as `place`.
 */

import { z } from 'zod';
import { validation } from '../../protocol/account/content.js';
import type { JobOutcome } from '../../protocol/account/entries.js';
import { deferral, type LinkedFile, linkedFile, origin } from '../../protocol/account/entries.js';
import type { JsonObject } from '../../protocol/account/entry.js';
import type { FileSource } from '../data/file-sources/file-sources.js';
import type { Stamp } from '../data/file-sources/linked-files.js';
import type { Remote } from '../remote/download.js';
import type { Engine } from '../toolbox/requirements/requirement-engine.js';
import type { DiscoverRule, PreparedCommand } from '../toolbox/tool.js';
import type { Destination } from './destination.js';
import type { FetchArchive, FetchCollection, FetchPlace, FileHash } from './job.js';

export interface RunOutput {
  name: string;
  /** Absolute, inside the run's `outputs/`. */
  file: string;
  /** An extension, or `auto`: decided from the bytes. */
  extension: string;
  /** Relative to `working/`: the tool writes there and the file is moved afterwards. */
  fromWorkDir?: string;
  /** What the dataset is called: what is found for it is named after it. */
  label?: string;
  /** Stands above what the bytes say. */
  metadata?: JsonObject;
  discover?: DiscoverRule[];
  /** The folder of its extra files is there before the tool runs. */
  precreateFolder?: boolean;
  /** Its extra files are reference data of this node, and no part of the dataset. */
  leavesFiles?: boolean;
}

/** A collection whose elements are found after the run. */
export interface RunCollection {
  name: string;
  collectionType: string;
  discover: DiscoverRule[];
}

/** A second name for a file of this node, made before the tool runs. */
export interface RunLink {
  /** Absolute, inside the run's folder. */
  path: string;
  target: string;
  /** How a file that was not copied looked: others may change it while the tool reads it. */
  stays?: Stamp & { name: string };
}

/** One upload: a file of this node that the run may read and never changes, or one that it fetches. */
export interface RunFetch {
  name: string;
  source: string;
  /** What is to be put there first. */
  remote?: Remote;
  toPosixLines: boolean;
  spaceToTab: boolean;
  autoDecompress: boolean;
  /** Its user's own words about it. */
  info?: string;
  /** Files of this node that go beside it, by their relative path. */
  extra?: { path: string; file: string; remote?: Remote; archive?: FetchArchive }[];
  output: RunOutput;
  /** Written by this node for a dataset that is the files beside it: taken as it is. */
  isPage?: boolean;
  /** Whether a file name that the server suggests replaces `name`. */
  takesServerName?: boolean;
  /** Nothing is put anywhere: the dataset is a link to the file that `remote` names. */
  link?: Pick<LinkedFile, 'node' | 'nodeName'>;
  /** Nothing is fetched yet. */
  isDeferred?: boolean;
  /** The name of the file that was sent, or else the dataset's first name. */
  createdFrom?: string;
  /** Where something goes that is none of the job's declared outputs. */
  place?: FetchPlace;
  archive?: FetchArchive;
  hashes?: FileHash[];
  tags?: string[];
  genomeBuild?: string;
}

export type RunFetchCollection = Pick<FetchCollection, 'name' | 'collectionType'>;

export type RunWork =
  | {
      kind: 'command';
      command: PreparedCommand;
      outputs: RunOutput[];
      collections?: RunCollection[];
      /** Every output is checked against its datatype. */
      validates?: boolean;
      links?: RunLink[];
      /** HOME of tools that share one; absolute. */
      sharedHome?: string;
      /** Shell text of the administrator's, read before the command; the job ends when it fails. */
      setUp?: string;
      /** Variables of the administrator's; the tool's own stand above them. */
      environment?: Record<string, string>;
      /** Absent: the tool uses the machine's own programs. */
      place?: RunPlace;
      /** Set for a local job without a `place`, unless the node cannot isolate jobs. */
      isolation?: Isolation;
    }
  | { kind: 'fetch'; items: RunFetch[]; collections?: RunFetchCollection[] };

/** Where the processes of a tool run, its version command included. Never given up for another when it fails. */
export type RunPlace = SandboxPlace | ContainerPlace;

/** The tool is not trusted, and neither is what it leaves: a program that reads that may be made to do anything. */
export function isConfined(place: RunPlace | undefined): boolean {
  return place !== undefined && (place.kind === 'sandbox' || place.confined);
}

interface Enclosed {
  /** Files and folders that can be read at their own paths, besides the run's folder. */
  reads: string[];
}

/** bubblewrap: the system's programs to read, the run's folder, no network, no other process. */
export interface SandboxPlace extends Enclosed {
  kind: 'sandbox';
}

export interface ContainerPlace extends Enclosed {
  kind: 'container';
  engine: Engine;
  image: string;
  /** Whether the engine may fetch an image that it does not have. */
  pull: boolean;
  network: boolean;
  /** Whether the engine bounds cores, memory and processes. */
  limits: boolean;
  arguments?: readonly string[] | undefined;
  /** The tool is not trusted: nothing of the image, and of the run only what is the tool's, can be written. */
  confined: boolean;
  /** For the engine's own program; none of it goes into the container. */
  engineEnvironment: Record<string, string>;
}

/** What an installed tool sees of the machine (isolation/). */
export interface Isolation {
  bubblewrap: Bubblewrap;
  rules: PathRule[];
  /** The paths of the blobs that the job reads. */
  blobs: string[];
  /** Those of `blobs` in whose place the job sees a copy with the usual file mode. */
  copied?: string[] | undefined;
}

export interface PathRule {
  /** An absolute path, which need not exist. */
  path: string;
  access: 'hidden' | 'read' | 'write';
}

/** A way to call bubblewrap that has worked on this machine. */
export interface Bubblewrap {
  program: string;
  /** Whether `env` can make it ignore signals (coreutils 8.31). */
  ignoresSignals: boolean;
  disablesUserNamespaces: boolean;
}

/** Why jobs are not isolated. `cause` is a clause, and `remedy` a sentence. */
export interface IsolationProblem {
  cause: string;
  remedy: string;
}

export type IsolationSupport = Bubblewrap | IsolationProblem;

export interface RunSpec {
  job: string;
  attempt: number;
  /** The id of the request that made the job, for the handler's log. */
  request?: string | undefined;
  /** Absolute; made for this attempt alone. */
  folder: string;
  work: RunWork;
  limits: RunLimits;
  /** What the tool is told that it may use. */
  cores: number;
  memoryMb: number;
  /** How many of the machine's slots it takes; one when absent. */
  slots?: number;
  /** Absent: it runs on this machine. */
  batch?: { system: Exclude<Destination['runner'], 'local'>; gpus: number; arguments: string[] };
  /** Absent: nothing holds it to its memory, cores and processes. */
  bounds?: Bounds;
  /** Kept with the run for the node, which needs it for the outcome, perhaps in a later start. */
  facts?: {
    commandLine: string;
    inputBlobs: Record<string, string>;
    programs?: JobOutcome['programs'];
    digests?: { tool: string; inputs: string } | undefined;
    epoch: number;
    environment?: string | undefined;
  };
}

/** What holds runs on this machine to their limits, and where. */
export type Bounds =
  | { by: 'cgroup v2'; folder: string }
  | { by: 'cgroup v1'; memory: string; pids: string; cpu: string }
  | { by: 'prlimit'; program: string }
  | { by: 'none' };

export interface RunLimits {
  /** Absent: most of the machine's. */
  memoryMbMax?: number | undefined;
  /** Absent: it shares the machine's with the other jobs. */
  coresMax?: number | undefined;
  processesMax?: number | undefined;
  /** What each output may grow to. */
  outputBytesMax?: number;
  /** null: none. */
  walltimeMs: number | null;
  /** Stdout and stderr may have so much each. */
  logBytesMax: number;
  /** Between SIGTERM and SIGKILL. */
  killGraceMs: number;
  /** What one uploaded file may grow to when it is decompressed. */
  fetchBytesMax: number;
  /** Uploads are unpacked as long as the disk has this left; none when absent. */
  minFreeBytes?: number;
  /** Hosts that uploads may be fetched from though they are not public. */
  privateHosts?: readonly string[];
  /** Where uploads from `gxfiles://` come from. */
  fileSources?: readonly FileSource[];
}

const jsonObject = z.custom<JsonObject>((value) => typeof value === 'object' && value !== null);

const runOutputResult = z.object({
  name: z.string(),
  /** Absolute, a regular file; absent when there is nothing to keep. */
  file: z.string().optional(),
  /** In place of a file: one that was not copied. Only of uploads. */
  linked: linkedFile.optional(),
  /** Where the bytes of an upload come from. */
  origin: origin.optional(),
  deferred: deferral.optional(),
  validation: validation.optional(),
  state: z.enum(['ok', 'empty', 'error', 'failed_metadata']),
  extension: z.string(),
  peek: z.string(),
  blurb: z.string(),
  metadata: jsonObject,
  info: z.string(),
  /** Said by the tool itself. */
  label: z.string().optional(),
  genomeBuild: z.string().optional(),
  /** What it was called where it comes from. */
  createdFrom: z.string().optional(),
  /** Files beside the primary one, by their relative path. */
  extra: z.array(z.object({ path: z.string(), file: z.string() })).optional(),
  metadataFiles: z.array(z.object({ name: z.string(), file: z.string() })).optional(),
});

const foundFile = runOutputResult.extend({
  file: z.string(),
  /** `output/designation`. */
  key: z.string(),
  visible: z.boolean(),
  tags: z.array(z.string()).optional(),
});

const runLog = z.object({
  /** The first bytes, as text. */
  head: z.string(),
  /** The whole of it, when there is more. */
  file: z.string().optional(),
});

export const runResult = z.object({
  state: z.enum(['ok', 'error', 'stopped']),
  /** The disk was full: nothing of this counts, and with room it runs again. */
  noRoom: z.boolean().optional(),
  /** What has to be free then, where that is known. */
  neededBytes: z.number().optional(),
  exitCode: z.number().int().nullable(),
  /** Why a tool's run ended badly. */
  failure: z.enum(['memory_limit_reached', 'walltime_reached', 'tool_detected_failure', 'unknown_error']).optional(),
  /** What a batch system called it. */
  externalId: z.string().max(100).optional(),
  message: z.string().optional(),
  stdout: runLog,
  stderr: runLog,
  startedAt: z.number().int(),
  endedAt: z.number().int(),
  outputs: z.array(runOutputResult),
  toolVersion: z.string().optional(),
  /** Discovered datasets. */
  found: z.array(foundFile).optional(),
  /** Elements of discovered collections, by output. */
  elements: z.record(z.string(), z.array(z.object({ identifiers: z.array(z.string()), key: z.string() }))).optional(),
});

export type FoundFile = z.output<typeof foundFile>;
export type RunOutputResult = z.output<typeof runOutputResult>;
export type RunLog = z.output<typeof runLog>;
export type RunResult = z.output<typeof runResult>;

/**
 * Node → handler. `prepare`: its folder may be made, and nothing started; a `run` that `isPrepared` follows, unless the start
 * comes to nothing. `follow`: another handler has begun it.
 */
export type ToHandler =
  | { type: 'prepare'; spec: RunSpec }
  | { type: 'run' | 'follow'; spec: RunSpec; isPrepared?: boolean }
  | { type: 'cancel'; job: string; attempt: number }
  | { type: 'log-level'; level: string };

const run = { job: z.string(), attempt: z.number().int().positive() };

/** Handler → node. */
export const fromHandler = z.discriminatedUnion('type', [
  z.object({ type: z.literal('ready') }),
  z.object({ type: z.literal('beat') }),
  z.object({ type: z.literal('started'), ...run, pid: z.number().int().nullable(), at: z.number().int() }),
  /** Why a batch system has not started it. */
  z.object({ type: z.literal('queued'), ...run, text: z.string().max(1000) }),
  z.object({ type: z.literal('lost'), ...run, text: z.string().max(1000) }),
  /** The tool has ended; what it left waits for room on the disk. */
  z.object({ type: z.literal('waiting'), ...run }),
  /** What it is at, for who waits for it. */
  z.object({ type: z.literal('progress'), ...run, text: z.string().max(1000) }),
  z.object({ type: z.literal('finished'), ...run, result: runResult }),
]);

export type FromHandler = z.output<typeof fromHandler>;

export interface RunEvents {
  started(at: number): void;
  /** Its outputs cannot be collected before there is room on the disk. */
  waiting(): void;
  /** In words that go on after "is". */
  progress?(text: string): void;
  /** Why it has not started, as a clause. */
  queued?(why: string): void;
  finished(result: RunResult): void;
  /** It has ended without a word; every process of it is gone. */
  lost(reason: string): void;
}

/** What runs jobs: handler processes here, something else in tests. */
export interface ExecutorFigures {
  slotsTaken: number;
  handlers: Record<'starting' | 'serving' | 'late', number>;
  /** Handlers that ended by themselves, or had to be ended, since the start. */
  replaced: number;
}

export interface Executor {
  slots(): number;
  /** Slots that are not taken; 0 while no handler has a valid lease. */
  free(): number;
  /** Whether a run that takes no slot could start. Absent: when a slot is free. */
  isReady?(): boolean;
  /** For metrics. An executor without handler processes has none. */
  figures?(): ExecutorFigures;
  /** What holds runs to their limits. */
  bounds?(): Bounds['by'];
  /** Whether this machine can isolate runs. An executor that starts no processes has no answer. */
  isolationSupport?(): IsolationSupport | undefined;
  /** Takes up a run that an earlier start of the node has left. Absent: runs end with the node. */
  follow?(spec: RunSpec, events: RunEvents): void;
  /** Its start is being synced: what takes no process may be done meanwhile. `run` may follow, with the same `work`. */
  prepare?(spec: RunSpec): void;
  /** False when nobody could take it: nothing was started. */
  run(spec: RunSpec, events: RunEvents): boolean;
  cancel(job: string, attempt: number): void;
  /** Called when `free` may have grown. */
  onFree(listener: () => void): () => void;
}

/** Where things are in a run's folder. */
export function runPaths(folder: string) {
  return {
    working: `${folder}/working`,
    outputs: `${folder}/outputs`,
    /** Within them: what was discovered. */
    found: `${folder}/outputs/found`,
    temporary: `${folder}/tmp`,
    home: `${folder}/home`,
    inputs: `${folder}/inputs`,
    script: `${folder}/tool_script.sh`,
    /** What the place starts: it sets the environment and runs the script. */
    entry: `${folder}/entry.sh`,
    environment: `${folder}/environment.sh`,
    setUp: `${folder}/set_up.sh`,
    /** Made by `entry`: the tool's own time has begun. */
    entered: `${folder}/tmp/.entered`,
    /** Made when `setUp` failed. */
    setUpFailed: `${folder}/tmp/.set_up_failed`,
    /** Made by `entry` of an isolated run. Its shell reports there if a signal ended the tool, which bubblewrap does not pass on. */
    shellLog: `${folder}/shell.log`,
    stdout: `${folder}/stdout`,
    stderr: `${folder}/stderr`,
  };
}

/** Set in the environment of every process of a run, so that what escaped its process group can be found. */
export const RUN_MARKER = 'GALAXY_JOB_FOLDER';
