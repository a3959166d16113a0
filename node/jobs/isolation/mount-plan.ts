/**
 * Turns rules about paths into the mount arguments of bubblewrap. Pure: the caller resolves the paths.
 *
 * The whole machine starts read-only. The rule for the deepest path wins, and among rules for one path the last.
 *
 * A private folder covers the machine's folder. If a job needs a path below it, the entry that contains this path stays
 * visible like the rest of the machine, because programs also load files from beside the configured paths.
 */
import { dirname } from 'node:path';
import type { JobSandboxPathAccessRule } from '../run-spec.js';

export interface SymlinkResolvedPath {
  /** The path without symbolic links. */
  real: string;
  isFolder: boolean;
  /** The symbolic links followed while resolving the path, each with its own location and its resolved target. */
  links: readonly { at: string; target: string }[];
}

export interface ResolvedSandboxPathRule extends SymlinkResolvedPath {
  access: JobSandboxPathAccessRule['access'] | 'private';
  /** A file or folder that is mounted in place of the real one. */
  source?: string;
}

type Rules = ReadonlyMap<string, ResolvedSandboxPathRule>;

/** Rule that replaces /dev with bubblewrap's minimal devices, so that a job running as root cannot read raw disks. */
const DEVICES: ResolvedSandboxPathRule = { real: '/dev', isFolder: true, links: [], access: 'hidden' };

/** `configured` lists further paths that private folders must not cover. They stay hidden if a rule hides them. */
export function buildBubblewrapMountArguments(
  given: readonly ResolvedSandboxPathRule[],
  configured: readonly SymlinkResolvedPath[] = [],
): string[] {
  const all = byPath(given);
  const accepted = given.filter((rule) => !isRedirected(rule, all));
  const needed = accepted.filter(({ access }) => access !== 'hidden');
  const entries = findUncoveredEntries([...needed, ...configured], all);
  const rules = byPath([...Array.from(entries, toReadRule), ...accepted]);
  const mounts = new Map<string, string[]>();
  const emptyFolders: string[] = [];
  for (const rule of rules.values()) {
    const { real, access, source } = rule;
    const around = accessTo(dirname(real), rules);
    const isCovered = access === 'hidden' && around === 'private' && !entries.has(real);
    if (real === '/' || isCovered || (source === undefined && access === around)) continue;
    mounts.set(real, mountOf(rule));
    if (access === 'hidden' && rule.isFolder) emptyFolders.push(real);
  }
  // Make writable parents mount points, which cannot be renamed. A rename would let a path escape its rule in later
  // jobs.
  for (const parent of [...mounts.keys()].flatMap(parentsOf)) {
    if (!mounts.has(parent) && accessTo(parent, rules) === 'write') mounts.set(parent, ['--dev-bind', parent, parent]);
  }
  // Commands name paths as they were configured, so links inside hidden and private folders are recreated.
  for (const { at, target } of [...needed, ...configured].flatMap(({ links }) => links)) {
    if (['hidden', 'private'].includes(accessTo(at, rules))) mounts.set(at, ['--symlink', target, at]);
  }
  const parentsFirst = [...mounts].sort(([a], [b]) => (a < b ? -1 : 1));
  return [
    [accessTo('/', rules) === 'write' ? '--bind' : '--ro-bind', '/', '/'],
    ['--proc', '/proc'],
    ...parentsFirst.map(([, mount]) => mount),
    // A write into a hidden folder must fail. Otherwise it would use memory and be lost without an error.
    ...emptyFolders.map((folder) => ['--remount-ro', folder]),
  ].flat();
}

export type UnresolvedSandboxPathRule = Pick<ResolvedSandboxPathRule, 'access' | 'source'> & { path: string };

export interface NestedSandboxPathRule extends UnresolvedSandboxPathRule {
  /** The access to the folder that contains the path. */
  around: ResolvedSandboxPathRule['access'];
  /** The hidden or private folder from which the rule uncovers its path. */
  cover?: string | undefined;
  /** The enclosing folder in which jobs or other users can create links. */
  open?: string | undefined;
}

