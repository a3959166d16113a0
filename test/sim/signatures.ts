/**
 * While a simulated world runs, a signature is a hash of the public key and the message. It still fails for another key or
 * other bytes. Anybody could forge it, but no simulated machine tries, and Ed25519 would take a tenth of a run.
 */
import crypto, { type KeyObject } from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';

const publicKeys = new WeakMap<KeyObject, string>();

function signature(_algorithm: null, bytes: Uint8Array, key: KeyObject): Buffer {
  const publicKey = publicKeys.get(key) ?? String(key.export({ format: 'jwk' }).x);
  publicKeys.set(key, publicKey);
  return crypto.createHash('sha512').update(publicKey).update(bytes).digest();
}

/** Holds until the returned function is called. */
export function signCheaply(): () => void {
  const { sign, verify } = crypto;
  Object.assign(crypto, {
    sign: signature,
    verify: (algorithm: null, bytes: Uint8Array, key: KeyObject, given: Uint8Array) =>
      signature(algorithm, bytes, key).equals(given),
  });
  syncBuiltinESMExports();
  return () => {
    Object.assign(crypto, { sign, verify });
    syncBuiltinESMExports();
  };
}
