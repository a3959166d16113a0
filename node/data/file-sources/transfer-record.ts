/**
 * What this node remembers about the transfer of one file, so that a repeat after a crash can clean up, and can tell
 * its own finished file from somebody else's.
 */
import { constants, open, opendir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { createFoldersDurably, fsyncPath } from '../../../protocol/runtime/folders.js';
import { type FileSourceDeps, getStateSubfolder } from './source-access.js';

const DAY_MS = 24 * 60 * 60_000;
const KEPT_MS = 14 * DAY_MS;
const SWEEP_MARK = 'swept';
/** Records are padded with spaces, because syncing a file is cheaper if its length has not changed. */
const RECORD_BYTES_MIN = 128;

const stateSchema = z.object({
  /** The name under which this node stages the content. */
  partialName: z.string().optional(),
  /** S3's id of an unfinished multipart upload. */
  uploadId: z.string().optional(),
  /** Set once the content is complete, just before it gets its name. */
  size: z.number().optional(),
});
export type TransferState = z.output<typeof stateSchema>;

export class TransferRecord {
  private readonly folder: string;
  private readonly file: string;
  /** What this object has last made durable. */
  private stored: { state: TransferState; length: number } | undefined;

  constructor(
    private readonly deps: FileSourceDeps,
    transferKey: string,
  ) {
    this.folder = getStateSubfolder(deps, 'transfers');
    this.file = join(this.folder, transferKey);
  }

  async read(): Promise<TransferState | undefined> {
    try {
      return stateSchema.parse(JSON.parse(await readFile(this.file, 'utf8')));
    } catch {
      // A record that a crash has torn describes a step that had not begun.
      return undefined;
    }
  }

  async update(change: TransferState): Promise<void> {
    const { stored } = this;
    const state = { ...(stored?.state ?? (await this.read())), ...change };
    const text = JSON.stringify(state).padEnd(stored?.length ?? RECORD_BYTES_MIN);
    if (stored === undefined) await createFoldersDurably(this.folder, 0o700);
    // A crash after emptying the record would lose the name of the partial file.
    const handle = await open(this.file, stored ? constants.O_WRONLY | constants.O_CREAT : 'w', 0o600);
    try {
      await handle.writeFile(text);
      await handle.datasync();
    } finally {
      await handle.close();
    }
    if (stored === undefined) {
      await fsyncPath(this.folder);
      await removeOldEntries(this.folder, this.deps.clock.now(), KEPT_MS);
    }
    this.stored = { state, length: Buffer.byteLength(text) };
  }

  clear(): Promise<void> {
    this.stored = undefined;
    return rm(this.file, { force: true });
  }
}

/** Removes the entries of a folder that are older than `keptMs`. It scans the folder at most once a day. */
export async function removeOldEntries(folder: string, now: number, keptMs: number): Promise<void> {
  const ageOf = async (name: string) => now - ((await stat(join(folder, name)).catch(() => undefined))?.mtimeMs ?? 0);
  if ((await ageOf(SWEEP_MARK)) < DAY_MS) return;
  await writeFile(join(folder, SWEEP_MARK), '\n');
  for await (const { name } of await opendir(folder))
    if ((await ageOf(name)) > keptMs) await rm(join(folder, name), { recursive: true, force: true });
}
