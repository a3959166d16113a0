/** Detects a file's datatype: reads a sample of the file and passes it to the rules in `sniffing/`. */
import { open } from 'node:fs/promises';
import { DATATYPE_TABLE } from './datatypes-table.js';
import { detectCompression, readDecompressedPrefix, readLeadingFileBytes } from './prefix.js';
import { createLimitedBufferReader, createLimitedFileReader, type LimitedFileReader } from './sniffing/file-window.js';
import { readHdf5TopLevel } from './sniffing/hdf5-tree.js';
import { SniffedFileSample, type SniffedFileSampleParts } from './sniffing/sample.js';
import { sniffCompressed, sniffSample } from './sniffing/sniff-sample.js';
import { readSqliteTables } from './sniffing/sqlite-tables.js';
import { listTarMembers } from './sniffing/tar-members.js';
import { listZipMembers } from './sniffing/zip-members.js';

const TAIL_BYTES = 28;
const COMPRESSION_EXTENSIONS = { gzip: 'gz', bzip2: 'bz2', xz: 'xz', zip: 'zip' } as const;

export async function sniffFile(file: string): Promise<string> {
  const sample = await readSample(file);
  if (sample.packing === undefined) return sniffSample(sample);
  const compressedType = sniffCompressed(sample);
  if (compressedType !== undefined) return compressedType;
  const name = COMPRESSION_EXTENSIONS[sample.packing];
  if (sample.packing === 'zip' || sample.packing === 'xz') return name;
  const inner = `${sniffSample(sample)}.${name}`;
  return DATATYPE_TABLE.some(({ extension }) => extension === inner) ? inner : name;
}

async function readSample(file: string): Promise<SniffedFileSample> {
  const { bytes, truncated } = await readLeadingFileBytes(file);
  const handle = await open(file, 'r');
  try {
    const { size } = await handle.stat();
    const tail = Buffer.alloc(Math.min(TAIL_BYTES, size));
    await handle.read(tail, 0, tail.length, size - tail.length);
    const outside = { bytes, truncated, size, tail };
    if (isZip(bytes)) return new SniffedFileSample({ ...outside, packing: 'zip', members: await listZipMembers(file) });
    const packing = detectCompression(bytes);
    if (packing === undefined) return await addStructure(outside, createLimitedFileReader(handle));
    if (packing === 'xz') return new SniffedFileSample({ ...outside, packing });
    const inner = await readDecompressedPrefix(file, packing);
    // Decompression failed, so the magic bytes were a coincidence. Sniff the raw bytes.
    if (inner === undefined) return new SniffedFileSample(outside);
    return await addStructure({ ...outside, ...inner, packing }, createLimitedBufferReader(inner.bytes));
  } finally {
    await handle.close();
  }
}

function isZip(bytes: Buffer): boolean {
  return ['PK\x03\x04', 'PK\x05\x06'].includes(bytes.toString('latin1', 0, 4));
}

/** Builds a sample with the tar members, HDF5 tree or SQLite tables of the file. Corrupt structures are omitted. */
async function addStructure(parts: SniffedFileSampleParts, window: LimitedFileReader): Promise<SniffedFileSample> {
  const sample = new SniffedFileSample(parts);
  if (sample.has(257, 'ustar')) return new SniffedFileSample({ ...parts, members: await listTarMembers(window) });
  if (sample.has(0, '\x89HDF\r\n\x1a\n')) {
    return new SniffedFileSample({ ...parts, tree: await readHdf5TopLevel(window).catch(() => undefined) });
  }
  if (sample.has(0, 'SQLite format 3\0')) {
    return new SniffedFileSample({ ...parts, tables: await readSqliteTables(window).catch(() => undefined) });
  }
  return sample;
}
