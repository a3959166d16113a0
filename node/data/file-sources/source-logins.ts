/**
 * What the node and its job handlers share about logins to remote servers: which connections may be used again, and
 * which credentials a server has rejected. Both are small files whose names begin with a hash of their user.
 */
import { hash, randomUUID, scrypt } from 'node:crypto';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { RemoteFileSource } from './file-sources.js';
import { type FileSourceDeps, getStateSubfolder } from './source-access.js';

export const REJECTION_KEPT_MS = 5 * 60_000;
/** A mistyped password is close to the real one, so its digest is slow to compute and too short to confirm a guess. */
const DIGEST_BYTES = 3;

type Subfolder = 'connections' | 'rejections';

/** Creates the file without which a connection is not used again, and returns its path. */
export function createConnectionPermit(deps: FileSourceDeps, { account, owner, id }: RemoteFileSource) {
  return writeEntry(deps, 'connections', toPrefix(account ?? owner ?? '', id) + randomUUID(), '');
}

/**
 * Ends the connections of all users, of one user, or of one user's source, in every process of the node. One that is in
 * use first finishes its current request.
 */
export function endSourceConnections(deps: FileSourceDeps, ...scope: [account?: string, sourceId?: string]) {
  return removeEntries(deps, 'connections', (name) => name.startsWith(toPrefix(...scope)));
}

/** Ends the connections and forgets the rejections of all users, or of one. */
export async function forgetSourceLogins(deps: FileSourceDeps, ...scope: [account?: string]): Promise<void> {
  await endSourceConnections(deps, ...scope);
  await removeEntries(deps, 'rejections', (name) => name.startsWith(toPrefix(...scope)));
}

export async function rememberRejection(deps: FileSourceDeps, source: RemoteFileSource, reason: string) {
  await removeEntries(deps, 'rejections', (name) => getRemainingMs(name, deps.clock.now()) === 0);
  await writeEntry(deps, 'rejections', (await getCredentialsPrefix(source)) + deps.clock.now(), reason);
}

/** Returns why a source's credentials must not be sent at present, if its server has rejected them. */
export async function findRejection(deps: FileSourceDeps, source: RemoteFileSource): Promise<string | undefined> {
  const [login, now] = [getLoginPrefix(source), deps.clock.now()];
  const names = await listEntries(deps, 'rejections');
  const recent = names.filter((name) => name.startsWith(login) && getRemainingMs(name, now) > 0);
  if (recent.length === 0) return undefined;
  const credentials = await getCredentialsPrefix(source);
  const name = recent.find((one) => one.startsWith(credentials));
  if (name === undefined) return undefined;
  const reason = await readFile(join(getStateSubfolder(deps, 'rejections'), name), 'utf8').catch(() => '');
  const minutes = Math.ceil(getRemainingMs(name, now) / 60_000);
  return `${reason || 'they are wrong'}. Unless they change, they are not sent again for ${minutes} min`;
}

/** A time in the future counts as expired, because the clock may have been set back. */
function getRemainingMs(name: string, now: number): number {
  const ageMs = now - Number(name.split('-').at(-1));
  return ageMs > -1000 && ageMs < REJECTION_KEPT_MS ? REJECTION_KEPT_MS - ageMs : 0;
}

/** Names an account at a server. It omits the source's id, because each test of an unsaved source has a new one. */
function getLoginPrefix({ id, owner = '', root, connection }: RemoteFileSource): string {
  if (connection.type === 'rclone') return toPrefix(owner, id);
  // A web server may answer 401 for one folder, and accept the same password for another.
  const server = 'url' in connection ? `${connection.url} ${root}` : `${connection.host} ${connection.port}`;
  return toPrefix(owner, `${server} ${connection.user}`);
}

async function getCredentialsPrefix(source: RemoteFileSource): Promise<string> {
  const login = getLoginPrefix(source);
  const digest = (await promisify(scrypt)(JSON.stringify(source.connection), login, DIGEST_BYTES)) as Buffer;
  return `${login}${digest.toString('hex')}-`;
}

function toPrefix(...parts: (string | undefined)[]): string {
  return parts.map((part = '') => `${hash('sha256', part).slice(0, 32)}-`).join('');
}

async function writeEntry(deps: FileSourceDeps, subfolder: Subfolder, name: string, text: string): Promise<string> {
  const folder = getStateSubfolder(deps, subfolder);
  await mkdir(folder, { recursive: true, mode: 0o700 });
  await writeFile(join(folder, name), text, { mode: 0o600 });
  return join(folder, name);
}

function listEntries(deps: FileSourceDeps, subfolder: Subfolder): Promise<string[]> {
  return readdir(getStateSubfolder(deps, subfolder)).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
    return [];
  });
}

async function removeEntries(deps: FileSourceDeps, subfolder: Subfolder, matches: (name: string) => boolean) {
  for (const name of (await listEntries(deps, subfolder)).filter(matches))
    await rm(join(getStateSubfolder(deps, subfolder), name), { force: true });
}
