/**
 * Detects bubblewrap's features by searching its binary, which needs no process and also works for patched versions.
 * Versions before 0.8 refuse to start if given `--disable-userns`.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { isOptionNameInProgramBinary } from './program-option.js';

const OPTION = 'disable-userns';
/** Maximum size of a program binary that is searched for an option name. bubblewrap is less than a tenth of this. */
const BYTES_MAX = 4 * 1024 * 1024;
const NAMESPACES_MAX = '/proc/sys/user/max_user_namespaces';

/** Cached results by path and modification time, so that an update of bubblewrap is detected. */
const known = new Map<string, boolean>();

/** Whether bubblewrap can disable user namespaces. False if it is setuid or the system has no user namespaces. */
export function canDisableUserNamespaces(searchPath: string): boolean {
  for (const folder of searchPath.split(':').filter((one) => one.startsWith('/'))) {
    const file = join(folder, 'bwrap');
    // PATH may name a folder that this user cannot enter, for which `statSync` throws.
    const stat = existsSync(file) ? statSync(file) : undefined;
    if (!stat?.isFile()) continue;
    const key = `${file} ${stat.mtimeMs}`;
    const can =
      known.get(key) ??
      (stat.size <= BYTES_MAX &&
        (stat.mode & 0o4000) === 0 &&
        isOptionNameInProgramBinary(file, OPTION) &&
        hasUserNamespaces());
    known.set(key, can);
    return can;
  }
  return false;
}

function hasUserNamespaces(): boolean {
  try {
    return Number(readFileSync(NAMESPACES_MAX, 'utf8')) > 0;
  } catch {
    return false;
  }
}
