/**
 * API key format and encryption. A key is the account id (16 hex digits, so that any process can route by it) plus 32
 * random hex digits, and is looked up by SHA-256. It is also stored encrypted (AES-256-GCM), because Galaxy's key page
 * and BioBlend retrieve it. The encryption key is a local file, or the network's key after joining.
 */
import { createCipheriv, createDecipheriv, createHmac, hash } from 'node:crypto';
import { link, open, readFile, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { fsyncPath } from '../../../protocol/runtime/folders.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { accountErrors } from '../errors.js';

const KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const VERSION = 'v1';

export function newApiKey(account: string, random: Random): string {
  return account + randomHex(random, 16);
}

/** Extracts the account id from an API key without verifying the key. Undefined if the format is wrong. */
export function accountOfApiKey(key: string): string | undefined {
  return /^[0-9a-f]{48}$/.test(key) ? key.slice(0, 16) : undefined;
}

/** Whether the key has the form of a Galaxy server's. Such a key does not name its account. */
export function isImportedApiKey(key: string): boolean {
  return /^[0-9a-f]{32}$/.test(key);
}

/** Returns the id of the alias by which every holder of a log finds the account of an imported key. */
export function deriveApiKeyAliasId(keyHash: string): string {
  return deriveEntityId(keyHash, 'API key');
}

/**
 * Returns the login by which requests with an imported key are routed. No address or public name contains a colon, and
 * the login cannot be used to sign in.
 */
export function getApiKeyLogin(key: string): string {
  return `key:${hashApiKey(key)}`;
}

/** Returns the key's hash if the login is one of `getApiKeyLogin`. */
export function getApiKeyHashFromLogin(login: string): string | undefined {
  return /^key:([0-9a-f]{64})$/.exec(login)?.[1];
}

export function hashApiKey(key: string): string {
  return hash('sha256', key);
}

/** Authenticated encryption for short strings. A value decrypts only with the context it was encrypted for. */
export class SecretCipher {
  constructor(
    private readonly key: Uint8Array,
    private readonly deps: { random: Random },
  ) {
    if (key.length !== KEY_BYTES)
      throw new Error(`an encryption key must have ${KEY_BYTES} bytes, but has ${key.length}`);
  }

  /** Derives a separate key for `purpose`, from which the main key cannot be recovered. */
  keyFor(purpose: string): Uint8Array {
    return createHmac('sha256', this.key).update(purpose).digest();
  }

  seal(text: string, context: string): string {
    const nonce = this.deps.random.bytes(NONCE_BYTES);
    const cipher = createCipheriv('aes-256-gcm', this.key, nonce).setAAD(Buffer.from(context));
    const sealed = Buffer.concat([nonce, cipher.update(text, 'utf8'), cipher.final(), cipher.getAuthTag()]);
    return `${VERSION}.${sealed.toString('base64url')}`;
  }

  /** Decrypts a sealed string. Returns undefined if the key or context differs, or the value was tampered with. */
  open(sealed: string, context: string): string | undefined {
    const [version, body] = sealed.split('.');
    const bytes = Buffer.from(body ?? '', 'base64url');
    if (version !== VERSION || bytes.length < NONCE_BYTES + TAG_BYTES) return undefined;
    try {
      const decipher = createDecipheriv('aes-256-gcm', this.key, bytes.subarray(0, NONCE_BYTES));
      decipher.setAAD(Buffer.from(context)).setAuthTag(bytes.subarray(-TAG_BYTES));
      const text = decipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES));
      return Buffer.concat([text, decipher.final()]).toString('utf8');
    } catch {
      return undefined;
    }
  }
}

/**
 * Loads the encryption key from `file`, creating it with mode 0600 if it does not exist.
 * @throws `accounts/key-file`
 */
export async function loadSecretCipher(file: string, deps: { random: Random }): Promise<SecretCipher> {
  const keyFileError = (reason: string, cause?: unknown) => accountErrors('key-file', { file, reason }, { cause });
  try {
    const partial = `${file}.${randomHex(deps.random, 4)}.new`;
    const exists = await stat(file).catch(() => undefined);
    if (exists === undefined) {
      const handle = await open(partial, 'wx', 0o600);
      try {
        await handle.writeFile(`${randomHex(deps.random, KEY_BYTES)}\n`);
        await handle.sync();
      } finally {
        await handle.close();
      }
      // Use a hard link: unlike a rename, it never overwrites a key file that another process has just created.
      await link(partial, file).catch((error: { code?: string }) => {
        if (error.code !== 'EEXIST') throw error;
      });
      await rm(partial, { force: true });
      // Sync the folder, or a power cut could lose the file and make every encrypted API key unreadable.
      await fsyncPath(dirname(file));
    } else if (exists.mode % 0o100 !== 0) {
      throw keyFileError('other users of this machine can read it; run `chmod 600` on it');
    }
    const text = (await readFile(file, 'utf8')).trim();
    if (!/^[0-9a-f]{64}$/.test(text)) throw keyFileError('it does not contain 64 hexadecimal digits');
    return new SecretCipher(Buffer.from(text, 'hex'), deps);
  } catch (cause) {
    if (cause instanceof Error && cause.name === 'DomainError') throw cause;
    throw keyFileError((cause as Error).message, cause);
  }
}
