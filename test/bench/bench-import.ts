/**
 * Measures `galaxy-node import galaxy` on a stopped node: files against copying and hashing them, ten times as many
 * datasets, and later runs against the first. The old servers are generated in a real database.
 */
import { createHash, randomBytes } from 'node:crypto';
import { createReadStream, createWriteStream, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import type { ImportSummary } from '../../node/import/summary.js';
import { fsyncPath } from '../../protocol/runtime/folders.js';
import {
  createGalaxyServerFixture,
  type DatabaseSystem,
  type GalaxyServerFixture,
} from '../support/galaxy-server/fixture.js';
import { GALAXY_TABLES } from '../support/galaxy-server/tables.js';
import { runProgramToExit, scratchFolder } from '../support/processes.js';
import { type BenchResultRow, BenchResults } from './rows.js';

export interface ImportBenchOptions {
  /** The datasets of the smaller server. */
  datasets: number;
  megabytes: number;
  database: DatabaseSystem;
  runs: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

const FILE_MEGABYTES = 32;
const DATASETS_PER_HISTORY = 100;
const HISTORIES_PER_USER = 10;
/** Both servers fill a cache this small, so that it does not hide whether the import's own memory grows. */
const ACCOUNT_CACHE_BYTES = 32 * 2 ** 20;
const HDA = 'history_dataset_association';
/** Makes the command print its peak memory as its last line. */
const REPORT_MEMORY = `data:text/javascript,process.on('exit',()=>console.error(process.resourceUsage().maxRSS))`;

export async function benchImport(options: ImportBenchOptions): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  const add = (name: string, metric: string, value: number, unit: string) =>
    figures.add({ case: name, metric, value, unit });
  const addTime = (name: string, ms: number, baseMs?: number) => {
    add(name, 'time', ms / 1000, 's');
    if (baseMs !== undefined) add(name, 'ratio', ms / baseMs, '×');
  };
  for (let run = 1; run <= options.runs; run++) {
    await withServer(options, async (galaxy, importOnce, folder) => {
      options.say(`run ${run}: ${options.megabytes} MB of files`);
      const paths = await addFiles(galaxy, options.megabytes);
      const baseMs = await time(() => copyAndHash(paths, join(folder, 'copies')));
      addTime('copying and hashing', baseMs);
      addTime('importing the files', (await importOnce()).runMs, baseMs);
    });
    let small: Awaited<ReturnType<ImportOnce>> | undefined;
    for (const datasets of [options.datasets, 10 * options.datasets]) {
      await withServer(options, async (galaxy, importOnce) => {
        options.say(`run ${run}: ${datasets} datasets`);
        await galaxy.batch(() => addDatasetsWithJobs(galaxy, datasets));
        const first = await importOnce();
        const name = `${datasets} datasets`;
        addTime(name, first.elapsedMs, small?.elapsedMs);
        add(name, 'per_dataset', first.elapsedMs / datasets, 'ms');
        add(name, 'memory', first.megabytes, 'MB');
        if (small) add(name, 'memory_ratio', first.megabytes / small.megabytes, '×');
        small ??= first;
        if (datasets === options.datasets) return;
        addTime('reading the tables', await time(() => readTables(galaxy)), first.elapsedMs);
        await changeOnePercentOfUsers(galaxy, 1);
        addTime('a further run, 1 % of the users changed', (await importOnce()).elapsedMs, first.elapsedMs);
        await galaxy.execute(`UPDATE ${HDA} SET name = 'Renamed' WHERE history_id % 100 = 1`);
        addTime('1 % of the histories changed', (await importOnce()).elapsedMs, first.elapsedMs);
        await galaxy.execute(`UPDATE ${HDA} SET name = 'Renamed again' WHERE hid = 1`);
        addTime('1 % of each history changed', (await importOnce()).elapsedMs, first.elapsedMs);
        await changeOnePercentOfUsers(galaxy, 2);
        addTime('the last run, 1 % of the users changed', (await importOnce('--finish')).elapsedMs, first.elapsedMs);
      });
    }
  }
  return figures.medians();
}

/** `elapsedMs` is for the whole command. `runMs` leaves out its start, and making the accounts writable. */
type ImportOnce = (...flags: string[]) => Promise<{ elapsedMs: number; runMs: number; megabytes: number }>;

async function withServer(
  { database, signal }: ImportBenchOptions,
  work: (galaxy: GalaxyServerFixture, importOnce: ImportOnce, folder: string) => Promise<void>,
): Promise<void> {
  const scratch = scratchFolder('galaxy-bench-import-');
  const galaxy = await createGalaxyServerFixture({ system: database });
  const data = ['--data', join(scratch.path, 'node')];
  const importOnce: ImportOnce = async (...flags) => {
    signal.throwIfAborted();
    const command = ['import', 'galaxy', galaxy.file, '--yes', '--json', ...flags, ...data];
    const start = performance.now();
    const { code, stdout, stderr } = await runProgramToExit('galaxy-node', command, {
      nodeFlags: ['--import', REPORT_MEMORY],
      environment: { GALAXY_NODE_STORAGE_MEMORY_BYTES: String(ACCOUNT_CACHE_BYTES) },
    });
    if (code !== 0) throw new Error(`the import did not match: ${stdout}\n${stderr}`);
    return {
      elapsedMs: performance.now() - start,
      runMs: (JSON.parse(stdout) as ImportSummary).elapsedMs,
      megabytes: Number(stderr.split('\n').at(-1)) / 1024,
    };
  };
  try {
    await runProgramToExit('galaxy-node', ['init', ...data]);
    await work(galaxy, importOnce, scratch.path);
  } finally {
    await galaxy.close();
    scratch.remove();
  }
}

/** Returns the paths of the files, which are synced, so that writing them does not slow down what is measured. */
async function addFiles(galaxy: GalaxyServerFixture, megabytes: number): Promise<string[]> {
  const history = await galaxy.addHistory((await galaxy.addUser('user')).id);
  const content = randomBytes(Math.min(megabytes, FILE_MEGABYTES) * 1e6);
  const paths: string[] = [];
  while (paths.length * FILE_MEGABYTES < megabytes) {
    content.writeUInt32BE(paths.length);
    const path = galaxy.getDatasetPath((await galaxy.addDataset(history, { content })).dataset);
    await fsyncPath(path);
    paths.push(path);
  }
  return paths;
}

async function copyAndHash(paths: readonly string[], folder: string): Promise<void> {
  mkdirSync(folder);
  for (const [index, path] of paths.entries()) {
    const [hash, copy] = [createHash('sha256'), join(folder, String(index))];
    const source = createReadStream(path, { highWaterMark: 2 ** 20 }).on('data', (chunk) => hash.update(chunk));
    await pipeline(source, createWriteStream(copy));
    await fsyncPath(copy);
    hash.digest();
  }
}

/** Each dataset has a small file of its own, and a job that made it from the dataset before it. */
async function addDatasetsWithJobs(galaxy: GalaxyServerFixture, count: number): Promise<void> {
  let [user, history, input] = [0, 0, 0];
  for (let index = 0; index < count; index++) {
    if (index % (DATASETS_PER_HISTORY * HISTORIES_PER_USER) === 0) user = (await galaxy.addUser(`user${index}`)).id;
    const isFirst = index % DATASETS_PER_HISTORY === 0;
    if (isFirst) history = await galaxy.addHistory(user, { hid_counter: DATASETS_PER_HISTORY + 1 });
    const job = await galaxy.insert('job', {
      history_id: history,
      user_id: user,
      command_line: `cat ${input}`,
      exit_code: 0,
    });
    const { id } = await galaxy.addDataset(history, {
      ...{ content: `line ${index}\n`, owner: user, dataset: { job_id: job } },
      ...{ peek: `line ${index}`, blurb: '1 line', metadata: { dbkey: ['?'], data_lines: 1 } },
    });
    await galaxy.insert('job_to_output_dataset', { job_id: job, name: 'out_file1', dataset_id: id });
    await galaxy.insert('job_metric_numeric', {
      job_id: job,
      plugin: 'core',
      metric_name: 'runtime_seconds',
      metric_value: 1,
    });
    await galaxy.insert('job_parameter', { job_id: job, name: 'queries', value: '[]' });
    if (!isFirst) {
      await galaxy.insert('job_parameter', {
        job_id: job,
        name: 'input1',
        value: { values: [{ src: 'hda', id: input }] },
      });
      await galaxy.insert('job_to_input_dataset', { job_id: job, name: 'input1', dataset_id: input });
    }
    input = id;
  }
}

/** Every hundredth user renames a dataset in each history, restricts another, and uploads one into a new history. */
async function changeOnePercentOfUsers(galaxy: GalaxyServerFixture, round: number): Promise<void> {
  const users = await (await galaxy.open()).select('user_role_association', {});
  for (const { user_id: user, role_id: role } of users.filter((_, index) => index % 100 === 0)) {
    const isOwn = `history_id IN (SELECT id FROM history WHERE user_id = ${user})`;
    await galaxy.execute(`UPDATE ${HDA} SET name = 'Round ${round}' WHERE hid = 2 AND ${isOwn}`);
    const dataset = (Number(user) - 1) * DATASETS_PER_HISTORY * HISTORIES_PER_USER + round;
    await galaxy.insert('dataset_permissions', { dataset_id: dataset, action: 'access', role_id: role });
    await galaxy.addDataset(await galaxy.addHistory(Number(user)), {
      content: `${user} ${round}\n`,
      owner: Number(user),
    });
  }
}

async function readTables(galaxy: GalaxyServerFixture): Promise<void> {
  const database = await galaxy.open();
  for (const table of Object.keys(GALAXY_TABLES)) for await (const _page of database.scan(table, {}, 1000));
}

async function time(work: () => Promise<void>): Promise<number> {
  const start = performance.now();
  await work();
  return performance.now() - start;
}
