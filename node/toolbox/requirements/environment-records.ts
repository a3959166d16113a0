/** Reads what a conda environment records about itself: where it was built, its packages, and which node created it. */
import { existsSync, readdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

const CREATOR_FILE = '.created-by';

/** Returns the folder in which an environment was built. Undefined for one that was created by name, as Galaxy does. */
function readBuiltPrefix(prefix: string): string | undefined {
  const rest = / --prefix ["']?(.*)/.exec(readCreatingCommand(prefix))?.[1] ?? '';
  const ending = `/envs/${basename(prefix)}`;
  const end = rest.indexOf(ending);
  return end < 0 ? undefined : rest.slice(0, end + ending.length);
}

/** Whether an environment was created with the arguments that nodes use. */
export function isBuiltByNode(prefix: string): boolean {
  return / --override-channels .*--prefix /.test(readCreatingCommand(prefix));
}

/** Whether an environment was built in another folder, whose path its scripts and libraries still contain. */
export function isEnvironmentMoved(prefix: string): boolean {
  const built = readBuiltPrefix(prefix);
  return built !== undefined && !(existsSync(built) && realpathSync(built) === realpathSync(prefix));
}

/** Lists all packages of an environment as `NAME=VERSION=BUILD`. */
export function listExactPackages(prefix: string): string[] {
  const records = join(prefix, 'conda-meta');
  return (existsSync(records) ? readdirSync(records) : [])
    .flatMap((file) => /^(.+)-([^-]+)-([^-]+)\.json$/.exec(file)?.slice(1).join('=') ?? [])
    .sort();
}

/** Returns the creator that a rebuilt environment keeps, so that rebuilding never makes another's environment this node's. */
export function readLastingCreator(prefix: string): string {
  return readEnvironmentCreator(prefix) || (isBuiltByNode(prefix) ? '' : 'another program');
}

export function recordEnvironmentCreator(prefix: string, creator: string): void {
  const file = join(prefix, CREATOR_FILE);
  // A package must not make this process write through a link.
  rmSync(file, { force: true });
  writeFileSync(file, creator);
}

/** Returns the id of the node that created an environment, or an empty string if none is recorded. */
export function readEnvironmentCreator(prefix: string): string {
  return readIfPresent(prefix, CREATOR_FILE);
}

function readCreatingCommand(prefix: string): string {
  return /^# cmd: .*/m.exec(readIfPresent(prefix, 'conda-meta/history'))?.[0] ?? '';
}

function readIfPresent(prefix: string, name: string): string {
  return existsSync(join(prefix, name)) ? readFileSync(join(prefix, name), 'utf8') : '';
}
