/** Compares the table tools on two lines, started as their wrappers start them, with Node.js on an empty script. */
import { execFile } from 'node:child_process';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { getTabularToolsLaunchCommand } from '../../../node/toolbox/table-program/launch.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { type BenchResultRow, BenchResults } from '../rows.js';

const STARTS_PER_RUN = 10;
const FILES = {
  'empty.cjs': '',
  two: 'b\t2\na\t1\n',
  types: 'str,int',
  'filter.json': JSON.stringify({ cond: 'c2>1', header_lines: 0 }),
  'join.json': JSON.stringify({ field1: [1], field2: [1], fill_empty_columns: {} }),
};
const CASES = {
  filter: { args: 'filter.json types', expected: 'b\t2\n' },
  group: { args: "1 0 '' sum,2,no,,full", expected: 'a\t1\nb\t2\n' },
  join: { args: 'join.json two 2 2', expected: 'b\t2\tb\t2\na\t1\ta\t1\n' },
  sort: { args: '0 1,1', expected: 'a\t1\nb\t2\n' },
};

export async function measureTableStarts(
  cwd: string,
  { runs, only, timeoutMs, signal }: { runs: number; only: string[]; timeoutMs: number; signal: AbortSignal },
): Promise<BenchResultRow[]> {
  for (const [name, text] of Object.entries(FILES)) await writeFile(join(cwd, name), text);
  const env = { PATH: process.env.PATH, LC_ALL: 'C' };
  const time = async (command: string) => {
    const start = systemClock.monotonic();
    await promisify(execFile)('/bin/sh', ['-c', `exec ${command}`], { cwd, env, signal, timeout: timeoutMs });
    return systemClock.monotonic() - start;
  };
  const results = new BenchResults();
  for (const [name, { args, expected }] of Object.entries(CASES).filter(([name]) => only.includes(name))) {
    for (let count = 0; count < runs * STARTS_PER_RUN; count++) {
      const bareMs = await time(`${quoteForShell(process.execPath)} empty.cjs`);
      const toolMs = await time(`${getTabularToolsLaunchCommand()} ${name} two result ${args}`);
      const result = join(cwd, 'result');
      if ((await readFile(result, 'utf8')) !== expected)
        throw new Error(`The result of ${name} on two lines is wrong.`);
      await rm(result);
      results.add({ case: name, metric: 'two_lines', value: toolMs, unit: 'ms' });
      results.add({ case: name, metric: 'bare_node', value: bareMs, unit: 'ms' });
      results.add({ case: name, metric: 'two_lines_ratio', value: toolMs / bareMs, unit: 'ratio' });
    }
  }
  return results.medians();
}
