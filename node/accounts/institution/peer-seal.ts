/**
 * Encrypts a short text for one node, given only its PeerId. The node's Ed25519 identity is used as an X25519 key
 * (RFC 7748, section 4.1), and the sender's key is used once.
 */
import { createPrivateKey, createPublicKey, diffieHellman, hash, hkdfSync, type KeyObject } from 'node:crypto';
import type { Random } from '../../../protocol/runtime/random.js';
import { getPublicKeyFromPeerId, type NodeKey } from '../../../protocol/trust/identity.js';
import { SecretCipher } from '../auth/api-keys.js';

const KEY_BYTES = 32;
const FIELD_PRIME = 2n ** 255n - 19n;
/** The fixed bytes that precede the scalar in a PKCS #8 X25519 key (RFC 8410). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b656e04220420', 'hex');

export function sealForPeer(deps: { random: Random }, peer: string, text: string): string {
  const own = toPrivateKey(deps.random.bytes(KEY_BYTES));
  const sender = createPublicKey(own).export({ format: 'jwk' }).x ?? '';
  const cipher = deriveCipher(deps, own, toMontgomeryPoint(getPublicKeyFromPeerId(peer)));
  return `${sender}:${cipher.seal(text, `${sender} ${peer}`)}`;
}

/** Returns undefined if the text was sealed for another node, or was changed. */
export function openAsPeer(deps: { random: Random }, key: NodeKey, sealed: string): string | undefined {
  const [sender = '', body = ''] = sealed.split(':');
  const own = toPrivateKey(hash('sha512', key.seed(), 'buffer').subarray(0, KEY_BYTES));
  try {
    return deriveCipher(deps, own, sender).open(body, `${sender} ${key.peerId}`);
  } catch {
    // The sender's key is not a point of the curve.
    return undefined;
  }
}

function deriveCipher(deps: { random: Random }, privateKey: KeyObject, x: string): SecretCipher {
  const publicKey = createPublicKey({ key: { kty: 'OKP', crv: 'X25519', x }, format: 'jwk' });
  const key = hkdfSync('sha256', diffieHellman({ privateKey, publicKey }), '', 'galaxy peer seal', KEY_BYTES);
  return new SecretCipher(new Uint8Array(key), deps);
}

function toPrivateKey(scalar: Uint8Array): KeyObject {
  return createPrivateKey({ key: Buffer.concat([PKCS8_PREFIX, scalar]), format: 'der', type: 'pkcs8' });
}

/** Computes u = (1 + y) / (1 - y), in base64url. The input is public, so the time that this takes reveals nothing. */
function toMontgomeryPoint(edwards: Uint8Array): string {
  const y = BigInt.asUintN(255, BigInt(`0x${Buffer.from(edwards).reverse().toString('hex')}`));
  let u = 1n + y;
  // Dividing is multiplying by the power p - 2.
  let square = (2n * FIELD_PRIME + 1n - y) % FIELD_PRIME;
  for (let exponent = FIELD_PRIME - 2n; exponent > 0n; exponent >>= 1n) {
    if (exponent & 1n) u = (u * square) % FIELD_PRIME;
    square = (square * square) % FIELD_PRIME;
  }
  const digits = u.toString(16).padStart(KEY_BYTES * 2, '0');
  return Buffer.from(digits, 'hex').reverse().toString('base64url');
}
