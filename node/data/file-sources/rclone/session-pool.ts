/**
 * Lends sessions of rclone, so that consecutive requests of one user to one source share a login. A session serves one
 * caller at a time, so a cancellation or a stuck server ends it without affecting another transfer.
 */
import { hash } from 'node:crypto';
import { existsSync, type FSWatcher, watch } from 'node:fs';
import { rm } from 'node:fs/promises';
import type { Cancel } from '../../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import { fileSourceErrors } from '../../../remote/errors.js';
import { formatFileSourceUri } from '../file-sources.js';
import { IdleDeadline } from '../idle-deadline.js';
import type { FileSourceDeps } from '../source-access.js';
import { createConnectionPermit } from '../source-logins.js';
import { WRITE_IDLE_MS } from '../source-write.js';
import { awaitSourceTurn, type RcloneLimits, renewSourceToken } from './rclone-run.js';
import { RcloneRequestError, RcloneSession } from './rclone-session.js';
import { formatRemotePath, hasLogins, hidesLinks, type RemoteSettings } from './rclone-settings.js';
import { RcloneSetup, type RemoteLocation } from './rclone-setup.js';

export const SESSION_IDLE_MS = 20_000;
/** A server checks a password only at the login, so this limits how long a withdrawn one keeps working. */
const SESSION_AGE_MAX_MS = 10 * 60_000;
const IDLE_SESSIONS_MAX = 12;

export interface SessionRequest extends RcloneLimits {
  settings?: RemoteSettings;
  /** Whether the work may run again if the server has closed a reused connection. */
  isRepeatable?: boolean;
  /** Whether the work gets a new login, which ends with it. */
  isSingleUse?: boolean;
}

/** The longest unused comes first. The limit describes the machine, so nodes that share a process share it. */
const idleSessions = new Set<PooledSession>();

/** Runs `work` with a session. Errors name `location`. */
export async function useSession<T>(
  deps: FileSourceDeps,
  location: RemoteLocation,
  request: SessionRequest,
  work: (session: RcloneSession, idle: IdleDeadline) => Promise<T>,
): Promise<T> {
  const results: T[] = [];
  const stream = streamFromSession(deps, location, request, async function* (session, idle) {
    yield await work(session, idle);
  });
  for await (const result of stream) results.push(result);
  return results[0] as T;
}

/** Yields what `work` yields. The time that the caller takes does not count towards the idle deadline. */
export async function* streamFromSession<T>(
  deps: FileSourceDeps,
  location: RemoteLocation,
  request: SessionRequest,
  work: (session: RcloneSession, idle: IdleDeadline) => AsyncIterable<T>,
): AsyncGenerator<T> {
  const leave = await awaitSourceTurn(deps, location, request);
  const idle = new IdleDeadline(deps.clock, { ...request, uri: formatFileSourceUri(location.source, location.path) });
  try {
    await renewSourceToken(deps, location, idle.signal);
    const key = request.isSingleUse ? undefined : getSessionKey(deps, location, request.settings);
    const reused = [...idleSessions].findLast((one) => one.key === key && one.isUsable());
    try {
      if (reused !== undefined) return yield* reused.lend(location, idle, work);
    } catch (error) {
      if (!request.isRepeatable || !isDomainError(error, 'file-sources/down')) throw error;
    }
    const started = await PooledSession.start(deps, location, { key, settings: request.settings, signal: idle.signal });
    yield* started.lend(location, idle, work);
  } finally {
    idle.close();
    leave();
  }
}

/** The source includes its user and its secrets. */
function getSessionKey(deps: FileSourceDeps, { source }: RemoteLocation, settings: RemoteSettings = {}): string {
  const environment = deps.environment === process.env ? undefined : deps.environment;
  return hash('sha256', JSON.stringify([deps.stateFolder, deps.privateHosts, environment, source, settings]));
}

class PooledSession {
  private readonly startedAt: number;
  private readonly cleanedUp: Promise<unknown>;
  private hasServed = false;
  private cancelTimer: Cancel = () => {};

