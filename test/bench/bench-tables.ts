/** Runs the table tools on a node of this build and on one of release 0.6.0, and compares their time and memory. */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock } from '../../protocol/runtime/clock.js';
import { killAllPrograms, scratchFolder, spawnProgram } from '../support/processes.js';
import { buildNodeStartArguments, signUpTestUser } from '../support/stand-alone.js';
import { ensureReleaseBundled } from './bundled-release.js';
import { requireProcFilesystem } from './grow/node-process.js';
import { startCpuCounter } from './process-tree.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import { asDatasetInput, BenchAccount } from './server/account.js';
import { GalaxyClient } from './server/client.js';
import { generateTable, TABLE_CASES, type TableCase } from './tables/cases.js';
import { JobProcessSampler } from './tables/job-sampler.js';
import { measureTableStarts } from './tables/start.js';
import { findExecutableInPath } from './transfer/programs.js';

const RELEASE = '0.6.0';

export interface TablesBenchOptions {
  runs: number;
  lines: number;
  padding: number;
  only: string[];
  timeoutMs: number;
  signal: AbortSignal;
  say(line: string): void;
}

export async function benchTables(options: TablesBenchOptions): Promise<BenchResultRow[]> {
  const { runs, lines, padding, only, signal, say } = options;
  requireProcFilesystem();
  const cases = Object.entries(TABLE_CASES).filter(([name]) => only.includes(name));
  if (cases.some(([, { tool }]) => tool === 'Grouping1') && !findExecutableInPath('datamash')) {
    throw new Error(`The expected result of Group needs datamash. Install it, or choose other cases with --only.`);
  }
  const scratch = scratchFolder('galaxy-bench-tables-');
  try {
    say('starting the tools on two lines');
    const starts = await measureTableStarts(scratch.path, options);
    say(`starting this build and release ${RELEASE}`);
    const release = await startNode(join(scratch.path, 'release'), options, ensureReleaseBundled(RELEASE));
    const ours = await startNode(join(scratch.path, 'ours'), options);
    for (const table of new Set(cases.flatMap(([, { tables }]) => Object.values(tables)))) {
      say(`uploading the table "${table}"`);
      const file = join(scratch.path, table);
      await writeFile(file, generateTable(table, lines, padding), { signal });
      await Promise.all([ours, release].map((node) => node.upload(table, file)));
    }
    const results = new BenchResults();
    for (const [name, one] of cases) {
      const expected = await summariseCommand(one.expected, scratch.path, signal);
      const note = (metric: string, unit: string, value: number) => results.add({ case: name, metric, value, unit });
      for (let run = 1; run <= runs; run++) {
        say(`run ${run} of ${runs}: ${name}`);
        const [now, then] = [await ours.run(one), await release.run(one)];
        if (now.sha256 !== expected.sha256) throw new Error(`The result of ${name} differs from: ${one.expected}`);
        if (then.bytes !== expected.bytes) throw new Error(`The result of ${name} has the wrong size in ${RELEASE}.`);
        say(`  ${describeRun(now)}; release: ${describeRun(then)}`);
        note('time', 's', now.jobMs / 1000);
        note('release_time', 's', then.jobMs / 1000);
        note('time_ratio', 'ratio', now.jobMs / then.jobMs);
        note('tool_ratio', 'ratio', now.toolMs / then.toolMs);
        note('cpu', 's', now.cpuMs / 1000);
        note('release_cpu', 's', then.cpuMs / 1000);
        note('cpu_ratio', 'ratio', now.cpuMs / then.cpuMs);
        note('rss', 'MB', now.peakMb);
        note('release_rss', 'MB', then.peakMb);
      }
    }
    return [...results.medians(), ...starts];
  } catch (error) {
    throw signal.aborted ? signal.reason : error;
  } finally {
    await killAllPrograms();
    scratch.remove();
  }
}

function describeRun({
  jobMs,
  toolMs,
  cpuMs,
  peakMb,
}: Record<'jobMs' | 'toolMs' | 'cpuMs' | 'peakMb', number>): string {
  return `${(jobMs / 1000).toFixed(1)} s (tool ${(toolMs / 1000).toFixed(1)} s, CPU ${(cpuMs / 1000).toFixed(1)} s), ${Math.round(peakMb)} MB`;
}

async function startNode(folder: string, { timeoutMs, signal }: TablesBenchOptions, packageFolder?: string) {
  const sampler = new JobProcessSampler(folder);
  const { url, pid } = await spawnProgram('galaxy-node', buildNodeStartArguments({ folder, listen: '127.0.1.95' }), {
    packageFolder,
  }).ready;
  const { visitor, history } = await signUpTestUser(url, 'ada');
  const key = await visitor.api<string>(`/api/users/${(await visitor.whoAmI()).id}/api_key`, {
    method: 'POST',
    headers: { origin: url },
  });
  const account = new BenchAccount(new GalaxyClient({ url, key, timeoutMs, signal }), 'Tables');
  const uploaded = new Map<string, object>();
  return {
    async upload(table: string, file: string) {
      uploaded.set(table, asDatasetInput(await account.upload(history, file, 'tabular')));
    },
    async run({ tool, tables, inputs }: TableCase) {
      const datasets = Object.fromEntries(Object.entries(tables).map(([name, table]) => [name, uploaded.get(table)]));
      const target = await account.createHistory();
      try {
        const readCpuMs = startCpuCounter([pid]);
        const start = systemClock.monotonic();
        const { result, ...usage } = await sampler.during(() =>
          account.runTool(target, tool, { ...datasets, ...inputs }),
        );
        const jobMs = systemClock.monotonic() - start;
        return {
          jobMs,
          cpuMs: readCpuMs(),
          ...usage,
          ...(await account.client.download(result, 'tabular', summarise)),
        };
      } catch (error) {
        // A job outlives its node unless it is cancelled.
        await account.cleanUp();
        throw error;
      }
    },
  };
}

async function summariseCommand(command: string, cwd: string, signal: AbortSignal) {
  const env = { PATH: process.env.PATH, LC_ALL: 'C', TMPDIR: cwd, T: '\t' };
  const child = spawn('sh', ['-c', command], { cwd, env, signal, stdio: ['ignore', 'pipe', 'inherit'] });
  const [summary, [code]] = await Promise.all([summarise(child.stdout), once(child, 'close')]);
  if (code !== 0) throw new Error(`The command for the expected result failed: ${command}`);
  return summary;
}

async function summarise(content: AsyncIterable<Buffer>): Promise<{ sha256: string; bytes: number }> {
  const hash = createHash('sha256');
  let bytes = 0;
  for await (const part of content) {
    hash.update(part);
    bytes += part.length;
  }
  return { sha256: hash.digest('hex'), bytes };
}
