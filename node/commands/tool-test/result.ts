/** Tool test results, formatted as text and in the JSON format of Galaxy's test tools. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';

/** Outcome of a test. `skip`: not run or not fully checked on this node. `error`: the test could not be executed. */
export type ToolTestStatus = 'success' | 'failure' | 'error' | 'skip';

export interface ToolTestJobInfo {
  id: string;
  state: string;
  exitCode: number | null;
  commandLine: string;
  stdout: string;
  stderr: string;
}

export interface ToolTestResult {
  tool: string;
  version: string;
  file: string;
  /** The test's 1-based number, or 0 for a result about the whole wrapper. */
  number: number;
  status: ToolTestStatus;
  seconds: number;
  /** Failure messages, each optionally followed by diff lines. */
  problems: string[];
  notRun: string[];
  inputs?: JsonValue;
  job?: ToolTestJobInfo;
}

export interface ToolTestTotals {
  tests: number;
  passed: number;
  failed: number;
  errors: number;
  notRun: number;
}

export function countTestResults(results: readonly ToolTestResult[]): ToolTestTotals {
  const count = (status: ToolTestStatus) => results.filter((result) => result.status === status).length;
  return {
    tests: results.length,
    passed: count('success'),
    failed: count('failure'),
    errors: count('error'),
    notRun: count('skip'),
  };
}

/** Returns 0 if all runnable tests passed, 1 if any failed, and 2 if none ran. */
export function getToolTestExitCode(results: readonly ToolTestResult[]): 0 | 1 | 2 {
  const { passed, failed, errors } = countTestResults(results);
  if (failed + errors > 0) return 1;
  return passed > 0 ? 0 : 2;
}

const LABELS: Record<ToolTestStatus, string> = { success: 'ok', failure: 'FAILED', error: 'ERROR', skip: 'not run' };

/** Formats a status line, followed by the reasons if the test did not pass. `progress` is a prefix such as `[3/20]`. */
export function formatTestResult(result: ToolTestResult, progress: string): string[] {
  const { tool, number, status, seconds, problems, notRun, job } = result;
  const name = number > 0 ? `${tool} test ${number}` : tool;
  const lines = [`${progress} ${LABELS[status].padEnd(7)} ${name} (${seconds.toFixed(1)} s)`];
  const reasons = status === 'skip' ? notRun : problems;
  for (const one of reasons)
    lines.push(...one.split('\n').map((line, index) => (index === 0 ? `    ${line}` : `      ${line}`)));
  if ((status === 'failure' || status === 'error') && job !== undefined) {
    const tail = job.stderr.trimEnd().split('\n').slice(-5).filter(Boolean);
    if (job.state !== 'ok' && tail.length > 0)
      lines.push('    standard error:', ...tail.map((line) => `      ${line.slice(0, 200)}`));
  }
  return lines;
}

export function formatTestTotals(results: readonly ToolTestResult[], seconds: number): string {
  const { tests, passed, failed, errors, notRun } = countTestResults(results);
  if (tests === 0) return 'There was no test to run.';
  const parts = [`${passed} passed`];
  if (failed > 0) parts.push(`${failed} failed`);
  if (errors > 0) parts.push(`${errors} could not be executed`);
  if (notRun > 0) parts.push(`${notRun} not run`);
  return `${tests} ${tests === 1 ? 'test' : 'tests'} in ${seconds.toFixed(1)} s: ${parts.join(', ')}.`;
}

/** The object that `--json` prints. */
export function testResultsToJson(results: readonly ToolTestResult[]): JsonObject {
  const { tests, failed, errors, notRun } = countTestResults(results);
  return {
    version: '0.1',
    suitename: 'galaxy-node tool test',
    summary: { num_tests: tests, num_failures: failed, num_errors: errors, num_skips: notRun },
    results: { total: tests, failures: failed, errors, skips: notRun },
    exit_code: getToolTestExitCode(results),
    tests: results.map((result) => ({
      id: `${result.tool}-${Math.max(0, result.number - 1)}`,
      has_data: true,
      data: {
        status: result.status,
        tool_id: result.tool,
        tool_version: result.version,
        tool_file: result.file,
        test_index: Math.max(0, result.number - 1),
        time_seconds: Math.round(result.seconds * 1000) / 1000,
        inputs: result.inputs ?? {},
        ...(result.job ? { job: jobJson(result.job) } : {}),
        ...(result.status === 'error' ? { execution_problem: result.problems.join('\n') } : {}),
        ...(result.status === 'failure' ? { output_problems: result.problems } : {}),
        ...(result.notRun.length > 0 ? { not_run: result.notRun } : {}),
      },
    })),
  };
}

function jobJson({ id, state, exitCode, commandLine, stdout, stderr }: ToolTestJobInfo): JsonObject {
  return {
    id,
    state,
    exit_code: exitCode,
    command_line: commandLine,
    tool_stdout: stdout,
    tool_stderr: stderr,
    stdout,
    stderr,
  };
}
