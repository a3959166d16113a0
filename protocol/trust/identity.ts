/**
 * The identity of a node or coordinator: one Ed25519 key, from which its PeerId is derived. `init` creates it, and it
 * is never overwritten. The file uses libp2p's protobuf encoding and mode 0600. It has no passphrase, so that a node
 * can restart unattended.
 */
import {
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  sign as signBytes,
  verify as verifyBytes,
} from 'node:crypto';
import { type FileHandle, link, open, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import {
  generateKeyPair,
  generateKeyPairFromSeed,
  privateKeyFromProtobuf,
  privateKeyToProtobuf,
} from '@libp2p/crypto/keys';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { peerIdFromPrivateKey, peerIdFromString } from '@libp2p/peer-id';
import { z } from 'zod';
import { fsyncPath } from '../runtime/folders.js';
import { LruCache } from '../runtime/lru-cache.js';
import { trustErrors } from './errors.js';

/** Signs data on behalf of a PeerId. */
export interface Signer {
  readonly peerId: string;
  sign(bytes: Uint8Array): Uint8Array;
}

const SEED_BYTES = 32;
const KEY_FILE_BYTES_MAX = 1024;
/** The fixed bytes that precede the 32-byte seed in a PKCS #8 Ed25519 key (RFC 8410). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex');
const CACHED_KEYS_MAX = 4096;

export class NodeKey implements Signer {
  readonly peerId: string;
  private readonly key: KeyObject;

  constructor(readonly privateKey: Ed25519PrivateKey) {
    this.peerId = peerIdFromPrivateKey(privateKey).toString();
    const seed = privateKey.raw.subarray(0, SEED_BYTES);
    this.key = createPrivateKey({ key: Buffer.concat([PKCS8_PREFIX, seed]), format: 'der', type: 'pkcs8' });
  }

  static async generate(): Promise<NodeKey> {
    return new NodeKey(await generateKeyPair('Ed25519'));
  }

  /** Derives a key deterministically from a 32-byte seed. */
  static async fromSeed(seed: Uint8Array): Promise<NodeKey> {
    return new NodeKey(await generateKeyPairFromSeed('Ed25519', seed));
  }

  /** Returns the secret seed from which `fromSeed` recreates this key. */
  seed(): Uint8Array {
    return this.privateKey.raw.slice(0, SEED_BYTES);
  }

  sign(bytes: Uint8Array): Uint8Array {
    return new Uint8Array(signBytes(null, bytes, this.key));
  }
}

/**
 * Generates a key and saves it in `file`.
 * @throws `trust/key-exists`, `trust/key-unreadable`
 */
export async function createNodeKey(file: string): Promise<NodeKey> {
  return writeNodeKey(await NodeKey.generate(), file);
}

/**
 * Copies a key file.
 * @throws `trust/key-exists` if `to` holds a different key, and the errors of `loadNodeKey`
 */
export async function copyNodeKey(from: string, to: string): Promise<void> {
  await saveNodeKey(await loadNodeKey(from), to);
}

/**
 * Saves a key, unless the file already holds it.
 * @throws `trust/key-exists` if `to` holds a different key
 */
export async function saveNodeKey(key: NodeKey, to: string): Promise<void> {
  await writeNodeKey(key, to).catch(async (error: unknown) => {
    if ((await loadNodeKey(to)).peerId !== key.peerId) throw error;
  });
}

async function writeNodeKey(key: NodeKey, file: string): Promise<NodeKey> {
  // Include the PeerId in the temporary name, so that a file left by a crash does not block a new key.
  const partial = `${file}.${key.peerId}.new`;
  try {
    const handle = await open(partial, 'wx', 0o600);
    try {
      await handle.writeFile(privateKeyToProtobuf(key.privateKey));
      await handle.sync();
    } finally {
      await handle.close();
    }
    // Use a hard link, which unlike a rename fails if another process has already created the file.
    await link(partial, file);
    await fsyncPath(dirname(file));
    return key;
  } catch (cause) {
    if (hasCode(cause, 'EEXIST')) throw trustErrors('key-exists', { file }, { cause });
    throw trustErrors('key-unreadable', { file, reason: (cause as Error).message }, { cause });
  } finally {
    await rm(partial, { force: true });
  }
}

