/**
 * The folder of an export. A file gets its name only when it is complete, and a hidden receipt beside it records what it
 * was made from, so that a further run writes only what is missing or has changed.
 */
import { createHash } from 'node:crypto';
import { chmod, open, readdir, readFile, realpath, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { z } from 'zod';
import { createFoldersDurably, fsyncPath } from '../../../protocol/runtime/folders.js';
import { isInside } from '../../../protocol/runtime/paths.js';
import { userExportErrors } from './errors.js';

export const EXPORT_MANIFEST_FILE = 'manifest.jsonl';
const MARKER_FILE = 'export.json';
const receiptSchema = z.object({ fingerprint: z.string(), bytes: z.number(), sha256: z.string(), mtimeMs: z.number() });

/** `file` is relative to the export's folder. */
export type ExportedFile = { file: string; bytes: number; sha256: string };
type Content = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

const toHidden = (path: string, suffix: string) => join(dirname(path), `.${basename(path)}.${suffix}`);

/** Returns a file name that every file system and shell accepts. */
export function toExportFileName({ id, name }: { id: string; name: string }, extension: string): string {
  const words = name
    .normalize('NFKD')
    .replace(/\p{M}/gu, '')
    .match(/[a-z0-9]+/gi) ?? ['unnamed'];
  return `${words.join('_').slice(0, 60)}-${id}.${extension}`;
}

export class ExportFolder {
  reused = 0;

  private constructor(readonly path: string) {}

  /**
   * Creates the folder, or reopens the export with the same `selection`.
   * @throws `user-export/bad-folder`, `user-export/other-export`, `user-export/cannot-write`
   */
  static async open(path: string, selection: object, reserved: readonly string[]): Promise<ExportFolder> {
    const real = await resolveLinks(resolve(path));
    const reject = (reason: string) => userExportErrors('bad-folder', { folder: path, reason });
    for (const other of await Promise.all(reserved.map((one) => resolveLinks(resolve(one)))))
      if (isInside(real, other) || isInside(other, real)) throw reject(`it overlaps ${other}`);
    if ((await stat(real).catch(() => undefined))?.isDirectory() === false) throw reject('it is not a folder');
    const folder = new ExportFolder(real);
    await folder.onDisk(createFoldersDurably(real, 0o700));
    const marker = `${JSON.stringify(selection)}\n`;
    const names = await folder.list('');
    if (names.includes(MARKER_FILE)) {
      const found = await folder.onDisk(readFile(join(real, MARKER_FILE), 'utf8'));
      if (found !== marker) throw userExportErrors('other-export', { folder: path });
    } else if (names.some((name) => name !== toHidden(MARKER_FILE, 'part'))) throw reject('it contains other files');
    if ((await stat(real)).uid !== process.geteuid?.()) throw reject("it does not belong to the node's user");
    await folder.onDisk(chmod(real, 0o700));
    if ((await stat(real)).mode & 0o077) throw reject('its file system cannot keep other users out');
    // An earlier manifest would describe files that this run replaces.
    await folder.remove(EXPORT_MANIFEST_FILE);
    await folder.write(MARKER_FILE, [Buffer.from(marker)]);
    return folder;
  }

  /** Writes a file, unless an earlier run wrote it with the same fingerprint and nothing has touched it since. */
  async ensure(file: string, fingerprint: string, generate: () => Content): Promise<ExportedFile> {
    const receiptFile = toHidden(file, 'done');
    const found = await stat(join(this.path, file)).catch(() => undefined);
    const receipt = await readFile(join(this.path, receiptFile), 'utf8')
      .then((text) => receiptSchema.parse(JSON.parse(text)))
      .catch(() => undefined);
    if (receipt?.fingerprint === fingerprint && receipt.bytes === found?.size && receipt.mtimeMs === found.mtimeMs) {
      this.reused += 1;
      return { file, bytes: receipt.bytes, sha256: receipt.sha256 };
    }
    const written = await this.write(file, generate());
    const { mtimeMs } = await this.onDisk(stat(join(this.path, file)));
    await this.write(receiptFile, [Buffer.from(JSON.stringify({ ...written, fingerprint, mtimeMs }))]);
    return written;
  }

  /** @throws `user-export/cannot-write`, and the errors of `content` */
  async write(file: string, content: Content): Promise<ExportedFile> {
    const path = join(this.path, file);
    const partial = toHidden(path, 'part');
    await this.onDisk(createFoldersDurably(dirname(path), 0o700));
    await this.onDisk(rm(partial, { force: true }));
    const handle = await this.onDisk(open(partial, 'wx', 0o600));
    const hash = createHash('sha256');
    let bytes = 0;
    try {
      for await (const chunk of content) {
        hash.update(chunk);
        bytes += chunk.length;
        await this.onDisk(handle.writeFile(chunk));
      }
      await this.onDisk(handle.sync());
      await this.onDisk(rename(partial, path));
    } finally {
      await this.onDisk(handle.close());
      await this.onDisk(rm(partial, { force: true }));
    }
    await this.onDisk(fsyncPath(dirname(path)));
    return { file, bytes, sha256: hash.digest('hex') };
  }

  list(subfolder: string): Promise<string[]> {
    const names = readdir(join(this.path, subfolder));
    return this.onDisk(names.catch((error) => (error.code === 'ENOENT' ? [] : Promise.reject(error))));
  }

  /** Removes what earlier runs wrote for items that have since been renamed or deleted, except for the ids in `spared`. */
  async keepOnly(subfolder: string, files: readonly string[], spared: ReadonlySet<string>): Promise<void> {
    const kept = new Set(files.flatMap((file) => [file, toHidden(file, 'done')]));
    for (const name of await this.list(subfolder)) {
      const id = /-([0-9a-f]{16})\.(tar\.gz|ga)(\.done)?(\.part)?$/.exec(name)?.[1];
      if (id && !spared.has(id) && !kept.has(join(subfolder, name))) await this.remove(join(subfolder, name));
    }
  }

  remove(name: string): Promise<void> {
    return this.onDisk(rm(join(this.path, name), { recursive: true, force: true }));
  }

  /** Marks failures of the target disk, which end the export, whereas an unreadable dataset does not. */
  private onDisk<T>(work: Promise<T>): Promise<T> {
    return work.catch((cause: NodeJS.ErrnoException) => {
      throw userExportErrors('cannot-write', { folder: this.path, code: cause.code ?? cause.message }, { cause });
    });
  }
}

/** Resolves the links in a path whose last parts may not exist. */
function resolveLinks(path: string): Promise<string> {
  return realpath(path).catch(async () => join(await resolveLinks(dirname(path)), basename(path)));
}
