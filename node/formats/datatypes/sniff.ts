/** What a file is, from its beginning. The rules are in `sniffing/`; here is what they need to see of the file. */
import { open } from 'node:fs/promises';
import { DATATYPE_TABLE } from './datatypes-table.js';
import { compressionOf, readPackedPrefix, readPrefix } from './prefix.js';
import { type Window, windowOf, windowOver } from './sniffing/file-window.js';
import { hdf5Tree } from './sniffing/hdf5-tree.js';
import { Sample, type SampleParts } from './sniffing/sample.js';
import { sniffPacked, sniffSample } from './sniffing/sniff-sample.js';
import { sqliteTables } from './sniffing/sqlite-tables.js';
import { tarMembers } from './sniffing/tar-members.js';
import { zipMembers } from './sniffing/zip-members.js';

const TAIL_BYTES = 28;
const PACKED_NAMES = { gzip: 'gz', bzip2: 'bz2', xz: 'xz', zip: 'zip' } as const;

export async function sniffFile(file: string): Promise<string> {
  const sample = await readSample(file);
  if (sample.packing === undefined) return sniffSample(sample);
  const kept = sniffPacked(sample);
  if (kept !== undefined) return kept;
  const name = PACKED_NAMES[sample.packing];
  if (sample.packing === 'zip' || sample.packing === 'xz') return name;
  const inner = `${sniffSample(sample)}.${name}`;
  return DATATYPE_TABLE.some(({ extension }) => extension === inner) ? inner : name;
}

async function readSample(file: string): Promise<Sample> {
  const { bytes, truncated } = await readPrefix(file);
  const handle = await open(file, 'r');
  try {
    const { size } = await handle.stat();
    const tail = Buffer.alloc(Math.min(TAIL_BYTES, size));
    await handle.read(tail, 0, tail.length, size - tail.length);
    const outside = { bytes, truncated, size, tail };
    if (isZip(bytes)) return new Sample({ ...outside, packing: 'zip', members: await zipMembers(file) });
    const packing = compressionOf(bytes);
    if (packing === undefined) return await complete(outside, windowOf(handle));
    if (packing === 'xz') return new Sample({ ...outside, packing });
    const inner = await readPackedPrefix(file, packing);
    // Nothing in it can be read: it only begins like a packed file.
    if (inner === undefined) return new Sample(outside);
    return await complete({ ...outside, ...inner, packing }, windowOver(inner.bytes));
  } finally {
    await handle.close();
  }
}

function isZip(bytes: Buffer): boolean {
  return ['PK\x03\x04', 'PK\x05\x06'].includes(bytes.toString('latin1', 0, 4));
}

/** With what files of some kinds say of themselves beyond their beginning. One that is damaged says nothing. */
async function complete(parts: SampleParts, window: Window): Promise<Sample> {
  const sample = new Sample(parts);
  if (sample.has(257, 'ustar')) return new Sample({ ...parts, members: await tarMembers(window) });
  if (sample.has(0, '\x89HDF\r\n\x1a\n')) {
    return new Sample({ ...parts, tree: await hdf5Tree(window).catch(() => undefined) });
  }
  if (sample.has(0, 'SQLite format 3\0')) {
    return new Sample({ ...parts, tables: await sqliteTables(window).catch(() => undefined) });
  }
  return sample;
}
