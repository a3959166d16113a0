/**
 * Stores a source's OAuth token in an encrypted rclone.conf, into which rclone writes each renewed token before using it.
 *
 * The file's name and key derive from the configured refresh token. So the data folder alone reveals nothing, sources
 * with the same token share its renewals, and a newly configured token replaces the stored one.
 */
import { createHmac, hash, randomBytes } from 'node:crypto';
import { link, readFile, readlink, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { xsalsa20poly1305 } from '@noble/ciphers/salsa.js';
import { z } from 'zod';
import { sleep } from '../../../../protocol/runtime/clock.js';
import { createFoldersDurably, fsyncPath } from '../../../../protocol/runtime/folders.js';
import { parseUserJson } from '../../../../protocol/runtime/input/json.js';
import { getProcessStartTime, isLockOwnerAlive } from '../../../../protocol/runtime/process-lock.js';
import type { RemoteFileSource } from '../file-sources.js';
import { type FileSourceDeps, getStateSubfolder } from '../source-access.js';
import { REMOTE_NAME } from './rclone-settings.js';

const HEADER = 'RCLONE_ENCRYPT_V0:\n';
const NONCE_BYTES = 24;
/** How long before its expiry rclone renews a token. */
const RENEWAL_LEAD_MS = 10_000;
const LOCK_POLL_MS = 100;

const tokenSchema = z.looseObject({ refresh_token: z.string().min(1), expiry: z.string().optional() });
type Token = z.output<typeof tokenSchema>;

/** Returns undefined unless the source has a token that can be renewed. */
export function findTokenFile(deps: FileSourceDeps, { connection }: RemoteFileSource): TokenFile | undefined {
  const token = parseToken(connection.type === 'rclone' ? connection.options.token : undefined);
  return token && new TokenFile(deps, token);
}

export class TokenFile {
  readonly path: string;
  readonly password: string;

  constructor(
    private readonly deps: FileSourceDeps,
    private readonly configured: Token,
  ) {
    const derive = (purpose: string) => createHmac('sha256', configured.refresh_token).update(purpose).digest('hex');
    this.path = join(getStateSubfolder(deps, 'tokens'), derive('name'));
    this.password = derive('password');
  }

  /** Returns undefined if the file is missing or damaged. */
  async read(): Promise<Token | undefined> {
    const text = await readFile(this.path, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error;
      return '';
    });
    const box = Buffer.from(text.split(HEADER)[1] ?? '', 'base64');
    try {
      const plain = this.createCipher(box.subarray(0, NONCE_BYTES)).decrypt(box.subarray(NONCE_BYTES));
      return parseToken(/^token = (.*)$/m.exec(Buffer.from(plain).toString())?.[1]);
    } catch {
      return undefined;
    }
  }

  /**
   * Creates the file, and calls `renew` if the token has expired. Only one process does so at a time, because some
   * services accept a refresh token only once.
   */
  async makeCurrent(renew: () => Promise<void>, signal: AbortSignal): Promise<void> {
    if (this.isCurrent(await this.read())) return;
    const [folder, lock] = [dirname(this.path), `${this.path}.lock`];
    await createFoldersDurably(folder, 0o700);
    while (!(await tryLock(lock))) await sleep(this.deps.clock, LOCK_POLL_MS, signal);
    try {
      if (this.isCurrent((await this.read()) ?? (await this.create()))) return;
      await renew().finally(() => Promise.all([fsyncPath(this.path), fsyncPath(folder)]));
    } finally {
      await rm(lock, { force: true });
    }
  }

  /** rclone gives the year 1 to a token that never expires. */
  private isCurrent(token: Token | undefined): boolean {
    const expiresAt = Date.parse(token?.expiry ?? '');
    return token !== undefined && !(expiresAt > 0 && expiresAt - RENEWAL_LEAD_MS <= this.deps.clock.now());
  }

  private async create(): Promise<Token> {
    const nonce = randomBytes(NONCE_BYTES);
    const plain = Buffer.from(`[${REMOTE_NAME}]\ntoken = ${JSON.stringify(this.configured)}\n`);
    const box = Buffer.concat([nonce, this.createCipher(nonce).encrypt(plain)]);
    const draft = `${this.path}.draft`;
    await rm(draft, { force: true });
    await writeFile(draft, HEADER + box.toString('base64'), { mode: 0o600, flush: true });
    // The file is missing for a moment while rclone replaces it, and a link cannot overwrite the newer token.
    await link(draft, this.path).catch(ignoreExisting);
    await rm(draft);
    return this.configured;
  }

  private createCipher(nonce: Uint8Array) {
    return xsalsa20poly1305(hash('sha256', `[${this.password}][rclone-config]`, 'buffer'), nonce);
  }
}

function parseToken(text: string | undefined): Token | undefined {
  try {
    return text === undefined ? undefined : tokenSchema.parse(parseUserJson(text, 'The token'));
  } catch {
    return undefined;
  }
}

/** The lock is a symbolic link, which is created together with its text. That of a dead process is removed. */
async function tryLock(lock: string): Promise<boolean> {
  const holder = await readlink(lock).catch(() => undefined);
  if (holder === undefined)
    return symlink(`${process.pid} ${getProcessStartTime(process.pid)}`, lock).then(() => true, ignoreExisting);
  const [pid, started = ''] = holder.split(' ');
  if (!isLockOwnerAlive({ pid: Number(pid), started })) await rm(lock, { force: true });
  return false;
}

function ignoreExisting(error: NodeJS.ErrnoException): false {
  if (error.code !== 'EEXIST') throw error;
  return false;
}
