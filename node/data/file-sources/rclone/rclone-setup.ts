/**
 * Prepares one rclone process for a file source, and explains its failures. The process gets an empty private folder and
 * only the variables set here, so it sees no configuration, key or agent of the machine's user.
 */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import { buildProxyVariables, readCertificateBundle } from '../../../../protocol/runtime/outgoing/child-environment.js';
import { getUrlPort, selectProxy } from '../../../../protocol/runtime/outgoing/proxy-settings.js';
import { parseHttpUrl } from '../../../remote/allowed-hosts.js';
import { fileSourceErrors } from '../../../remote/errors.js';
import { type FileSourceLocation, formatFileSourceUri, type RemoteFileSource } from '../file-sources.js';
import { findHostKeys, getKeyFingerprint, hostKeyChangedError, listKeyAlgorithms } from '../host-keys.js';
import { type FileSourceDeps, getStateSubfolder } from '../source-access.js';
import { buildServerUrl, CONNECT_MS } from '../source-connection.js';
import { findRejection, rememberRejection } from '../source-logins.js';
import { hasParentSegment } from '../source-paths.js';
import { removeOldEntries } from '../transfer-record.js';
import { CheckingProxy } from './checking-proxy.js';
import { classifyRcloneFailure } from './rclone-failures.js';
import { findRcloneProgram, listRcloneFlags, PROXY_FLAGS, type RcloneExit } from './rclone-process.js';
import {
  buildRemoteSettings,
  hasLogins,
  listSecretTexts,
  NO_SHELL_VARIABLES,
  type RemoteSettings,
  toRemoteVariables,
} from './rclone-settings.js';
import { findTokenFile, type TokenFile } from './token-file.js';

const SCRATCH_KEPT_MS = 7 * 24 * 60 * 60_000;

export type RemoteLocation = FileSourceLocation<RemoteFileSource>;

/** Creates a private folder on the node's disk. The caller removes it, and a later call does so after a crash. */
export async function createScratchFolder(deps: FileSourceDeps): Promise<string> {
  const parent = getStateSubfolder(deps, 'scratch');
  await mkdir(parent, { recursive: true, mode: 0o700 });
  await removeOldEntries(parent, deps.clock.now(), SCRATCH_KEPT_MS);
  return mkdtemp(join(parent, 'run-'));
}

export class RcloneSetup {
  readonly tokenFile: TokenFile | undefined;
  private readonly source: RemoteFileSource;
  private readonly program: string;
  private folder: string | undefined;
  private proxy: CheckingProxy | undefined;
  private hostKeys: string[] = [];
  private secrets: string[] = [];

  constructor(
    private readonly deps: FileSourceDeps,
    private location: RemoteLocation,
  ) {
    this.source = location.source;
    this.tokenFile = findTokenFile(deps, this.source);
    const program = findRcloneProgram(this.environment.PATH);
    if (program === undefined) throw this.error('needs-rclone', 'rclone is not installed');
    this.program = program;
    if (hasParentSegment(this.source.root) || /\p{Cc}/u.test(this.source.root))
      throw this.error('bad-path', 'the root of the file source contains ".." or a control character');
  }

  private get environment() {
    return this.deps.environment ?? process.env;
  }

  private get uri(): string {
    return formatFileSourceUri(this.source, this.location.path);
  }

  /** Makes further errors name another path of the source. */
  moveTo(location: RemoteLocation): void {
    this.location = location;
    this.proxy?.beginRequest(this.uri);
  }

  async rememberIfRejected(error: unknown): Promise<void> {
    if (isDomainError(error, 'file-sources/credentials-rejected'))
      await rememberRejection(this.deps, this.source, String(error.data.reason));
  }

  async cleanUp(): Promise<void> {
    this.proxy?.stop();
    if (this.folder !== undefined) await rm(this.folder, { recursive: true, force: true });
  }

  async findHostKeys(signal: AbortSignal): Promise<string[]> {
    return this.source.connection.type === 'sftp' ? findHostKeys(this.deps, this.describeServer(), signal) : [];
  }

  async prepare(more: RemoteSettings | undefined, idleMs: number, signal: AbortSignal) {
    const rejection = await findRejection(this.deps, this.source);
    if (rejection !== undefined) throw this.error('credentials-rejected', rejection);
    const { tokenFile, program } = this;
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
      // A token in the environment would hide the renewed one.
      ...toRemoteVariables(tokenFile ? { ...settings, token: undefined } : settings),
      ...(tokenFile && { RCLONE_CONFIG_PASS: tokenFile.password }),
    };
    if (Object.values(env).some((value) => value.includes('\0')))
      throw this.error('failed', 'a setting of the file source contains a null character');
    this.secrets = [cwd, ...listSecretTexts(connection, settings)];
    const flags = [
      ...[`--config=${tokenFile?.path ?? ''}`, '--ask-password=false'],
      // rclone would repeat a rejected login, which can lock an account.
      `--low-level-retries=${hasLogins(this.source) ? 1 : 2}`,
      // rclone's own deadlines end a process that is still connecting when the node dies.
      ...[`--contimeout=${CONNECT_MS}ms`, `--timeout=${idleMs + CONNECT_MS}ms`],
    ];
    signal.throwIfAborted();
    return { program, flags, cwd, env };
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

  async explain(ended: RcloneExit): Promise<Error> {
    if (this.proxy?.failure !== undefined) return this.proxy.failure;
    const token = JSON.stringify(await this.tokenFile?.read());
    const secrets = [...this.secrets, ...listSecretTexts(this.source.connection, { token })];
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
