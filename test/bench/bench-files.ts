import { linkSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BLOB_INDEX_LIMITS } from '../../protocol/blobs/blob-index.js';
import { BLOB_INDEX_DB_NAMESPACE } from '../../protocol/blobs/record-table.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { openStore } from '../../protocol/runtime/store/store.js';
import type { SpawnedProgram } from '../support/processes.js';
import { getProcessTreeCpuMs } from './process-tree.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import { BENCH_STEP_TIMEOUT_MS, MiB, SmallNetwork } from './small-network.js';
import { pollUntilTrue } from './transfer/programs.js';

export interface FilesBenchOptions {
  runs: number;
  files?: number[];
  heap: number;
  recordsOnly?: boolean;
  seconds?: number;
  say(line: string): void;
  signal: AbortSignal;
}

const PROGRAMS = ['coordinator', 'node'] as const;
const LETTERS = '234567abcdefghijklmnopqrstuvwxyz';
/** Also the number of hard links to one file, of which ext4 allows 65,000. */
const BATCH_SIZE = 10_000;
const SAMPLE_MS = 100;
const COMPARISON_MS_MAX = 6 * 3_600_000;

export async function benchFiles(options: FilesBenchOptions): Promise<BenchResultRow[]> {
  const { files = [300_000, 3_000_000], heap, runs, say, signal } = options;
  if (process.platform !== 'linux') throw new Error('This benchmark reads /proc. Run it on Linux.');
  const { smallStoreRecords } = BLOB_INDEX_LIMITS;
  if (Math.min(...files) <= smallStoreRecords) throw new Error(`Each count must be above ${smallStoreRecords}.`);
  const results = new BenchResults();
  const launcher = ['env', `NODE_OPTIONS=--max-old-space-size=${heap}`];
  for (const count of files) {
    await SmallNetwork.run(
      { signal, launcher, homeArguments: ['--set', 'replication.copies=1'] },
      async (small, home) => {
        const dataset = await small.upload(1);
        await small.untilSafe(home);
        await stopPrograms(small);
        const blobs = join(home.folder, 'blobs');
        const paths = readdirSync(blobs, { recursive: true, encoding: 'utf8' }).map((name) => join(blobs, name));
        const file = paths.find((path) => statSync(path).size === MiB) as string;
        say(`adding ${count} files to each program`);
        const folders = [home.folder, small.network.folderOf('coordinator')];
        await Promise.all(folders.map((one) => fill(one, count, options)));
        for (let run = 1; run <= runs; run++) {
          say(`${count} files: run ${run}`);
          rmSync(file, { force: true });
          for (const row of await measureRun(small, dataset, options))
            results.add({ ...row, case: `${row.case} ${count}` });
          const begun = performance.now();
          await stopPrograms(small);
          results.add({ case: `both ${count}`, metric: 'stop', unit: 'ms', value: performance.now() - begun });
        }
        // The network's own removal works on all files at once, which takes gigabytes for millions of them.
        for (const folder of folders) rmSync(join(folder, 'blobs'), { recursive: true });
      },
    );
  }
  const rows = results.medians();
  for (const program of files.length > 1 ? PROGRAMS : []) {
    for (const { metric, unit } of rows.filter((row) => row.case === `${program} ${files[0]}`)) {
      const ratio =
        results.median(`${program} ${files.at(-1)}`, metric) / results.median(`${program} ${files[0]}`, metric);
      results.add({ case: `${program}, last / first`, metric, unit, value: ratio });
    }
  }
  return results.medians();
}

async function stopPrograms({ network }: SmallNetwork): Promise<void> {
  await network.node('Home').program.stop();
  await network.coordinator?.stop();
}

async function measureRun(small: SmallNetwork, dataset: { id: string; sha256: string }, options: FilesBenchOptions) {
  const { network, user } = small;
  let begun = performance.now();
  await network.startCoordinator();
  const download = { isOver: false };
  const coordinator = watch('coordinator', network.coordinator as SpawnedProgram, begun, download, options);
  coordinator.catch(() => {});
  begun = performance.now();
  const { program } = await network.startNode('Home', network.node('Home').place);
  const node = watch('node', program, begun, download, options);
  const isServed = async () => {
    const received = await user.download(dataset.id).catch(() => undefined);
    return received?.sha256 === dataset.sha256;
  };
  const served = pollUntilTrue('the download', isServed, BENCH_STEP_TIMEOUT_MS, 1000).finally(() => {
    download.isOver = true;
  });
  const [coordinatorRows, nodeRows] = await Promise.all([coordinator, node, served]);
  return [...coordinatorRows, ...nodeRows];
}