/**
 * Completes rules whose paths another machine resolves: adds the entries of private folders and the writable parents
 * as `buildBubblewrapMountArguments` does, and relates each rule to those around it.
 */
export function completeUnresolvedRules(
  given: readonly UnresolvedSandboxPathRule[],
  configured: readonly string[] = [],
): NestedSandboxPathRule[] {
  const literal = given.map(({ path, ...rule }) => ({ ...toReadRule(path), ...rule }));
  const needed = [...literal.filter(({ access }) => access !== 'hidden'), ...configured.map(toReadRule)];
  const listed = [...Array.from(findUncoveredEntries(needed, byPath(literal)), toReadRule), ...literal];
  const rules = byPath(listed);
  const last = listed.filter((rule) => rules.get(rule.real) === rule);
  const parents = new Set(last.flatMap(({ real, access }) => (access === 'write' ? [] : parentsOf(real))));
  const pinned = [...parents].filter((path) => !rules.has(path) && accessTo(path, rules) === 'write');
  return [...pinned.map((path) => ({ ...toReadRule(path), access: 'write' as const })), ...last].map(
    ({ real: path, access, source }) => {
      const enclosing = [...parentsOf(path), '/'].flatMap((parent) => rules.get(parent) ?? []);
      const around = enclosing[0]?.access ?? 'read';
      const rule = { path, access, around, ...(source && { source }) };
      if (access === 'hidden') return rule;
      const outer = enclosing.find((one) => one.access !== 'read');
      const cover = around === 'hidden' || around === 'private' ? enclosing[0]?.real : undefined;
      return { ...rule, cover, open: outer?.access === 'hidden' ? undefined : outer?.real };
    },
  );
}

/** Returns the entries of the machine's folders under private ones that contain these paths, or links to them. */
function findUncoveredEntries(paths: readonly SymlinkResolvedPath[], rules: Rules): Set<string> {
  const folders = [...rules.values()].filter(({ access }) => access === 'private').map(({ real }) => `${real}/`);
  const entries = new Set<string>();
  for (const path of paths.flatMap(({ real, links }) => [real, ...links.map(({ at }) => dirname(at))])) {
    const folder = folders.find((one) => path.startsWith(one));
    if (folder !== undefined) entries.add(folder + path.slice(folder.length).split('/', 1)[0]);
  }
  return entries;
}

function mountOf(rule: ResolvedSandboxPathRule): string[] {
  const { real, access, isFolder, source = real } = rule;
  if (rule === DEVICES) return ['--dev', real];
  if (access === 'hidden') return isFolder ? ['--tmpfs', real] : ['--ro-bind', '/dev/null', real];
  return [access === 'read' ? '--ro-bind' : '--dev-bind', source, real];
}

/** Whether the rule would reveal hidden files through a link that an earlier job or another user could have made. */
function isRedirected({ access, links }: ResolvedSandboxPathRule, rules: Rules): boolean {
  const isSuspect = ({ at, target }: SymlinkResolvedPath['links'][number]) =>
    ['write', 'private'].includes(accessTo(at, rules)) && accessTo(dirname(target), rules) === 'hidden';
  return access !== 'hidden' && links.some(isSuspect);
}

function toReadRule(real: string): ResolvedSandboxPathRule {
  return { real, isFolder: true, links: [], access: 'read' };
}

function byPath(rules: readonly ResolvedSandboxPathRule[]): Rules {
  return new Map([DEVICES, ...rules].map((rule) => [rule.real, rule]));
}

function accessTo(path: string, rules: Rules): ResolvedSandboxPathRule['access'] {
  return rules.get(path)?.access ?? (path === '/' ? 'read' : accessTo(dirname(path), rules));
}

/** Returns all ancestors of a path except the root. */
function parentsOf(path: string): string[] {
  const parent = dirname(path);
  return parent === '/' ? [] : [parent, ...parentsOf(parent)];
}
