/** The options of the job manager, and what its parts get of them. */
import type { FileSource } from '../data/file-sources/file-sources.js';
import { LinkedFiles } from '../data/file-sources/linked-files.js';
import type { KeeperOptions } from './dispatch/tracker.js';

export interface JobManagerOptions {
  dataFolder: string;
  /** PeerId of this node. */
  peerId: string;
  queueMax: number;
  coresPerJob: number;
  memoryMbPerJob: number;
  /** What a job is held to where no rule says otherwise; absent: it is only told the figures above. */
  coresMax?: number | undefined;
  memoryMbMax?: number | undefined;
  processesMax?: number;
  /** Jobs that batch systems have of this node at a time. */
  batchSlots?: number;
  walltimeMs: number | null;
  logBytesMax: number;
  killGraceMs: number;
  fetchBytesMax: number;
  /** Uploads are unpacked as long as the disk has this left. */
  minFreeBytes?: number;
  /** Hosts that uploads may be fetched from though they are not public. */
  privateHosts?: readonly string[];
  fileSources?: readonly FileSource[];
  /** Pause before an outcome or a blob that could not be moved is tried again; doubles up to the second. */
  retryMs: number;
  retryMaxMs: number;
  /** How long `stop` waits for outcomes that are being recorded. */
  stopMs: number;
  /** Nothing starts before `open`: in a network an account may have moved while this node was off. */
  startsClosed: boolean;
}

export const JOB_DEFAULTS = {
  coresPerJob: 1,
  walltimeMs: null,
  logBytesMax: 16 * 2 ** 20,
  killGraceMs: 5_000,
  retryMs: 1_000,
  retryMaxMs: 60_000,
  stopMs: 10_000,
  startsClosed: false,
} as const;

export function keeperOptionsOf(options: JobManagerOptions, jobsFolder: string): KeeperOptions {
  const { retryMs, retryMaxMs, walltimeMs, logBytesMax, killGraceMs, fetchBytesMax, startsClosed } = options;
  const { minFreeBytes = 0, privateHosts = [], fileSources = [], coresMax, memoryMbMax, processesMax } = options;
  return {
    jobsFolder,
    executor: options.peerId,
    cores: options.coresPerJob,
    memoryMb: options.memoryMbPerJob,
    limits: {
      ...{ walltimeMs, logBytesMax, killGraceMs, fetchBytesMax, minFreeBytes, privateHosts, fileSources },
      ...{ coresMax, memoryMbMax, processesMax },
    },
    batchSlots: options.batchSlots,
    retryMs,
    retryMaxMs,
    startsClosed,
  };
}

export function linksOf({ peerId, fileSources = [] }: JobManagerOptions): LinkedFiles {
  return new LinkedFiles({ node: peerId, sources: fileSources });
}
