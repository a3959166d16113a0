import { chmodSync, mkdirSync, readdirSync, renameSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createToolRunFolder } from '../../../../../node/jobs/handler/run-environment.js';
import { SPARE_FOLDERS_IDLE_MS, SpareRunFolders } from '../../../../../node/jobs/handler/spare-folders.js';
import { createPrivateFolders, PRIVATE_FOLDERS } from '../../../../../node/jobs/isolation/private-folders.js';
import type { JobRunSpec } from '../../../../../node/jobs/run-spec.js';
import type { ToolCommandWorkload } from '../../../../../node/jobs/runners/start.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { scratchFolder } from '../../../../support/processes.js';

function setUp() {
  const scratch = scratchFolder();
  onTestFinished(() => scratch.remove());
  const clock = new ManualClock();
  const jobs = join(scratch.path, 'jobs');
  const bubblewrap = { program: 'bwrap', ignoresSignals: true, disablesUserNamespaces: false };
  const work: ToolCommandWorkload = {
    kind: 'command',
    command: { script: 'true', configFiles: [], environment: {}, failureRules: [] },
    outputs: [],
    isolation: { bubblewrap, rules: [], blobs: [], privateFolders: [...PRIVATE_FOLDERS] },
  };
  const specOf = (job: string, account = 'alice') => ({ job, account, folder: join(jobs, job), work }) as JobRunSpec;
  const running = [specOf('other')];
  const spares = new SpareRunFolders({ clock, listRunning: () => running });
  const start = (spec: JobRunSpec) => {
    createToolRunFolder(spec, work, undefined, spares.take(spec));
    createPrivateFolders(spec.folder, PRIVATE_FOLDERS, true);
    return spec.folder;
  };
  const first = specOf('first');
  start(first);
  spares.noteSuccess(first);
  return { clock, jobs, outside: scratch.path, spares, running, specOf, start, first: first.folder };
}

const list = (folder: string) => readdirSync(folder, { recursive: true }).sort();

it("gives the account's next run the same folders, with nothing of the earlier run", () => {
  const { spares, specOf, start, first, outside } = setUp();
  const [fresh, { ino }] = [list(first), statSync(first)];
  mkdirSync(join(first, 'private-tmp/a/b'), { recursive: true });
  for (const name of ['private-tmp/a/b/c', 'home/.profile', 'outputs/d', '../first.run/done', '../../kept'])
    writeFileSync(join(first, name), 'left');
  symlinkSync(outside, join(first, 'working/link'));
  expect(spares.keep(first)).toBe(true);
  expect(statSync(start(specOf('foreign', 'bob'))).ino).not.toBe(ino);
  const next = start(specOf('next'));
  expect([statSync(next).ino, list(next), list(`${next}.run`)]).toEqual([ino, fresh, []]);
  expect(readdirSync(outside).sort()).toEqual(['jobs', 'kept']);
});

it.each<[string, (folder: string) => void]>([
  ['changed the mode of a folder', (folder) => chmodSync(join(folder, 'outputs'), 0o500)],
  ['removed a folder', (folder) => renameSync(join(folder, 'home'), join(folder, 'moved'))],
  ['left a large file', (folder) => writeFileSync(join(folder, 'tmp/large'), Buffer.alloc(2 ** 20 + 1))],
  [
    'replaced a folder with a link',
    (folder) => {
      renameSync(join(folder, 'private-tmp'), join(folder, 'moved'));
      symlinkSync('/tmp', join(folder, 'private-tmp'));
    },
  ],
])('does not pass on the folders of a tool that has %s', (_, change) => {
  const { spares, specOf, first } = setUp();
  change(first);
  expect([spares.keep(first), spares.take(specOf('next'))]).toEqual([false, false]);
});

it('keeps no folders after the last run of an account', () => {
  const { spares, running, specOf, first } = setUp();
  running[0] = specOf('other', 'bob');
  expect(spares.keep(first)).toBe(false);
});

it('removes the folders that no run takes', () => {
  const { spares, clock, jobs, first } = setUp();
  expect(spares.keep(first)).toBe(true);
  clock.advance(SPARE_FOLDERS_IDLE_MS);
  expect(readdirSync(jobs)).toEqual([]);
});
