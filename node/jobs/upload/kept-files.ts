/**
 * The finished files of transfers, which outlast a run so that the next one does not fetch them again. Each job has a
 * folder. A file in it counts only with its marker, which is written once the file is on the disk.
 */

import { existsSync, renameSync } from 'node:fs';
import { mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import { fsyncPath } from '../../../protocol/runtime/folders.js';
import { tryParseJsonWithSchema } from '../run-folder/run-state.js';

/** The folder beside the runs that holds each transfer's folder. */
export const KEPT_FILES_FOLDER = 'transfers';

const markerSchema = z.object({
  size: z.number(),
  /** The name that the server suggested. */
  name: z.string().optional(),
  hashed: z.object({ manifest: z.string(), stamp: z.string() }).optional(),
});
export type KeptFile = z.output<typeof markerSchema>;

const getMarkerPath = (path: string) => `${path}.json`;

export function getKeptFilesFolder(jobsFolder: string, job: string): string {
  return join(jobsFolder, KEPT_FILES_FOLDER, job);
}

/** Moves a finished file to `path`. A power failure can lose the marker, which only costs a download. */
export async function keepFile(file: string, path: string, details: Omit<KeptFile, 'size'>): Promise<void> {
  await fsyncPath(file);
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await rename(file, path);
  const { size } = await stat(path);
  await writeFile(getMarkerPath(path), JSON.stringify({ ...details, size }), { mode: 0o600 });
}

export async function findKeptFile(path: string): Promise<KeptFile | undefined> {
  const kept = tryParseJsonWithSchema(await readFile(getMarkerPath(path), 'utf8').catch(() => ''), markerSchema);
  return kept && (await stat(path).catch(() => undefined))?.size === kept.size ? kept : undefined;
}

export async function removeKeptFile(path: string): Promise<void> {
  for (const one of [getMarkerPath(path), path]) await rm(one, { force: true });
}

/** Removes a job's folder. Its name is free at once, because the job may return to this node. */
export async function removeKeptFiles(jobsFolder: string, job: string, suffix: string): Promise<void> {
  const folder = getKeptFilesFolder(jobsFolder, job);
  if (!existsSync(folder)) return;
  renameSync(folder, `${folder}.${suffix}`);
  await rm(`${folder}.${suffix}`, { recursive: true, force: true });
}

/** Removes the folders of all jobs other than these. */
export async function removeOtherKeptFiles(jobsFolder: string, jobs: ReadonlySet<string>): Promise<void> {
  for (const name of await readdir(join(jobsFolder, KEPT_FILES_FOLDER)).catch(() => [])) {
    if (!jobs.has(name)) await rm(getKeptFilesFolder(jobsFolder, name), { recursive: true, force: true });
  }
}
