// Works around a problem with `npm install -g GIT-URL`. npm clones the repository, runs `npm install` in the clone,
// then packs and unpacks it. The inner npm inherits --global, so it installs no build tools and symlinks the
// destination to the clone. The package is then unpacked through that link into the clone, which npm deletes.
import { spawnSync } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, readFileSync, realpathSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';

const INSTALL_MS = 15 * 60_000;

/** Whether `root` is a temporary git clone in npm's cache. */
export function isNpmClone(root) {
  return /\/tmp\/git-clone\w+\/?$/.test(root);
}

export function completeGlobalInstall(root, environment) {
  const prefix = environment.npm_config_global_prefix;
  if (environment.npm_config_global !== 'true' && environment.npm_config_location !== 'global') return;
  const { name } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const destination = join(prefix, 'lib/node_modules', name);
  if (
    existsSync(destination) &&
    lstatSync(destination).isSymbolicLink() &&
    realpathSync(destination) === realpathSync(root)
  ) {
    unlinkSync(destination);
    mkdirSync(destination);
  }
  const flags = ['--global=false', '--location=project', `--prefix=${root}`, '--include=dev', '--ignore-scripts'];
  const { status } = spawnSync(process.execPath, [environment.npm_execpath, 'ci', ...flags], {
    cwd: root,
    stdio: 'inherit',
    timeout: INSTALL_MS,
  });
  if (status !== 0) throw new Error("Could not install the build tools. See npm's output above.");
}
