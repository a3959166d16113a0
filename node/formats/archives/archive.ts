/** An archive as the files in it: zip and tar, the latter packed with gzip or bzip2 too; and bags (RFC 8493) in them. */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { compressionOf, readPackedPrefix, readPrefix } from '../datatypes/prefix.js';
import { PackedDataError } from './packed-data-error.js';
import { filesInTar, type TarFile } from './tar.js';
import { unpack } from './unpack.js';
import { filesInZip } from './zip.js';

export interface ArchivedFile {
  /** In the archive, with slashes. */
  path: string;
  /** Where it lies now. */
  file: string;
}

export interface ArchiveOptions {
  /** There already. */
  folder: string;
  filesMax: number;
  write: (content: AsyncIterable<Buffer>, file: string) => Promise<void>;
}

/** What systems and people's programs add for themselves. */
const NO_DATA = /^__MACOSX\/|(?:^|\/)(?:\.DS_Store|\._[^/]*)$/;
const HEAD_BYTES = 512;
/** Room for long names of as many files as are taken. */
const MANIFEST_BYTES_MAX = 64 * 2 ** 20;

/** In order of their paths. The names of the files are the node's own: no path of an archive is followed. Errors: plain ones. */
export async function unpackArchive(
  file: string,
  { folder, filesMax, write }: ArchiveOptions,
): Promise<ArchivedFile[]> {
  const files: ArchivedFile[] = [];
  for await (const { path, content } of await filesInArchive(file)) {
    const parts = path.split('/').filter((part) => part !== '' && part !== '.');
    if (parts.length === 0 || NO_DATA.test(parts.join('/'))) continue;
    if (files.length >= filesMax) throw new Error(`The archive has more than ${filesMax} files.`);
    const target = join(folder, String(files.length));
    await write(content, target);
    files.push({ path: parts.join('/'), file: target });
  }
  return files.sort((a, b) => (a.path < b.path ? -1 : 1));
}

/** One after the other, each to be read, or not, before the next is asked for. Errors: `PackedDataError`. */
export async function filesInArchive(file: string): Promise<AsyncIterable<TarFile>> {
  const { bytes } = await readPrefix(file, HEAD_BYTES);
  if (bytes.toString('latin1', 0, 2) === 'PK') return filesInZip(file);
  if (isTar(bytes)) return filesInTar(createReadStream(file));
  const packing = compressionOf(bytes);
  if (packing === 'gzip' || packing === 'bzip2') {
    const inner = await readPackedPrefix(file, packing, HEAD_BYTES);
    if (inner !== undefined && isTar(inner.bytes)) return filesInTar(unpack(file, packing));
  }
  throw new PackedDataError('It is neither a zip nor a tar archive, packed with gzip or bzip2 or not.');
}

function isTar(head: Buffer): boolean {
  return head.toString('latin1', 257, 262) === 'ustar';
}

/** Without the folder that all of them are in, where there is one. Pure. */
export function withoutRoot(files: readonly ArchivedFile[]): ArchivedFile[] {
  const root = files[0]?.path.split('/')[0];
  const isAround = files.every(({ path }) => path.startsWith(`${root}/`));
  return isAround ? files.map(({ path, file }) => ({ file, path: path.slice((root?.length ?? 0) + 1) })) : [...files];
}

const ALGORITHMS = ['sha512', 'sha256', 'sha1', 'md5'] as const;

/** The payload of a bag, compared with its manifest. Errors: plain ones. */
export async function bagContent(all: readonly ArchivedFile[]): Promise<ArchivedFile[]> {
  const files = all.some(({ path }) => path === 'bagit.txt') ? all : withoutRoot(all);
  const byPath = new Map(files.map((one) => [one.path, one.file]));
  if (!byPath.has('bagit.txt')) throw new Error('The archive is no bag: it has no file bagit.txt.');
  if (byPath.has('fetch.txt')) {
    throw new Error('The bag names files that are elsewhere (fetch.txt). Complete it and upload it again.');
  }
  const algorithm = ALGORITHMS.find((one) => byPath.has(`manifest-${one}.txt`));
  if (algorithm === undefined) throw new Error('The bag has no manifest that this node can read.');
  const list = byPath.get(`manifest-${algorithm}.txt`) ?? '';
  if ((await stat(list)).size > MANIFEST_BYTES_MAX) throw new Error('The manifest of the bag is too long.');
  const manifest = await readFile(list, 'utf8');
  for (const line of manifest.split(/\r?\n/)) {
    const [, hash, path = ''] = /^([0-9a-fA-F]+)\s+\*?(.+)$/.exec(line) ?? [];
    if (hash === undefined) continue;
    const file = byPath.get(path);
    if (file === undefined) throw new Error(`The bag is not complete: ${path} is missing.`);
    if ((await hashOf(file, algorithm)) !== hash.toLowerCase()) {
      throw new Error(`The bag is damaged: ${path} is not what its manifest says.`);
    }
  }
  return files
    .filter(({ path }) => path.startsWith('data/'))
    .map(({ path, file }) => ({ file, path: path.slice('data/'.length) }));
}

export async function hashOf(file: string, algorithm: string): Promise<string> {
  const hash = createHash(algorithm);
  await pipeline(createReadStream(file), hash);
  return hash.digest('hex');
}
