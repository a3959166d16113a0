/** Encrypts what members keep for the coordinator, so that only the coordinator's key opens it. */
import { createCipheriv, createDecipheriv, createHash, createHmac } from 'node:crypto';
import type { Signer } from '../../protocol/trust/identity.js';

const CIPHER = 'aes-256-gcm';
const IV_BYTES = 12;
const TAG_BYTES = 16;

/** The same input gives the same text, because a witness must not change by itself. */
export function sealFor(signer: Signer, purpose: string, plain: Uint8Array): string {
  const secret = secretOf(signer, purpose);
  const iv = createHmac('sha256', secret).update(plain).digest().subarray(0, IV_BYTES);
  const cipher = createCipheriv(CIPHER, secret, iv);
  const sealed = Buffer.concat([cipher.update(plain), cipher.final()]);
  return Buffer.concat([iv, cipher.getAuthTag(), sealed]).toString('base64url');
}

/** Undefined if the text was changed, or sealed for another key or purpose. */
export function openSealed(signer: Signer, purpose: string, sealed: string): Buffer | undefined {
  const bytes = Buffer.from(sealed, 'base64url');
  try {
    const decipher = createDecipheriv(CIPHER, secretOf(signer, purpose), bytes.subarray(0, IV_BYTES), {
      authTagLength: TAG_BYTES,
    });
    decipher.setAuthTag(bytes.subarray(IV_BYTES, IV_BYTES + TAG_BYTES));
    return Buffer.concat([decipher.update(bytes.subarray(IV_BYTES + TAG_BYTES)), decipher.final()]);
  } catch {
    return undefined;
  }
}

/** Ed25519 gives the same signature each time, and this one is shown to nobody. */
function secretOf(signer: Signer, purpose: string): Uint8Array {
  return createHash('sha256')
    .update(signer.sign(Buffer.from(purpose)))
    .digest();
}
