/**
 * Finds the installed service's data folder by reading its systemd unit. The unit is the single source of truth, so
 * units written by an administrator work too.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { getServiceFilePaths, parseSystemdUnit } from './service-files.js';

/** Environment variable that overrides the system root `/`, for image builds and tests. */
export const SYSTEM_ROOT_OVERRIDE_ENV_VAR = 'GALAXY_SERVICE_ROOT';

export type InstalledSystemdUnitSettings = NonNullable<ReturnType<typeof parseSystemdUnit>>;

/**
 * Returns the installed service's settings, or undefined if there is no unit. The paths are not prefixed with `root`.
 */
export function findInstalledService(kind: DataFolderKind, root: string): InstalledSystemdUnitSettings | undefined {
  const own = join(root, getServiceFilePaths(kind, 'administrator').unit);
  const unit = tryReadTextFile(own) ?? tryReadTextFile(join(root, getServiceFilePaths(kind, 'package').unit));
  if (unit === undefined) return undefined;
  return parseSystemdUnit([unit, ...dropIns(`${own}.d`).map((file) => tryReadTextFile(file) ?? '')]);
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
