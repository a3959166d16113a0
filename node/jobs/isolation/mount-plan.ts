/**
 * Turns rules about paths into the mount arguments of bubblewrap. Pure: the caller resolves the paths.
 *
 * The sandbox starts empty, so a job sees only what a rule lists. The rule for the deepest path wins, and among rules
 * for one path the last. A private folder is the job's own, and shows only the listed paths of the machine's folder.
 */
import { dirname } from 'node:path';
import { isInside } from '../../../protocol/runtime/paths.js';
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

/** The access to a path. No rule applies to one that is `unlisted`. */
type Access = ResolvedSandboxPathRule['access'] | 'unlisted';

/** Returns the rule that decides the access to a path, without regard to links. */
export function findPathRule(
  rules: readonly JobSandboxPathAccessRule[],
  path: string,
): JobSandboxPathAccessRule | undefined {
  let deepest: JobSandboxPathAccessRule | undefined;
  for (const rule of rules)
    if (rule.path.length >= (deepest?.path.length ?? 0) && isInside(path, rule.path)) deepest = rule;
  return deepest;
}

/** One operation of bubblewrap, whose last word is the path in the sandbox. */
export type Mount = readonly string[];

export const getMountTarget = (mount: Mount): string => mount.at(-1) ?? '';

/** `shorten` may replace the mounts by fewer ones with the same effect. */
export function buildBubblewrapMountArguments(
  given: readonly ResolvedSandboxPathRule[],
  shorten = (mounts: readonly Mount[]) => mounts,
): string[] {
  const all = byPath(given);
  const accepted = given.filter((rule) => !isRedirected(rule, all));
  const needed = accepted.filter(({ access }) => access !== 'hidden');
  const rules = byPath(accepted);
  const mounts = new Map<string, string[]>();
  const emptyFolders: string[] = [];
  for (const rule of rules.values()) {
    const { real, access, source } = rule;
    const around = real === '/' ? 'unlisted' : accessTo(dirname(real), rules);
    const isIdle =
      access === 'hidden' && rule !== DEVICES
        ? !isShown(around) && !(around === 'private' && needed.some((one) => isInside(one.real, real)))
        : source === undefined && access === around && rule !== DEVICES;
    if (isIdle) continue;
    mounts.set(real, mountOf(rule));
    if (access === 'hidden' && rule.isFolder) emptyFolders.push(real);
  }
  // Make writable parents mount points, which cannot be renamed. A rename would let a path escape its rule in later
  // jobs.
  for (const parent of [...mounts.keys()].flatMap(parentsOf)) {
    if (!mounts.has(parent) && accessTo(parent, rules) === 'write') mounts.set(parent, ['--dev-bind', parent, parent]);
  }
  // Commands name paths as they were configured, so the links that no mount shows are recreated.
  for (const { at, target } of needed.flatMap(({ links }) => links)) {
    if (!isShown(accessTo(at, rules))) mounts.set(at, ['--symlink', target, at]);
  }
  if (!mounts.has('/')) emptyFolders.push('/');
  // Each mount makes the later ones slower, and /sys brings many with it.
  const rank = (path: string) => (isInside(path, '/sys') ? `~${path}` : path);
  const parentsFirst = [...mounts.set('/proc', ['--proc', '/proc'])].sort(([a], [b]) => (rank(a) < rank(b) ? -1 : 1));
  return [
    ...shorten(parentsFirst.map(([, mount]) => mount)),
    // A write into a hidden folder must fail. Otherwise it would use memory and be lost without an error.
    ...emptyFolders.map((folder) => ['--remount-ro', folder]),
  ].flat();
}

export type UnresolvedSandboxPathRule = Pick<ResolvedSandboxPathRule, 'access' | 'source'> & { path: string };

export interface NestedSandboxPathRule extends UnresolvedSandboxPathRule {
  /** The access to the folder that contains the path. */
  around: Access;
  /** The enclosing folder in which jobs (`write`) or the machine's other users (`private`) can create links. */
  open?: { path: string; access: 'write' | 'private' } | undefined;
}

/**
 * Completes rules whose paths another machine resolves: adds the writable parents as `buildBubblewrapMountArguments`
 * does, and relates each rule to those around it.
 */
export function completeUnresolvedRules(given: readonly UnresolvedSandboxPathRule[]): NestedSandboxPathRule[] {
  const listed = given.map(({ path, ...rule }) => ({ real: path, isFolder: true, links: [], ...rule }));
  const rules = byPath(listed);
  const last = listed.filter((rule) => rules.get(rule.real) === rule);
  const parents = new Set(last.flatMap(({ real, access }) => (access === 'write' ? [] : parentsOf(real))));
  const pinned = [...parents]
    .filter((path) => !rules.has(path) && accessTo(path, rules) === 'write')
    .map((real) => ({ real, access: 'write' as const, source: undefined }));
  return [...pinned, ...last].map(({ real: path, access, source }) => {
    const enclosing = [...parentsOf(path), '/'].flatMap((parent) => rules.get(parent) ?? []);
    const rule = { path, access, around: enclosing[0]?.access ?? ('unlisted' as const), ...(source && { source }) };
    const [outer] = enclosing;
    if (access === 'hidden' || (outer?.access !== 'write' && outer?.access !== 'private')) return rule;
    return { ...rule, open: { path: outer.real, access: outer.access } };
  });
}

function mountOf(rule: ResolvedSandboxPathRule): string[] {
  const { real, access, isFolder, source = real } = rule;
  if (rule === DEVICES) return ['--dev', real];
  if (access === 'hidden') return isFolder ? ['--tmpfs', real] : ['--ro-bind', '/dev/null', real];
  return [access === 'read' ? '--ro-bind' : '--dev-bind', source, real];
}

/**
 * Whether the rule would reveal files through a link that an earlier job could have made, or hidden files through one
 * that another user of the machine could have made.
 */
function isRedirected({ access, links }: ResolvedSandboxPathRule, rules: Rules): boolean {
  const isSuspect = ({ at, target }: SymlinkResolvedPath['links'][number]) => {
    const [from, to] = [accessTo(at, rules), accessTo(dirname(target), rules)];
    return from === 'write' ? !isShown(to) : from === 'private' && to === 'hidden';
  };
  return access !== 'hidden' && links.some(isSuspect);
}

function isShown(access: Access): boolean {
  return access === 'read' || access === 'write';
}

function byPath(rules: readonly ResolvedSandboxPathRule[]): Rules {
  return new Map([DEVICES, ...rules].map((rule) => [rule.real, rule]));
}

function accessTo(path: string, rules: Rules): Access {
  return rules.get(path)?.access ?? (path === '/' ? 'unlisted' : accessTo(dirname(path), rules));
}

/** Returns all ancestors of a path except the root. */
function parentsOf(path: string): string[] {
  const parent = dirname(path);
  return parent === '/' ? [] : [parent, ...parentsOf(parent)];
}
