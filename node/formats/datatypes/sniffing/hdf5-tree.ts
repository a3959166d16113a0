/**
 * Reads the top-level names and attributes of an HDF5 file, which identify its format.
 * https://support.hdfgroup.org/documentation/hdf5/latest/_f_m_t3.html
 * Sniffing does without the HDF5 library, which needs a thread for each file.
 */
import type { LimitedFileReader } from './file-window.js';
import type { Hdf5TopLevel } from './sample.js';

type Top = Pick<Hdf5TopLevel, 'children' | 'attributes'>;

interface Links {
  attributes: Map<string, string>;
  links: Map<string, number>;
}

const MESSAGES_MAX = 1000;
const GROUPS_MAX = 40;
const NODES_MAX = 200;
const UNDEFINED_ADDRESS = 0xffffffffffffffffn;

export async function readHdf5TopLevel(file: LimitedFileReader): Promise<Hdf5TopLevel> {
  const start = await file.read(0, 96);
  const version = start[8] ?? 0;
  if (start[version < 2 ? 13 : 9] !== 8) throw new Error('only 8-byte HDF5 addresses are supported');
  const root = version < 2 ? address(start, version === 0 ? 64 : 68) : address(start, 36);
  const top = await object(file, root);
  const groups = new Map<string, Top>();
  for (const [name, where] of [...top.links].slice(0, GROUPS_MAX)) {
    const inner = await object(file, where).catch(() => undefined);
    if (inner === undefined) continue;
    const [first] = inner.links;
    // A multi-resolution cooler file has its identifying attributes two levels down.
    const deeper = name === 'resolutions' && first ? await object(file, first[1]).catch(() => undefined) : undefined;
    groups.set(name, deeper ? asTop(deeper) : asTop(inner));
  }
  return { ...asTop(top), groups };
}

function asTop({ attributes, links }: Links): Top {
  return { attributes, children: [...links.keys()] };
}

function address(bytes: Buffer, at: number): number {
  const value = bytes.readBigUInt64LE(at);
  return value === UNDEFINED_ADDRESS ? -1 : Number(value);
}

async function object(file: LimitedFileReader, at: number): Promise<Links> {
  const found: Links = { attributes: new Map(), links: new Map() };
  const head = await file.read(at, 16);
  const isNew = head.subarray(0, 4).toString('latin1') === 'OHDR';
  const blocks: { at: number; length: number }[] = [];
  let flags = 0;
  if (isNew) {
    flags = head[5] ?? 0;
    const fixed = 6 + (flags & 0x20 ? 16 : 0) + (flags & 0x10 ? 4 : 0);
    const width = 1 << (flags & 3);
    const size = (await file.read(at + fixed, width)).readUIntLE(0, Math.min(width, 6));
    blocks.push({ at: at + fixed + width, length: size });
  } else blocks.push({ at: at + 16, length: head.readUInt32LE(8) });
  let messages = 0;
  for (let block = blocks.shift(); block !== undefined; block = blocks.shift()) {
    const bytes = await file.read(block.at, block.length);
    const prefix = isNew ? 4 + (flags & 4 ? 2 : 0) : 8;
    for (let from = 0; from + prefix <= bytes.length && messages < MESSAGES_MAX; messages++) {
      const type = isNew ? (bytes[from] ?? 0) : bytes.readUInt16LE(from);
      const size = bytes.readUInt16LE(from + (isNew ? 1 : 2));
      const body = bytes.subarray(from + prefix, from + prefix + size);
      from += prefix + size;
      if (type === 0x10) {
        const [next, length] = [address(body, 0), address(body, 8)];
        // Version 2 continuation blocks begin with a signature and end with a checksum.
        blocks.push(isNew ? { at: next + 4, length: length - 8 } : { at: next, length });
      } else await message(file, type, body, found);
    }
  }
  return found;
}

async function message(file: LimitedFileReader, type: number, body: Buffer, found: Links): Promise<void> {
  if (type === 0x0c) await attribute(file, body, found.attributes);
  if (type === 0x06) link(body, 0, found.links);
  if (type === 0x11) await symbols(file, address(body, 0), address(body, 8), found.links);
  if (type === 0x02) {
    const heap = address(body, 2 + ((body[1] ?? 0) & 1 ? 8 : 0));
    if (heap >= 0) await denseLinks(file, heap, found.links);
  }
}

