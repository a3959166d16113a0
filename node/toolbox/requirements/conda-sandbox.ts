/**
 * Runs conda and the install scripts of its packages under bubblewrap, for a machine whose owner did not choose the
 * packages. They see the system folders, the conda program and one scratch folder. They keep the network, because both
 * download. The scratch folder is mounted at the conda folder's path, since an environment records where it was built.
 */
import { existsSync } from 'node:fs';
import { chmod, copyFile, lstat, mkdir, readdir, realpath, rename, rm } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { CONDA_SUPPORT_FILES, type CondaConfinement, type CondaSettings } from './conda-runner.js';
import { SANDBOX_PROGRAM } from './requirements.js';

/** What a program needs to resolve names and verify certificates. */
export const NETWORK_SETTINGS = [
  ...['resolv.conf', 'hosts', 'nsswitch.conf', 'ssl/certs', 'ssl/ca-bundle.pem', 'ssl/cert.pem'],
  ...['pki/tls/certs', 'pki/ca-trust', 'ca-certificates', 'crypto-policies'],
].map((name) => join('/etc', name));

export interface CondaSandboxOptions extends Pick<CondaSettings, 'folder' | 'channels' | 'environment'> {
  /** The system folders. `link` is the target of one that is a symbolic link. */
  system: readonly { path: string; link?: string }[];
}

export class CondaSandbox implements CondaConfinement {
  /** Has the package cache and the environment that is being built. */
  readonly scratch: string;

  constructor(private readonly options: CondaSandboxOptions) {
    this.scratch = join(options.folder, 'building');
  }

  async run(
    [program = '', ...args]: readonly string[],
    prefix: string,
    execute: (command: string[]) => Promise<void>,
  ): Promise<void> {
    const { folder, system } = this.options;
    const { scratch } = this;
    const isNew = !existsSync(prefix);
    await mkdir(scratch, { recursive: true });
    // An earlier script may have left links under these names, so they are deleted before they are used.
    for (const name of ['envs', ...Object.values(CONDA_SUPPORT_FILES)]) await removeUntrustedTree(join(scratch, name));
    for (const name of Object.values(CONDA_SUPPORT_FILES))
      if (existsSync(join(folder, name))) await copyFile(join(folder, name), join(scratch, name));
    const real = isAbsolute(program) ? await realpath(program) : program;
    await execute([
      ...[SANDBOX_PROGRAM, '--unshare-all', '--share-net', '--die-with-parent', '--new-session', '--cap-drop', 'ALL'],
      ...['--proc', '/proc', '--dev', '/dev', '--tmpfs', '/tmp'],
      ...system.flatMap(({ path, link }) =>
        link === undefined ? ['--ro-bind', path, path] : ['--symlink', link, path],
      ),
      ...this.listReadable(real).flatMap((path) => ['--ro-bind-try', path, path]),
      ...['--bind', scratch, folder, ...(isNew ? [] : ['--bind', prefix, prefix]), '--chdir', folder],
      ...[real, ...args],
    ]);
    if (!isNew) return;
    // Jobs are given the environment's folder, so it must not be a link to one of the owner's.
    const built = join(await realpath(scratch), relative(folder, prefix));
    if ((await realpath(built)) !== built || !(await lstat(built)).isDirectory())
      throw new Error(`A package replaced the environment ${basename(prefix)} with a link or a file.`);
    await rename(built, prefix);
  }

  clean(): Promise<void> {
    return removeUntrustedTree(this.scratch);
  }

  private listReadable(program: string): string[] {
    const { channels, environment } = this.options;
    // Conda and mamba need their installation, while micromamba is one file.
    const installation = dirname(dirname(program));
    return [
      ...NETWORK_SETTINGS,
      '/var/lib/ca-certificates',
      existsSync(join(installation, 'conda-meta')) ? installation : program,
      environment.SSL_CERT_FILE ?? '',
      ...channels.map((channel) => (channel.startsWith('file:') ? fileURLToPath(channel) : channel)),
    ].filter(isAbsolute);
  }
}

/** Deletes a tree in which a script may have left folders without permissions. Follows no link. */
export async function removeUntrustedTree(path: string): Promise<void> {
  const unlock = async (one: string) => {
    if (!(await lstat(one)).isDirectory()) return;
    await chmod(one, 0o700);
    for (const name of await readdir(one)) await unlock(join(one, name));
  };
  const remove = () => rm(path, { recursive: true, force: true });
  await remove().catch(() => unlock(path).then(remove));
}
