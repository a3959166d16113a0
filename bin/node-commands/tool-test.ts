/**
 * Runs `tool test` on a temporary in-process node that listens on loopback. Its data folder is always removed
 * afterwards.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { formatTestResult, getToolTestExitCode, type ToolTestResult } from '../../node/commands/tool-test/result.js';
import { ToolTestRunner, type ToolTestSelection } from '../../node/commands/tool-test/runner.js';
import { installTestDataTables } from '../../node/commands/tool-test/test-tables.js';
import { createNode, type GalaxyNode, systemRuntime } from '../../node/node.js';
import type { NodeOptions } from '../../node/options.js';
import { asLoadedTool } from '../../node/toolbox/loaded.js';
import type { AcceptedProgram } from '../../node/toolbox/requirements/accepted-programs.js';
import { describeUnpinnedPrograms } from '../../node/toolbox/requirements/pinned-versions.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../node/toolbox/tool-folders.js';
import { isOutsideFolder } from '../../node/toolbox/wrapper/sources.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { initFolder } from '../../protocol/trust/init-folder.js';
import { readOptions } from '../cli/options.js';
import { NODE_CONFIG_SPEC } from './node-source.js';

export interface ToolTestCommandOptions {
  set: string[];
  /** If set, only the test with this number is run for each wrapper. */
  only: number | undefined;
  parallel: number;
  timeoutMs: number | undefined;
  print(line: string): void;
}

export interface ToolTestSummary {
  results: ToolTestResult[];
  /** The programs with which tools were tested in place of the pinned ones. */
  differences: AcceptedProgram[];
  exitCode: 0 | 1 | 2;
  seconds: number;
}

const CHEAP_PASSWORDS = { memoryKiB: 64, iterations: 1, parallelism: 1 };

/** Tests the wrappers at `paths` (absolute files or folders). Rejects with the signal's reason if aborted. */
export async function runToolTests(
  paths: readonly string[],
  request: ToolTestCommandOptions,
  signal: AbortSignal,
): Promise<ToolTestSummary> {
  const folder = mkdtempSync(join(tmpdir(), 'galaxy-tool-test-'));
  try {
    const options = optionsFor(folder, paths, request);
    await initFolder('node', folder, { name: NODE_CONFIG_SPEC.configName, text: '' }, new Date());
    installTestDataTables(paths, join(folder, TOOL_PATHS_IN_DATA_FOLDER.tables));
    signal.throwIfAborted();
    const runtime = { ...systemRuntime(options), acceptsAnyVersion: true };
    return await whileRunning(await createNode(options, DataFolder.open(folder, 'node'), runtime), (node) => {
      signal.throwIfAborted();
      return testOn(node, folder, paths, request, signal);
    });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Starts the node, runs `work` and stops the node. A failure to stop never hides an earlier error. */
export async function whileRunning<T>(node: GalaxyNode, work: (node: GalaxyNode) => Promise<T>): Promise<T> {
  let result: T;
  try {
    await node.start();
    result = await work(node);
  } catch (error) {
    await node.stop().catch(() => {});
    throw error;
  }
  await node.stop();
  return result;
}

async function testOn(
  { parts }: GalaxyNode,
  folder: string,
  paths: readonly string[],
  request: ToolTestCommandOptions,
  signal: AbortSignal,
): Promise<ToolTestSummary> {
  const { accounts, histories, toolbox, clock } = parts;
  const { account } = await accounts.signUp({
    email: 'tests@example.org',
    username: 'tests',
    password: 'only for this one run',
  });
  // Make the test account an administrator, because only administrators may run data manager tools.
  await accounts.grantAdmin(account);
  const history = await histories.create(account, { name: 'Tool tests' });
  const rootOf = (file: string) => paths.find((path) => !isOutsideFolder(path, file));
  const candidates = toolbox.tools().flatMap((one): ToolTestSelection[] => {
    const root = rootOf(resolve(one.file));
    if (root === undefined) return [];
    const tool = asLoadedTool(one);
    const tests = tool.tests.filter(({ number }) => request.only === undefined || number === request.only);
    return [{ tool, root, tests }];
  });
  const total = candidates.reduce((sum, { tests }) => sum + tests.length, 0);
  const results: ToolTestResult[] = [];
  let done = 0;
  const startedAt = clock.monotonic();
  const report = (result: ToolTestResult, progress: string) => {
    results.push(result);
    for (const line of formatTestResult(result, progress)) request.print(line);
  };
  for (const problem of toolbox.problems()) {
    if (rootOf(resolve(problem.file)) === undefined) continue;
    const base = { tool: problem.file, version: '', file: problem.file, number: 0, seconds: 0, notRun: [] };
    report({ ...base, status: 'error', problems: [problem.message] }, '[not loaded]');
  }
  for (const { tool } of candidates.filter(({ tests }) => tests.length === 0)) {
    const why =
      tool.action === 'internal' ? ': this tool is built into the node, so its wrapper cannot define tests' : '';
    request.print(`[no tests] ${tool.id} (${tool.file})${why}`);
  }
  const differences = candidates.flatMap(({ tool, tests }) => {
    const programs = tests.length > 0 && !toolbox.lacks?.(tool) ? (toolbox.unpinned?.(tool) ?? []) : [];
    if (programs.length > 0) request.print(`[other version] ${tool.id} takes ${describeUnpinnedPrograms(programs)}`);
    return programs.map((program) => ({ tool: tool.id, ...program }));
  });
  const runner = new ToolTestRunner(parts, {
    account,
    history: history.id,
    folder,
    parallel: request.parallel,
    timeoutMs: request.timeoutMs,
    signal,
  });
  await runner.run(candidates, (result) => report(result, `[${++done}/${total}]`));
  results.sort((a, b) => (a.file === b.file ? a.number - b.number : a.file < b.file ? -1 : 1));
  return {
    results,
    differences,
    exitCode: getToolTestExitCode(results),
    seconds: (clock.monotonic() - startedAt) / 1000,
  };
}

function optionsFor(folder: string, paths: readonly string[], request: ToolTestCommandOptions): NodeOptions {
  const { options } = readOptions(NODE_CONFIG_SPEC, {
    data: folder,
    set: request.set,
    overrides: {
      name: 'Tool tests',
      listen: '127.0.0.1:0',
      logLevel: 'silent',
      passwordHashing: CHEAP_PASSWORDS,
      'jobs.slots': request.parallel,
      'tools.folders': [...paths],
    },
  });
  return options;
}
