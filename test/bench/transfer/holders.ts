/**
 * Measures fetching a blob from one holder, from three, and from three of which one is slow. Each holder's bandwidth is
 * limited; otherwise the shared CPUs would be the bottleneck and extra holders would not help.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { BenchResultRow } from '../rows.js';
import { createLargeFileSet, hashFolderContents, type TransferFileSet } from './file-sets.js';
import { TransferEndpointProcess } from './ours.js';

const MIB_MAX = 256;
const BANDWIDTH = 40e6;
const SLOW_BANDWIDTH = 2e6;
/** Bandwidth of each holder in bytes per second, by metric. */
const METRICS = {
  one: [BANDWIDTH],
  three: [BANDWIDTH, BANDWIDTH, BANDWIDTH],
  one_slow: [SLOW_BANDWIDTH, BANDWIDTH, BANDWIDTH],
};
const STORES = ['a', 'b', 'c'];

export class MultiHolderFetchBench {
  static readonly NAME = 'holders';

  private constructor(
    private readonly folder: string,
    private readonly material: TransferFileSet,
    private readonly blob: string,
  ) {}

  static async prepare(folder: string, largeMib: number): Promise<MultiHolderFetchBench> {
    const material = await createLargeFileSet(join(folder, 'material'), Math.min(largeMib, MIB_MAX));
    let blob = '';
    for (const name of STORES) {
      await using end = new TransferEndpointProcess(`holder ${name}`);
      await end.call('open', join(folder, name));
      [blob = ''] = await end.call('take', material.folder);
    }
    return new MultiHolderFetchBench(folder, material, blob);
  }

  async run(): Promise<BenchResultRow[]> {
    await using a = new TransferEndpointProcess('holder a');
    await using b = new TransferEndpointProcess('holder b');
    await using c = new TransferEndpointProcess('holder c');
    const holders = await Promise.all(
      [a, b, c].map(async (end, at) => ({ end, ...(await end.call('open', join(this.folder, STORES[at] as string))) })),
    );
    const rows: BenchResultRow[] = [];
    for (const [metric, bandwidths] of Object.entries(METRICS)) {
      const used = holders.slice(0, bandwidths.length);
      for (const [at, { end }] of used.entries()) await end.call('limit', bandwidths[at] as number);
      const ms = await this.fetch(used.map(({ peer, addresses }) => ({ peer, addresses })));
      rows.push({ case: MultiHolderFetchBench.NAME, metric, value: this.material.bytes / 1e3 / ms, unit: 'MB/s' });
    }
    return rows;
  }

  private async fetch(sources: { peer: string; addresses: string[] }[]): Promise<number> {
    const folder = join(this.folder, 'fetcher');
    try {
      await using fetcher = new TransferEndpointProcess('the fetcher');
      await fetcher.call('open', folder);
      for (const { peer, addresses } of sources) await fetcher.call('connect', peer, addresses);
      const { ms } = await fetcher.call('fetch', this.blob, sources);
      if ((await hashFolderContents(join(folder, 'blobs'))) === this.material.digest) return ms;
      throw new Error('the fetched file differs from the original');
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  }
}
