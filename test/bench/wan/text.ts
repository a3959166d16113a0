/**
 * Replicates plain FASTQ and VCF over a slow and distant link, against `rsync -z` and an earlier release. Each run starts
 * new processes, which know nothing about the link.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '../../../protocol/runtime/clock.js';
import type { BenchResults } from '../rows.js';
import { BENCH_STEP_TIMEOUT_MS } from '../small-network.js';
import { createTextFileSet, type TransferFileSet } from '../transfer/file-sets.js';
import { WanTestbed, type WanTestbedOptions } from './sites.js';

export interface TextBenchOptions extends WanTestbedOptions {
  runs: number;
  largeMib: number;
  textMegabits: number;
  /** The package folder of the earlier release. */
  against?: string | undefined;
}

const TEXT_KINDS = [
  { kind: 'fastq', ext: 'fastqsanger' },
  { kind: 'vcf', ext: 'vcf' },
] as const;

type TextFile = TransferFileSet & (typeof TEXT_KINDS)[number];

export async function benchTextReplication(options: TextBenchOptions, figures: BenchResults): Promise<void> {
  const { against, largeMib, textMegabits: megabits } = options;
  const scratch = await mkdtemp(join(tmpdir(), 'galaxy-bench-text-'));
  try {
    const files: TextFile[] = [];
    for (const text of TEXT_KINDS)
      files.push({ ...text, ...(await createTextFileSet(join(scratch, text.kind), largeMib, text.kind)) });
    for (let run = 0; run < options.runs; run++) {
      const ourRates = new Map<TextFile, number>();
      const measure = async (sites: WanTestbed, file: TextFile, name: string, send: () => Promise<unknown>) => {
        const add = (metric: string, value: number, unit: string) =>
          figures.add({ case: `text, ${file.kind}`, metric, value, unit });
        const [sentBefore, since] = [sites.sentByFar(), systemClock.monotonic()];
        await send();
        const rate = file.bytes / 1000 / (systemClock.monotonic() - since);
        add(name, rate, 'MB/s');
        add(`${name}, on the wire`, (100 * (sites.sentByFar() - sentBefore)) / file.bytes, '%');
        if (name === 'ours') ourRates.set(file, rate);
        else add(`ours / ${name}`, (ourRates.get(file) ?? 0) / rate, 'ratio');
      };
      await WanTestbed.run({ ...options, megabits }, async (sites) => {
        const rsync = await sites.startRsync();
        for (const file of files) {
          await measure(sites, file, 'ours', await prepareReplication(sites, file));
          await measure(sites, file, 'rsync -z', () => rsync(file.folder, '-z'));
        }
      });
      if (against === undefined) continue;
      await WanTestbed.run({ ...options, megabits, nearPackage: against, farPackage: against }, async (sites) => {
        for (const file of files) await measure(sites, file, 'earlier', await prepareReplication(sites, file));
      });
    }
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

/** Uploads a file to the far node while its replication is paused, and returns a function that replicates it. */
async function prepareReplication(sites: WanTestbed, { folder, kind, ext }: TextFile): Promise<() => Promise<void>> {
  await sites.moveUser('far');
  const history = await sites.proxied.api<{ id: string }>('/api/histories', { method: 'POST', json: {} });
  await sites.untilSafe('far');
  await sites.setAtFar('replication.paused', true);
  const { id } = await sites.direct.uploadFile(history.id, join(folder, kind), kind, { ext });
  const { state, misc_info } = await sites.direct.waitForDataset(id, BENCH_STEP_TIMEOUT_MS);
  if (state !== 'ok') throw new Error(`the upload finished in state ${state}: ${misc_info}`);
  return async () => {
    await sites.setAtFar('replication.paused', false);
    await sites.untilSafe('far');
  };
}
