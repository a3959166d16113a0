/** Encrypts data that members store for the coordinator, so that only the coordinator's key can decrypt it. */
import { createCipheriv, createDecipheriv, createHash, createHmac } from 'node:crypto';
import type { Signer } from '../../protocol/trust/identity.js';

const CIPHER = 'aes-256-gcm';
const IV_BYTES = 12;
const TAG_BYTES = 16;

/**
 * Encrypts data with a key derived from the signer's. Deterministic, so that a token containing the result changes only
 * when its content does.
 */
export function encryptWithSignerDerivedKey(signer: Signer, purpose: string, plain: Uint8Array): string {
  const secret = deriveSecret(signer, purpose);
  const iv = createHmac('sha256', secret).update(plain).digest().subarray(0, IV_BYTES);
  const cipher = createCipheriv(CIPHER, secret, iv);
  const sealed = Buffer.concat([cipher.update(plain), cipher.final()]);
  return Buffer.concat([iv, cipher.getAuthTag(), sealed]).toString('base64url');
}

/**
 * Decrypts the output of `encryptWithSignerDerivedKey`. Returns undefined if it was modified, or is for another key or
 * purpose.
 */
export function decryptWithSignerDerivedKey(signer: Signer, purpose: string, sealed: string): Buffer | undefined {
  const bytes = Buffer.from(sealed, 'base64url');
  try {
    const decipher = createDecipheriv(CIPHER, deriveSecret(signer, purpose), bytes.subarray(0, IV_BYTES), {
      authTagLength: TAG_BYTES,
    });
    decipher.setAuthTag(bytes.subarray(IV_BYTES, IV_BYTES + TAG_BYTES));
    return Buffer.concat([decipher.update(bytes.subarray(IV_BYTES + TAG_BYTES)), decipher.final()]);
  } catch {
    return undefined;
  }
}

/** Derives an encryption key from a signature. Ed25519 signatures are deterministic, and this one is never revealed. */
function deriveSecret(signer: Signer, purpose: string): Uint8Array {
  return createHash('sha256')
    .update(signer.sign(Buffer.from(purpose)))
    .digest();
}
