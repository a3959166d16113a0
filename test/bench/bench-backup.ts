/** Measures a further backup after few changes, and an encrypted backup of large files. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { hashFile } from '../../protocol/blobs/recover.js';
import { isAgeProgramUsable } from '../../protocol/ops/backup/age.js';
import { BackupEncryption } from '../../protocol/ops/backup/encryption.js';
import { withTaskPool } from '../../protocol/ops/backup/pool.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { fsyncPath } from '../../protocol/runtime/folders.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import { scratchFolder, spawnProgram } from '../support/processes.js';
import { ensureReleaseBundled } from './bundled-release.js';
import { type AccountGenerator, extendDataFolder, type GeneratedUser, generateDataFolder } from './grow/folder.js';
import { measureDurationMs, requireProcFilesystem, waitForIdleAfterStart, withNode } from './grow/node-process.js';
import { startCpuCounter } from './process-tree.js';
import { type BenchResultRow, BenchResults } from './rows.js';

export const BACKUP_BENCH_PARTS = ['further', 'large'] as const;

export interface BackupBenchOptions {
  runs: number;
  only?: readonly (typeof BACKUP_BENCH_PARTS)[number][];
  datasets: number;
  megabytes: number;
  encrypted?: boolean;
  say(line: string): void;
  signal: AbortSignal;
}

interface Bench extends BackupBenchOptions {
  results: BenchResults;
  /** The data folder. */
  folder: string;
  at(name: string): string;
}

const DATASETS_PER_ACCOUNT = 100;
const LARGE_FILES = 4;
const SAMPLE_MS = 100;

export async function benchBackup(options: BackupBenchOptions): Promise<BenchResultRow[]> {
  const { only = BACKUP_BENCH_PARTS } = options;
  requireProcFilesystem();
  if (only.includes('large') && !(await isAgeProgramUsable()))
    throw new Error('The part "large" needs the program age. Install it, or pass --only further.');
  const results = new BenchResults();
  for (const part of only) {
    const scratch = scratchFolder('galaxy-bench-backup-');
    const at = (name: string) => join(scratch.path, name);
    const measurePart = part === 'further' ? measureFurtherBackup : measureLargeFiles;
    await measurePart({ ...options, results, at, folder: at('data') }).finally(scratch.remove);
  }
  return results.medians();
}

async function measureFurtherBackup(bench: Bench): Promise<void> {
  const { datasets, folder, at, say, signal } = bench;
  const release = ensureReleaseBundled('0.4.0');
  say(`generating ${datasets} datasets`);
  const users = await generateDataFolder(folder, (maker) => maker.crowd(Math.ceil(datasets / DATASETS_PER_ACCOUNT), 0));
  const addToEach = (count: number) =>
    extendDataFolder(folder, (maker) =>
      withTaskPool(signal, async (begin) => {
        for (const user of users) await begin(() => addDatasets(maker, user, count));
      }),
    );
  await addToEach(DATASETS_PER_ACCOUNT);
  say('taking the first backup');
  await withNode({ folder, signal }, async (node) => {
    // A node's first start adds rows for every generated job, which would count as changes in the first run.
    await waitForIdleAfterStart(node);
    await backUp(bench, [at('ours')]);
  });
  // Both versions write the same first backup.
  execFileSync('cp', ['-al', at('ours'), at('0.4.0')]);
  if (bench.encrypted) {
    await switchEncryptionOn(folder);
    await backUp(bench, [at('encrypted')]);
  }
  for (let run = 1; run <= bench.runs; run++) {
    say(`further backup: run ${run}`);
    await addToEach(DATASETS_PER_ACCOUNT / 100);
    await withNode({ folder, signal }, async (node) => {
      await waitForIdleAfterStart(node);
      const ours = () => backUp(bench, [at('ours'), '--unencrypted', '--keep', '1']);
      await measure(bench, 'further', ours);
      await measure(bench, 'further, unchanged', ours);
      if (bench.encrypted)
        await measure(bench, 'further, encrypted', () => backUp(bench, [at('encrypted'), '--keep', '1']));
      // The node sends all rows as a node of 0.4.0 does. That one would rebuild its records, and so change them all.
      await measure(bench, 'further, 0.4.0', () => backUp(bench, [at('0.4.0'), '--keep', '1'], release));
    });
  }
  for (const name of ['further', ...(bench.encrypted ? ['further, encrypted'] : [])])
    addRatios(bench, name, 'further, 0.4.0');
}

