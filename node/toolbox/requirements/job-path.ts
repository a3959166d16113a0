/**
 * Determines the PATH for jobs: the node's own, which its handler processes inherit, or else a standard system PATH.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';

const DEFAULT_PATH = '/usr/local/bin:/usr/bin:/bin:/usr/local/sbin:/usr/sbin:/sbin';

/**
 * Has a folder for each user id that AppArmor allows a sandbox, with a copy of bubblewrap to which a profile attaches
 * (docs/tools/isolation.md).
 */
export const BUBBLEWRAP_COPIES_FOLDER = '/usr/libexec/distributed-galaxy';
export const SYSTEM_BUBBLEWRAP = '/usr/bin/bwrap';

/** Returns the folder with this user's copy of bubblewrap, if there is one. */
export function findBubblewrapCopyFolder(): string | undefined {
  const folder = `${BUBBLEWRAP_COPIES_FOLDER}/${process.geteuid?.()}`;
  return existsSync(`${folder}/bwrap`) ? folder : undefined;
}

/**
 * The user's copy of bubblewrap comes first, so that every kind of sandbox uses it. `npm start` adds this package's build
 * tools, which would hide programs of the same names, and cost each sandbox dozens of mounts.
 */
export function getJobSearchPath(given: string | undefined = process.env.PATH): string {
  const buildTools = join(packageRoot(), 'node_modules/.bin');
  const folders = (given ?? DEFAULT_PATH).split(':');
  const path = folders.filter((folder) => folder !== buildTools).join(':');
  const copy = findBubblewrapCopyFolder();
  return copy === undefined || path.startsWith(`${copy}:`) ? path : `${copy}:${path}`;
}
