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

it('starts with an empty, read-only root and private /proc and /dev', () => {
  expect(lines([])).toEqual(['--dev /dev', '--proc /proc', '--remount-ro /dev', '--remount-ro /']);
});

it('mounts parents first, and leaves out rules that change nothing', () => {
  const idle = [rule('hidden', '/s/d/key'), rule('read', '/s/d2'), rule('hidden', '/unlisted')];
  expect(added(rule('write', '/s/d/job'), rule('hidden', '/s/d'), rule('read', '/s'), ...idle)).toEqual([
    '--ro-bind /s /s',
    '--tmpfs /s/d',
    '--dev-bind /s/d/job /s/d/job',
    '--remount-ro /s/d',
  ]);
});

it('applies the last rule for a path', () => {
  const [shown, hidden] = [rule('read', '/s'), rule('hidden', '/s/key', { isFolder: false })];
  expect(added(shown, rule('read', '/s/key'), hidden)).toContain('--ro-bind /dev/null /s/key');
  expect(added(shown, hidden, rule('read', '/s/key'))).toEqual(added(shown));
});

it('shows the whole machine only if the root is listed', () => {
  expect(lines([rule('read', '/')])).toEqual(['--ro-bind / /', '--dev /dev', '--proc /proc', '--remount-ro /dev']);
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
  const unlisted = rule('read', '/home/ada', { links: [{ at: '/t/bin', target: '/home/ada' }] });
  expect(added(...around, unlisted)).toEqual(added(...around));
  expect(added(...around, through('/opt/bin'))).toContain('--ro-bind /d/store /d/store');
});

const PRIVATE_TMP = rule('private', '/tmp', { source: '/d/job/own' });

it('shows only the listed paths of a private folder', () => {
  expect(added(PRIVATE_TMP, rule('read', '/tmp/site/env/bin'), rule('hidden', '/tmp/site/data'))).toEqual([
    '--dev-bind /d/job/own /tmp',
    '--ro-bind /tmp/site/env/bin /tmp/site/env/bin',
  ]);
});

it('keeps a data folder in a private folder from being written', () => {
  const mounts = added(PRIVATE_TMP, rule('hidden', '/tmp/data'), rule('write', '/tmp/data/job')).join(' ');
  expect(mounts).toContain('--tmpfs /tmp/data --dev-bind /tmp/data/job /tmp/data/job --remount-ro /tmp/data');
});

it('keeps a link in a private folder through which a path is configured', () => {
  const tools = rule('read', '/opt/tools', { links: [{ at: '/tmp/tools', target: '/opt/tools' }] });
  expect(added(PRIVATE_TMP, tools)).toEqual(
    expect.arrayContaining(['--ro-bind /opt/tools /opt/tools', '--symlink /opt/tools /tmp/tools']),
  );
  const planted = rule('read', '/d/store', { links: [{ at: '/tmp/bin', target: '/d/store' }] });
  expect(added(PRIVATE_TMP, rule('hidden', '/d'), planted).join()).not.toContain('/d/store');
});
