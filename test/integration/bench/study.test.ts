/** The benchmark verifies its own results, so this checks that it still runs. CI has no Snakemake. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { packageRoot } from '../../../protocol/runtime/package.js';
import type { BenchResultRow } from '../../bench/rows.js';
import { findExecutableInPath } from '../../bench/transfer/programs.js';

function runStudyBench(flags: string[], signal: AbortSignal) {
  const env = { ...process.env, SNAKEMAKE: '/nonexistent/snakemake' };
  const args = ['dist/test/bench/bench.js', 'study', '--json', '--samples', '4', '--steps', '2', ...flags];
  return promisify(execFile)(process.execPath, args, { cwd: packageRoot(), env, signal });
}

it.skipIf(!findExecutableInPath('bwrap') && process.env.CI !== 'true')(
  'gives a ratio for each selected case',
  async ({ signal }) => {
    const flags = ['--tool', 'pair', '--idle-seconds', '1', '--only', 'growth', 'bystander'];
    const { rows } = JSON.parse((await runStudyBench(flags, signal)).stdout) as { rows: BenchResultRow[] };
    const ratios = rows.filter(({ metric, value }) => metric === 'ratio' && value > 0);
    expect(ratios.map((row) => row.case)).toEqual(['growth', 'page', 'small job']);
  },
);

it('says how to install Snakemake if it is missing', async ({ signal }) => {
  await expect(runStudyBench([], signal)).rejects.toThrow('pip install snakemake');
});
