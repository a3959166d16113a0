/** Reads a target's `backup.json`, which names its owner, format and public key. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { getErrnoCode } from '../../blobs/disk.js';
import type { DataFolderKind } from '../../runtime/data-folder.js';
import { formatSchemaProblem, validateWithSchema } from '../../runtime/text/schema-messages.js';
import { tryParseJsonBytes } from './copying.js';
import { type BackupKey, getEncryptionLabel } from './encryption.js';
import { backupErrors } from './errors.js';
import {
  BACKUP_FORMAT_VERSION,
  type BackupTargetOwnerFile,
  backupTargetOwnerFileSchema,
  ENCRYPTED_BACKUP_FORMAT_VERSION,
} from './snapshot.js';
import { fromSnapshotFile } from './snapshot-file.js';

export const BACKUP_OWNER_FILE = 'backup.json';

const getFormat = (isEncrypted: boolean) => (isEncrypted ? ENCRYPTED_BACKUP_FORMAT_VERSION : BACKUP_FORMAT_VERSION);

export function describeNewTarget(
  { kind, peerId }: Pick<BackupTargetOwnerFile, 'kind' | 'peerId'>,
  key: BackupKey | undefined,
): BackupTargetOwnerFile {
  return { format: getFormat(key !== undefined), kind, peerId, ...(key && { encryption: getEncryptionLabel(key) }) };
}

/**
 * Returns undefined if the folder has neither that file nor a snapshot.
 * @throws `backup/newer`, `backup/other-kind`, `backup/unusable`, or an error of the file system
 */
export async function readOwnerFile(target: string, kind: DataFolderKind): Promise<BackupTargetOwnerFile | undefined> {
  const bytes = await readFile(join(target, BACKUP_OWNER_FILE)).catch((cause: unknown) => {
    if (getErrnoCode(cause) !== 'ENOENT') throw cause;
  });
  const value = bytes && tryParseJsonBytes(bytes);
  // Check the format first: a newer one may have different fields, which must not be reported as damage.
  const found = backupTargetOwnerFileSchema.pick({ format: true }).safeParse(value).data?.format ?? 0;
  const format = getFormat(value instanceof Object && 'encryption' in value);
  if (found > format) throw backupErrors('newer', { what: target, found, format });
  const { data, problem } = validateWithSchema(backupTargetOwnerFileSchema, value);
  if (problem === undefined) {
    if (data.kind !== kind) throw backupErrors('other-kind', { target, found: data.kind, kind });
    return data;
  }
  const original = await reconstructOwnerFile(target, kind);
  if (bytes === undefined && original === undefined) return undefined;
  const damage = value === undefined ? 'it is not JSON' : formatSchemaProblem(problem);
  const state = bytes === undefined ? 'missing' : `damaged: ${damage}`;
  const remedy =
    original === undefined
      ? ''
      : `. If these are a ${original.kind}'s backups, write ${JSON.stringify(original)} into that file`;
  throw backupErrors('unusable', { target, reason: `${BACKUP_OWNER_FILE} is ${state}${remedy}` });
}

/** Every snapshot repeats the file's content, except that an encrypted one hides the kind. */
export async function reconstructOwnerFile(
  target: string,
  kind: DataFolderKind,
): Promise<BackupTargetOwnerFile | undefined> {
  const folder = join(target, 'snapshots');
  const names = await readdir(folder).catch(() => []);
  for (const name of names.filter((one) => /^\d+\.json$/.test(one))) {
    const snapshot = await readFile(join(folder, name)).then(fromSnapshotFile, () => undefined);
    if (typeof snapshot !== 'object') continue;
    const { encryption } = snapshot;
    const fields = { kind, ...snapshot.folder, format: getFormat(encryption !== undefined), encryption };
    return backupTargetOwnerFileSchema.safeParse(fields).data;
  }
  return undefined;
}
