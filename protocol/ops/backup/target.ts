/**
 * The folder that holds the backups of one node or coordinator.
 *
 *   backup.json        whose they are, and the format
 *   snapshots/N.json   one backup (snapshot.ts), with its own hash
 *   pieces/xx/HASH     a piece of a table or of a file, gzipped, named by the BLAKE3 of its content
 *   blobs/xx/ID        a user's file, as it is
 *   tmp/ locks/
 *
 * Every file is written aside, synced, read back and then renamed, and none is changed afterwards. A snapshot's file comes last.
 * So a command that is killed at any point leaves nothing but whole files, which the next one uses.
 */
import { chmod, mkdir, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { z } from 'zod';
import type { BlobRef } from '../../blobs/blob.js';
import { errnoOf } from '../../blobs/disk.js';
import type { FolderKind } from '../../runtime/data-folder.js';
import { describeError, isDomainError } from '../../runtime/errors.js';
import { syncPath } from '../../runtime/folders.js';
import { randomHex } from '../../runtime/random.js';
import { check, sentenceOf } from '../../runtime/text/schema-words.js';
import { type BackupDeps, isFull, notAsWritten, ReadFailure, WRONG_BYTES, writeBlob, writeSynced } from './copying.js';
import { backupErrors } from './errors.js';
import { LOCKS, type Lock, takeLock } from './lock.js';
import {
  type Amount,
  BACKUP_FORMAT,
  hashOf,
  type Snapshot,
  snapshotSchema,
  type TargetInfo,
  targetSchema,
} from './snapshot.js';

const INFO = 'backup.json';
const TMP = 'tmp';
export const AREAS = ['pieces', 'blobs'] as const;
export type Area = (typeof AREAS)[number];
/** A piece ends with the row that fills it, however large that is. */
const PIECE_BYTES_MAX = 2 ** 30;
const NAMED_MAX = 3;

const sealed = z.object({ hash: z.string(), snapshot: z.unknown().refine((value) => value !== undefined) });
const pack = promisify(gzip);
const unpack = promisify(gunzip);

export class Target {
  /** What was added through this object, as it lies on the disk. */
  readonly copied: Amount = { files: 0, bytes: 0 };
  private lock: Lock | undefined;

  private constructor(
    private readonly deps: BackupDeps,
    readonly path: string,
    readonly info: TargetInfo,
  ) {}

  /** Takes no lock. Errors: `backup/no-backups`, `…/other-kind`, `…/newer`, `…/damaged`. */
  static async open(deps: BackupDeps, path: string, kind: FolderKind): Promise<Target> {
    const target = resolve(path);
    const info = await infoOf(target, kind);
    if (info === undefined) throw backupErrors('no-backups', { target });
    return new Target(deps, target, info);
  }

  /** Makes the folder, but never its parent: that would fill the disk under a mount point. `take('write')` finishes it. */
  static async prepare(deps: BackupDeps, path: string, { kind, peerId }: Omit<TargetInfo, 'format'>): Promise<Target> {
    const target = resolve(path);
    await mkdir(target, { mode: 0o700 }).catch((cause: unknown) => {
      if (errnoOf(cause) === 'EEXIST') return;
      throw errnoOf(cause) === 'ENOENT' ? backupErrors('no-parent', { target, parent: dirname(target) }) : cause;
    });
    const prepared = new Target(deps, target, { format: BACKUP_FORMAT, kind, peerId });
    await prepared.isMarked();
    return prepared;
  }

  /** Whoever may only read the folder goes on without a lock. Errors: `backup/locked`, `backup/other-user`. */
  async take(use: 'read' | 'write'): Promise<void> {
    try {
      this.lock = await takeLock(this.deps, this.path, use);
    } catch (error) {
      if (use === 'write' || isDomainError(error) || errnoOf(error) === undefined) throw error;
    }
    if (use === 'read') return;
    const { uid } = await stat(this.path);
    if (uid !== this.lock?.uid) {
      await this.release();
      // A folder of locks that belongs to this user would keep the owner out.
      if ((await stat(this.file(LOCKS))).uid !== uid) await rm(this.file(LOCKS), { recursive: true });
      throw backupErrors('other-user', { target: this.path, uid });
    }
    // Some file systems have no permissions; `isPrivate` tells.
    await chmod(this.path, 0o700).catch(() => {});
    await rm(this.file(TMP), { recursive: true, force: true });
    if (await this.isMarked()) return;
    await this.put(this.file(INFO), Buffer.from(`${JSON.stringify(this.info, null, 2)}\n`));
    await syncPath(this.path);
    await syncPath(dirname(this.path));
  }

  async release(): Promise<void> {
    await this.lock?.release();
  }

  async assertHeld(): Promise<void> {
    await this.lock?.assertHeld();
  }

  async isPrivate(): Promise<boolean> {
    return ((await stat(this.path)).mode & 0o077) === 0;
  }

  file(...parts: string[]): string {
    return join(this.path, ...parts);
  }

  /** Ids of blobs all begin alike, so the folders go by the end. */
  fileOf(area: Area, name: string): string {
    return this.file(area, name.slice(-2), name);
  }

  snapshotFile(id: number): string {
    return this.file('snapshots', `${id}.json`);
  }

  /** A name that the next writer removes if it is left behind. */
  async scratch(): Promise<string> {
    await mkdir(this.file(TMP), { recursive: true, mode: 0o700 });
    return this.file(TMP, randomHex(this.deps.random, 12));
  }

  /** Oldest first. */
  async ids(): Promise<number[]> {
    const names = await namesIn(this.file('snapshots'));
    return names
      .flatMap((name) => /^([1-9]\d{0,14})\.json$/.exec(name)?.[1] ?? [])
      .map(Number)
      .sort((a, b) => a - b);
  }

  /** The given one, or the newest. Errors: `backup/no-backups`, `backup/no-snapshot`. */
  async choose(id: number | undefined): Promise<number> {
    const ids = await this.ids();
    const newest = ids.at(-1);
    if (newest === undefined) throw backupErrors('no-backups', { target: this.path });
    if (id !== undefined && !ids.includes(id)) throw backupErrors('no-snapshot', { target: this.path, id });
    return id ?? newest;
  }

  /** Error: `backup/damaged`. */
  async snapshot(id: number): Promise<Snapshot> {
    const what = `snapshot ${id}`;
    const found = sealed.safeParse(jsonIn(await this.read(this.snapshotFile(id), what))).data;
    if (found === undefined || found.hash !== hashOf(Buffer.from(JSON.stringify(found.snapshot)))) {
      throw this.damage(what, WRONG_BYTES);
    }
    const { data, problem } = check(snapshotSchema, found.snapshot);
    if (problem !== undefined) throw this.damage(what, sentenceOf(problem));
    return { ...data, id };
  }

  /** From here on the backup exists. */
  async commit(snapshot: Snapshot): Promise<void> {
    // A killed backup may have left names that no sync has covered, and this one counts on them.
    for (const area of AREAS) {
      const fans = await namesIn(this.file(area));
      for (const fan of fans) await syncPath(this.file(area, fan));
      if (fans.length > 0) await syncPath(this.file(area));
    }
    await syncPath(this.path);
    await this.assertHeld();
    const hash = hashOf(Buffer.from(JSON.stringify(snapshot)));
    await this.put(this.snapshotFile(snapshot.id), Buffer.from(`${JSON.stringify({ hash, snapshot })}\n`));
    await syncPath(this.file('snapshots'));
    await syncPath(this.path);
  }

  async hasPiece(hash: string): Promise<boolean> {
    return ((await sizeOf(this.fileOf('pieces', hash))) ?? 0) > 0;
  }

  async putPiece(hash: string, bytes: Uint8Array): Promise<void> {
    if (await this.hasPiece(hash)) return;
    const packed = await pack(bytes, { level: 1 });
    await this.put(this.fileOf('pieces', hash), packed);
    this.count(packed.length);
  }

  /** Verified. Error: `backup/damaged`, which names `what`. */
  async piece(hash: string, what: string): Promise<Buffer> {
    const packed = await this.read(this.fileOf('pieces', hash), what);
    const bytes = await unpack(packed, { maxOutputLength: PIECE_BYTES_MAX }).catch(() => undefined);
    if (bytes === undefined || hashOf(bytes) !== hash) throw this.damage(what, WRONG_BYTES);
    return bytes;
  }

  async hasBlob({ blob, size }: BlobRef): Promise<boolean> {
    return (await sizeOf(this.fileOf('blobs', blob))) === size;
  }

  /** False: `content` is not that blob, and nothing was kept. */
  async putBlob(ref: BlobRef, content: AsyncIterable<Uint8Array>, onBytes: (bytes: number) => void): Promise<boolean> {
    const isWhole = await this.place(this.fileOf('blobs', ref.blob), (file) =>
      writeBlob(this.deps, ref, content, { file, mode: 0o600, onBytes }),
    );
    if (isWhole) this.count(ref.size);
    return isWhole;
  }

  /** So that the next backup writes it anew. Where the target may only be read, it stays. */
  async moveAside(area: Area, name: string): Promise<void> {
    const file = this.fileOf(area, name);
    await rename(file, `${file}.damaged`).catch(() => {});
  }

  damage(what: string, reason: string) {
    return backupErrors('damaged', { target: this.path, what, reason });
  }

  /** What a failed read of one of its files means. */
  readError(failure: ReadFailure, what: string): unknown {
    return failure.isDamage ? this.damage(what, failure.message) : targetError(this.path, failure.cause);
  }

  private read(file: string, what: string): Promise<Buffer> {
    return readFile(file).catch((cause: unknown) => {
      throw this.readError(new ReadFailure(file, cause), what);
    });
  }

  private count(bytes: number): void {
    this.copied.files += 1;
    this.copied.bytes += bytes;
  }

  private async put(file: string, bytes: Buffer): Promise<void> {
    await this.place(file, async (aside) => {
      await writeSynced(this.deps, aside, [bytes]);
      if (!bytes.equals(await readFile(aside))) throw notAsWritten(aside);
      return true;
    });
  }

  private async place(file: string, write: (aside: string) => Promise<boolean>): Promise<boolean> {
    const aside = await this.scratch();
    try {
      if (!(await write(aside))) return false;
      await mkdir(dirname(file), { recursive: true, mode: 0o700 });
      await rename(aside, file);
      return true;
    } finally {
      await rm(aside, { force: true });
    }
  }

  /** False: it is empty. Throws when it is somebody else's. */
  private async isMarked(): Promise<boolean> {
    const { path: target, info } = this;
    const names = await readdir(target);
    const found = await infoOf(target, info.kind);
    if (found !== undefined && found.peerId !== info.peerId) {
      throw backupErrors('other-peer', { target, kind: info.kind, found: found.peerId });
    }
    const foreign = names.filter((name) => ![LOCKS, TMP, 'lost+found'].includes(name));
    if (found === undefined && foreign.length > 0)
      throw backupErrors('not-a-target', { target, files: named(foreign) });
    return found !== undefined;
  }
}

/** Puts what the system says of a target into words. Other errors pass. */
export function targetError(path: string, error: unknown): unknown {
  const target = resolve(path);
  if (isDomainError(error) || errnoOf(error) === undefined) return error;
  if (isFull(error)) return backupErrors('full', { target }, { cause: error });
  return backupErrors('unusable', { target, reason: describeError(error) }, { cause: error });
}

/** Opens and locks a target for the time of `work`. */
export async function withTarget<T>(
  deps: BackupDeps,
  { path, kind, use }: { path: string; kind: FolderKind; use: 'read' | 'write' },
  work: (target: Target) => Promise<T>,
): Promise<T> {
  let target: Target | undefined;
  try {
    target = await Target.open(deps, path, kind);
    await target.take(use);
    return await work(target);
  } catch (error) {
    throw targetError(path, error);
  } finally {
    await target?.release();
  }
}

async function infoOf(target: string, kind: FolderKind): Promise<TargetInfo | undefined> {
  const file = join(target, INFO);
  const bytes = await readFile(file).catch((cause: unknown) => {
    if (errnoOf(cause) !== 'ENOENT') throw targetError(target, cause);
  });
  if (bytes === undefined) return undefined;
  const value = jsonIn(bytes);
  // A newer format may have other fields, and is no damage.
  const found = targetSchema.pick({ format: true }).safeParse(value).data?.format ?? 0;
  if (found > BACKUP_FORMAT) throw backupErrors('newer', { what: target, found, format: BACKUP_FORMAT });
  const { data, problem } = check(targetSchema, value);
  if (problem !== undefined) {
    throw backupErrors('unusable', { target, reason: `${basename(file)} is damaged: ${sentenceOf(problem)}` });
  }
  if (data.kind !== kind) throw backupErrors('other-kind', { target, found: data.kind, kind });
  return data;
}

export function jsonIn(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch {
    return undefined;
  }
}

/** A folder that is not there has none. */
export function namesIn(folder: string): Promise<string[]> {
  return readdir(folder).catch((error: unknown) => {
    if (errnoOf(error) === 'ENOENT') return [];
    throw error;
  });
}

export function named(names: readonly string[]): string {
  const first = [...names].sort().slice(0, NAMED_MAX).join(', ');
  return names.length > NAMED_MAX ? `${first} and ${names.length - NAMED_MAX} more` : first;
}

function sizeOf(file: string): Promise<number | undefined> {
  return stat(file).then(
    ({ size }) => size,
    (error: unknown) => {
      if (errnoOf(error) === 'ENOENT') return undefined;
      throw error;
    },
  );
}
