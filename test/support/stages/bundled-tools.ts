/**
 * Test stage that runs the bundled wrappers' tests with `galaxy-node tool test`. A tool whose program is not installed
 * is reported as skipped, because a test that expects a failure would pass for the wrong reason.
 *
 * node dist/test/support/stages/bundled-tools.js --count=FILE
 */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { z } from 'zod';
import type { TestStageCounts } from './stage-count.js';

/** Command timeout. Shorter than the stage's deadline, so that this script can report a hang. */
const RUN_MS = 450_000;
const OUTPUT_BYTES_MAX = 256 * 2 ** 20;
const TOOLS = 'node/toolbox/tools';

const toolList = z.object({ tools: z.array(z.object({ id: z.string(), missing: z.array(z.string()) })) });
const results = z.object({
  tests: z.array(
    z.object({
      data: z.object({
        status: z.enum(['success', 'failure', 'error', 'skip']),
        tool_id: z.string(),
        test_index: z.number(),
        not_run: z.array(z.string()).optional(),
      }),
    }),
  ),
});

function main(): number {
  const countFile = process.argv.find((argument) => argument.startsWith('--count='))?.slice('--count='.length);
  const needs = new Map(runToolCommand(['list'], toolList).tools.map(({ id, missing }) => [id, missing]));
  const { tests } = runToolCommand(['test', TOOLS], results);
  const total: TestStageCounts = { passed: 0, failed: 0, skipped: [] };
  for (const { data } of tests) {
    const name = `bundled tool ${data.tool_id}, test ${data.test_index + 1}`;
    const missing = needs.get(data.tool_id) ?? [];
    if (missing.length > 0) total.skipped.push(`${name} (needs ${missing.join(', ')})`);
    else if (data.status === 'success') total.passed += 1;
    else if (data.status === 'skip') total.skipped.push(`${name} (${(data.not_run ?? []).join('; ')})`);
    else total.failed += 1;
  }
  if (countFile !== undefined) writeFileSync(countFile, JSON.stringify(total));
  process.stdout.write(`${total.passed} passed, ${total.failed} failed, ${total.skipped.length} skipped\n`);
  return total.failed === 0 && total.passed + total.skipped.length > 0 ? 0 : 1;
}

/** Runs `galaxy-node tool … --json` and parses its output. Progress goes to this stage's stderr. */
function runToolCommand<T>(args: readonly string[], schema: z.ZodType<T>): T {
  const command = ['dist/bin/galaxy-node.js', 'tool', ...args, '--json'];
  const result = spawnSync(process.execPath, command, {
    cwd: new URL('../../../../', import.meta.url).pathname,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
    maxBuffer: OUTPUT_BYTES_MAX,
    timeout: RUN_MS,
  });
  if (result.error) throw result.error;
  return schema.parse(JSON.parse(result.stdout));
}

process.exitCode = main();
