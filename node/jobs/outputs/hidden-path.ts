/**
 * Recognises from standard error that an isolated job has failed for a path outside its sandbox. Pure: a look at the
 * disk would tell any user which files the machine has.
 */
import { normalize } from 'node:path';
import { isInside } from '../../../protocol/runtime/paths.js';
import { findPathRule } from '../isolation/mount-plan.js';
import { ISOLATED_JOB_SYSTEM_PATHS } from '../isolation/system-paths.js';
import type { JobIsolationPaths } from '../run-spec.js';

const MISSING =
  /no such file|not found|not exist|doesn't exist|(?:cannot|can't|could not|couldn't|unable to|failed to) (?:open|access|find|read|locate|load)/i;
const PATH_WORD = /(?<![\w/.~-])\/[\w.+@-]+\/[^\s'"`‘’,;:()[\]]+/g;
const LOADS_MODULE = /\b(?:module\s+(?:load|add)|ml)\s/;
const MISSING_MODULE = /not found|unable to locate a modulefile|module\(s\) are unknown/i;
const LINE_CHARS_MAX = 2000;
const PATH_CHARS_MAX = 300;

export function describeHiddenPath(
  stderr: string,
  isolation: JobIsolationPaths,
  runFolder: string,
): string | undefined {
  const own = [runFolder, '/dev', '/proc', ...(isolation.privateFolders ?? []), ...isolation.blobs];
  const isSystem = (path: string) =>
    ISOLATED_JOB_SYSTEM_PATHS.some((one) =>
      one.includes('*') ? path.startsWith(one.split('*')[0] ?? one) : isInside(path, one),
    );
  const isHidden = (path: string) => {
    // An index is missing beside an input because it does not exist.
    if (own.some((one) => isInside(path, one) || path.startsWith(`${one}.`))) return false;
    const rule = findPathRule(isolation.rules, path);
    return rule ? rule.access === 'hidden' : !isSystem(path);
  };
  const path = stderr
    .split('\n')
    .filter((line) => line.length <= LINE_CHARS_MAX && MISSING.test(line))
    .flatMap((line) => line.match(PATH_WORD) ?? [])
    .map((word) => normalize(word.replace(/\.$/, '')))
    .find((one) => one.length <= PATH_CHARS_MAX && isHidden(one));
  return (
    path &&
    `Jobs cannot see ${path}, because it is outside their sandbox. If the tool needs it, ask the administrator to add its folder to jobs.readable.`
  );
}

/** A module's folders are known only while it loads, so the node cannot show them by itself. */
export function describeHiddenModule(stderr: string, setUp = ''): string | undefined {
  if (!LOADS_MODULE.test(setUp) || !MISSING_MODULE.test(stderr)) return undefined;
  return "The job loads a module, and sees only the folders in jobs.readable. Ask the administrator to add the modules' folders there.";
}