  private constructor(
    private readonly deps: FileSourceDeps & { session: RcloneSession; setup: RcloneSetup; permit: string },
    /** Undefined if the session is not to be used again. */
    readonly key: string | undefined,
  ) {
    const { clock, session, setup, permit } = deps;
    this.startedAt = clock.monotonic();
    const watcher = watchFile(permit, () => {
      if (idleSessions.has(this) && !this.isUsable()) this.close();
    });
    this.cleanedUp = session.ended.then(() => {
      this.leavePool();
      watcher?.close();
      // A later start removes what is left.
      return Promise.allSettled([setup.cleanUp(), rm(permit, { force: true })]);
    });
  }

  static async start(
    deps: FileSourceDeps,
    location: RemoteLocation,
    { key, settings, signal }: { key: string | undefined; settings: RemoteSettings | undefined; signal: AbortSignal },
  ): Promise<PooledSession> {
    const { source } = location;
    const setup = new RcloneSetup(deps, location);
    const permit = await createConnectionPermit(deps, source);
    try {
      const links = hidesLinks(source) && { skip_links: 'true' };
      const launch = await setup.prepare({ ...settings, ...links }, WRITE_IDLE_MS, signal);
      const session = new RcloneSession(deps.clock, { ...launch, root: formatRemotePath(source, '') });
      return new PooledSession({ ...deps, session, setup, permit }, key);
    } catch (error) {
      await Promise.all([setup.cleanUp(), rm(permit, { force: true })]);
      throw error;
    }
  }

  isUsable(): boolean {
    const { clock, session, permit } = this.deps;
    return clock.monotonic() - this.startedAt < SESSION_AGE_MAX_MS && !session.isClosed && existsSync(permit);
  }

  async *lend<T>(
    location: RemoteLocation,
    idle: IdleDeadline,
    work: (session: RcloneSession, idle: IdleDeadline) => AsyncIterable<T>,
  ): AsyncGenerator<T> {
    const { session, setup } = this.deps;
    this.leavePool();
    setup.moveTo(location);
    const interrupt = () => this.close();
    idle.signal.addEventListener('abort', interrupt);
    let isSound = false;
    try {
      idle.signal.throwIfAborted();
      for await (const value of work(session, idle)) {
        idle.pause();
        yield value;
        idle.restart();
      }
      isSound = true;
    } catch (cause) {
      idle.signal.throwIfAborted();
      const error = cause instanceof RcloneRequestError ? await this.explain(cause, location) : cause;
      isSound = isDomainError(error, 'file-sources/not-there') || isDomainError(error, 'file-sources/bad-path');
      throw error;
    } finally {
      idle.signal.removeEventListener('abort', interrupt);
      if (isSound && this.key !== undefined && this.isUsable()) this.enterPool();
      else {
        this.close();
        await this.cleanedUp;
      }
    }
  }

  private async explain({ exit }: RcloneRequestError, { source, path }: RemoteLocation): Promise<Error> {
    const { session, setup } = this.deps;
    const error = await setup.explain(exit);
    if (!isDomainError(error, 'file-sources/credentials-rejected')) return error;
    try {
      // A web server may reject good credentials for one folder, which must not close the source for all its users.
      const isLogin = path === '' || (hasLogins(source) && !this.hasServed);
      await (isLogin ? setup.rememberIfRejected(error) : session.call('stat', { remote: '' }));
      if (isLogin || setup.tokenFile === undefined) return error;
      const reason = 'its token was being renewed';
      return fileSourceErrors('down', { uri: formatFileSourceUri(source, path), reason });
    } catch (second) {
      if (second instanceof RcloneRequestError) await setup.rememberIfRejected(await setup.explain(second.exit));
      return error;
    }
  }

  private enterPool(): void {
    this.hasServed = true;
    this.cancelTimer = this.deps.clock.after(SESSION_IDLE_MS, () => this.close());
    const [oldest] = idleSessions.add(this);
    if (idleSessions.size > IDLE_SESSIONS_MAX) oldest?.close();
  }

  private leavePool(): void {
    idleSessions.delete(this);
    this.cancelTimer();
  }

  private close(): void {
    this.leavePool();
    this.deps.session.close();
  }
}

/** If the system cannot watch the file, a session without a permit is still never used, and ends when it is idle. */
function watchFile(file: string, onChange: () => void): FSWatcher | undefined {
  try {
    return watch(file, onChange).on('error', () => {});
  } catch {
    return undefined;
  }
}
