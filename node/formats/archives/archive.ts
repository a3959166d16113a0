/**
 * This folder reads and writes archives and compressed files. This file extracts zip and tar archives (the latter
 * optionally compressed with gzip or bzip2), and BagIt bags (RFC 8493) inside them.
 */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { detectCompression, readDecompressedPrefix, readLeadingFileBytes } from '../datatypes/prefix.js';
import { decompressFile } from './decompress.js';
import { readTarFiles, type TarRegularFileEntry } from './tar.js';
import { UnreadableArchiveError } from './unreadable-archive-error.js';
import { readZipFiles } from './zip.js';

export interface ExtractedArchiveFile {
  /** Path inside the archive, with forward slashes. */
  path: string;
  /** Path of the extracted file on disk. */
  file: string;
}

export interface UnpackArchiveOptions {
  /** Existing folder into which the files are extracted. */
  folder: string;
  filesMax: number;
  /** Whether an absolute path is an error. By default it is treated as relative. */
  rejectsAbsolutePaths?: boolean;
  write: (content: AsyncIterable<Buffer>, file: string) => Promise<void>;
}

/** Matches the metadata files that macOS adds to archives. */
const MACOS_METADATA = /^__MACOSX\/|(?:^|\/)(?:\.DS_Store|\._[^/]*)$/;
/** The first bytes of an ordinary zip archive, an empty one, and the two forms of a split one. */
const ZIP_SIGNATURES = ['504b0304', '504b0506', '504b0708', '504b3030'];
const HEAD_BYTES = 512;
/** Maximum size of a BagIt manifest, enough for long names at the maximum file count. */
const MANIFEST_BYTES_MAX = 64 * 2 ** 20;

/**
 * Extracts an archive and returns its files, sorted by path. They get generated names on disk; archive paths are never
 * used.
 * @throws A plain `Error` with a message for the user
 */
export async function unpackArchive(
  file: string,
  { folder, filesMax, write, rejectsAbsolutePaths }: UnpackArchiveOptions,
): Promise<ExtractedArchiveFile[]> {
  const files: ExtractedArchiveFile[] = [];
  for await (const { path, content } of await readArchiveFiles(file)) {
    if (rejectsAbsolutePaths && path.startsWith('/')) {
      throw new Error(`The archive contains the absolute path ${path}. Create it again with relative paths.`);
    }
    const parts = path.split('/').filter((part) => part !== '' && part !== '.');
    if (parts.length === 0 || MACOS_METADATA.test(parts.join('/'))) continue;
    if (files.length >= filesMax) throw new Error(`The archive has more than ${filesMax} files.`);
    const target = join(folder, String(files.length));
    await write(content, target);
    files.push({ path: parts.join('/'), file: target });
  }
  return files.sort((a, b) => (a.path < b.path ? -1 : 1));
}

/**
 * Iterates over the files in a zip or tar archive. Read or skip each file before requesting the next.
 * @throws `UnreadableArchiveError`
 */
export async function readArchiveFiles(file: string): Promise<AsyncIterable<TarRegularFileEntry>> {
  const read = await findArchiveReader(file);
  if (read === undefined) throw new UnreadableArchiveError('The file is not a zip, tar, tar.gz or tar.bz2 archive.');
  return read();
}

export async function isArchive(file: string): Promise<boolean> {
  return (await findArchiveReader(file)) !== undefined;
}

async function findArchiveReader(file: string) {
  const { bytes } = await readLeadingFileBytes(file, HEAD_BYTES);
  if (ZIP_SIGNATURES.includes(bytes.toString('hex', 0, 4))) return () => readZipFiles(file);
  if (isTar(bytes)) return () => readTarFiles(createReadStream(file));
  const compression = detectCompression(bytes);
  if (compression !== 'gzip' && compression !== 'bzip2') return undefined;
  const inner = await readDecompressedPrefix(file, compression, HEAD_BYTES);
  return inner && isTar(inner.bytes) ? () => readTarFiles(decompressFile(file, compression)) : undefined;
}

function isTar(head: Buffer): boolean {
  return head.toString('latin1', 257, 262) === 'ustar';
}

/** Strips the top-level folder from the paths, if all files are in the same one. */
export function stripCommonRootFolder(files: readonly ExtractedArchiveFile[]): ExtractedArchiveFile[] {
  const root = files[0]?.path.split('/')[0];
  const isCommonRoot = files.every(({ path }) => path.startsWith(`${root}/`));
  return isCommonRoot
    ? files.map(({ path, file }) => ({ file, path: path.slice((root?.length ?? 0) + 1) }))
    : [...files];
}

const ALGORITHMS = ['sha512', 'sha256', 'sha1', 'md5'] as const;

/**
 * Verifies a BagIt bag against its manifest, and returns its payload files.
 * @throws A plain `Error` with a message for the user
 */
export async function readBagItPayload(all: readonly ExtractedArchiveFile[]): Promise<ExtractedArchiveFile[]> {
  const files = all.some(({ path }) => path === 'bagit.txt') ? all : stripCommonRootFolder(all);
  const byPath = new Map(files.map((one) => [one.path, one.file]));
  if (!byPath.has('bagit.txt')) throw new Error('The upload is not a BagIt bag: it has no bagit.txt file.');
  if (byPath.has('fetch.txt')) {
    throw new Error(
      'The BagIt bag refers to remote files (fetch.txt). Add those files to the bag, remove fetch.txt, and upload it again.',
    );
  }
  const algorithm = ALGORITHMS.find((one) => byPath.has(`manifest-${one}.txt`));
  if (algorithm === undefined) throw new Error('The BagIt bag has no MD5, SHA-1, SHA-256 or SHA-512 manifest.');
  const list = byPath.get(`manifest-${algorithm}.txt`) ?? '';
  if ((await stat(list)).size > MANIFEST_BYTES_MAX)
    throw new Error(`The manifest of the BagIt bag is larger than ${MANIFEST_BYTES_MAX / 2 ** 20} MiB.`);
  const manifest = await readFile(list, 'utf8');
  for (const line of manifest.split(/\r?\n/)) {
    const [, hash, path = ''] = /^([0-9a-fA-F]+)\s+\*?(.+)$/.exec(line) ?? [];
    if (hash === undefined) continue;
    const file = byPath.get(path);
    if (file === undefined) throw new Error(`The BagIt bag is incomplete: ${path} is missing.`);
    if ((await computeFileChecksum(file, algorithm)) !== hash.toLowerCase()) {
      throw new Error(`The BagIt bag is damaged: the checksum of ${path} does not match the manifest.`);
    }
  }
  return files
    .filter(({ path }) => path.startsWith('data/'))
    .map(({ path, file }) => ({ file, path: path.slice('data/'.length) }));
}

export async function computeFileChecksum(file: string, algorithm: string): Promise<string> {
  const hash = createHash(algorithm);
  await pipeline(createReadStream(file), hash);
  return hash.digest('hex');
}
