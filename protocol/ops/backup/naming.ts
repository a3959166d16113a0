/**
 * The names of a target's objects. Equal content must get the same name, so that it is stored once. In an encrypted
 * target, names depend on a secret, so that they do not confirm a guess at the content.
 */
import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto';
import { getBlobIdHash, toBlobId } from '../../blobs/manifest.js';

export interface BackupNaming {
  /** Returns a one-way stand-in for a hash, path or other text. */
  blind(text: string): string;
  nameOfBlob(blob: string): string;
  blobOfName(name: string): string;
}

const same = (text: string) => text;
export const PLAIN_NAMING: BackupNaming = { blind: same, nameOfBlob: same, blobOfName: same };

/** A fixed IV is safe here: the two blocks are a hash, so no two ids share their first block. */
const IV = Buffer.alloc(16);

/** A blob's name is its encrypted hash, so that a backup can tell from a missing name which blob to copy again. */
export function createKeyedNaming(secret: string): BackupNaming {
  const [textKey, blobKey] = [deriveBackupKey(secret, 'texts'), deriveBackupKey(secret, 'blobs')];
  return {
    blind: (text) => createHmac('sha256', textKey).update(text).digest('hex'),
    nameOfBlob: (blob) =>
      createCipheriv('aes-256-cbc', blobKey, IV).setAutoPadding(false).update(getBlobIdHash(blob)).toString('hex'),
    blobOfName: (name) =>
      toBlobId(createDecipheriv('aes-256-cbc', blobKey, IV).setAutoPadding(false).update(name, 'hex')),
  };
}

export function deriveBackupKey(secret: string, purpose: 'texts' | 'blobs' | 'id' | 'proof'): Buffer {
  return createHmac('sha256', Buffer.from(secret, 'hex')).update(purpose).digest();
}
