/** The benchmark builds a job manager and its sandbox by hand, so a change to either can break it. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { packageRoot } from '../../../protocol/runtime/package.js';
import type { BenchResultRow } from '../../bench/rows.js';

// It runs from the build, because it starts handlers that are beside its own file.
const SCRIPT = `import('./dist/test/bench/bench-dispatch.js')
  .then(({ benchDispatch }) => benchDispatch({ runs: 1, samples: 3, pollingSamples: 1, acceptedJobs: 10 }))
  .then((rows) => console.log(JSON.stringify(rows)));`;

it('times a job in every case', async ({ signal }) => {
  const { stdout } = await promisify(execFile)(process.execPath, ['-e', SCRIPT], { cwd: packageRoot(), signal });
  const timed = (JSON.parse(stdout) as BenchResultRow[]).filter(({ metric }) => metric === 'p50');
  const sandboxed = process.env.CI === 'true' ? ['floor-sandbox', 'local-sandbox'] : [];
  expect(timed.map((row) => row.case)).toEqual(expect.arrayContaining(['floor', 'local', 'polling-1s', ...sandboxed]));
});
