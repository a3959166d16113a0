/**
 * `npm test` and the other test commands: runs stages in order, and prints a line for each and a closing count. A stage's own
 * output goes to a log file, and is shown if the stage fails. See docs/develop/testing.md.
 *
 *   node dist/test/run.js [--groups GROUP,…|e2e|all] [--verbose] [--slowest] [WORD…]
 */
import { spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { parseArgs, stripVTControlCharacters } from 'node:util';
import { packageRoot } from '../protocol/runtime/package.js';
import { formatDuration } from '../protocol/runtime/text/amounts.js';
import { LEFTOVER_PROCESSES_MESSAGE, runStage } from './support/stages/run-stage.js';
import { MISSING_PRIVILEGE_PHRASE, type TestStageCounts } from './support/stages/stage-count.js';
import { listStages, selectStages, TEST_STAGE_GROUPS, type TestStage } from './support/stages/stages.js';

const LAST_LINES = 200;
const SLOWEST_FILES = 20;
const PROGRESS_MS = process.stdout.isTTY ? 1000 : 60_000;
const CLEAR_LINE = process.stdout.isTTY ? '\r\u001b[K' : '';
/** The line that vitest prints when a file has finished. */
const FILE_DONE = /\.test\.ts \(\d+ tests?\b/g;
const TEST_FAILED = /^ +× .*/gm;
/** The test file and the error with its diff, up to the stack, in vitest's report of a failed test. */
const FAILURE_REPORT = /^ FAIL .*?(\S+\.test\.ts).*\n(?! FAIL )(?:(?! ❯ | FAIL ).*\n){1,30}/gm;

const timeoutFactor = Math.max(1, Number(process.env.GALAXY_TEST_PATIENCE) || 1);
const endsAt = (Number(process.env.GALAXY_TEST_MINUTES) || Number.POSITIVE_INFINITY) * timeoutFactor * 60_000;
const keptLogs = process.env.GALAXY_TEST_LOGS;
const scratch = mkdtempSync(join(tmpdir(), 'galaxy-test-'));
const logs = keptLogs ?? scratch;
const interrupt = new AbortController();
const results = new Map<TestStage, TestStageCounts>();

const print = (line: string) => process.stdout.write(`${CLEAR_LINE}${line}\n`);
const getLogFile = ({ name }: TestStage) => join(logs, `${name.toLowerCase().replace(/\W+/g, '-')}.log`);
const formatCount = ({ passed, failed, skipped }: TestStageCounts) =>
  `${passed} passed, ${failed} failed, ${skipped.length} skipped`;

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    options: {
      groups: { type: 'string', default: 'fast' },
      verbose: { type: 'boolean', default: false },
      slowest: { type: 'boolean', default: false },
      // The groups that an earlier call has run, which are therefore not listed as left out.
      after: { type: 'string', default: '' },
    },
    allowPositionals: true,
  });
  const stages = listStages(scratch, readCommit());
  const selected = selectStages(stages, values.groups.split(','), positionals);
  mkdirSync(logs, { recursive: true });
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interrupt.abort(signal));

  for (const stage of selected) {
    if (interrupt.signal.aborted) break;
    await run(stage, values.verbose);
  }

  if (values.slowest) printSlowestFiles();
  printOmitted(stages.filter((stage) => !results.has(stage) && !values.after.split(',').includes(stage.group)));
  printFirstErrors();
  const total = sumResults();
  print(formatCount(total));
  return total.failed === 0 && total.passed > 0 && !interrupt.signal.aborted ? 0 : 1;
}

