/** Entry point of the worker thread that decodes the slices of one CRAM file, to find the intervals of their reads. */
import { open } from 'node:fs/promises';
import { parentPort, workerData } from 'node:worker_threads';
import { CramFile, type CramRecord } from '@gmod/cram';
import { publishThreadId } from '../../../protocol/runtime/thread-time.js';
import type { CramInterval, CramSliceRequest, CramSliceResponse } from './cram-index.js';
import { UnindexableFileError } from './unindexable.js';
import { limitWasmMemory } from './wasm-memory.js';

/** The file handle that `CramFile` takes. The library calls only its `read` method. */
type CramFileHandle = NonNullable<ConstructorParameters<typeof CramFile>[0]['filehandle']>;

/** Limits a slice as it is stored, the slice after decompression, and the decompressors' own memory. */
const SLICE_BYTES_MAX = 512 * 1024 ** 2;
const XZ_HEADER_BYTES = 12;

/** Reads one slice. The library would keep all that it has decoded, and sets no limit on a block's size. */
class LimitedCramFile extends CramFile {
  private bytesLeft = SLICE_BYTES_MAX;

  override async _uncompress(method: Parameters<CramFile['_uncompress']>[0], input: Uint8Array, size: number) {
    this.bytesLeft -= Math.max(0, method === 'lzma' ? measureXzStream(Buffer.from(input)) : size);
    if (this.bytesLeft < 0) throw new UnindexableFileError('too-large');
    // This method holds only qualities, and is the slowest.
    return method === 'fqzcomp' ? new Uint8Array(size) : super._uncompress(method, input, size);
  }
}

/**
 * Adds up the sizes that the LZMA2 chunks of an xz stream state. Its decompressor enforces these, but not the size that
 * the CRAM block states, and it writes outside WebAssembly's memory.
 */
function measureXzStream(bytes: Buffer): number {
  const checkType = bytes.readUInt8(7);
  const checkBytes = checkType === 0 ? 0 : 4 << Math.floor((checkType - 1) / 3);
  let size = 0;
  // The first byte of a block gives the length of its header, and zero starts the stream's index instead.
  for (let at = XZ_HEADER_BYTES; bytes.readUInt8(at) !== 0; at = 4 * Math.ceil((at + 1) / 4) + checkBytes) {
    at += 4 * (bytes.readUInt8(at) + 1);
    for (let control = bytes.readUInt8(at); control !== 0; control = bytes.readUInt8(at)) {
      const isStored = control < 0x80;
      const unpacked = (isStored ? 0 : (control & 0x1f) * 2 ** 16) + bytes.readUInt16BE(at + 1) + 1;
      size += unpacked;
      at += isStored ? 3 + unpacked : (control >= 0xc0 ? 6 : 5) + bytes.readUInt16BE(at + 3) + 1;
    }
  }
  return size;
}

/** Returns an interval for each run of reads on one reference. */
function listIntervals(records: readonly CramRecord[]): CramInterval[] {
  const intervals: CramInterval[] = [];
  let lastStart = 0;
  for (const { sequenceId, alignmentStart, lengthOnRef = 1 } of records) {
    const last = intervals.at(-1);
    const span = Math.max(1, lengthOnRef);
    if (last?.[0] !== sequenceId) intervals.push([sequenceId, alignmentStart, span]);
    else if (sequenceId >= 0 && alignmentStart < lastStart) throw new UnindexableFileError('unsorted');
    else last[2] = Math.max(last[2], alignmentStart + span - last[1]);
    lastStart = alignmentStart;
  }
  return intervals;
}

async function decode({ path, place: [container, landmark, size] }: CramSliceRequest): Promise<CramSliceResponse> {
  // The library's own reader of files would leave each one open for half a minute.
  const handle = await open(path).catch(() => undefined);
  if (handle === undefined) return { reason: 'unread' };
  const read = async (length: number, position: number) => {
    if (length > SLICE_BYTES_MAX) throw new UnindexableFileError('too-large');
    const { buffer, bytesRead } = await handle.read(new Uint8Array(length), 0, length, position);
    return buffer.subarray(0, bytesRead);
  };
  try {
    const file = new LimitedCramFile({ filehandle: { read } as CramFileHandle });
    const slice = file.getContainerAtPosition(container).getSlice(landmark, size);
    return { intervals: listIntervals(await slice.getAllRecords()) };
  } catch (error) {
    return { reason: error instanceof UnindexableFileError ? error.reason : 'damaged' };
  } finally {
    await handle.close();
  }
}

if (workerData instanceof Int32Array) publishThreadId(workerData);
limitWasmMemory(SLICE_BYTES_MAX);
parentPort?.on('message', async (request: CramSliceRequest) => parentPort?.postMessage(await decode(request)));
