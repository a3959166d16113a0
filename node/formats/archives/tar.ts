/**
 * The files in a tar archive, one after the other, as they come: POSIX's own format with its extended headers, and GNU's long
 * names. `entriesInTar` tells folders, links and devices too.
 * https://pubs.opengroup.org/onlinepubs/9799919799/utilities/pax.html
 */
import { PackedDataError } from './packed-data-error.js';

export interface TarFile {
  path: string;
  /** To be read, or not, before the next file is asked for. */
  content: AsyncIterable<Buffer>;
}

export interface TarEntry extends TarFile {
  kind: 'file' | 'folder' | 'link' | 'hard link' | 'other';
  /** What a link points to. */
  link: string;
  mode: number;
}

const KINDS: Readonly<Record<string, TarEntry['kind']>> = { file: 'file', 1: 'hard link', 2: 'link', 5: 'folder' };
const BLOCK = 512;
/** An extended header holds names, not data. */
const HEADER_BYTES_MAX = 1024 * 1024;

/** Errors: `PackedDataError`. */
export async function* filesInTar(source: AsyncIterable<Buffer>): AsyncGenerator<TarFile> {
  for await (const { kind, path, content } of entriesInTar(source)) if (kind === 'file') yield { path, content };
}

/** Errors: `PackedDataError`. */
export async function* entriesInTar(source: AsyncIterable<Buffer>): AsyncGenerator<TarEntry> {
  const reader = new Reader(source);
  try {
    let long: { path?: string; link?: string; size?: number } = {};
    for (;;) {
      const header = await reader.exactly(BLOCK, true);
      // Two empty blocks end it; one is enough for everybody.
      if (header === undefined || header.every((byte) => byte === 0)) return;
      const { type, ...own } = parseHeader(header);
      const size = long.size ?? own.size;
      if (type === 'x' || type === 'L' || type === 'K') {
        if (own.size > HEADER_BYTES_MAX) throw PackedDataError.damaged('tar');
        const text = ((await reader.exactly(own.size)) ?? Buffer.alloc(0)).toString('utf8');
        const name = text.replace(/\0.*$/s, '');
        long = { ...long, ...(type === 'x' ? paxFields(text) : type === 'L' ? { path: name } : { link: name }) };
        await reader.skip(padding(own.size));
        continue;
      }
      let left = size;
      const content = reader.upTo(size, (bytes) => {
        left -= bytes;
      });
      const path = long.path ?? own.path;
      const kind = KINDS[type] ?? (path.endsWith('/') ? 'folder' : 'other');
      if (type !== 'g') yield { kind, path, link: long.link ?? own.link, mode: own.mode, content };
      await reader.skip(left + padding(size));
      if (type !== 'g') long = {};
    }
  } finally {
    await reader.close();
  }
}

function parseHeader(header: Buffer): { path: string; link: string; mode: number; size: number; type: string } {
  const text = (from: number, to: number) => header.toString('utf8', from, to).replace(/\0.*$/s, '');
  const sum = header.reduce((all, byte, index) => all + (index >= 148 && index < 156 ? 32 : byte), 0);
  if (Number.parseInt(text(148, 156).trim(), 8) !== sum) throw PackedDataError.damaged('tar');
  const prefix = header.toString('latin1', 257, 263) === 'ustar\0' ? text(345, 500) : '';
  const name = text(0, 100);
  const flag = header.toString('latin1', 156, 157);
  const isFile = ['0', '\0', '7'].includes(flag) && !name.endsWith('/');
  // What a link or a folder says of its size is no content.
  const size = /[1-6]/.test(flag) ? 0 : sizeIn(header);
  const mode = Number.parseInt(text(100, 108).trim(), 8) || 0;
  return { path: prefix ? `${prefix}/${name}` : name, link: text(157, 257), mode, size, type: isFile ? 'file' : flag };
}

/** Octal digits, or for what is too large for them the number itself. */
function sizeIn(header: Buffer): number {
  const field = header.subarray(124, 136);
  const isBinary = ((field[0] ?? 0) & 0x80) !== 0;
  const size = isBinary
    ? Number(field.readBigUInt64BE(4))
    : Number.parseInt(field.toString('latin1').replace(/\0.*$/s, '').trim() || '0', 8);
  if (!Number.isSafeInteger(size) || size < 0) throw PackedDataError.damaged('tar');
  return size;
}

/** Lines `LENGTH KEY=VALUE`, the length counted in bytes. */
function paxFields(text: string): { path?: string; link?: string; size?: number } {
  const link = /(?:^|\n)\d+ linkpath=([^\n]*)\n/.exec(text)?.[1];
  const path = /(?:^|\n)\d+ path=([^\n]*)\n/.exec(text)?.[1];
  const size = /(?:^|\n)\d+ size=(\d{1,15})\n/.exec(text)?.[1];
  return {
    ...(link === undefined ? {} : { link }),
    ...(path === undefined ? {} : { path }),
    ...(size === undefined ? {} : { size: Number(size) }),
  };
}

function padding(size: number): number {
  return (BLOCK - (size % BLOCK)) % BLOCK;
}

class Reader {
  private readonly chunks: AsyncIterator<Buffer>;
  private rest: Buffer = Buffer.alloc(0);

  constructor(source: AsyncIterable<Buffer>) {
    this.chunks = source[Symbol.asyncIterator]();
  }

  async *upTo(bytes: number, onRead: (bytes: number) => void): AsyncGenerator<Buffer> {
    let left = bytes;
    while (left > 0) {
      const chunk = await this.some(left);
      if (chunk === undefined) throw PackedDataError.cutOff('tar');
      left -= chunk.length;
      onRead(chunk.length);
      yield chunk;
    }
  }

  async skip(bytes: number): Promise<void> {
    for await (const _ of this.upTo(bytes, () => {}));
  }

  /** Undefined at the end, where that may be. */
  async exactly(bytes: number, mayEnd = false): Promise<Buffer | undefined> {
    const parts: Buffer[] = [];
    let have = 0;
    while (have < bytes) {
      const chunk = await this.some(bytes - have);
      if (chunk === undefined && have === 0 && mayEnd) return undefined;
      if (chunk === undefined) throw PackedDataError.cutOff('tar');
      parts.push(chunk);
      have += chunk.length;
    }
    return Buffer.concat(parts);
  }

  async close(): Promise<void> {
    await this.chunks.return?.();
  }

  private async some(max: number): Promise<Buffer | undefined> {
    while (this.rest.length === 0) {
      const next = await this.chunks.next();
      if (next.done) return undefined;
      this.rest = next.value;
    }
    const chunk = this.rest.subarray(0, max);
    this.rest = this.rest.subarray(chunk.length);
    return chunk;
  }
}
