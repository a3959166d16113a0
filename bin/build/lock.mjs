// A lock file that allows one build at a time. `npm run dev` and a test run may both find dist/ stale, and each build
// starts by deleting it.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout } from 'node:timers/promises';

const POLL_MS = 200;
const WAIT_MS = 600_000;

export async function withLock(file, work) {
  mkdirSync(dirname(file), { recursive: true });
  for (let waited = 0; !tryLock(file); waited += POLL_MS) {
    if (waited === POLL_MS) process.stderr.write(`Waiting for another build, which holds ${file}.\n`);
    if (waited > WAIT_MS) throw new Error(`Another build did not finish. If none is running, delete ${file}.`);
    await setTimeout(POLL_MS);
  }
  try {
    return await work();
  } finally {
    rmSync(file, { force: true });
  }
}

function tryLock(file) {
  try {
    writeFileSync(file, String(process.pid), { flag: 'wx' });
    return true;
  } catch (error) {
    if (error.code !== 'EEXIST') throw error;
  }
  try {
    process.kill(Number(readFileSync(file, 'utf8')), 0);
  } catch (error) {
    // Remove the lock if its process no longer exists, as after an interrupted build.
    if (error.code === 'ESRCH') rmSync(file, { force: true });
  }
  return false;
}
