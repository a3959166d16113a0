import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createJobRunFolder } from '../../../../node/jobs/handler/run-environment.js';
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
