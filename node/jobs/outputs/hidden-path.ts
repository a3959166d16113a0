/**
 * Recognises from standard error that an isolated job has failed for a path outside its sandbox. It reads only the links
 * that the job could read too: another look at the disk would tell any user which files the machine has.
 */
import { readlink, realpath } from 'node:fs/promises';
import { join, normalize, resolve } from 'node:path';
import { isInside } from '../../../protocol/runtime/paths.js';
import { findPathRule } from '../isolation/mount-plan.js';
import { ISOLATED_JOB_SYSTEM_PATHS } from '../isolation/system-paths.js';
import type { JobIsolationPaths } from '../run-spec.js';

const MISSING =
  /no such file|NoSuchFileException|not found|not exist|doesn't exist|(?:cannot|can't|could not|couldn't|unable to|failed to) (?:open|access|find|read|locate|load)/i;
const PATH_WORD = /(?<![\w/.~-])\/[\w.+@-]+\/[^\s'"`‘’,;:()[\]]+/g;
const LOADS_MODULE = /\b(?:module\s+(?:load|add)|ml)\s/;
const MISSING_MODULE = /not found|unable to locate a modulefile|module\(s\) are unknown/i;
const LINE_CHARS_MAX = 2000;
const PATH_CHARS_MAX = 300;
const FOLLOWED_PATHS_MAX = 20;
const LINKS_PER_PATH_MAX = 10;

export async function describeHiddenPath(
  stderr: string,
  isolation: JobIsolationPaths,
  runFolder: string,
): Promise<string | undefined> {
  const own = [runFolder, '/dev', '/proc', ...(isolation.privateFolders ?? []), ...isolation.blobs];
  const isSystem = (path: string) =>
    ISOLATED_JOB_SYSTEM_PATHS.some((one) =>
      one.includes('*') ? path.startsWith(one.split('*')[0] ?? one) : isInside(path, one),
    );
  const classify: PathClassifier = (path) => {
    // An index is missing beside an input because it does not exist.
    if (own.some((one) => isInside(path, one) || path.startsWith(`${one}.`))) return 'own';
    const rule = findPathRule(isolation.rules, path);
    return (rule ? rule.access !== 'hidden' : isSystem(path)) ? 'shown' : 'hidden';
  };
  const paths = stderr
    .split('\n')
    .filter((line) => line.length <= LINE_CHARS_MAX && MISSING.test(line))
    .flatMap((line) => line.match(PATH_WORD) ?? [])
    .map((word) => normalize(word.replace(/\.$/, '')))
    .filter((one) => one.length <= PATH_CHARS_MAX);
  const remedy = 'If the tool needs it, ask the administrator to add its folder to jobs.readable.';
  const hidden = paths.find((one) => classify(one) === 'hidden');
  if (hidden) return `Jobs cannot see ${hidden}, because it is outside their sandbox. ${remedy}`;
  for (const path of new Set(paths).values().take(FOLLOWED_PATHS_MAX)) {
    const target = await findHiddenTarget(path, classify);
    if (target)
      return `Jobs cannot see ${target}, to which ${path} links, because it is outside their sandbox. ${remedy}`;
  }
  return undefined;
}

type PathClassifier = (path: string) => 'own' | 'shown' | 'hidden';

async function findHiddenTarget(start: string, classify: PathClassifier): Promise<string | undefined> {
  let path: string | undefined = start;
  for (let links = 0; path !== undefined && links < LINKS_PER_PATH_MAX; links++) {
    if (classify(path) === 'hidden') return path;
    path = await followFirstLink(path, classify);
  }
  return undefined;
}

/** Replaces a path's first link in a shown folder with its target. A listed path that is a link shows its target. */
async function followFirstLink(path: string, classify: PathClassifier): Promise<string | undefined> {
  const names = path.split('/');
  for (let depth = 1; depth < names.length; depth++) {
    const folder = join('/', ...names.slice(0, depth));
    const link = join(folder, names[depth] ?? '');
    if (classify(folder) !== 'shown' || classify(link) !== 'shown') continue;
    const target = await readlink(link).catch(() => undefined);
    if (target === undefined) continue;
    // A relative target may leave a folder such as /bin, which is itself a link.
    const base = classify(resolve(folder, target)) === 'shown' ? folder : await realpath(folder).catch(() => folder);
    return resolve(base, target, ...names.slice(depth + 1));
  }
  return undefined;
}

/** A module's folders are known only while it loads, so the node cannot show them by itself. */
export function describeHiddenModule(stderr: string, setUp = ''): string | undefined {
  if (!LOADS_MODULE.test(setUp) || !MISSING_MODULE.test(stderr)) return undefined;
  return "The job loads a module, and sees only the folders in jobs.readable. Ask the administrator to add the modules' folders there.";
}
