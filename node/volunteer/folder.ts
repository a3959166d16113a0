/** A volunteer's data folder, and the file in it that records the enrolment. The invitation's secret is never stored. */

import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import { z } from 'zod';
import { volunteerNameSchema } from '../../protocol/calls/volunteer.js';
import {
  assertNoUnexpectedFiles,
  DataFolder,
  dataFolderErrors,
  makeFolder,
  writeDurably,
} from '../../protocol/runtime/data-folder.js';
import { getErrorMessage, isDomainError } from '../../protocol/runtime/errors.js';
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import { loadOrCreateNodeKey } from '../../protocol/trust/identity.js';
import { KEY_FILES } from '../../protocol/trust/init-folder.js';
import type { VolunteerInvitation } from '../../protocol/trust/volunteer-invitation.js';
import { volunteerMachineErrors } from './errors.js';
import { VOLUNTEER_CONFIG_NAME } from './options.js';

const ENROLMENT_FILE = 'volunteer.json';

const enrolmentSchema = z.object({
  institution: z.string(),
  url: z.string(),
  /** PeerId of the sponsor's host for volunteers. */
  sponsor: z.string(),
  /** This machine's name at the sponsor. */
  name: z.string(),
  /** The sponsor's `filesRevision` up to which users' files have been deleted. */
  filesRevision: z.number().optional(),
  isPaused: z.boolean().optional(),
  isRevoked: z.boolean().optional(),
});

/** A volunteer enrols only with its owner's consent, so an enrolment also records that consent. */
export type VolunteerEnrolment = z.output<typeof enrolmentSchema>;

/**
 * Opens a volunteer's folder. Returns undefined if there is none at `path`.
 * @throws `volunteer-machine/other-folder`
 */
export function findVolunteerFolder(path: string): DataFolder | undefined {
  if (!DataFolder.exists(path)) return undefined;
  const otherFolder = (found: unknown) =>
    volunteerMachineErrors('other-folder', { folder: resolve(path), found: String(found) });
  let folder: DataFolder;
  try {
    // The sandbox mounts a job's files at their paths, which must therefore have no links.
    folder = DataFolder.open(realpathSync(path), 'node');
  } catch (error) {
    throw isDomainError(error, 'folder/other-kind') ? otherFolder(error.data.found) : error;
  }
  if (!folder.info.isVolunteer) throw otherFolder('node');
  return folder;
}

/**
 * Opens a volunteer's folder, and creates it with a new key if necessary.
 * @throws `volunteer-machine/other-folder`, `folder/not-empty`
 */
export async function openVolunteerFolder(path: string, now: number, random: Random): Promise<DataFolder> {
  const found = findVolunteerFolder(path);
  if (found !== undefined) return found;
  assertNoUnexpectedFiles(path, [KEY_FILES.node, VOLUNTEER_CONFIG_NAME, 'folder.json'], 'node');
  makeFolder(resolve(path));
  const { peerId } = await loadOrCreateNodeKey(join(path, KEY_FILES.node));
  const identity = { peerId, storeId: randomHex(random, 16), createdAt: new Date(now).toISOString() };
  return DataFolder.create(realpathSync(path), { kind: 'node', isVolunteer: true, ...identity });
}

/** @throws `folder/damaged` */
export function readVolunteerEnrolment(folder: DataFolder): VolunteerEnrolment | undefined {
  const file = folder.file(ENROLMENT_FILE);
  if (!existsSync(file)) return undefined;
  try {
    return enrolmentSchema.parse(JSON.parse(readFileSync(file, 'utf8')));
  } catch (cause) {
    throw dataFolderErrors('damaged', { file, reason: getErrorMessage(cause) }, { cause });
  }
}

export function writeVolunteerEnrolment(folder: DataFolder, enrolment: VolunteerEnrolment): void {
  writeDurably(folder.path, ENROLMENT_FILE, `${JSON.stringify(enrolmentSchema.parse(enrolment), null, 2)}\n`);
}

/** Returns the stored enrolment, or the one that the invitation offers. */
export function chooseEnrolment(
  folder: DataFolder,
  invitation: VolunteerInvitation | undefined,
  chosenName: string | null,
): VolunteerEnrolment {
  const stored = readVolunteerEnrolment(folder);
  const facts = { folder: folder.path, institution: stored?.institution };
  if (stored?.isRevoked) throw volunteerMachineErrors('revoked', facts);
  if (invitation === undefined) {
    if (stored === undefined) throw volunteerMachineErrors('not-enrolled', facts);
    return stored;
  }
  const { institution, url, sponsor } = invitation;
  if (stored !== undefined && stored.sponsor !== sponsor) throw volunteerMachineErrors('other-sponsor', facts);
  const name = chosenName ?? volunteerNameSchema.safeParse(hostname().split('.')[0]).data ?? 'volunteer';
  return { name, ...stored, institution, url, sponsor };
}
