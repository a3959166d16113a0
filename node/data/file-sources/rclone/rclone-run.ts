/**
 * This folder reaches WebDAV, SFTP, FTP and other servers through rclone.
 *
 * This file runs one rclone command for a file source. The process gets an empty private folder and only the variables
 * set here, so it sees no configuration, key or agent of the machine's user.
 */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { buildProxyVariables, readCertificateBundle } from '../../../../protocol/runtime/outgoing/child-environment.js';
import { getUrlPort, selectProxy } from '../../../../protocol/runtime/outgoing/proxy-settings.js';
import { runWithTimeout } from '../../../../protocol/runtime/waiting/deadline.js';
import { parseHttpUrl } from '../../../remote/allowed-hosts.js';
import { fileSourceErrors } from '../../../remote/errors.js';
import { type FileSourceLocation, formatFileSourceUri, type RemoteFileSource } from '../file-sources.js';
import { findHostKeys, getKeyFingerprint, hostKeyChangedError, listKeyAlgorithms } from '../host-keys.js';
import { IdleDeadline } from '../idle-deadline.js';
import { type FileSourceDeps, getStateSubfolder } from '../source-access.js';
import { buildServerUrl, CONNECT_MS } from '../source-connection.js';
import { hasParentSegment } from '../source-paths.js';
import { removeOldEntries } from '../transfer-record.js';
import { CheckingProxy } from './checking-proxy.js';
import { classifyRcloneFailure } from './rclone-failures.js';
import { awaitRcloneTurn, findRcloneProgram, listRcloneFlags, PROXY_FLAGS, startRclone } from './rclone-process.js';
import {
  buildRemoteSettings,
  listSecretTexts,
  NO_SHELL_VARIABLES,
  type RemoteSettings,
  toRemoteVariables,
} from './rclone-settings.js';

const SCRATCH_KEPT_MS = 7 * 24 * 60 * 60_000;

export type RemoteLocation = FileSourceLocation<RemoteFileSource>;

export interface RcloneCommand {
  args: string[];
  kind: 'transfer' | 'command';
  signal: AbortSignal | undefined;
  /** How long to wait for a turn. */
  queueMs: number;
  /** How long the command may show no progress. */
  idleMs: number;
  /** A file descriptor, or the bytes themselves. */
  input?: number | AsyncIterable<Uint8Array>;
  settings?: RemoteSettings;
  onBytes?: (bytes: number) => void;
  /** Gets rclone's last messages, which may contain secrets. */
  onSuccess?: (messages: readonly string[]) => void;
}

/** Yields the command's output, and throws if it fails. Errors name `location`. */
export async function* runRclone(
  deps: FileSourceDeps,
  location: RemoteLocation,
  command: RcloneCommand,
): AsyncGenerator<Buffer> {
  const run = new RcloneRun(deps, location);
  const leave = await run.awaitTurn(command);
  try {
    yield* run.execute(command);
  } finally {
    leave();
    await run.cleanUp();
  }
}

/** Returns the keys of which an SFTP source's server must have one. */
export function findSourceHostKeys(deps: FileSourceDeps, source: RemoteFileSource, signal: AbortSignal) {
  return new RcloneRun(deps, { source, path: '' }).findHostKeys(signal);
}

/** Creates a private folder on the node's disk. The caller removes it, and a later call does so after a crash. */
export async function createScratchFolder(deps: FileSourceDeps): Promise<string> {
  const parent = getStateSubfolder(deps, 'scratch');
  await mkdir(parent, { recursive: true, mode: 0o700 });
  await removeOldEntries(parent, deps.clock.now(), SCRATCH_KEPT_MS);
  return mkdtemp(join(parent, 'run-'));
}

class RcloneRun {
  private readonly source: RemoteFileSource;
  private readonly uri: string;
  private readonly program: string;
  private folder: string | undefined;
  private proxy: CheckingProxy | undefined;
  private hostKeys: string[] = [];

  constructor(
    private readonly deps: FileSourceDeps,
    private readonly location: RemoteLocation,
  ) {
    this.source = location.source;
    this.uri = formatFileSourceUri(location.source, location.path);
    const program = findRcloneProgram(this.environment.PATH);
    if (program === undefined) throw this.error('needs-rclone', 'rclone is not installed');
    this.program = program;
    if (hasParentSegment(this.source.root) || /\p{Cc}/u.test(this.source.root))
      throw this.error('bad-path', 'the root of the file source contains ".." or a control character');
  }

  private get environment() {
    return this.deps.environment ?? process.env;
  }

  awaitTurn({ kind, queueMs, signal }: RcloneCommand): Promise<() => void> {
    const { id, hasUserHost = false, owner = hasUserHost ? id : undefined } = this.source;
    return runWithTimeout(this.deps.clock, queueMs, signal, (limit) =>
      awaitRcloneTurn({ kind, owner, hasUserHost }, limit),
    ).catch(() => {
      signal?.throwIfAborted();
      throw this.error('slow', 'this node was busy with other requests to file sources');
    });
  }

  async *execute(command: RcloneCommand): AsyncGenerator<Buffer> {
    const { args, idleMs, input = 'ignore' } = command;
    const idle = new IdleDeadline(this.deps.clock, { idleMs, uri: this.uri, signal: command.signal });
    try {
      const { cwd, env, secrets } = await this.prepare(command.settings, idle.signal);
      idle.signal.throwIfAborted();
      // rclone's own deadlines end a process that is still connecting when the node dies.
      const timeouts = [`--contimeout=${CONNECT_MS}ms`, `--timeout=${idleMs + CONNECT_MS}ms`];
      let isCallerBusy = false;
      const onBytes = (bytes: number) => {
        if (!isCallerBusy) idle.restart();
        command.onBytes?.(bytes);
      };
      const stdin = typeof input === 'object' ? 'pipe' : input;
      const child = startRclone(this.program, [...args, ...timeouts], { cwd, env, stdin, onBytes });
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
      if (ended.code !== 0) throw await this.explain(ended, secrets);
      command.onSuccess?.(ended.messages);
    } finally {
      idle.close();
    }
  }

