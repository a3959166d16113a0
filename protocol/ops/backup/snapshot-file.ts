/** The stored form of a snapshot, and the encryption of the fields that an encrypted target must not show. */
import { z } from 'zod';
import { formatSchemaProblem, validateWithSchema } from '../../runtime/text/schema-messages.js';
import { decryptBytes, encryptBytes } from './age.js';
import { BACKUP_CHECKSUM_MISMATCH_REASON, tryParseJsonBytes } from './copying.js';
import { type BackupKey, getEncryptionLabel } from './encryption.js';
import { type BackupSnapshot, backupSecretSchema, backupSnapshotSchema, blake3Hex } from './snapshot.js';

const envelope = z.object({ hash: z.string(), snapshot: z.unknown().refine((value) => value !== undefined) });
const incremental = z.object({ incremental: z.looseObject({}) });
const sealedFields = backupSnapshotSchema
  .pick({ path: true, uid: true, folder: true })
  .extend({ secret: backupSecretSchema, contentHash: z.string() });

const hashJson = (value: unknown) => blake3Hex(Buffer.from(JSON.stringify(value)));

export function toSnapshotFile(given: BackupSnapshot): Buffer {
  // Versions up to 0.4.0 would ignore the tables of changes and restore outdated rows. They reject this wrapper.
  const snapshot = given.tables.storeChanges === undefined ? given : { incremental: given };
  return Buffer.from(`${JSON.stringify({ hash: hashJson(snapshot), snapshot })}\n`);
}

/** Returns the snapshot, or the reason why the file is damaged. */
export function fromSnapshotFile(bytes: Uint8Array): BackupSnapshot | string {
  const found = envelope.safeParse(tryParseJsonBytes(bytes)).data;
  if (found === undefined || found.hash !== hashJson(found.snapshot)) return BACKUP_CHECKSUM_MISMATCH_REASON;
  const content = incremental.safeParse(found.snapshot).data?.incremental ?? found.snapshot;
  const { data, problem } = validateWithSchema(backupSnapshotSchema, content);
  return problem === undefined ? data : formatSchemaProblem(problem);
}

/** Encrypts the details of the data folder, with the secret that a restore needs to verify the objects' names. */
export async function sealSnapshot(snapshot: BackupSnapshot, key: BackupKey): Promise<BackupSnapshot> {
  const { path, uid, folder } = snapshot;
  const fields = { path, uid, folder, secret: key.secret, contentHash: hashContent(snapshot) };
  const sealed = (await encryptBytes(key.recipient, Buffer.from(JSON.stringify(fields)))).toString('base64');
  const shown = { path: '', uid: 0, folder: { format: folder.format, peerId: folder.peerId } };
  return { ...snapshot, ...shown, encryption: { ...getEncryptionLabel(key), sealed } };
}

/** Reverses `sealSnapshot`. Returns undefined if the snapshot was altered. */
export async function unsealSnapshot(snapshot: BackupSnapshot, identity: string) {
  const bytes = await decryptBytes(identity, Buffer.from(snapshot.encryption?.sealed ?? '', 'base64'));
  const fields = bytes && sealedFields.safeParse(tryParseJsonBytes(bytes)).data;
  if (fields?.contentHash !== hashContent(snapshot)) return undefined;
  const { path, uid, folder, secret } = fields;
  return { snapshot: { ...snapshot, path, uid, folder }, secret };
}

function hashContent({ takenAt, storeFormat, tables }: BackupSnapshot): string {
  const lists = Object.entries(tables).flatMap(([name, table]) => (table ? [`${name} ${table.pieces.join()}`] : []));
  return hashJson([takenAt, storeFormat, lists.sort()]);
}
