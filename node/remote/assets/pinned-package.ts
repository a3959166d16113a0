/**
 * Installs one folder of static files from a package with a pinned version and hash, without running its scripts.
 *
 * Installation is atomic: the folder is built next to its target and renamed into place. Scripts and styles are also
 * stored gzipped, to speed up page loads.
 */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { chmod, mkdir, mkdtemp, open, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { createGunzip, gzip as gzipCallback } from 'node:zlib';
import { z } from 'zod';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { type DomainError, type ErrorData, isDomainError } from '../../../protocol/runtime/errors.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import { readTar, type TarFileEntry } from './tar.js';

/** Error codes for pinned packages. Each kind of package defines its own messages for them. */
export type PackageErrorFactory<OwnCode extends string = never> = (
  name: 'not-fetched' | 'too-slow' | 'wrong-hash' | 'unwritable' | OwnCode,
  data?: ErrorData,
  options?: { cause?: unknown },
) => DomainError;

export interface PinnedPackage {
  name: string;
  version: string;
  integrity: string;
}

/** Which part of a package to install, and which files it must contain. */
export interface PackageLayout {
  /** The package's folder to install, under the same name. */
  kept: string;
  needed: readonly string[];
  errors: PackageErrorFactory<'incomplete'>;
}

export interface NpmPackageLayout extends PackageLayout {
  /** Whether to install the whole package, into the folder named by `kept`. */
  isWhole?: boolean;
  fileBytesMax?: number;
}

export interface PackageUnpackOptions {
  signal?: AbortSignal | undefined;
  /** Called with the number of bytes unpacked so far. */
  onBytes?: (bytes: number) => void;
}

const LIMITS = { filesMax: 5000, fileBytesMax: 64 * 2 ** 20, totalBytesMax: 256 * 2 ** 20 };
const ARCHIVE_BYTES_MAX = 64 * 2 ** 20;
const COMPRESS_FROM_BYTES = 1024;
const ABANDONED_AFTER_MS = 3_600_000;
/** Maximum number of attempts to replace a damaged copy, which other processes may be replacing concurrently. */
const REPLACE_ATTEMPTS_MAX = 10;
const PARTIAL_PREFIX = '.partial-';
export const MANIFEST = 'asset.json';

const gzip = promisify(gzipCallback);
const manifestSchema = z.object({ version: z.string(), integrity: z.string(), files: z.number(), bytes: z.number() });

/**
 * Runs `work` with a temporary folder next to `folder`, and removes it afterwards.
 * @throws `unwritable`
 */
export async function withTemporarySiblingFolder<T>(
  folder: string,
  errors: PackageErrorFactory,
  work: (place: string) => Promise<T>,
): Promise<T> {
  const place = await wrapWriteErrors(folder, errors, () => makeWorkFolder(dirname(folder)));
  try {
    return await work(place);
  } finally {
    await rm(place, { recursive: true, force: true });
  }
}

async function makeWorkFolder(parent: string): Promise<string> {
  await mkdir(parent, { recursive: true });
  for (const name of await readdir(parent)) {
    // Remove work folders left by killed processes. Recent ones may still be in use.
    if (!name.startsWith(PARTIAL_PREFIX)) continue;
    const path = join(parent, name);
    const { mtimeMs } = await stat(path).catch(() => ({ mtimeMs: 0 }));
    if (systemClock.now() - mtimeMs > ABANDONED_AFTER_MS) await rm(path, { recursive: true, force: true });
  }
  return mkdtemp(join(parent, PARTIAL_PREFIX));
}

/**
 * Runs `work` with a time limit.
 * @throws `too-slow`, or the errors of `work`
 */
export async function withDownloadDeadline<T>(
  limitMs: number,
  signal: AbortSignal | undefined,
  errors: PackageErrorFactory,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const limit = startDeadline(systemClock, limitMs, signal);
  try {
    return await work(limit.signal);
  } catch (error) {
    if (limit.signal.aborted && !signal?.aborted) {
      throw errors('too-slow', { seconds: Math.round(limitMs / 1000) }, { cause: error });
    }
    throw error;
  } finally {
    limit.cancel();
  }
}

/**
 * Verifies an archive against its pinned hash.
 * @throws `wrong-hash`, or `not-fetched` if the archive is missing
 */
export async function checkIntegrity(archive: string, pin: PinnedPackage, errors: PackageErrorFactory): Promise<void> {
  const { size } = await stat(archive).catch((cause: Error) => {
    throw errors('not-fetched', { reason: cause.message, remedy: 'Check what removed the archive.' }, { cause });
  });
  const hash = createHash('sha512');
  if (size <= ARCHIVE_BYTES_MAX) for await (const chunk of createReadStream(archive)) hash.update(chunk as Buffer);
  const found =
    size <= ARCHIVE_BYTES_MAX
      ? `sha512-${hash.digest('base64')}`
      : `not computed for an oversized archive of ${size} bytes`;
  if (found !== pin.integrity) throw errors('wrong-hash', { name: pin.name, version: pin.version, found });
}

/**
 * Unpacks a verified npm archive in `work` and moves it to `folder`.
 * @throws `incomplete`, `unwritable`, `tar/unsafe`
 */
export async function installPackageArchive(
  archive: string,
  folder: string,
  work: string,
  pin: PinnedPackage,
  shape: NpmPackageLayout,
  options: PackageUnpackOptions = {},
): Promise<void> {
  await installPackageFiles(readNpmArchive(archive, shape), folder, work, pin, shape, options);
}

async function* readNpmArchive(archive: string, shape: NpmPackageLayout): AsyncGenerator<TarFileEntry> {
  const prefix = shape.isWhole ? 'package/' : `package/${shape.kept}/`;
  const source = createReadStream(archive).pipe(createGunzip());
  for await (const file of readTar(source, { ...LIMITS, fileBytesMax: shape.fileBytesMax ?? LIMITS.fileBytesMax })) {
    if (file.path.startsWith(prefix)) yield { ...file, path: file.path.slice(prefix.length) };
  }
}

/**
 * Writes a package's verified files in `work` and moves them to `folder`.
 * @throws `incomplete`, `unwritable`
 */
export async function installPackageFiles(
  content: AsyncIterable<TarFileEntry> | Iterable<TarFileEntry>,
  folder: string,
  work: string,
  pin: PinnedPackage,
  shape: PackageLayout,
  options: PackageUnpackOptions,
): Promise<void> {
  const built = await mkdtemp(join(work, 'built-'));
  // `mkdtemp` creates a private folder, but the service's user must be able to read files that root downloaded.
  await wrapWriteErrors(folder, shape.errors, () => chmod(built, 0o755));
  await wrapWriteErrors(folder, shape.errors, () => unpack(content, built, pin, shape, options));
  await wrapWriteErrors(folder, shape.errors, () => putInPlace(built, folder, work, pin, shape));
}

async function unpack(
  content: AsyncIterable<TarFileEntry> | Iterable<TarFileEntry>,
  target: string,
  pin: PinnedPackage,
  shape: PackageLayout,
  options: PackageUnpackOptions,
): Promise<void> {
  const contentFolder = join(target, shape.kept);
  await mkdir(contentFolder, { recursive: true });
  let files = 0;
  let bytes = 0;
  for await (const file of content) {
    options.signal?.throwIfAborted();
    const place = join(contentFolder, file.path);
    await mkdir(dirname(place), { recursive: true });
    await writeFile(place, file.bytes, { flag: 'wx' });
    files += 1;
    bytes += file.bytes.length;
    if (/\.(js|css|svg)$/.test(place) && file.bytes.length >= COMPRESS_FROM_BYTES) {
      await writeFile(`${place}.gz`, await gzip(file.bytes), { flag: 'wx' });
    }
    options.onBytes?.(bytes);
  }
  const manifest: z.output<typeof manifestSchema> = { version: pin.version, integrity: pin.integrity, files, bytes };
  const handle = await open(join(target, MANIFEST), 'wx');
  try {
    await handle.writeFile(`${JSON.stringify(manifest)}\n`);
    await handle.sync();
  } finally {
    await handle.close();
  }
  const reason = await findPackageProblem(target, shape, pin);
  if (reason !== undefined) throw shape.errors('incomplete', { folder: target, reason });
}

async function putInPlace(
  built: string,
  folder: string,
  work: string,
  pin: PinnedPackage,
  shape: PackageLayout,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      await rename(built, folder);
      return;
    } catch (error) {
      const { code } = error as { code?: string };
      if ((code !== 'ENOTEMPTY' && code !== 'EEXIST') || attempt === REPLACE_ATTEMPTS_MAX) throw error;
      // Accept another process's complete copy. Move a damaged one aside, as `rename` cannot replace a non-empty
      // folder.
      if ((await findPackageProblem(folder, shape, pin)) === undefined) return;
      await rename(folder, await mkdtemp(join(work, 'damaged-'))).catch((gone: { code?: string }) => {
        if (gone.code !== 'ENOENT') throw gone;
      });
    }
  }
}