  async cleanUp(): Promise<void> {
    this.proxy?.stop();
    if (this.folder !== undefined) await rm(this.folder, { recursive: true, force: true });
  }

  async findHostKeys(signal: AbortSignal): Promise<string[]> {
    return this.source.connection.type === 'sftp' ? findHostKeys(this.deps, this.describeServer(), signal) : [];
  }

  private async prepare(more: RemoteSettings | undefined, signal: AbortSignal) {
    const { connection } = this.source;
    const proxy = await this.startProxy();
    this.hostKeys = await this.findHostKeys(signal);
    const cwd = await createScratchFolder(this.deps);
    this.folder = cwd;
    const store = (name: string, text: string) => writeFile(join(cwd, name), text).then(() => join(cwd, name));
    const settings = { ...buildRemoteSettings(connection), ...more };
    if (connection.type === 'sftp') {
      const lines = this.hostKeys.map((key) => `[*]:${connection.port} ${key}\n`);
      settings.known_hosts_file = await store('known_hosts', lines.join(''));
      settings.host_key_algorithms = listKeyAlgorithms(this.hostKeys).join(' ');
    }
    if (connection.type === 'sftp' || connection.type === 'ftp') settings.socks_proxy = proxy;
    // Old versions cannot create nested folders on servers that answer MLSD of a missing folder with 501.
    if (connection.type === 'ftp' && !(await this.hasFlag(PROXY_FLAGS.ftp))) settings.disable_mlsd = 'true';
    const bundle = readCertificateBundle(this.environment);
    const authorities = bundle === undefined ? this.environment.SSL_CERT_FILE : await store('authorities.pem', bundle);
    const env = {
      ...{ HOME: cwd, TMPDIR: cwd, ...NO_SHELL_VARIABLES, ...(authorities && { SSL_CERT_FILE: authorities }) },
      ...(proxy === undefined
        ? buildProxyVariables(this.environment, { withCredentials: true })
        : { RCLONE_HTTP_PROXY: `socks5://${proxy}` }),
      ...toRemoteVariables(settings),
    };
    if (Object.values(env).some((value) => value.includes('\0')))
      throw this.error('failed', 'a setting of the file source contains a null character');
    return { cwd, env, secrets: [cwd, ...listSecretTexts(connection, settings)] };
  }

  /** Starts the checking proxy if the host is a user's, or if rclone cannot follow the proxy variables itself. */
  private async startProxy(): Promise<string | undefined> {
    const { connection, hasUserHost } = this.source;
    if (connection.type === 'rclone') {
      if (hasUserHost) throw this.error('host-rejected', "only the administrator may give rclone's own options");
      return undefined;
    }
    const server = this.describeServer();
    if (!hasUserHost && (connection.type === 'webdav' || !selectProxy(server.url, this.environment))) return undefined;
    if (!(await this.hasFlag(PROXY_FLAGS[connection.type]))) {
      const purpose = hasUserHost ? "for users' own servers" : 'to reach a host that is not in NO_PROXY';
      throw this.error('needs-rclone', `its rclone is too old ${purpose}`);
    }
    this.proxy = new CheckingProxy(this.deps, server);
    return this.proxy.start();
  }

  private describeServer() {
    const { source, uri } = this;
    const { connection } = source;
    const url =
      'host' in connection
        ? buildServerUrl('ftp', connection.host.replace(/^\[(.*)\]$/, '$1'), connection.port)
        : parseHttpUrl('url' in connection ? connection.url : '');
    if (url === undefined || getUrlPort(url) === 0) throw this.error('failed', 'the address of its server is invalid');
    return { source, uri, url, hostKey: connection.type === 'sftp' ? connection.hostKey : undefined };
  }

  private async hasFlag(flag: string): Promise<boolean> {
    const flags = await listRcloneFlags(this.program).catch((cause: unknown) => {
      throw this.error('needs-rclone', 'its rclone does not start', cause);
    });
    return flags.has(flag);
  }

  private async explain(ended: { code: number | null; messages: string[] }, secrets: string[]): Promise<Error> {
    if (this.proxy?.failure !== undefined) return this.proxy.failure;
    const { name, reason } = classifyRcloneFailure(ended, { path: this.location.path, secrets });
    if (name === 'not-there') return fileSourceErrors(name, { uri: this.uri, what: 'file or folder' });
    if (name !== 'host-key-changed') return this.error(name, reason);
    if (this.hostKeys.length === 0) return this.error('failed', 'its SSH host key is not in known_hosts_file');
    const server = this.describeServer();
    const expected = this.hostKeys.map(getKeyFingerprint).join(', ');
    const mayBeOtherType = server.hostKey && !(await this.hasFlag('--sftp-host-key-algorithms'));
    const note = mayBeOtherType ? "; this node's old rclone needs the server's ECDSA or RSA key, if it has one" : '';
    return hostKeyChangedError(server, expected + note);
  }

  private error(name: Parameters<typeof fileSourceErrors>[0], reason: string, cause?: unknown): Error {
    return fileSourceErrors(name, { uri: this.uri, reason }, { cause });
  }
}
