import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createRunFolder } from '../../../../node/jobs/handler/run-environment.js';
import type { RunSpec } from '../../../../node/jobs/run-spec.js';
import { scratchFolder } from '../../../support/processes.js';

it('creates a run folder and its missing parent, clearing any earlier contents', () => {
  const scratch = scratchFolder();
  onTestFinished(() => scratch.remove());
  const folder = join(scratch.path, 'jobs', 'a-1');
  createRunFolder({ folder } as RunSpec);
  const fresh = readdirSync(folder, { recursive: true }).sort();
  expect(fresh).toContain('working');
  mkdirSync(join(folder, 'working', 'left'));
  writeFileSync(join(folder, 'stdout'), 'left');
  createRunFolder({ folder } as RunSpec);
  expect(readdirSync(folder, { recursive: true }).sort()).toEqual(fresh);
});
