/** Tests the mounts generated from path access rules. test/e2e/isolation.test.ts runs them in bubblewrap. */
import { expect, it } from 'vitest';
import {
  buildBubblewrapMountArguments,
  type ResolvedSandboxPathRule,
} from '../../../../node/jobs/isolation/mount-plan.js';

function rule(
  access: ResolvedSandboxPathRule['access'],
  real: string,
  more: Partial<ResolvedSandboxPathRule> = {},
): ResolvedSandboxPathRule {
  return { access, real, isFolder: true, links: [], ...more };
}

const lines = (rules: ResolvedSandboxPathRule[]) =>
  buildBubblewrapMountArguments(rules)
    .join(' ')
    .split(/ (?=--)/);
const added = (...rules: ResolvedSandboxPathRule[]) => lines(rules).filter((line) => !lines([]).includes(line));

it('starts with a read-only root and private /proc and /dev', () => {
  expect(lines([])).toEqual(['--ro-bind / /', '--proc /proc', '--dev /dev', '--remount-ro /dev']);
});

it('mounts parents first, and leaves out rules that change nothing', () => {
  const rules = [rule('write', '/d/job'), rule('hidden', '/d/key'), rule('hidden', '/d'), rule('read', '/d2')];
  expect(added(...rules)).toEqual(['--tmpfs /d', '--dev-bind /d/job /d/job', '--remount-ro /d']);
});

it('applies the last rule for a path', () => {
  const hidden = rule('hidden', '/key', { isFolder: false });
  expect(added(rule('read', '/key'), hidden)).toEqual(['--ro-bind /dev/null /key']);
  expect(added(hidden, rule('read', '/key'))).toEqual([]);
});

it('makes writable parents of a protected path mount points, which cannot be renamed', () => {
  expect(added(rule('write', '/t'), rule('read', '/t/a/b'))).toContain('--dev-bind /t/a /t/a');
});

it('recreates a link inside a hidden folder', () => {
  const input = rule('read', '/disk/x', { links: [{ at: '/d/blobs', target: '/disk' }] });
  expect(added(rule('hidden', '/d'), input)).toContain('--symlink /disk /d/blobs');
});

it('reveals nothing through a link that a job could have made', () => {
  const around = [rule('write', '/t'), rule('hidden', '/d')];
  const through = (at: string) => rule('read', '/d/store', { links: [{ at, target: '/d/store' }] });
  expect(added(...around, through('/t/bin'))).toEqual(added(...around));
  expect(added(...around, through('/opt/bin'))).toContain('--ro-bind /d/store /d/store');
});

const PRIVATE_TMP = rule('private', '/tmp', { source: '/d/job/own' });

it('covers a private folder, except the entries that contain what the job needs', () => {
  const hidden = [rule('hidden', '/tmp/site/data'), rule('hidden', '/tmp/other/key'), rule('hidden', '/tmp/socket')];
  expect(added(PRIVATE_TMP, rule('read', '/tmp/site/env/bin'), ...hidden)).toEqual([
    '--dev-bind /d/job/own /tmp',
    '--ro-bind /tmp/site /tmp/site',
    '--tmpfs /tmp/site/data',
    '--remount-ro /tmp/site/data',
  ]);
});

it('hides a data folder that is directly in a private folder, even if a setting names it', () => {
  const rules = [PRIVATE_TMP, rule('hidden', '/tmp/data'), rule('write', '/tmp/data/job')];
  const mounts = buildBubblewrapMountArguments(rules, [rule('read', '/tmp/data')]).join(' ');
  expect(mounts).toContain('--tmpfs /tmp/data --dev-bind /tmp/data/job /tmp/data/job');
  expect(mounts).not.toContain('--ro-bind /tmp/data');
});

it('keeps a link in a private folder through which a path is configured', () => {
  const tools = rule('read', '/opt/tools', { links: [{ at: '/tmp/tools', target: '/opt/tools' }] });
  expect(added(PRIVATE_TMP, tools)).toEqual(['--dev-bind /d/job/own /tmp', '--symlink /opt/tools /tmp/tools']);
  const planted = rule('read', '/d/store', { links: [{ at: '/tmp/bin', target: '/d/store' }] });
  expect(added(PRIVATE_TMP, rule('hidden', '/d'), planted).join()).not.toContain('/d/store');
});
