import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { findDiskFullCause } from '../../../../node/jobs/handler/full-disk.js';
import { JOB_PROCESS_MARKER_ENV_VARIABLE, type JobRunSpec } from '../../../../node/jobs/run-spec.js';
import { scratchFolder } from '../../../support/processes.js';

it('a run fills the disk with a temporary file that has no name', async () => {
  const { path, remove } = scratchFolder();
  const folder = join(path, 'run');
  mkdirSync(folder);
  const tool = spawn('sh', ['-c', 'exec 3>scratch; rm scratch; head -c 20000000 /dev/urandom >&3; echo; read line'], {
    cwd: folder,
    env: { ...process.env, [JOB_PROCESS_MARKER_ENV_VARIABLE]: folder },
  });
  onTestFinished(() => {
    tool.kill();
    remove();
  });
  await once(tool.stdout, 'data');
  expect(await findDiskFullCause({ folder } as JobRunSpec)).toBe('itself');
});
