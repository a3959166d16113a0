/**
 * Measures the transfer of 1 GiB of random bytes, as much FASTQ, and 5000 files of 2 KiB between two processes over
 * loopback, including encryption (where the program has it), verification and fsync. Our implementation and the others
 * run interleaved, so that background load affects all equally. Received files are compared with the originals after
 * the timing.
 * The case `holders`, a fetch from several nodes, exists only for our implementation.
 */
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type BenchResultRow, BenchResults } from './rows.js';
import type { TransferProgram } from './transfer/contender.js';
import {
  createLargeFileSet,
  createSmallFileSet,
  createTextFileSet,
  hashFolderContents,
  type TransferFileSet,
} from './transfer/file-sets.js';
import { MultiHolderFetchBench } from './transfer/holders.js';
import { GalaxyBlobTransfer } from './transfer/ours.js';
import { RsyncTransfer } from './transfer/rsync.js';
import { SyncthingTransfer } from './transfer/syncthing.js';

export interface TransferBenchOptions {
  runs: number;
  /** Cases to run. Defaults to all. */
  only?: readonly string[];
  /** The package folder of a release that runs as the case `earlier`. */
  against?: string | undefined;
  largeMib: number;
  smallFiles: number;
  /** Parent of the scratch folder, which selects the disk. Defaults to the system's temporary folder. */
  folder?: string;
  say: (line: string) => void;
  signal: AbortSignal;
}

const EARLIER = 'earlier';

export async function benchTransfer(
  options: TransferBenchOptions,
): Promise<{ rows: BenchResultRow[]; notes: string[] }> {
  const { runs, only, against, largeMib, smallFiles, say, signal } = options;
  const notes: string[] = [];
  const scratch = await mkdtemp(join(options.folder ?? tmpdir(), 'galaxy-bench-transfer-'));
  try {
    const contenders = await selectAvailable(
      [new GalaxyBlobTransfer(), new RsyncTransfer(), new SyncthingTransfer()],
      only,
      notes,
    );
    if (against !== undefined) contenders.unshift(new GalaxyBlobTransfer(EARLIER, against));
    const materials = [
      await createLargeFileSet(join(scratch, 'large'), largeMib),
      await createTextFileSet(join(scratch, 'text'), largeMib, 'fastq'),
      await createSmallFileSet(join(scratch, 'small'), smallFiles),
    ];
    for (const contender of contenders) {
      for (const material of materials) {
        const folder = join(scratch, `${contender.name}-${material.name}`);
        await mkdir(folder);
        await contender.prepare?.(material, folder);
      }
    }
    const hasHolders = only?.includes(MultiHolderFetchBench.NAME) ?? true;
    const holders = hasHolders
      ? await MultiHolderFetchBench.prepare(join(scratch, MultiHolderFetchBench.NAME), largeMib)
      : undefined;
    const figures = new BenchResults();
    for (let round = 1; round <= runs; round++) {
      let earlier: BenchResultRow[] = [];
      for (const contender of contenders.filter(({ name }) => !notes.some((note) => note.startsWith(`${name}:`)))) {
        signal.throwIfAborted();
        try {
          const rows = await runOnce(contender, materials, join(scratch, `run-${round}-${contender.name}`));
          for (const row of rows) figures.add(row);
          if (contender.name === EARLIER) earlier = rows;
          if (contender.name === 'ours') for (const row of divideRows(rows, earlier)) figures.add(row);
          say(`run ${round} of ${runs}, ${contender.name}: ${rows.map(formatRow).join(', ')}`);
        } catch (error) {
          signal.throwIfAborted();
          if (contender.name === 'ours') throw error;
          notes.push(`${contender.name}: not measured, ${error instanceof Error ? error.message : String(error)}`);
        }
      }
    }
    for (let round = 1; holders !== undefined && round <= runs; round++) {
      signal.throwIfAborted();
      const rows = await holders.run();
      for (const row of rows) figures.add(row);
      say(`run ${round} of ${runs}, ${MultiHolderFetchBench.NAME}: ${rows.map(formatRow).join(', ')}`);
    }
    signal.throwIfAborted();
    return { rows: figures.medians(), notes };
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

async function selectAvailable(
  all: readonly TransferProgram[],
  only: readonly string[] | undefined,
  notes: string[],
): Promise<TransferProgram[]> {
  const unknown = only?.find(
    (name) => name !== MultiHolderFetchBench.NAME && !all.some((contender) => contender.name === name),
  );
  if (unknown !== undefined) throw new Error(`unknown case ${unknown}`);
  const found: TransferProgram[] = [];
  for (const contender of all) {
    if (only !== undefined && !only.includes(contender.name)) continue;
    const reason = await contender.unavailable();
    if (reason === undefined) found.push(contender);
    else notes.push(`${contender.name}: not measured, ${reason}`);
  }
  return found;
}

async function runOnce(
  contender: TransferProgram,
  materials: readonly TransferFileSet[],
  folder: string,
): Promise<BenchResultRow[]> {
  const rows: BenchResultRow[] = [];
  let peakBytes = 0;
  for (const material of materials) {
    const received = join(folder, material.name);
    await mkdir(received, { recursive: true });
    try {
      const measured = await contender.run(material, received);
      if ((await hashFolderContents(measured.received)) !== material.digest) {
        throw new Error(`the received ${material.name} files differ from those sent`);
      }
      const seconds = measured.ms / 1000;
      peakBytes = Math.max(peakBytes, measured.peakBytes);
      rows.push(
        material.name !== 'small'
          ? { case: contender.name, metric: material.name, value: material.bytes / 1e6 / seconds, unit: 'MB/s' }
          : { case: contender.name, metric: 'small', value: material.files / seconds, unit: 'files/s' },
      );
      if (material.name === 'large') {
        const value = measured.cpuSeconds / (material.bytes / 1e9);
        rows.push({ case: contender.name, metric: 'cpu', value, unit: 's/GB' });
      }
    } finally {
      // Thousands of small files removed now would slow down the next run: ext4 searches past what was just deleted.
      if (material.name !== 'small') await rm(received, { recursive: true, force: true });
    }
  }
  return [...rows, { case: contender.name, metric: 'rss', value: peakBytes / 1e6, unit: 'MB' }];
}

function divideRows(ours: readonly BenchResultRow[], earlier: readonly BenchResultRow[]): BenchResultRow[] {
  return earlier.map((row, index) => ({
    ...row,
    case: `ours / ${EARLIER}`,
    value: (ours[index]?.value ?? 0) / row.value,
  }));
}

function formatRow({ metric, value, unit }: BenchResultRow): string {
  return `${metric} ${value.toFixed(value < 10 ? 2 : 0)} ${unit}`;
}