/** Describes why an installed package is incomplete, or returns undefined. */
export async function findPackageProblem(
  folder: string,
  shape: Pick<PackageLayout, 'kept' | 'needed'>,
  pin: PinnedPackage,
): Promise<string | undefined> {
  const contentFolder = join(folder, shape.kept);
  for (const name of shape.needed) {
    const found = await stat(join(contentFolder, name)).catch(() => undefined);
    if (!found?.isFile() || found.size === 0) return `${shape.kept}/${name} is missing`;
  }
  const text = await readFile(join(folder, MANIFEST), 'utf8').catch(() => undefined);
  if (text === undefined) return `${MANIFEST} is missing`;
  const manifest = manifestSchema.safeParse(parseJson(text));
  if (!manifest.success) return `${MANIFEST} is damaged`;
  if (manifest.data.integrity !== pin.integrity) return `it is version ${manifest.data.version}`;
  const { files, bytes } = await measure(contentFolder);
  if (files !== manifest.data.files || bytes !== manifest.data.bytes) {
    return `its file count and size are ${files} and ${bytes} bytes, but should be ${manifest.data.files} and ${manifest.data.bytes} bytes`;
  }
  return undefined;
}

/** Counts a folder's files and bytes, ignoring our gzipped copies and files that disappear during a replacement. */
async function measure(contentFolder: string): Promise<{ files: number; bytes: number }> {
  let files = 0;
  let bytes = 0;
  for (const entry of await readdir(contentFolder, { recursive: true, withFileTypes: true }).catch(() => [])) {
    if (!entry.isFile() || entry.name.endsWith('.gz')) continue;
    const found = await stat(join(entry.parentPath, entry.name)).catch(() => undefined);
    if (found === undefined) continue;
    files += 1;
    bytes += found.size;
  }
  return { files, bytes };
}

/** Turns a file system's errors into `unwritable`. */
export async function wrapWriteErrors<T>(
  folder: string,
  errors: PackageErrorFactory,
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    if (isDomainError(cause) || (cause as NodeJS.ErrnoException).syscall === undefined) throw cause;
    throw errors('unwritable', { folder, reason: (cause as Error).message }, { cause });
  }
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return undefined;
  }
}
