/**
 * This folder reaches WebDAV, SFTP, FTP and other servers through rclone.
 *
 * This file runs an rclone command as a process of its own. Most requests use a session instead (session-pool.ts).
 */
import { pipeline } from 'node:stream/promises';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import { runWithTimeout } from '../../../../protocol/runtime/waiting/deadline.js';
import { fileSourceErrors } from '../../../remote/errors.js';
import { formatFileSourceUri } from '../file-sources.js';
import { IdleDeadline } from '../idle-deadline.js';
import type { FileSourceDeps } from '../source-access.js';
import { awaitRcloneTurn, startRclone } from './rclone-process.js';
import { formatRemotePath, type RemoteSettings } from './rclone-settings.js';
import { RcloneSetup, type RemoteLocation } from './rclone-setup.js';
import { findTokenFile } from './token-file.js';

const RENEWAL_MS = 60_000;
/** The statistics also tie rclone to this process: once nobody reads them, the next line ends rclone with SIGPIPE. */
const STATISTICS_FLAGS = ['--stats=500ms', '--stats-log-level=NOTICE', '--stats-one-line'];

export interface RcloneLimits {
  kind: 'transfer' | 'command';
  signal: AbortSignal | undefined;
  /** How long to wait for a turn. */
  queueMs: number;
  /** How long the work may show no progress. */
  idleMs: number;
}

export interface RcloneCommand extends Pick<RcloneLimits, 'signal' | 'idleMs'> {
  args: string[];
  /** A file descriptor, or the bytes themselves. */
  input?: number | AsyncIterable<Uint8Array>;
  settings?: RemoteSettings;
  onBytes?: (bytes: number) => void;
  /** Whether the command is the one that renews the source's token. */
  isRenewal?: boolean;
}

/** Yields the command's output, and throws if it fails. Errors name `location`. */
export async function* runRclone(
  deps: FileSourceDeps,
  location: RemoteLocation,
  command: RcloneCommand & RcloneLimits,
): AsyncGenerator<Buffer> {
  const leave = await awaitSourceTurn(deps, location, command);
  try {
    yield* execute(deps, location, command);
  } finally {
    leave();
  }
}

/** Returns the function that ends the turn. */
export function awaitSourceTurn(
  { clock }: FileSourceDeps,
  { source, path }: RemoteLocation,
  { kind, queueMs, signal }: RcloneLimits,
): Promise<() => void> {
  const { id, hasUserHost = false, owner = hasUserHost ? id : undefined } = source;
  const enter = (limit: AbortSignal) => awaitRcloneTurn({ kind, owner, hasUserHost }, limit);
  return runWithTimeout(clock, queueMs, signal, enter).catch(() => {
    signal?.throwIfAborted();
    const reason = 'this node was busy with other requests to file sources';
    throw fileSourceErrors('slow', { uri: formatFileSourceUri(source, path), reason });
  });
}

/** Renews the source's OAuth token if it has expired. Any request to the service makes rclone do so. */
export async function renewSourceToken(deps: FileSourceDeps, location: RemoteLocation, signal: AbortSignal) {
  await findTokenFile(deps, location.source)?.makeCurrent(async () => {
    const args = ['lsjson', '--stat', formatRemotePath(location.source, '')];
    try {
      // A cancellation could spend the old token without storing the new one.
      for await (const _ of execute(deps, location, { args, signal: undefined, idleMs: RENEWAL_MS, isRenewal: true }));
    } catch (error) {
      if (!isDomainError(error, 'file-sources/not-there') && !isDomainError(error, 'file-sources/access-denied'))
        throw error;
    }
  }, signal);
}

async function* execute(
  deps: FileSourceDeps,
  location: RemoteLocation,
  command: RcloneCommand,
): AsyncGenerator<Buffer> {
  const { args, idleMs, input = 'ignore' } = command;
  const setup = new RcloneSetup(deps, location);
  const uri = formatFileSourceUri(location.source, location.path);
  const idle = new IdleDeadline(deps.clock, { idleMs, uri, signal: command.signal });
  try {
    if (!command.isRenewal) await renewSourceToken(deps, location, idle.signal);
    const { program, flags, cwd, env } = await setup.prepare(command.settings, idleMs, idle.signal);
    let isCallerBusy = false;
    const onBytes = (bytes: number) => {
      if (!isCallerBusy) idle.restart();
      command.onBytes?.(bytes);
    };
    const stdin = typeof input === 'object' ? 'pipe' : input;
    const child = startRclone(program, [...args, ...flags, ...STATISTICS_FLAGS], { cwd, env, stdin, onBytes });
    idle.signal.addEventListener('abort', child.kill);
    let inputFailure: { error: unknown } | undefined;
    let inputEnded: Promise<unknown> = Promise.resolve();
    if (typeof input === 'object' && child.stdin !== null) {
      const guarded = async function* () {
        try {
          for await (const chunk of input) {
            idle.restart();
            yield chunk;
          }
        } catch (error) {
          // rclone takes a closed input for the end of the file, so it must be dead by then.
          inputFailure = { error };
          child.kill();
          throw error;
        }
      };
      // If rclone stops reading, its status says why.
      inputEnded = pipeline(guarded, child.stdin).catch(() => {});
    }
    try {
      for await (const chunk of child.stdout) {
        idle.pause();
        isCallerBusy = true;
        yield chunk;
        isCallerBusy = false;
        idle.restart();
      }
      // With an empty file, rclone can finish before its input does.
      if ((await child.ended).code === 0) await inputEnded;
    } catch (error) {
      if (inputFailure === undefined && !idle.signal.aborted) throw error;
    } finally {
      idle.signal.removeEventListener('abort', child.kill);
      child.kill();
      await child.ended;
    }
    idle.signal.throwIfAborted();
    if (inputFailure !== undefined) throw inputFailure.error;
    const ended = await child.ended;
    if (ended.code === 0) return;
    const error = await setup.explain(ended);
    if (command.isRenewal) await setup.rememberIfRejected(error);
    throw error;
  } finally {
    idle.close();
    await setup.cleanUp();
  }
}
