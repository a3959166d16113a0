/** The job manager's options, and the settings derived from them for its components. */
import type { FileSource } from '../../data/file-sources/file-sources.js';
import { LinkedDatasetFileReader } from '../../data/file-sources/linked-files.js';
import { getFileSourceStateFolder } from '../../data/file-sources/source-access.js';
import type { JobTrackerOptions } from '../dispatch/tracker.js';
import { DEFAULT_TRANSFER_LIMITS, type TransferLimits } from '../queue/transfer-allowance.js';

export interface JobManagerOptions {
  dataFolder: string;
  /** The folder for batch runs. If omitted, they are in the data folder. */
  sharedJobsFolder?: string | undefined;
  /** PeerId of this node. */
  peerId: string;
  queueMax: number;
  coresPerJob: number;
  /** The threads of a tool that can use several. */
  threadsPerJob: number;
  /** The memory of one slot, or the administrator's figure for a job. */
  memoryMbPerJob: number;
  /** The least memory that a local tool without a limit is told of, if the machine has it. */
  memoryMbMin: number;
  machineMemoryMb: number;
  /** Default enforced core limit per job. If omitted, `coresPerJob` is passed to the tool but not enforced. */
  coresMax?: number | undefined;
  memoryMbMax?: number | undefined;
  processesMax?: number;
  /** Maximum number of jobs that this node has in batch systems at a time. */
  batchSlots?: number;
  transfers: TransferLimits;
  walltimeMs: number | null;
  logBytesMax: number;
  killGraceMs: number;
  fetchBytesMax: number;
  /** Disk space that must stay free while uploads are unpacked. */
  minFreeBytes?: number;
  /** Non-public hosts from which URL uploads are allowed. */
  privateHosts?: readonly string[];
  fileSources?: readonly FileSource[];
  /** Initial delay before retrying a failed transfer of an outcome or blob. Doubles up to `retryMaxMs`. */
  retryMs: number;
  retryMaxMs: number;
  /** How long `stop` waits for outcomes that are being recorded. */
  stopMs: number;
  /** Whether jobs wait until `open` is called. In a network, accounts may have moved while this node was down. */
  startsClosed: boolean;
}

export const JOB_MANAGER_DEFAULT_OPTIONS = {
  coresPerJob: 1,
  threadsPerJob: 1,
  memoryMbMin: 0,
  machineMemoryMb: Number.POSITIVE_INFINITY,
  transfers: DEFAULT_TRANSFER_LIMITS,
  walltimeMs: null,
  logBytesMax: 16 * 2 ** 20,
  killGraceMs: 5_000,
  retryMs: 1_000,
  retryMaxMs: 60_000,
  stopMs: 10_000,
  startsClosed: false,
} as const;

export function toJobTrackerOptions(options: JobManagerOptions, jobsFolder: string): JobTrackerOptions {
  const { retryMs, retryMaxMs, walltimeMs, logBytesMax, killGraceMs, fetchBytesMax, startsClosed } = options;
  const { minFreeBytes = 0, privateHosts = [], fileSources = [], coresMax, memoryMbMax, processesMax } = options;
  return {
    jobsFolder,
    sharedJobsFolder: options.sharedJobsFolder,
    executor: options.peerId,
    cores: options.coresPerJob,
    threads: options.threadsPerJob,
    memoryMb: options.memoryMbPerJob,
    memoryMbMin: options.memoryMbMin,
    machineMemoryMb: options.machineMemoryMb,
    limits: {
      walltimeMs,
      logBytesMax,
      killGraceMs,
      fetchBytesMax,
      minFreeBytes,
      privateHosts,
      fileSources,
      fileSourceFolder: getFileSourceStateFolder(options.dataFolder),
      coresMax,
      memoryMbMax,
      processesMax,
    },
    batchSlots: options.batchSlots,
    transfers: options.transfers,
    retryMs,
    retryMaxMs,
    startsClosed,
  };
}

export function createLinkedDatasetFileResolver(options: JobManagerOptions): LinkedDatasetFileReader {
  return new LinkedDatasetFileReader({
    node: options.peerId,
    get sources() {
      return options.fileSources ?? [];
    },
  });
}