/**
 * Loads a key file and checks its permissions.
 * @throws `trust/key-missing`, `trust/key-exposed`, `trust/key-malformed`, `trust/key-unreadable`
 */
export async function loadNodeKey(file: string): Promise<NodeKey> {
  let bytes: Uint8Array;
  let handle: FileHandle | undefined;
  try {
    handle = await open(file, 'r');
    const { mode, size } = await handle.stat();
    if ((mode & 0o077) !== 0) {
      throw trustErrors('key-exposed', { file, mode: (mode & 0o777).toString(8) });
    }
    if (size > KEY_FILE_BYTES_MAX) throw trustErrors('key-malformed', { file, reason: `it has ${size} bytes` });
    bytes = await handle.readFile();
  } catch (cause) {
    if (cause instanceof Error && cause.name === 'DomainError') throw cause;
    if (hasCode(cause, 'ENOENT')) throw trustErrors('key-missing', { file }, { cause });
    throw trustErrors('key-unreadable', { file, reason: (cause as Error).message }, { cause });
  } finally {
    await handle?.close();
  }
  try {
    const privateKey = privateKeyFromProtobuf(bytes);
    if (privateKey.type !== 'Ed25519') throw new Error(`it is a ${privateKey.type} key`);
    const key = new NodeKey(privateKey);
    const probe = Buffer.from('galaxy');
    if (!verifySignature(key.peerId, probe, key.sign(probe)))
      throw new Error('its public and private parts do not match');
    return key;
  } catch (cause) {
    throw trustErrors('key-malformed', { file, reason: (cause as Error).message }, { cause });
  }
}

/** Loads the key in `file`, or creates it if the file does not exist. */
export async function loadOrCreateNodeKey(file: string): Promise<NodeKey> {
  const exists = await stat(file).then(
    () => true,
    (error: unknown) => !hasCode(error, 'ENOENT'),
  );
  return exists ? loadNodeKey(file) : createNodeKey(file);
}

const PEER_ID_CHARS_MAX = 64;

/** The raw 32-byte Ed25519 key inside a PeerId. Throws for any other text. */
export function getPublicKeyFromPeerId(peerId: string): Uint8Array {
  // Limit the length first, because base58 decoding is quadratic and takes seconds for 64 KiB.
  if (peerId.length > PEER_ID_CHARS_MAX) throw new Error('not the PeerId of an Ed25519 key');
  const parsed = peerIdFromString(peerId);
  if (parsed.type !== 'Ed25519' || parsed.toString() !== peerId) throw new Error('not the PeerId of an Ed25519 key');
  return parsed.publicKey.raw;
}

/** Cache of validated PeerIds. Parsing them is most of the cost of checking a heartbeat. */
const peerIds = new LruCache<string, true>(CACHED_KEYS_MAX);

export function isPeerId(text: string): boolean {
  if (peerIds.get(text)) return true;
  try {
    if (getPublicKeyFromPeerId(text).length !== SEED_BYTES) return false;
  } catch {
    return false;
  }
  peerIds.set(text, true);
  return true;
}

/** A PeerId of an Ed25519 key in its usual form (`12D3Koo…`), as every message carries it. */
export const peerIdSchema = z
  .string()
  .max(64)
  .refine((text) => isPeerId(text), 'must be the PeerId of an Ed25519 key');

/** Is limited, since untrusted peers can supply any number of keys. */
const publicKeys = new LruCache<string, KeyObject>(CACHED_KEYS_MAX);

/** Verifies a peer's signature. Also returns false if the PeerId contains no Ed25519 key. */
export function verifySignature(peerId: string, bytes: Uint8Array, signature: Uint8Array): boolean {
  let key = publicKeys.get(peerId);
  if (key === undefined) {
    try {
      const x = Buffer.from(getPublicKeyFromPeerId(peerId)).toString('base64url');
      key = createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' });
    } catch {
      return false;
    }
    publicKeys.set(peerId, key);
  }
  return verifyBytes(null, bytes, key, signature);
}

function hasCode(error: unknown, code: string): boolean {
  return (error as { code?: unknown } | undefined)?.code === code;
}
