/**
 * Sets up Podman with private storage and one image, built from Debian's busybox-static. So that it works inside a
 * container, it copies files instead of using overlays and stays within the existing resource limits.
 */
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PROCESS_HANG_MS } from './deadlines.js';
import { programPath } from './programs.js';

const run = promisify(execFile);
/** Podman lowers its own limit of processes to this, and cannot raise it again in a container. */
const PROCESSES_MAX = 32_768;

export const TEST_CONTAINER_IMAGE = 'localhost/galaxy-test/busybox:1';
export const BUSYBOX_PATH = '/bin/busybox';

export interface TestPodman {
  /** Environment variables for running the `podman` command. */
  environment: Record<string, string>;
  /** Returns the names of all containers, running or not. */
  containers(): Promise<string[]>;
  /** Adds a tag to the test image. */
  tag(name: string): Promise<void>;
  remove(): Promise<void>;
}

export async function openPodman(folder: string): Promise<TestPodman> {
  mkdirSync(folder, { recursive: true });
  const conf = join(folder, 'containers.conf');
  const storage = join(folder, 'storage.conf');
  const limits = [
    `nofile=${hardLimit('Max open files')}`,
    `nproc=${Math.min(PROCESSES_MAX, hardLimit('Max processes'))}`,
  ];
  const runtime = programPath('runc') === undefined ? 'crun' : 'runc';
  writeFileSync(
    conf,
    [
      '[containers]',
      `default_ulimits = [${limits.map((limit) => `"${limit}:${limit.split('=')[1]}"`).join(', ')}]`,
      '[engine]',
      'cgroup_manager = "cgroupfs"',
      'events_logger = "file"',
      `runtime = "${runtime}"`,
      '',
    ].join('\n'),
  );
  writeFileSync(
    storage,
    `[storage]\ndriver = "vfs"\ngraphroot = "${join(folder, 'store')}"\nrunroot = "${join(folder, 'run')}"\n`,
  );
  const environment = {
    HOME: join(folder, 'home'),
    XDG_RUNTIME_DIR: join(folder, 'run'),
    CONTAINERS_CONF: conf,
    CONTAINERS_STORAGE_CONF: storage,
  };
  const podman = async (...args: string[]) =>
    (await run('podman', args, { env: { PATH: process.env.PATH, ...environment }, timeout: PROCESS_HANG_MS })).stdout;
  const root = join(folder, 'root');
  unpackImage(root);
  await run('tar', ['-C', root, '-cf', join(folder, 'root.tar'), '.']);
  await podman('import', '--quiet', join(folder, 'root.tar'), TEST_CONTAINER_IMAGE);
  return {
    environment,
    containers: async () => (await podman('ps', '--all', '--format={{.Names}}')).split('\n').filter(Boolean),
    async tag(name) {
      await podman('tag', TEST_CONTAINER_IMAGE, name);
    },
    async remove() {
      await podman('rm', '--all', '--force').catch(() => {});
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

/** Writes the test image's root file system to a folder, which Apptainer can run directly. */
export function unpackImage(root: string): void {
  for (const name of ['bin', 'tmp', 'etc', 'proc', 'dev', 'sys', 'var/tmp'])
    mkdirSync(join(root, name), { recursive: true });
  cpSync(BUSYBOX_PATH, join(root, 'bin', 'busybox'));
  for (const name of ['sh', 'cat', 'cp', 'echo', 'env', 'id', 'ln', 'ls', 'nc', 'sleep', 'touch', 'tr', 'wc']) {
    symlinkSync('busybox', join(root, 'bin', name));
  }
}

function hardLimit(name: string): number {
  const line = readFileSync('/proc/self/limits', 'utf8')
    .split('\n')
    .find((one) => one.startsWith(name));
  const hard = Number(line?.slice(name.length).trim().split(/\s+/)[1]);
  return Number.isInteger(hard) ? hard : 1_048_576;
}
