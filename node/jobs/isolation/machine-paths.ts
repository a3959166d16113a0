/** Finds the system paths that job isolation must hide or expose, beyond those configured in options. */
import { lstatSync, mkdirSync } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { CONTROL_SOCKET } from '../../../protocol/runtime/process-lock.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../toolbox/tool-folders.js';

type Environment = Readonly<Record<string, string | undefined>>;

/** Paths under /run to hide. Their sockets would let a job escape its sandbox, even through a read-only mount. */
const PRIVATE_IN_RUN = [
  'credentials',
  'secrets',
  'docker.sock',
  'docker',
  'podman',
  'containerd',
  'crio',
  'libvirt',
  'munge',
  'slurm/sack.socket',
  'slurmctld/sack.socket',
  'slurmdbd/sack.socket',
  'dbus',
  'systemd/private',
  'user',
];
const USER_SERVICE_FOLDERS = ['galaxy-node', 'galaxy-coordinator'];
const PRIVATE_IN_HOME = [
  '.ssh',
  '.aws',
  '.condor',
  '.docker',
  '.config/containers',
  '.config/distributed-galaxy',
  '.local/share/containers',
  ...USER_SERVICE_FOLDERS.map((name) => `.local/share/${name}`),
];
const PRIVATE_FOLDERS = [
  '/etc/distributed-galaxy',
  '/var/lib/galaxy-node',
  '/var/lib/galaxy-coordinator',
  '/var/lib/incus',
  '/var/lib/lxd',
  '/var/snap/lxd',
];
/** Variables that hold a path or a `unix://` address. */
const PRIVATE_VARIABLES = [
  'CREDENTIALS_DIRECTORY',
  'GALAXY_COORDINATOR_DATA_FOLDER',
  'DOCKER_HOST',
  'DOCKER_CONFIG',
  'DOCKER_CERT_PATH',
  'CONTAINER_HOST',
  'REGISTRY_AUTH_FILE',
  'SSH_AUTH_SOCK',
];
const ACCELERATOR = /^(nvidia.*|dri|kfd|dxg|accel.*|infiniband)$/;
/** The same devices as shell patterns, for other machines. */
export const ACCELERATOR_DEVICE_PATTERNS = ['nvidia*', 'dri', 'kfd', 'dxg', 'accel*', 'infiniband'].map(
  (name) => `/dev/${name}`,
);
const STICKY_BIT = 0o1000;
const SIBLINGS_MAX = 1000;

/** Returns the system paths to hide from jobs: secrets, container sockets and the default folders of our services. */
export function listSystemPathsHiddenFromJobs(environment: Environment): string[] {
  const below = (folder: string | undefined, names: string[]) =>
    folder ? names.map((name) => join(folder, name)) : [];
  const named = PRIVATE_VARIABLES.flatMap((name) => environment[name]?.replace(/^unix:\/\//, '') || []);
  return [
    ...PRIVATE_FOLDERS,
    ...below('/run', PRIVATE_IN_RUN),
    ...below(environment.HOME, PRIVATE_IN_HOME),
    ...below(environment.XDG_CONFIG_HOME, ['distributed-galaxy']),
    ...below(environment.XDG_DATA_HOME, USER_SERVICE_FOLDERS),
    ...below(environment.XDG_RUNTIME_DIR, ['docker.sock', 'podman', 'containers', 'bus', 'systemd']),
    ...named.filter((path) => !path.includes('://')),
  ];
}

/**
 * Creates the folder in which Java locks a file named after its process id, so that it can be hidden from jobs
 * that share /tmp. Isolated jobs have equal process ids, and a Java that finds the file locked prints a warning to its
 * standard output, which is often the job's result.
 */
export function ensureJavaPerfDataFolder(): string | undefined {
  try {
    const { username, uid } = userInfo();
    const folder = `/tmp/hsperfdata_${username}`;
    mkdirSync(folder, { recursive: true, mode: 0o755 });
    const found = lstatSync(folder);
    return found.isDirectory() && found.uid === uid ? folder : undefined;
  } catch {
    // Java keeps its counters in memory if the user has no name or the folder cannot be created.
    return undefined;
  }
}

/** The device files of GPUs and similar hardware. */
export async function listAcceleratorDeviceFiles(): Promise<string[]> {
  const names = await readdir('/dev').catch(() => []);
  return names.filter((name) => ACCELERATOR.test(name)).map((name) => join('/dev', name));
}

/** Parts of the data folder that are symbolic links, for example to another disk. */
export async function findDataFolderSymlinks(dataFolder: string): Promise<string[]> {
  const forJobs: string[] = Object.values(TOOL_PATHS_IN_DATA_FOLDER);
  return (await readdir(dataFolder, { withFileTypes: true }))
    .filter((entry) => entry.isSymbolicLink() && !forJobs.includes(entry.name))
    .map(({ name }) => join(dataFolder, name));
}

/**
 * Data folders and backups beside the data folder. A public folder such as /tmp is not searched: anybody can write
 * there.
 */
export async function findAdjacentDataFolders(dataFolder: string): Promise<string[]> {
  const parent = dirname(dataFolder);
  if ((await stat(parent)).mode & STICKY_BIT) return [];
  const found: string[] = [];
  for (const name of (await readdir(parent).catch(() => [])).slice(0, SIBLINGS_MAX)) {
    const folder = join(parent, name);
    const identity = (await smallText(join(folder, 'folder.json'))) || (await smallText(join(folder, 'backup.json')));
    if (identity.includes('"peerId"')) found.push(folder);
  }
  return found;
}

/**
 * The data folder of the process with this peer id, if it runs on this machine. The kernel lists its control socket.
 */
export async function findDataFoldersOfPeer(peerId: string): Promise<string[]> {
  const sockets = await readFile('/proc/net/unix', 'utf8').catch(() => '');
  const found: string[] = [];
  for (const socket of new Set(sockets.match(/\/.*$/gm))) {
    if (!socket.endsWith(`/${CONTROL_SOCKET}`)) continue;
    if ((await smallText(join(dirname(socket), 'folder.json'))).includes(peerId)) found.push(dirname(socket));
  }
  return found;
}

/** Reads a file only if it is small and regular. Other users control these paths, and a pipe would block forever. */
async function smallText(file: string): Promise<string> {
  const found = await stat(file).catch(() => undefined);
  return found?.isFile() && found.size < 65_536 ? readFile(file, 'utf8').catch(() => '') : '';
}
