// What `npm install -g GIT-URL` lacks. npm clones, runs `npm install` in the clone so that it can be built, packs it and unpacks
// that. But the inner npm inherits --global: it installs no build tools, and puts a link to the clone where the package is to go.
// The package is then unpacked through that link into the clone, which is deleted.
import { spawnSync } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, readFileSync, realpathSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';

const INSTALL_MS = 15 * 60_000;

/** Whether `root` is the clone that npm has made in its cache. */
export function isNpmClone(root) {
  return /\/tmp\/git-clone\w+\/?$/.test(root);
}

export function completeGlobalInstall(root, environment) {
  const prefix = environment.npm_config_global_prefix;
  if (environment.npm_config_global !== 'true' && environment.npm_config_location !== 'global') return;
  const { name } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const place = join(prefix, 'lib/node_modules', name);
  if (existsSync(place) && lstatSync(place).isSymbolicLink() && realpathSync(place) === realpathSync(root)) {
    unlinkSync(place);
    mkdirSync(place);
  }
  const flags = ['--global=false', '--location=project', `--prefix=${root}`, '--include=dev', '--ignore-scripts'];
  const { status } = spawnSync(process.execPath, [environment.npm_execpath, 'ci', ...flags], {
    cwd: root,
    stdio: 'inherit',
    timeout: INSTALL_MS,
  });
  if (status !== 0) throw new Error('The build tools could not be installed: npm says why above.');
}