/** Follows a program that has just become ready, until it has served the download and compared its files. */
async function watch(
  name: (typeof PROGRAMS)[number],
  { child, errors }: SpawnedProgram,
  begun: number,
  download: { isOver: boolean },
  { seconds, signal }: FilesBenchOptions,
): Promise<BenchResultRow[]> {
  const rows: BenchResultRow[] = [];
  const add = (metric: string, unit: string, value: number) => rows.push({ case: name, metric, unit, value });
  const elapsedMs = () => performance.now() - begun;
  const readMb = (field: string) => {
    if (child.exitCode !== null || child.signalCode !== null)
      throw new Error(`the ${name} exited:\n${errors.slice(-20).join('\n')}`);
    return (
      Number(new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))?.[1]) / 1024
    );
  };
  add('start', 'ms', elapsedMs());
  add('start CPU', 'ms', getProcessTreeCpuMs([child.pid as number]) ?? 0);
  add('peak at start', 'MB', readMb('VmHWM'));
  let comparedMs: number | undefined;
  let ownMb = 0;
  while (!download.isOver || (seconds === undefined ? comparedMs === undefined : elapsedMs() < seconds * 1000)) {
    if (elapsedMs() > COMPARISON_MS_MAX) throw new Error(`the ${name} has not finished comparing its files`);
    if (errors.some((line) => line.includes('compared all files'))) comparedMs ??= elapsedMs();
    ownMb = Math.max(ownMb, readMb('RssAnon'));
    await sleep(systemClock, SAMPLE_MS, signal);
  }
  // LevelDB maps its tables. Their pages count as resident once they are read, but the system can drop them.
  add('own peak', 'MB', ownMb);
  add('peak with mapped files', 'MB', readMb('VmHWM'));
  if (comparedMs !== undefined) add('compared', 's', comparedMs / 1000);
  return rows;
}

/** Adds records to a stopped program, with a hard link in place of each file. */
async function fill(dataFolder: string, count: number, { recordsOnly, signal }: FilesBenchOptions): Promise<void> {
  const store = await openStore(join(dataFolder, 'store'));
  try {
    // The scrub would quarantine the stand-ins, so its round begins tomorrow.
    const round = { begunAt: Date.now() + 24 * 3_600_000, done: 0, checkedAt: null };
    await store.commit([{ ns: 'scrub', key: 'round', value: JSON.stringify(round) }]);
    const value = JSON.stringify({ size: 1, addedAt: Date.now(), state: 'here' });
    const original = join(dataFolder, 'stand-in');
    for (let first = 0; first < count; first += BATCH_SIZE) {
      signal.throwIfAborted();
      const ids = Array.from({ length: Math.min(BATCH_SIZE, count - first) }, (_, at) =>
        createId((first + at) / count),
      );
      writeFileSync(original, 'x');
      if (!recordsOnly) for (const id of ids) linkSync(original, `${dataFolder}/blobs/${id.slice(-2)}/${id}`);
      rmSync(original);
      await store.commit(ids.map((key) => ({ ns: BLOB_INDEX_DB_NAMESPACE, key, value })));
    }
  } finally {
    await store.close();
  }
}

/** Returns a random id at about that fraction of the sorted ids, since LevelDB takes sorted rows much faster. */
function createId(fraction: number): string {
  const position = Math.floor(fraction * 2 ** 28);
  const letters = Buffer.allocUnsafe(50);
  for (let at = 0; at < letters.length; at++)
    letters[at] = LETTERS.charCodeAt(at < 5 ? (position >> (20 - 5 * at)) & 31 : Math.random() * 32);
  return `bafkr4i${'abcdefgh'[position >> 25]}${letters.toString('latin1')}${'aeimquy4'.charAt(Math.random() * 8)}`;
}
