/**
 * Runs one data manager on a temporary in-process node (docs/design/decisions/139-genome-install.md). That node has no
 * HTTP server and no control socket, so no other process can use its administrator.
 */
import { lstat, mkdir, readdir } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { genomeErrors } from '../../../node/commands/genome/errors.js';
import { buildManagerInputs, unknownManagerError } from '../../../node/commands/genome/manager-inputs.js';
import { findGenomeRows } from '../../../node/commands/genome/plan.js';
import { adoptGenomeRows, createWorkTables } from '../../../node/commands/genome/rows.js';
import { removeWorkFolder } from '../../../node/commands/genome/work-folder.js';
import { JobWaiter } from '../../../node/commands/tool-test/staging.js';
import { createToolParameterDataLookup } from '../../../node/jobs/submit/tool-context.js';
import { planToolRunAsync } from '../../../node/jobs/submit/tool-run.js';
import {
  createNode,
  type EmbeddedNodeServices,
  type HttpAndControlServerFactories,
  systemRuntime,
} from '../../../node/node.js';
import type { DataTables } from '../../../node/toolbox/data-tables/data-tables.js';
import { asLoadedTool } from '../../../node/toolbox/loaded.js';
import type { Tool } from '../../../node/toolbox/tool.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../../node/toolbox/tool-folders.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { formatBytes, formatDuration } from '../../../protocol/runtime/text/amounts.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { initFolder } from '../../../protocol/trust/init-folder.js';
import { NODE_CONFIG_SPEC } from '../node-source.js';
import { whileRunning } from '../tool-test.js';
import type { GenomeSite } from './commands.js';
import { getGenomeFolder } from './machine.js';
import { getWorkNodeOptions, MANAGER_WALLTIME_MINUTES } from './work-node-options.js';

export interface ManagerRun {
  tool: Tool;
  key: string;
  /** The tables in which the manager must create a row for the key. */
  expectedTables: readonly string[];
  /** Returns the parameters' values. `upload` moves a FASTA file into a dataset, and returns its id. */
  getValues(upload: (file: string) => Promise<string>): Promise<JsonObject>;
}

export interface ManagerRunContext {
  site: GenomeSite;
  tables: DataTables;
  workFolder: string;
  say(line: string): void;
  signal: AbortSignal;
}

const PROGRESS_MS = 30_000;
/** Later than the job's own time limit, whose message is clearer. */
const WAIT_MAX_MS = (MANAGER_WALLTIME_MINUTES + 60) * 60_000;
const OUTPUT_LINES_SHOWN = 8;
const NO_SERVERS: HttpAndControlServerFactories = {
  createDoors: async () => ({
    start: async () => ({ url: 'http://localhost', host: 'localhost', port: 80 }),
    stop: async () => {},
    httpServer: createServer(),
  }),
  createControl: () => ({}),
};

/**
 * Runs the manager, and adds its rows to the real node's tables.
 * @throws `genome/manager-failed`, `genome/unknown-manager`
 */
export async function runDataManager(run: ManagerRun, context: ManagerRunContext): Promise<void> {
  const { site, tables, workFolder, say, signal } = context;
  const { tool, key } = run;
  const folder = join(workFolder, 'node');
  const genomeFolder = getGenomeFolder(site, key);
  const names = [...new Set([...run.expectedTables, ...(tool.dataManager?.tables ?? []).map(({ name }) => name)])];
  const startedAt = systemClock.monotonic();
  const stopProgress = systemClock.every(PROGRESS_MS, async () => {
    const written = formatBytes(await measureFolder(join(folder, 'jobs')));
    say(`  ${formatDuration(systemClock.monotonic() - startedAt)} elapsed, ${written} written`);
  });
  try {
    await mkdir(genomeFolder, { recursive: true });
    await initFolder('node', folder, { name: NODE_CONFIG_SPEC.configName, text: '' }, new Date());
    const work = createWorkTables(tables, names, key, join(folder, TOOL_PATHS_IN_DATA_FOLDER.tables));
    const options = { ...(await getWorkNodeOptions(site, tool, genomeFolder)), dataFolder: folder };
    // The real node's rule for versions has been applied to the data manager already.
    const runtime = { ...systemRuntime(options), bundledTools: false, followsUsage: false, acceptsAnyVersion: true };
    await whileRunning(await createNode(options, DataFolder.open(folder, 'node'), runtime, NO_SERVERS), ({ parts }) =>
      runWithTimeout(systemClock, WAIT_MAX_MS, signal, (limit) => runJob(parts, run, limit)),
    );
    const unfilled = run.expectedTables.find((name) => findGenomeRows(work, name, key).length === 0);
    if (unfilled) throw unknownManagerError(tool, `it added no row ${key} to ${unfilled}`);
    adoptGenomeRows(work, tables, names, key);
  } finally {
    stopProgress();
    await removeWorkFolder(folder);
  }
}

async function runJob(parts: EmbeddedNodeServices, run: ManagerRun, signal: AbortSignal): Promise<void> {
  const { accounts, histories, toolbox, jobs, log } = parts;
  const found = toolbox.tools().find(({ file }) => file === run.tool.file);
  if (found === undefined) throw unknownManagerError(run.tool, 'it cannot be loaded from its own folder');
  const tool = asLoadedTool(found);
  const { account } = await accounts.signUp({
    email: 'anonymous@example.org',
    username: 'genomes',
    password: 'nobody can sign in here',
  });
  await accounts.grantAdmin(account);
  const { id: history } = await histories.create(account, { name: run.key });
  const waiter = new JobWaiter(parts, account);
  const finish = async (job: string) => {
    await waiter.when(job, signal).catch(async (error: unknown) => {
      await jobs.cancel(account, job, 'the command was interrupted');
      throw error;
    });
    const { state, message, stderr, stdout } = (await log.view(account)).get('job', job)?.outcome ?? {};
    if (state === 'ok') return;
    const lastLines = (stderr?.trim() || stdout?.trim() || '').split('\n').slice(-OUTPUT_LINES_SHOWN);
    throw genomeErrors('manager-failed', { tool: tool.id, output: [message ?? '', ...lastLines].join(' ').trim() });
  };
  const upload = async (path: string) => {
    const unchanged = { genomeBuild: '?', toPosixLines: false, spaceToTab: false, autoDecompress: false, tags: [] };
    const items = [{ ...unchanged, name: run.key, extension: 'fasta', source: { kind: 'file' as const, path } }];
    const { job, outputs } = await jobs.submitFetch(account, { history, tool: '__DATA_FETCH__', items });
    await finish(job);
    return Object.values(outputs)[0] as string;
  };
  try {
    const inputs = buildManagerInputs(tool, await run.getValues(upload));
    const lookup = createToolParameterDataLookup(await log.view(account), history, parts);
    const plan = await planToolRunAsync(toolbox, tool, inputs, lookup);
    if ('errors' in plan) {
      const reasons = Object.entries(plan.errors).map(([name, reason]) => `${name}: ${reason.replace(/\.$/, '')}`);
      throw unknownManagerError(tool, reasons.join('; '));
    }
    for (const { job } of await jobs.submit(account, plan.submissions, plan.implicit)) await finish(job);
  } finally {
    waiter.close();
  }
}

async function measureFolder(folder: string): Promise<number> {
  const names = await readdir(folder, { recursive: true }).catch(() => []);
  const files = await Promise.all(names.map((name) => lstat(join(folder, name)).catch(() => undefined)));
  return files.reduce((sum, file) => sum + (file?.isFile() ? file.size : 0), 0);
}