/** Adds datasets, each with its own job and its own small file. */
async function addDatasets(maker: AccountGenerator, user: GeneratedUser, count: number): Promise<void> {
  const put = () => maker.core.blobs.put(Readable.from([randomBytes(100)]));
  const files = await Promise.all(Array.from({ length: count }, put));
  const drafts = files.flatMap((file) => maker.createFinishedJob(user, ['out_file1'], { contents: [file] }));
  await maker.core.log.append(user.account, () => drafts);
}

async function measureLargeFiles(bench: Bench): Promise<void> {
  const { megabytes, folder, at, say, signal } = bench;
  say(`generating ${megabytes} MiB`);
  async function* content() {
    for (let done = 0; done < megabytes / LARGE_FILES && !signal.aborted; done++) yield randomBytes(2 ** 20);
  }
  const files = await generateDataFolder(folder, ({ core: { blobs } }) =>
    Promise.all(Array.from({ length: LARGE_FILES }, async () => blobs.path((await blobs.put(content())).blob))),
  );
  const recipient = await switchEncryptionOn(folder);
  for (let run = 1; run <= bench.runs; run++) {
    say(`large files: run ${run}`);
    mkdirSync(at('copy'));
    await measure(bench, 'large, hash and age', async () => {
      for (const [index, file] of files.entries()) {
        await hashFile(file, signal);
        execFileSync('age', ['-r', recipient, '-o', at(`copy/${index}`), file]);
        await fsyncPath(at(`copy/${index}`));
      }
      return undefined;
    });
    rmSync(at('copy'), { recursive: true });
    await measure(bench, 'large', () => backUp(bench, [at('target')]));
    rmSync(at('target'), { recursive: true });
  }
  addRatios(bench, 'large', 'large, hash and age');
}

async function switchEncryptionOn(folder: string): Promise<string> {
  const identity = await generateX25519Identity();
  const recipient = await identityToRecipient(identity);
  await new BackupEncryption({ random: systemRandom }, folder).enableWithIdentity({ identity, recipient });
  return recipient;
}

/** Runs the backup command, and returns its peak memory in MB. */
async function backUp({ folder, signal }: Bench, args: string[], packageFolder?: string): Promise<number> {
  const program = spawnProgram('galaxy-node', ['backup', ...args, '--data', folder], { packageFolder });
  let peakKb = 0;
  const cancel = systemClock.every(SAMPLE_MS, () => {
    if (signal.aborted) program.child.kill();
    if (program.child.exitCode !== null || program.child.signalCode !== null) return;
    peakKb = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${program.child.pid}/status`, 'utf8'))?.[1] ?? peakKb);
  });
  const { code } = await program.exited.finally(cancel);
  if (code !== 0) throw new Error(`the backup failed:\n${program.errors.join('\n')}`);
  return peakKb / 1024;
}

/** The CPU time is that of this process and all its descendants, the node included. */
async function measure({ results }: Bench, name: string, work: () => Promise<number | undefined>): Promise<void> {
  const getCpuMs = startCpuCounter([process.pid]);
  const ms = await measureDurationMs(async () => {
    const peak = await work();
    if (peak !== undefined) results.add({ case: name, metric: 'peak', unit: 'MB', value: peak });
  });
  results.add({ case: name, metric: 'cpu', unit: 's', value: getCpuMs() / 1000 });
  results.add({ case: name, metric: 'time', unit: 's', value: ms / 1000 });
}

function addRatios({ results }: Bench, name: string, other: string): void {
  for (const metric of ['cpu', 'time']) {
    const value = results.median(name, metric) / results.median(other, metric);
    results.add({ case: name, metric: `${metric}_ratio`, unit: '×', value });
  }
}
