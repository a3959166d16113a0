/** Compares what a real sandbox shows of the settings with and without their copy. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import {
  buildBubblewrapMountArguments,
  type ResolvedSandboxPathRule,
} from '../../../../node/jobs/isolation/mount-plan.js';
import { SYSTEM_FOLDERS } from '../../../../node/jobs/isolation/system-paths.js';
import { MACHINE_SETTINGS, SystemView } from '../../../../node/jobs/isolation/system-view.js';
import { BUBBLEWRAP_FLAGS } from '../../../../node/jobs/runners/bubblewrap.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { scratchFolder } from '../../../support/processes.js';
import { itWithPrograms } from '../../../support/programs.js';

const it = itWithPrograms('bwrap');
const LATER_MS = 3_600_000;

function setUp(isOwnSettings = false) {
  const scratch = scratchFolder();
  onTestFinished(() => scratch.remove());
  const clock = new ManualClock();
  const jobs = join(scratch.path, 'jobs');
  const root = isOwnSettings ? '/etc' : join(scratch.path, 'etc');
  const write = (name: string, text: string, mode = 0o644) => {
    const file = join(scratch.path, 'etc', name);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text, { mode });
  };
  for (const name of ['passwd', 'shadow', 'resolv.conf', 'fonts/a/b.conf', 'perl/open', 'site/x']) write(name, name);
  write('perl/private', 'the owner only', 0o600);
  symlinkSync('a/b.conf', join(scratch.path, 'etc/fonts/link'));
  symlinkSync('/usr/bin/env', join(scratch.path, 'etc/localtime'));
  const listed = ['passwd', 'resolv.conf', 'fonts', 'perl', 'localtime', 'hosts'].map((name) => join(root, name));
  const settings = isOwnSettings ? MACHINE_SETTINGS : { root, patterns: [...SYSTEM_FOLDERS, ...listed] };
  const view = new SystemView({ clock, log: silentLogger }, { bootId: 'boot', ...settings });
  const plan = (rules: ResolvedSandboxPathRule[], isShortened = true) =>
    buildBubblewrapMountArguments([...view.listRules(), ...rules], (all) =>
      isShortened ? view.shorten(jobs, all) : all,
    );
  const show = (mounts: string[]) => {
    const script = `cd "$0"; find . ! -type d -printf '%p %y %l %m\\n' | sort; find . -type f -exec cksum {} + | sort
      touch new passwd 2>/dev/null || echo read-only`;
    return execFileSync('bwrap', [...BUBBLEWRAP_FLAGS, ...mounts, '/bin/sh', '-c', script, root], { encoding: 'utf8' });
  };
  /** Checks the first job, which begins the copy, and a later one. Returns the later one's mounts. */
  const compare = async (...rules: ResolvedSandboxPathRule[]) => {
    clock.advance(LATER_MS);
    const expected = show(plan(rules, false));
    expect(expected).toMatch(/^\.\/passwd f .*read-only\n$/ms);
    expect(show(plan(rules))).toBe(expected);
    await view.idle();
    const mounts = plan(rules);
    expect(show(mounts)).toBe(expected);
    return mounts.filter((word, index) => word.startsWith(root) && word !== mounts[index + 1]);
  };
  return { root, jobs, write, compare, listCopies: () => readdirSync(join(jobs, 'settings')) };
}

it("shows this machine's settings through a few mounts", async () => {
  expect((await setUp(true).compare()).length).toBeLessThan(5);
});

it('mounts the name servers, private files and what the administrator has added', async () => {
  const { root, compare } = setUp();
  const mounted = await compare({ real: join(root, 'site'), isFolder: true, links: [], access: 'read' });
  expect(mounted).toEqual(['', 'perl', 'resolv.conf', 'site'].map((name) => join(root, name)));
});

it('copies nothing of a folder with a hidden part', async () => {
  const { root, jobs, compare } = setUp();
  await compare({ real: join(root, 'fonts/a'), isFolder: true, links: [], access: 'hidden' });
  expect(readdirSync(jobs, { recursive: true }).join()).not.toContain('b.conf');
});

it('follows each kind of change, and keeps an old copy only while a run has it', async () => {
  const { root, jobs, write, compare, listCopies } = setUp();
  await compare();
  mkdirSync(join(jobs, 'job-1.run'));
  writeFileSync(join(jobs, 'job-1.run/run.sh'), `--ro-bind ${join(jobs, 'settings', ...listCopies())}`);
  const changes = [
    () => write('fonts/a/b.conf', 'edited in place'),
    () => write('fonts/a/new', ''),
    () => rmSync(join(root, 'fonts/link')),
    () => write('hosts', 'added'),
  ];
  for (const change of changes) {
    change();
    expect(await compare()).toContain(root);
    expect(listCopies()).toHaveLength(2);
  }
  rmSync(join(jobs, 'job-1.run'), { recursive: true });
  write('passwd', 'changed');
  await compare();
  expect(listCopies()).toHaveLength(1);
  rmSync(join(jobs, 'settings'), { recursive: true });
  expect(await compare()).toContain(root);
});
