/** Remembers the SSH host keys of SFTP file sources. Each source has its own, so forgetting one affects no other. */
import { createHash } from 'node:crypto';
import { link, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { createFoldersDurably, fsyncPath } from '../../../protocol/runtime/folders.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { fileSourceErrors } from '../../remote/errors.js';
import { type RemoteFileSource, USER_SOURCE_SCHEME } from './file-sources.js';
import { type FileSourceDeps, getStateSubfolder } from './source-access.js';
import { CONNECT_MS, connectByRoute, findSourceRoute, toConnectionError } from './source-connection.js';
import { probeHostKey } from './ssh-probe.js';

/** The signature algorithms of each key type, in the order of rclone 1.60, which cannot be told which key to ask for. */
const ALGORITHMS_BY_TYPE: Record<string, string[]> = {
  'ecdsa-sha2-nistp256': ['ecdsa-sha2-nistp256'],
  'ecdsa-sha2-nistp384': ['ecdsa-sha2-nistp384'],
  'ecdsa-sha2-nistp521': ['ecdsa-sha2-nistp521'],
  'ssh-rsa': ['rsa-sha2-512', 'rsa-sha2-256', 'ssh-rsa'],
  'ssh-ed25519': ['ssh-ed25519'],
};
const PUBLIC_KEY = /(ecdsa-sha2-nistp(?:256|384|521)|ssh-rsa|ssh-ed25519)\s+(AAAA[A-Za-z0-9+/]+=*)/g;
const FINGERPRINT = /SHA256:[A-Za-z0-9+/]{43}/g;

export interface SshServer {
  source: RemoteFileSource;
  uri: string;
  url: URL;
  /** The configured public keys or fingerprints. */
  hostKey: string | undefined;
}

/**
 * Returns the keys of which the server must have one, each as `TYPE BASE64`. Without a configured key, it asks the
 * server at the first use and stores the key before returning it.
 */
export async function findHostKeys(deps: FileSourceDeps, server: SshServer, signal: AbortSignal): Promise<string[]> {
  const { source, uri, url, hostKey = '' } = server;
  const configured = parseHostKeys(hostKey);
  if (configured.length > 0) return configured;
  const fingerprints = hostKey.match(FINGERPRINT) ?? [];
  if (fingerprints.length === 0 && hostKey.trim() !== '') {
    const reason = 'its host key is neither like "ssh-ed25519 AAAA…" nor like "SHA256:…"';
    throw fileSourceErrors('failed', { uri, reason });
  }
  const file = join(getKeyFolder(deps, source.id, source.owner), hashName(`${url.host} ${fingerprints}`));
  const stored = await readFile(file, 'utf8').catch(async (error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
    await storeFirstKey(file, `${url.host} ${await askForKey(deps, server, fingerprints, signal)}\n`);
    return readFile(file, 'utf8');
  });
  const keys = parseHostKeys(stored);
  if (keys.length === 0) throw hostKeyChangedError(server, 'the stored key is damaged');
  return keys;
}

/** Forgets the keys that this node has remembered for a source, and returns how many there were. */
export async function forgetHostKeys(deps: FileSourceDeps, sourceId: string, owner?: string): Promise<number> {
  const folder = getKeyFolder(deps, sourceId, owner);
  const names = await readdir(folder).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
    return [];
  });
  await rm(folder, { recursive: true, force: true });
  return names.length;
}

/** Forgets the keys of all sources that an account has added, since they name its servers. */
export function eraseHostKeys(deps: FileSourceDeps, owner: string): Promise<void> {
  return rm(getOwnerFolder(deps, owner), { recursive: true, force: true });
}

export function listKeyAlgorithms(keys: readonly string[]): string[] {
  return [...new Set(keys.flatMap((key) => ALGORITHMS_BY_TYPE[key.split(' ')[0] ?? ''] ?? []))];
}

/** Returns the fingerprint that `ssh-keygen -l` prints. */
export function getKeyFingerprint(key: string): string {
  const digest = createHash('sha256').update(key.split(' ')[1] ?? '', 'base64');
  return `SHA256:${digest.digest('base64').replace(/=+$/, '')}`;
}

export function hostKeyChangedError({ source, uri, hostKey }: SshServer, expected: string): Error {
  let remedy = `the administrator can run \`galaxy-node file-source forget-key ${source.id}\``;
  if (hostKey) remedy = "the administrator must update the source's host key";
  if (source.uriRoot?.startsWith(USER_SOURCE_SCHEME)) remedy = 'remove this file source and add it again';
  return fileSourceErrors('host-key-changed', { uri, expected, remedy });
}

function parseHostKeys(text: string): string[] {
  return [...text.matchAll(PUBLIC_KEY)].map(([, type, key]) => `${type} ${key}`);
}

async function askForKey(
  deps: FileSourceDeps,
  server: SshServer,
  fingerprints: readonly string[],
  signal: AbortSignal,
): Promise<string> {
  const { uri, url } = server;
  const ask = async (algorithms: string[], limit: AbortSignal) => {
    const { socket } = await connectByRoute(deps, url, await findSourceRoute(deps, server, url, limit), limit);
    return raceWithAbortSignal(probeHostKey(socket, algorithms), limit).finally(() => socket.destroy());
  };
  const byType = Object.values(ALGORITHMS_BY_TYPE);
  // A fingerprint does not reveal the key's type, so each type needs a connection of its own.
  for (const algorithms of fingerprints.length === 0 ? [byType.flat()] : byType.toReversed()) {
    const found = await runWithTimeout(deps.clock, deps.idleMs ?? 2 * CONNECT_MS, signal, (limit) =>
      ask(algorithms, limit),
    ).catch((error: unknown) => {
      signal.throwIfAborted();
      throw toConnectionError(error, uri);
    });
    const [key] = parseHostKeys(found ?? '');
    if (key !== undefined && (fingerprints.length === 0 || fingerprints.includes(getKeyFingerprint(key)))) return key;
  }
  if (fingerprints.length > 0) throw hostKeyChangedError(server, fingerprints.join(', '));
  throw fileSourceErrors('failed', { uri, reason: 'its server has no Ed25519, ECDSA or RSA host key' });
}

/** Links the complete file into place, so that the first key wins if several processes ask at once. */
async function storeFirstKey(file: string, text: string): Promise<void> {
  await createFoldersDurably(dirname(file), 0o700);
  const scratch = await mkdtemp(`${dirname(file)}-`);
  try {
    await writeFile(join(scratch, 'key'), text, { flush: true });
    await link(join(scratch, 'key'), file).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'EEXIST') throw error;
    });
    await fsyncPath(dirname(file));
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

function getKeyFolder(deps: FileSourceDeps, sourceId: string, owner: string | undefined): string {
  return join(getOwnerFolder(deps, owner), hashName(sourceId));
}

/** A user's keys share a folder, because an erased account's log no longer lists its sources. */
function getOwnerFolder(deps: FileSourceDeps, owner: string | undefined): string {
  return join(getStateSubfolder(deps, 'host-keys'), owner === undefined ? '' : `of-${hashName(owner)}`);
}

function hashName(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 32);
}
