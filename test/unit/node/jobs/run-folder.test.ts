import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createJobRunFolder } from '../../../../node/jobs/handler/run-environment.js';
import { JobRunRemover } from '../../../../node/jobs/handler/run-remover.js';
import type { JobRunSpec } from '../../../../node/jobs/run-spec.js';
import { scratchFolder } from '../../../support/processes.js';

it('creates a run folder and its missing parent, clearing any earlier contents', () => {
  const scratch = scratchFolder();
  onTestFinished(() => scratch.remove());
  const folder = join(scratch.path, 'jobs', 'a-1');
  createJobRunFolder({ folder } as JobRunSpec);
  const fresh = readdirSync(folder, { recursive: true }).sort();
  expect(fresh).toContain('working');
  mkdirSync(join(folder, 'working', 'left'));
  writeFileSync(join(folder, 'stdout'), 'left');
  createJobRunFolder({ folder } as JobRunSpec);
  expect(readdirSync(folder, { recursive: true }).sort()).toEqual(fresh);
});

it.each(['jobs', "other *'$x\\", 'other\nline'])('removes many runs in %j at once, and nothing else', async (jobs) => {
  const scratch = scratchFolder();
  const remover = new JobRunRemover({ spares: { keep: () => false } }, { path: '/bin' });
  onTestFinished(() => {
    remover.close();
    scratch.remove();
  });
  const at = (...names: string[]) => join(scratch.path, ...names);
  const runs = Array.from({ length: 12 }, (_, index) => at(jobs, `a-${index}`));
  for (const folder of ['other/kept', 'shared/b-1', 'shared/b-1.run']) mkdirSync(at(folder), { recursive: true });
  for (const run of runs) {
    for (const folder of [`${run}/working`, `${run}.run`]) mkdirSync(folder, { recursive: true });
    symlinkSync(at('other'), `${run}/link`);
  }
  // These are too large for synchronous calls.
  for (const run of runs.slice(2)) writeFileSync(`${run}/working/large`, Buffer.alloc(2 ** 20 + 1));
  symlinkSync(at('shared/b-1'), at(jobs, 'b-1'));
  await Promise.all([...runs, at(jobs, 'b-1'), at(jobs, 'missing-1')].map((run) => remover.remove(run)));
  expect([jobs, 'shared', 'other'].map((folder) => readdirSync(at(folder)))).toEqual([[], [], ['kept']]);
});
