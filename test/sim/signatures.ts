/**
 * Replaces signatures with a hash of the public key and message during a simulation, where Ed25519 would cost a tenth
 * of the run time. Verification still fails for a wrong key or message. The hash is forgeable, but no simulated machine
 * forges it.
 */
import crypto, { type KeyObject } from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';

const publicKeys = new WeakMap<KeyObject, string>();

function signature(_algorithm: null, bytes: Uint8Array, key: KeyObject): Buffer {
  const publicKey = publicKeys.get(key) ?? String(key.export({ format: 'jwk' }).x);
  publicKeys.set(key, publicKey);
  return crypto.createHash('sha512').update(publicKey).update(bytes).digest();
}

/** Installs the fake signature scheme. Returns a function that restores the real one. */
export function installFakeSignatures(): () => void {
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
