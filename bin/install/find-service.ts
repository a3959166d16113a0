/**
 * Which folder the service of this machine runs on. Its unit is read, so there is no second place that could say something else, and a
 * unit that an administrator wrote counts too.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { FolderKind } from '../../protocol/runtime/data-folder.js';
import { placesOf, readUnit } from './service-files.js';

/** Where the system is, when it is not `/`: an image that is being built, or a test. */
export const ROOT_VARIABLE = 'GALAXY_SERVICE_ROOT';

export type FoundService = NonNullable<ReturnType<typeof readUnit>>;

/** Its paths are as the unit has them, without `root`. */
export function findService(kind: FolderKind, root: string): FoundService | undefined {
  const own = join(root, placesOf(kind, 'administrator').unit);
  const unit = textOf(own) ?? textOf(join(root, placesOf(kind, 'package').unit));
  if (unit === undefined) return undefined;
  return readUnit([unit, ...dropIns(`${own}.d`).map((file) => textOf(file) ?? '')]);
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

/** A unit that cannot be read is no reason to refuse a command: it then has its usual folder. */
export function textOf(file: string): string | undefined {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return undefined;
  }
}
