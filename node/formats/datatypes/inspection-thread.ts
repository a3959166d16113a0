/**
 * Sniffs and inspects files in a worker thread, because that can block the event loop for up to a second. Small files
 * are handled inline, which is faster than starting a thread.
 */
import { fileURLToPath } from 'node:url';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { WorkerThreadQueue } from '../../../protocol/runtime/thread.js';
import type { DatasetFileInspectionResult, Datatypes, FileLineCountingLimits } from './datatypes.js';
import { fileInspectionErrors } from './inspection-error.js';
import { hasHdf5Signature } from './metadata/hdf5-metadata.js';
import { computePeek, findPeekCompression } from './peek.js';
import { detectCompression, readLeadingFileBytes } from './prefix.js';

export interface FileInspectionRequest {
  file: string;
  /** Options for a full inspection. If absent, the datatype is only sniffed. */
  inspect?: { extension: string; limits: FileLineCountingLimits | undefined };
}

export interface PeekComputationRequest {
  start: Uint8Array;
  extension: string;
}

export type FileInspectionResponse =
  { extension: string } | { inspection: DatasetFileInspectionResult } | { fault: string };

export interface FileInspectionThreadOptions {
  /** The thread's script; by default look-main.js beside this file. */
  entry?: string;
  wallMs?: number;
}

/** Uncompressed files up to this size are inspected on the main thread. */
const INLINE_BYTES_MAX = 32 * 1024;
const WALL_MS = 60_000;
const RESOURCES = { maxOldGenerationSizeMb: 1024 };

type Inspector = Pick<Datatypes, 'get' | 'inspect' | 'sniff'>;

/** Wraps `datatypes` so that large files are handled in a worker thread. Its methods can throw `datasets/not-seen`. */
export function createThreadedFileInspector(
  { datatypes, clock }: { datatypes: Inspector; clock: Pick<Clock, 'after'> },
  { entry = getDefaultEntry(), wallMs = WALL_MS }: FileInspectionThreadOptions = {},
): Inspector {
  const thread = new WorkerThreadQueue<FileInspectionRequest, FileInspectionResponse>(
    { clock },
    { entry, wallMs, resourceLimits: RESOURCES },
  );
  const send = async (request: FileInspectionRequest) => {
    const response = await thread.ask(request);
    if (typeof response === 'string') throw fileInspectionErrors('not-seen', { reason: response });
    if ('fault' in response) throw fileInspectionErrors('not-seen', { reason: response.fault });
    return response;
  };
  return {
    get: (extension) => datatypes.get(extension),
    async sniff(file) {
      if (await isSmall(file)) return datatypes.sniff(file);
      const response = await send({ file });
      if ('extension' in response) return response.extension;
      throw new Error('unexpected response from the inspection thread');
    },
    async inspect(file, extension, limits) {
      if (await isSmall(file)) return datatypes.inspect(file, extension, limits);
      // The thread knows only the built-in datatypes.
      const base = datatypes.get(extension)?.base;
      const response = await send({ file, inspect: { extension: base ?? extension, limits } });
      if (!('inspection' in response)) throw new Error('unexpected response from the inspection thread');
      if (base === undefined) return response.inspection;
      const { validation } = response.inspection;
      return { ...response.inspection, extension, ...(validation && { validation: { ...validation, extension } }) };
    },
  };
}

/** Wraps `computePeek` so that bzip2, which is decoded in JavaScript, runs in a thread. Undefined if that fails. */
export function createThreadedPeekComputer(clock: Pick<Clock, 'after'>) {
  const thread = new WorkerThreadQueue<PeekComputationRequest, { peek: string }>(
    { clock },
    { entry: getDefaultEntry(), wallMs: WALL_MS, resourceLimits: RESOURCES },
  );
  return async (bytes: Uint8Array, extension: string): Promise<string | undefined> => {
    const start = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    if (findPeekCompression(start, extension) !== 'bzip2') return computePeek(start, extension);
    const response = await thread.ask({ start, extension });
    return typeof response === 'string' ? undefined : response.peek;
  };
}

function getDefaultEntry(): string {
  return fileURLToPath(new URL('./look-main.js', import.meta.url));
}

async function isSmall(file: string): Promise<boolean> {
  const { bytes, truncated } = await readLeadingFileBytes(file, INLINE_BYTES_MAX);
  // Each HDF5 file is read in a thread of its own, and the queue limits their number.
  return !truncated && detectCompression(bytes) === undefined && !hasHdf5Signature(bytes);
}
