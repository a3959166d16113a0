/**
 * Files of a package that are served as they are: of a pinned version and hash, fetched once, unpacked without running
 * anything of it. Only one folder of the package is kept.
 *
 * A folder of one is complete or absent: it is built beside its place and renamed into it. Scripts and styles are stored
 * a second time compressed, because megabytes of them stand between a visitor and her page.
 */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { chmod, mkdir, mkdtemp, open, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { createGunzip, gzip as gzipCallback } from 'node:zlib';
import { z } from 'zod';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import type { PackageErrors } from './npm-pack.js';
import { readTar } from './tar.js';

export interface PackagePin {
  name: string;
  version: string;
  integrity: string;
}

/** What of a package is kept, and what must be in it. */
export interface PackageShape {
  /** The one folder of the package that is kept, under the same name. */
  kept: string;
  /** The whole package is kept instead, in a folder named by `kept`. */
  isWhole?: boolean;
  fileBytesMax?: number;
  needed: readonly string[];
  errors: PackageErrors;
}

export interface UnpackOptions {
  signal?: AbortSignal | undefined;
  /** Bytes unpacked so far. */
  onBytes?: (bytes: number) => void;
}

const LIMITS = { filesMax: 5000, fileBytesMax: 64 * 2 ** 20, totalBytesMax: 256 * 2 ** 20 };
const ARCHIVE_BYTES_MAX = 64 * 2 ** 20;
const COMPRESS_FROM_BYTES = 1024;
const ABANDONED_AFTER_MS = 3_600_000;
/** Several processes may replace one damaged copy at the same time. */
const REPLACE_ATTEMPTS_MAX = 10;
const PARTIAL_PREFIX = '.partial-';
const MANIFEST = 'asset.json';

const gzip = promisify(gzipCallback);
const manifestSchema = z.object({ version: z.string(), integrity: z.string(), files: z.number(), bytes: z.number() });

/** Beside `folder`, for `work` alone, and gone afterwards. Errors: `unwritable`. */
export async function withWorkFolder<T>(
  folder: string,
  errors: PackageErrors,
  work: (place: string) => Promise<T>,
): Promise<T> {
  const place = await writing(folder, errors, () => makeWorkFolder(dirname(folder)));
  try {
    return await work(place);
  } finally {
    await rm(place, { recursive: true, force: true });
  }
}

async function makeWorkFolder(parent: string): Promise<string> {
  await mkdir(parent, { recursive: true });
  for (const name of await readdir(parent)) {
    // What a killed process left. A younger one may still be at work.
    if (!name.startsWith(PARTIAL_PREFIX)) continue;
    const path = join(parent, name);
    const { mtimeMs } = await stat(path).catch(() => ({ mtimeMs: 0 }));
    if (systemClock.now() - mtimeMs > ABANDONED_AFTER_MS) await rm(path, { recursive: true, force: true });
  }
  return mkdtemp(join(parent, PARTIAL_PREFIX));
}

/** Errors: `too-slow`, and those of `work`. */
export async function timed<T>(
  limitMs: number,
  signal: AbortSignal | undefined,
  errors: PackageErrors,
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

/** Errors: `wrong-hash`, `not-fetched` when there is no archive. */
export async function checkIntegrity(archive: string, pin: PackagePin, errors: PackageErrors): Promise<void> {
  const { size } = await stat(archive).catch((cause: Error) => {
    throw errors('not-fetched', { reason: cause.message }, { cause });
  });
  const hash = createHash('sha512');
  if (size <= ARCHIVE_BYTES_MAX) for await (const chunk of createReadStream(archive)) hash.update(chunk as Buffer);
  const found = size <= ARCHIVE_BYTES_MAX ? `sha512-${hash.digest('base64')}` : `that of ${size} bytes`;
  if (found !== pin.integrity) throw errors('wrong-hash', { name: pin.name, version: pin.version, found });
}

/** Unpacks a checked archive in `work` and puts it into `folder`. Errors: `incomplete`, `unwritable`, `tar/unsafe`. */
export async function placePackage(
  archive: string,
  folder: string,
  work: string,
  pin: PackagePin,
  shape: PackageShape,
  options: UnpackOptions = {},
): Promise<void> {
  const built = await mkdtemp(join(work, 'built-'));
  // A temporary folder is its maker's alone, and what root has fetched is served by the user of a service.
  await writing(folder, shape.errors, () => chmod(built, 0o755));
  await writing(folder, shape.errors, () => unpack(archive, built, pin, shape, options));
  await writing(folder, shape.errors, () => putInPlace(built, folder, work, pin, shape));
}

async function unpack(
  archive: string,
  target: string,
  pin: PackagePin,
  shape: PackageShape,
  options: UnpackOptions,
): Promise<void> {
  const kept = join(target, shape.kept);
  await mkdir(kept, { recursive: true });
  const prefix = shape.isWhole ? 'package/' : `package/${shape.kept}/`;
  let files = 0;
  let bytes = 0;
  const source = createReadStream(archive).pipe(createGunzip());
  for await (const file of readTar(source, { ...LIMITS, fileBytesMax: shape.fileBytesMax ?? LIMITS.fileBytesMax })) {
    options.signal?.throwIfAborted();
    if (!file.path.startsWith(prefix) || file.path === prefix) continue;
    const place = join(kept, file.path.slice(prefix.length));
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
  const reason = await lacking(target, shape, pin);
  if (reason !== undefined) throw shape.errors('incomplete', { folder: target, reason });
}

async function putInPlace(
  built: string,
  folder: string,
  work: string,
  pin: PackagePin,
  shape: PackageShape,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      await rename(built, folder);
      return;
    } catch (error) {
      const { code } = error as { code?: string };
      if ((code !== 'ENOTEMPTY' && code !== 'EEXIST') || attempt === REPLACE_ATTEMPTS_MAX) throw error;
      // Somebody else's whole copy is as good as this one; a damaged one makes room, since a rename replaces nothing.
      if ((await lacking(folder, shape, pin)) === undefined) return;
      await rename(folder, await mkdtemp(join(work, 'damaged-'))).catch((gone: { code?: string }) => {
        if (gone.code !== 'ENOENT') throw gone;
      });
    }
  }
}

/** What is missing of a package in `folder`, in words; undefined when it is whole. Without a pin, of any version. */
export async function lacking(
  folder: string,
  shape: Pick<PackageShape, 'kept' | 'needed'>,
  pin?: PackagePin,
): Promise<string | undefined> {
  const kept = join(folder, shape.kept);
  for (const name of shape.needed) {
    const found = await stat(join(kept, name)).catch(() => undefined);
    if (!found?.isFile() || found.size === 0) return `${shape.kept}/${name} is missing`;
  }
  const text = await readFile(join(folder, MANIFEST), 'utf8').catch(() => undefined);
  if (text === undefined) return pin === undefined ? undefined : `${MANIFEST} is missing`;
  const manifest = manifestSchema.safeParse(parseJson(text));
  if (!manifest.success) return `${MANIFEST} is damaged`;
  if (pin && manifest.data.integrity !== pin.integrity) return `it is version ${manifest.data.version}`;
  const { files, bytes } = await measure(kept);
  if (files !== manifest.data.files || bytes !== manifest.data.bytes) {
    return `it has ${files} files of ${bytes} bytes instead of ${manifest.data.files} of ${manifest.data.bytes}`;
  }
  return undefined;
}

/** Our own compressed copies do not count. What is gone before it was looked at (a copy being replaced) is not there. */
async function measure(kept: string): Promise<{ files: number; bytes: number }> {
  let files = 0;
  let bytes = 0;
  for (const entry of await readdir(kept, { recursive: true, withFileTypes: true }).catch(() => [])) {
    if (!entry.isFile() || entry.name.endsWith('.gz')) continue;
    const found = await stat(join(entry.parentPath, entry.name)).catch(() => undefined);
    if (found === undefined) continue;
    files += 1;
    bytes += found.size;
  }
  return { files, bytes };
}

async function writing<T>(folder: string, errors: PackageErrors, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    if (isDomainError(cause) || (cause as { code?: string }).code === undefined) throw cause;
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
