/**
 * This folder starts real file servers on loopback, for tests and benchmarks of file sources.
 *
 * Each server shares `folder`, which a test can read and change directly. Pass an earlier server's `port` to restart it.
 */
import { type ChildProcessWithoutNullStreams, execFileSync, spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import type { RemoteConnection, RemoteFileSource } from '../../../node/data/file-sources/file-sources.js';
import { takeOwnPort } from '../own-port.js';

export const SSHD_PATH = '/usr/sbin/sshd';
export const FILE_SERVER_LOGIN = { user: 'ada', password: 'p@ss w0rd,"x' };
const HOST = '127.0.0.1';
/**
 * Lets rclone see a test's direct changes to its folder. The time must not be 0, because rclone's clean-up timer then
 * spins, and can keep a request waiting for minutes.
 */
const BRIEF_CACHE = ['--dir-cache-time=250us', '--poll-interval=0'];

export interface FileServer<T extends RemoteConnection['type'] = RemoteConnection['type']> {
  folder: string;
  port: number;
  connection: RemoteConnection & { type: T };
  /** Returns what the server has logged so far. */
  output(): string;
  stop(): Promise<void>;
}

/** Returns a writable source with the id `lab` for a server. */
export function buildRemoteSource(
  { connection }: { connection: RemoteConnection },
  more: Partial<RemoteFileSource> = {},
): RemoteFileSource {
  return { id: 'lab', label: 'Lab', doc: '', writable: true, root: '', connection, ...more };
}

/** Starts `rclone serve webdav`. `flags` can be `--read-only`, or `--bwlimit=1M` for a slow server. */
export async function startWebDavServer(
  folder: string,
  { port = 0, flags = [] }: { port?: number; flags?: string[] } = {},
): Promise<FileServer<'webdav'>> {
  const server = await serveWithRclone('webdav', folder, port, flags);
  return { ...server, connection: { type: 'webdav', url: `http://${HOST}:${server.port}`, ...FILE_SERVER_LOGIN } };
}

/** Starts `rclone serve sftp`, because OpenSSH checks passwords only against the system's accounts. */
export async function startPasswordSftpServer(folder: string, keyFolder: string): Promise<FileServer<'sftp'>> {
  const server = await serveWithRclone('sftp', folder, 0, ['--key', createSshKey(keyFolder, 'host', 'ecdsa')]);
  return { ...server, connection: { type: 'sftp', host: HOST, port: server.port, ...FILE_SERVER_LOGIN } };
}

/**
 * Starts OpenSSH for the current user, with a key as the only credential and `folder` as the login folder. Keys are
 * created in `keyFolder` unless they exist, so removing `host-*` there changes the server's identity.
 */
export async function startOpenSshServer(
  folder: string,
  keyFolder: string,
  { port = takeOwnPort(), keyTypes = ['ed25519', 'ecdsa'] }: { port?: number; keyTypes?: string[] } = {},
): Promise<FileServer<'sftp'> & { hostKeys: string[]; countLogins(): number }> {
  mkdirSync(folder, { recursive: true });
  const userKey = createSshKey(keyFolder, 'user', 'ed25519');
  const hostKeys = keyTypes.map((type) => createSshKey(keyFolder, `host-${type}`, type));
  const settings = [
    ...hostKeys.map((file) => `HostKey "${file}"`),
    ...[`ListenAddress ${HOST}:${port}`, `AuthorizedKeysFile "${userKey}.pub"`, 'PidFile none', 'StrictModes no'],
    ...['UsePAM no', 'PasswordAuthentication no', 'KbdInteractiveAuthentication no', 'DisableForwarding yes'],
    ...[`Subsystem sftp internal-sftp -d "${folder}"`, 'LogLevel VERBOSE'],
  ];
  const config = join(keyFolder, 'sshd_config');
  writeFileSync(config, `${settings.join('\n')}\n`);
  // Run by root, sshd needs this empty folder, which its service would create.
  if (process.getuid?.() === 0) mkdirSync('/run/sshd', { recursive: true, mode: 0o755 });
  const child = spawn(SSHD_PATH, ['-D', '-e', '-f', config]);
  const server = await awaitPort(child, /listening on \S+ port (\d+)/);
  const login = { user: userInfo().username, privateKey: readFileSync(userKey, 'utf8') };
  return {
    ...server,
    folder,
    // Each connection has processes of its own, which would outlive the listener.
    stop() {
      if (child.exitCode === null && child.signalCode === null) killDescendants(child.pid);
      return server.stop();
    },
    countLogins: () => server.output().match(/Accepted publickey/g)?.length ?? 0,
    connection: { type: 'sftp', host: HOST, port, ...login },
    hostKeys: hostKeys.map((file) => readFileSync(`${file}.pub`, 'utf8').trim()),
  };
}

/** Starts pyftpdlib. It announces `passiveHost` for data connections, and fails to write beyond `fileBytesMax`. */
export async function startFtpServer(
  folder: string,
  { port = 0, passiveHost, fileBytesMax }: { port?: number; passiveHost?: string; fileBytesMax?: number } = {},
): Promise<FileServer<'ftp'>> {
  mkdirSync(folder, { recursive: true });
  const { user, password } = FILE_SERVER_LOGIN;
  const flags = ['-i', HOST, '-p', String(port), '-w', '-d', folder, '-u', user, '-P', password];
  const child = spawn('/usr/bin/python3', ['-m', 'pyftpdlib', ...flags, ...(passiveHost ? ['-n', passiveHost] : [])]);
  const server = await awaitPort(child, /server on 127\.0\.0\.1:(\d+)/);
  if (fileBytesMax) execFileSync('prlimit', [`--pid=${child.pid}`, `--fsize=${fileBytesMax}`]);
  return { ...server, folder, connection: { type: 'ftp', host: HOST, port: server.port, user, password } };
}

async function serveWithRclone(protocol: string, folder: string, port: number, flags: string[]) {
  mkdirSync(folder, { recursive: true });
  const { user, password } = FILE_SERVER_LOGIN;
  const settings = ['--config=', `--addr=${HOST}:${port}`, ...BRIEF_CACHE, ...flags];
  const env = { PATH: process.env.PATH, HOME: folder, RCLONE_USER: user, RCLONE_PASS: password };
  const child = spawn('rclone', ['serve', protocol, folder, ...settings], { env });
  return { ...(await awaitPort(child, /(?:started|listening) on \D*127\.0\.0\.1:(\d+)/)), folder };
}

function killDescendants(parent: number | undefined): void {
  for (const pid of String(spawnSync('pgrep', ['-P', String(parent)]).stdout).match(/\d+/g) ?? []) {
    killDescendants(Number(pid));
    spawnSync('kill', ['-KILL', pid]);
  }
}

function createSshKey(folder: string, name: string, type: string): string {
  mkdirSync(folder, { recursive: true });
  const file = join(folder, name);
  if (!existsSync(file)) execFileSync('ssh-keygen', ['-q', '-t', type, '-N', '', '-C', '', '-f', file]);
  return file;
}

function awaitPort(
  child: ChildProcessWithoutNullStreams,
  ready: RegExp,
): Promise<Pick<FileServer, 'port' | 'output' | 'stop'>> {
  let output = '';
  const ended = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  const stop = () => {
    child.kill('SIGKILL');
    return ended;
  };
  child.stdout.resume();
  return new Promise((resolve, reject) => {
    child.once('error', reject).once('close', () => reject(new Error(`the server ended: ${output}`)));
    child.stderr.on('data', (chunk) => {
      output += chunk;
      const port = ready.exec(output)?.[1];
      if (port !== undefined) resolve({ port: Number(port), output: () => output, stop });
    });
  });
}
