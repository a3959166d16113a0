/**
 * Entry point of the worker thread that reads one HDF5 file. It uses the library's build for browsers, whose file
 * system is in memory. The build for Node.js would follow a file's external links to any file of this machine.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { parentPort, workerData } from 'node:worker_threads';
import { File, ready } from 'h5wasm';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { publishThreadId } from '../../../../protocol/runtime/thread-time.js';
import { limitWasmMemory } from '../wasm-memory.js';
import { HDF5_READERS } from './hdf5-fields.js';
import type { Hdf5Request } from './hdf5-metadata.js';

const MEMORY_BYTES_MAX = 256 * 1024 ** 2;
const MOUNTED_PATH = '/dataset';

/** A file of Emscripten's file system, as far as it is replaced here. */
interface MountedFile {
  usedBytes: number;
  stream_ops: { read(stream: unknown, heap: Int8Array, offset: number, length: number, position: number): number };
}

async function read({ file, format }: Hdf5Request): Promise<JsonObject> {
  const library = await ready;
  // By default, a failed read returns whatever the memory held.
  library.activate_throwing_error_handler();
  const descriptor = openSync(file, 'r');
  try {
    library.FS.writeFile(MOUNTED_PATH, '');
    const mounted = library.FS.lookupPath(MOUNTED_PATH, {}).node as unknown as MountedFile;
    mounted.usedBytes = fstatSync(descriptor).size;
    mounted.stream_ops = {
      ...mounted.stream_ops,
      read: (_stream, heap, offset, length, position) => readSync(descriptor, heap, offset, length, position),
    };
    return HDF5_READERS[format](new File(MOUNTED_PATH, 'r'));
  } finally {
    closeSync(descriptor);
  }
}

if (workerData instanceof Int32Array) publishThreadId(workerData);
limitWasmMemory(MEMORY_BYTES_MAX);
parentPort?.once('message', async (request: Hdf5Request) =>
  parentPort?.postMessage(await read(request).catch(() => ({}))),
);
