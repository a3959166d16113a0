/**
 * Sizes a server's heap from the machine's memory (docs/design/decisions/125-heap-size.md). The built programs call
 * this for `start` before they load anything else, so it imports almost nothing.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { readMachineSize } from '../../protocol/runtime/machine-size.js';

/** A node leaves most of the memory to its jobs. */
const MEMORY_SHARES = { 'galaxy-node': 1 / 4, 'galaxy-coordinator': 1 / 2 };
const HEAP_FLAG = /--max[-_](old[-_]space|heap)[-_]size/;
const DESCRIPTOR_PATH = /\/(dev|proc\/self)\/fd\//;

export interface HeapSizeInput {
  program: keyof typeof MEMORY_SHARES;
  machineBytes: number;
  heapBytes: number;
  /** The flags of Node.js itself, from the command line and the environment. */
  flags: readonly string[];
}

/** Returns the heap size to restart with, or undefined if the present one is the operator's choice or large enough. */
export function chooseHeapMb({ program, machineBytes, heapBytes, flags }: HeapSizeInput): number | undefined {
  if (flags.some((flag) => HEAP_FLAG.test(flag))) return undefined;
  const bytes = machineBytes * MEMORY_SHARES[program];
  return bytes > heapBytes ? Math.floor(bytes / 2 ** 20) : undefined;
}

/** Replaces this process with one that has a larger heap, if that is due and possible. The pid stays the same. */
export function sizeHeap(program: HeapSizeInput['program']): void {
  const { argv, argv0, execArgv, execPath, env } = process;
  const heapMb = chooseHeapMb({
    program,
    machineBytes: readMachineSize().memoryBytes,
    heapBytes: getHeapStatistics().heap_size_limit,
    flags: [...execArgv, env.NODE_OPTIONS ?? ''],
  });
  // Only the three standard streams survive the replacement.
  const needsDescriptors =
    process.channel !== undefined || [...argv, ...Object.values(env)].some((text) => DESCRIPTOR_PATH.test(text ?? ''));
  if (heapMb !== undefined && !needsDescriptors && process.platform !== 'win32') {
    process.execve?.(execPath, [argv0, `--max-old-space-size=${heapMb}`, ...execArgv, ...argv.slice(1)], env);
  }
  // This thread keeps its heap. Left set, the flag would override the memory limits of the threads that read users'
  // files, and make V8 reject the code cache.
  setFlagsFromString('--max-old-space-size=0');
}
