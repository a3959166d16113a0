/**
 * Finds the installed service's data folder by reading its systemd unit. The unit is the single source of truth, so
 * units written by an administrator work too.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import type { DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { getProgramName, getServiceFilePaths, parseSystemdUnit } from './service-files.js';

/** Environment variable that overrides the system root `/`, for image builds and tests. */
export const SYSTEM_ROOT_OVERRIDE_ENV_VAR = 'GALAXY_SERVICE_ROOT';

export type InstalledSystemdUnitSettings = NonNullable<ReturnType<typeof parseSystemdUnit>>;

/**
 * Returns the installed service's settings, or undefined if there is no unit. The paths are not prefixed with `root`.
 */
export function findInstalledService(kind: DataFolderKind, root: string): InstalledSystemdUnitSettings | undefined {
  const own = join(root, getServiceFilePaths(kind, 'administrator').unit);
  const unit = tryReadTextFile(own) ?? tryReadTextFile(join(root, getServiceFilePaths(kind, 'package').unit));
  return parseWithDropIns(unit, own);
}

/** Returns the settings of the caller's own service, as `findInstalledService` does. Root has none. */
export function findUserService(kind: DataFolderKind, root: string): InstalledSystemdUnitSettings | undefined {
  if (process.getuid?.() === 0) return undefined;
  try {
    const file = join(root, getUserUnitPath(getUserConfigFolder(), getProgramName(kind)));
    return parseWithDropIns(tryReadTextFile(file), file);
  } catch {
    // A user id without an account, as in some containers, has no home folder.
    return undefined;
  }
}

export function getUserConfigFolder(): string {
  return resolve(process.env.XDG_CONFIG_HOME || join(homedir(), '.config'));
}

export function getUserUnitPath(configFolder: string, name: string): string {
  return join(configFolder, 'systemd/user', `${name}.service`);
}

function parseWithDropIns(unit: string | undefined, file: string): InstalledSystemdUnitSettings | undefined {
  if (unit === undefined) return undefined;
  return parseSystemdUnit([unit, ...dropIns(`${file}.d`).map((dropIn) => tryReadTextFile(dropIn) ?? '')]);
}

function dropIns(folder: string): string[] {
  try {
    return readdirSync(folder)
      .filter((name) => name.endsWith('.conf'))
      .sort()
      .map((name) => join(folder, name));
  } catch {
    return [];
  }
}

/** Reads a text file, or returns undefined on any error. An unreadable unit must not prevent commands from running. */
export function tryReadTextFile(file: string): string | undefined {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return undefined;
  }
}