async function run(stage: TestStage, isVerbose: boolean): Promise<void> {
  const startedAt = performance.now();
  const elapsed = () => `${Math.round((performance.now() - startedAt) / 1000)} s`;
  const limitMs = Math.max(1000, Math.min(stage.deadlineMinutes * timeoutFactor * 60_000, endsAt - startedAt));
  const late = new AbortController();
  const deadline = setTimeout(() => late.abort(`not done after ${formatDuration(limitMs)}`), limitMs);
  let files = 0;
  const progress = setInterval(() => {
    const line = `      ${stage.name}: running for ${elapsed()}${files > 0 ? `, ${files} files done` : ''}`;
    if (!isVerbose) process.stdout.write(CLEAR_LINE ? `${CLEAR_LINE}${line}` : `${line}\n`);
  }, PROGRESS_MS);

  writeFileSync(getLogFile(stage), '');
  const exitCode = await runStage(stage, AbortSignal.any([interrupt.signal, late.signal]), (output) => {
    const text = stripVTControlCharacters(output);
    files += text.match(FILE_DONE)?.length ?? 0;
    appendFileSync(getLogFile(stage), text);
    if (isVerbose) process.stdout.write(text);
    else for (const line of text.match(TEST_FAILED) ?? []) print(line);
  });
  clearTimeout(deadline);
  clearInterval(progress);

  const count = stage.count?.(exitCode) ?? { passed: exitCode === 0 ? 1 : 0, failed: 0, skipped: [] };
  if (exitCode !== 0) count.failed ||= 1;
  results.set(stage, count);
  print(`${count.failed === 0 ? 'ok  ' : 'FAIL'}  ${stage.name}: ${formatCount(count)}, ${elapsed()}`);
  const lines = readFileSync(getLogFile(stage), 'utf8').trimEnd().split('\n');
  if (count.failed > 0) printFailure(stage, lines);
  else if (lines.at(-1)?.endsWith(LEFTOVER_PROCESSES_MESSAGE)) print(`      ${lines.at(-1)}`);
}

/**
 * Prints the end of a failed stage's log. Called as soon as the stage ends, because CI may kill the run before the
 * summary.
 */
function printFailure(stage: TestStage, lines: string[]): void {
  print(`\nThe end of ${getLogFile(stage)}, without the tests that passed:`);
  const relevant = lines.filter((line) => !/^\s*✓/.test(line));
  print(`${relevant.slice(-LAST_LINES).join('\n')}\n`);
}

/** Repeats the first error of each test file, because a CI service may keep only the end of the output. */
function printFirstErrors(): void {
  const printed = new Set<string | undefined>();
  for (const stage of results.keys()) {
    for (const [report, file] of readFileSync(getLogFile(stage), 'utf8').matchAll(FAILURE_REPORT)) {
      if (!printed.has(file)) print(report);
      printed.add(file);
    }
  }
}

function printSlowestFiles(): void {
  for (const [{ name }, { files = [] }] of results) {
    if (files.length < 2) continue;
    print(`\nThe slowest files of the ${name}:`);
    for (const { path, ms } of files.toSorted((a, b) => b.ms - a.ms).slice(0, SLOWEST_FILES))
      print(`${(ms / 1000).toFixed(0).padStart(6)} s  ${relative(packageRoot(), path)}`);
  }
}

function printOmitted(omitted: TestStage[]): void {
  if (omitted.length > 0) print('\nNot part of this run (npm test -- --groups GROUP):');
  // Files are named only beside the files that ran, to keep the output of `npm test` short.
  const namesFiles = [...results.keys()].some(({ files }) => files !== undefined);
  const describe = ({ name, files }: TestStage) => (files && namesFiles ? `${name} (${files.join(', ')})` : name);
  for (const group of TEST_STAGE_GROUPS) {
    const names = omitted.filter((stage) => stage.group === group).map(describe);
    if (names.length > 0) print(`  ${group.padEnd(13)}${names.join('; ')}`);
  }
  print('');
}

/** Returns the current commit's hash, or 0 outside a clone. */
function readCommit(): string {
  const { status, stdout } = spawnSync('git', ['rev-parse', 'HEAD'], { cwd: packageRoot(), encoding: 'utf8' });
  return status === 0 ? stdout.trim() : '0';
}

/**
 * Sums the counts of all stages and prints each skipped test. With CI=true, a test skipped for a missing program counts
 * as failed.
 */
function sumResults(): TestStageCounts {
  const total: TestStageCounts = { passed: 0, failed: 0, skipped: [] };
  for (const { passed, failed, skipped } of results.values()) {
    total.passed += passed;
    total.failed += failed;
    for (const name of skipped) {
      const isFailure = process.env.CI === 'true' && !name.includes(MISSING_PRIVILEGE_PHRASE);
      print(`skipped${isFailure ? ', which is a failure with CI=true' : ''}: ${name}`);
      if (isFailure) total.failed += 1;
      else total.skipped.push(name);
    }
  }
  return total;
}

process.exitCode = await main().catch((error: Error) => {
  interrupt.abort(error.message);
  process.stderr.write(`${error.message}\n`);
  return 1;
});
const hasFailed = [...results.values()].some(({ failed }) => failed > 0);
if (keptLogs !== undefined || !hasFailed) rmSync(scratch, { recursive: true, force: true });