/**
 * Parses a link message into `links`. Returns the offset of the next message, or undefined if parsing cannot continue.
 */
function link(bytes: Buffer, start: number, links: Map<string, number>): number | undefined {
  if (bytes[start] !== 1) return undefined;
  const flags = bytes[start + 1] ?? 0;
  let at = start + 2;
  const kind = flags & 8 ? bytes[at++] : 0;
  at += (flags & 4 ? 8 : 0) + (flags & 16 ? 1 : 0);
  const width = 1 << (flags & 3);
  const length = bytes.readUIntLE(at, Math.min(width, 6));
  at += width;
  const name = bytes.toString('utf8', at, at + length);
  at += length;
  if (kind !== 0) return kind === 1 ? at + 2 + bytes.readUInt16LE(at) : undefined;
  links.set(name, address(bytes, at));
  return at + 8;
}

/** Reads the links of a large group, which are stored consecutively in the first block of a fractal heap. */
async function denseLinks(file: LimitedFileReader, heap: number, links: Map<string, number>): Promise<void> {
  const header = await file.read(heap, 144);
  const isDirect = header.readUInt16LE(142) === 0 || header.readUInt16LE(140) === 0;
  const size = Number(header.readBigUInt64LE(112));
  const block = await file.read(address(header, 132), Math.min(size, 65_536)).catch(() => undefined);
  if (!isDirect || block === undefined) return;
  const checksum = (header[9] ?? 0) & 2 ? 4 : 0;
  const offsetWidth = Math.ceil(header.readUInt16LE(128) / 8);
  let at: number | undefined = 13 + offsetWidth + checksum;
  while (at !== undefined && at < block.length) at = link(block, at, links);
}

async function symbols(file: LimitedFileReader, tree: number, heap: number, links: Map<string, number>): Promise<void> {
  const names = await file.read(heap, 32);
  const text = await file.read(address(names, 24), Number(names.readBigUInt64LE(8)));
  const todo = [tree];
  for (let seen = 0; todo.length > 0 && seen < NODES_MAX; seen++) {
    const at = todo.shift() as number;
    const head = await file.read(at, 8);
    const used = head.readUInt16LE(6);
    if (head.subarray(0, 4).toString('latin1') === 'TREE') {
      const entries = await file.read(at + 24, used * 16 + 8);
      for (let index = 0; index < used; index++) todo.push(address(entries, 8 + index * 16));
      continue;
    }
    const entries = await file.read(at + 8, used * 40);
    for (let index = 0; index < used; index++) {
      const from = address(entries, index * 40);
      links.set(text.toString('utf8', from, text.indexOf(0, from)), address(entries, index * 40 + 8));
    }
  }
}

async function attribute(file: LimitedFileReader, body: Buffer, attributes: Map<string, string>): Promise<void> {
  const version = body[0];
  const [nameSize, typeSize, spaceSize] = [body.readUInt16LE(2), body.readUInt16LE(4), body.readUInt16LE(6)];
  const padded = (size: number) => (version === 1 ? Math.ceil(size / 8) * 8 : size);
  const start = version === 3 ? 9 : 8;
  const name = body.toString('utf8', start, start + nameSize).replace(/\0.*$/s, '');
  const type = body.subarray(start + padded(nameSize));
  const value = type.subarray(padded(typeSize) + padded(spaceSize));
  attributes.set(name, (await textOf(file, type, value).catch(() => undefined)) ?? '');
}

async function textOf(file: LimitedFileReader, type: Buffer, value: Buffer): Promise<string | undefined> {
  const kind = (type[0] ?? 0) & 15;
  if (kind === 3) return value.toString('utf8', 0, type.readUInt32LE(4)).replace(/\0.*$/s, '');
  if (kind !== 9) return undefined;
  const collection = address(value, 4);
  const wanted = value.readUInt32LE(12);
  const size = Math.min(Number((await file.read(collection, 16)).readBigUInt64LE(8)), 65_536);
  const bytes = await file.read(collection, size);
  for (let at = 16; at + 16 <= bytes.length;) {
    const [index, length] = [bytes.readUInt16LE(at), Number(bytes.readBigUInt64LE(at + 8))];
    if (index === wanted) return bytes.toString('utf8', at + 16, at + 16 + length).replace(/\0.*$/s, '');
    if (index === 0) return undefined;
    at += 16 + Math.ceil(length / 8) * 8;
  }
  return undefined;
}
