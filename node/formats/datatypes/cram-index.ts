/**
 * Builds the CRAI index of a CRAM file (CRAM 3 specification, sections 7, 8 and 12). The header of a slice gives its
 * interval. Only a slice with reads of several references is decoded, in a worker thread (cram-main.ts).
 */
import { type FileHandle, open } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { WorkerThreadQueue } from '../../../protocol/runtime/thread.js';
import { INDEX_ENTRIES_MAX } from './binning-index.js';
import { UnindexableFileError, type UnindexableReason } from './unindexable.js';

export type CramInterval = [reference: number, start: number, span: number];

/** Where a slice is: the offset of its container in the file, its own offset after the container's header, its size. */
export type CramSlicePlace = [container: number, landmark: number, size: number];

export interface CramSliceRequest {
  path: string;
  place: CramSlicePlace;
}

export type CramSliceResponse = { intervals: CramInterval[] } | { reason: UnindexableReason };

interface CramSource {
  path: string;
  clock: Pick<Clock, 'after'>;
  signal?: AbortSignal | undefined;
}

const FILE_DEFINITION_BYTES = 26;
const SLICE_HEADER_BLOCK = 2;
const SEVERAL_REFERENCES = -2;
const WINDOW_BYTES = 4096;
/** For each slice. A usual one has 10,000 reads, and takes a tenth of a second. */
const SLICE_LIMITS = { cpuMs: 60_000, wallMs: 10 * 60_000, resourceLimits: { maxOldGenerationSizeMb: 1024 } };

/** @throws `UnindexableFileError` */
export async function buildCramIndex({ path, clock, signal }: CramSource): Promise<Buffer> {
  const handle = await open(path);
  const reading = handle.stat().then(({ size }) => listSlices(new CramReader(handle, size), signal));
  const slices = await reading.finally(() => handle.close());
  const entry = fileURLToPath(new URL('./cram-main.js', import.meta.url));
  const thread = new WorkerThreadQueue<CramSliceRequest, CramSliceResponse>({ clock }, { entry, ...SLICE_LIMITS });
  const lines: string[] = [];
  let last: CramInterval | undefined;
  for (const { interval, place } of slices) {
    signal?.throwIfAborted();
    const found = interval[0] === SEVERAL_REFERENCES ? await thread.ask({ path, place }) : { intervals: [interval] };
    if (typeof found === 'string') throw new UnindexableFileError('too-large');
    if ('reason' in found) throw new UnindexableFileError(found.reason);
    for (const one of found.intervals) {
      if (one[0] >= 0 && one[0] === last?.[0] && one[1] < last[1]) throw new UnindexableFileError('unsorted');
      lines.push(`${[...one, ...place].join('\t')}\n`);
      last = one;
    }
    if (lines.length > INDEX_ENTRIES_MAX) throw new UnindexableFileError('too-large');
  }
  return promisify(gzip)(lines.join(''));
}

async function listSlices(reader: CramReader, signal: AbortSignal | undefined) {
  const definition = await reader.read(FILE_DEFINITION_BYTES);
  const version = definition.readUInt8(4);
  if (definition.toString('latin1', 0, 4) !== 'CRAM' || (version !== 2 && version !== 3))
    throw new UnindexableFileError('damaged');
  const slices: { interval: CramInterval; place: CramSlicePlace }[] = [];
  while (reader.position < reader.size) {
    signal?.throwIfAborted();
    const container = reader.position;
    const { length, landmarks } = await readContainerHeader(reader, version);
    const content = reader.position;
    // The first container holds the SAM header.
    for (const [index, landmark] of container === FILE_DEFINITION_BYTES ? [] : landmarks.entries()) {
      reader.skipTo(content + landmark);
      const [method, type] = await reader.read(2);
      const [, , , reference = 0, start = 0, span = 0] = await reader.integers(6);
      if (method !== 0 || type !== SLICE_HEADER_BLOCK || reference < SEVERAL_REFERENCES)
        throw new UnindexableFileError('damaged');
      if (slices.length > INDEX_ENTRIES_MAX / 4) throw new UnindexableFileError('too-large');
      const size = (landmarks[index + 1] ?? length) - landmark;
      slices.push({ interval: [reference, start, span], place: [container, landmark, size] });
    }
    reader.skipTo(content + length);
  }
  return slices;
}

async function readContainerHeader(reader: CramReader, version: number) {
  const length = (await reader.read(4)).readUInt32LE();
  await reader.integers(4);
  if (version === 2) await reader.integers(1);
  else await reader.skipLong();
  await reader.skipLong();
  const [, count = 0] = await reader.integers(2);
  if (count > Math.min(length, INDEX_ENTRIES_MAX)) throw new UnindexableFileError('damaged');
  const landmarks = await reader.integers(count);
  // CRAM 3 adds a checksum.
  if (version === 3) await reader.read(4);
  return { length, landmarks };
}

/** The number of leading one bits, which is the number of further bytes of a variable-length integer. */
const countLeadingOnes = (byte: number) => Math.clz32(~(byte << 24));

/** Reads forwards through a file, and only the parts that it does not skip. */
class CramReader {
  position = 0;
  private window = { start: 0, bytes: Buffer.alloc(0) };

  constructor(
    private readonly handle: FileHandle,
    readonly size: number,
  ) {}

  async read(length: number): Promise<Buffer> {
    const start = this.position;
    this.skipTo(start + length);
    if (this.position > this.window.start + this.window.bytes.length) {
      const { buffer, bytesRead } = await this.handle.read(Buffer.alloc(WINDOW_BYTES), 0, WINDOW_BYTES, start);
      if (bytesRead < length) throw new UnindexableFileError('damaged');
      this.window = { start, bytes: buffer.subarray(0, bytesRead) };
    }
    return this.window.bytes.subarray(start - this.window.start, this.position - this.window.start);
  }

  skipTo(position: number): void {
    if (position < this.position || position > this.size) throw new UnindexableFileError('damaged');
    this.position = position;
  }

  /** Reads ITF-8 integers. */
  async integers(count: number): Promise<number[]> {
    const values: number[] = [];
    while (values.length < count) {
      const first = (await this.read(1)).readUInt8();
      const more = Math.min(4, countLeadingOnes(first));
      let value = first & (0xff >> Math.min(4, more + 1));
      for (const [index, byte] of (await this.read(more)).entries())
        value = index === 3 ? (value << 4) | (byte & 15) : (value << 8) | byte;
      values.push(value);
    }
    return values;
  }

  /** Skips an LTF-8 integer. */
  async skipLong(): Promise<void> {
    await this.read(countLeadingOnes((await this.read(1)).readUInt8()));
  }
}
