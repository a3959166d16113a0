/**
 * Measures archives, downloads, uploads and replication over a high-latency link, each against a baseline from the same
 * run.
 */
import { hash, randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { finished } from 'node:stream/promises';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { type BenchResultRow, BenchResults, percentile } from './rows.js';
import { BENCH_STEP_TIMEOUT_MS, MiB } from './small-network.js';
import { pollUntilTrue } from './transfer/programs.js';
import { type RsyncSender, WanTestbed } from './wan/sites.js';
import { benchTextReplication, type TextBenchOptions } from './wan/text.js';

export const WAN_BENCH_PARTS = ['line', 'archive', 'job', 'tunnel', 'replication', 'text'] as const;

export interface WanBenchOptions extends TextBenchOptions {
  files: number;
  only?: (typeof WAN_BENCH_PARTS)[number][];
}

const PLAIN_PORT = 8000;
const LINE_CONNECTIONS = 8;
const PREFETCH_BYTES = 128 * MiB;

export async function benchWan(options: WanBenchOptions): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  const chosen = options.only ?? [...WAN_BENCH_PARTS];
  const parts = chosen.filter((part) => part !== 'text');
  if (parts.length > 0) {
    await WanTestbed.run(options, async (sites) => {
      const bench = new WanBench(sites, await sites.startRsync(), figures, options);
      await bench.startPlainServer();
      for (const part of parts) for (let run = 0; run < options.runs; run++) await bench[part]();
    });
  }
  if (chosen.includes('text')) await benchTextReplication(options, figures);
  return figures.medians();
}

class WanBench {
  private readonly sent: string;

  constructor(
    private readonly sites: WanTestbed,
    private readonly rsync: RsyncSender,
    private readonly figures: BenchResults,
    private readonly options: WanBenchOptions,
  ) {
    this.sent = join(sites.folder, 'sent');
  }

  async startPlainServer(): Promise<void> {
    const { sites } = this;
    const server = join(packageRoot(), 'dist/test/bench/wan/plain-server.js');
    sites.launch('far', process.execPath, server, sites.addresses.far, String(PLAIN_PORT));
    const answers = () =>
      this.getPlain(0).then(
        () => true,
        () => false,
      );
    await pollUntilTrue('the start of the plain server', answers, 30_000);
  }

  /**
   * Measures the simulated link. Several connections must carry much more than one, or the link itself limits the other
   * results.
   */
  async line(): Promise<void> {
    await this.getPlain(0);
    this.add('line', { 'round trip': await measureMs(() => this.getPlain(0)) }, 'ms');
    const download = () => this.getPlain(this.options.largeMib);
    const one = await this.measureRate(download);
    const each = await this.measureRate(() => Promise.all(Array.from({ length: LINE_CONNECTIONS }, download)));
    this.add('line', { '1 connection': one, [`${LINE_CONNECTIONS} connections`]: each * LINE_CONNECTIONS }, 'MB/s');
  }

  async archive(): Promise<void> {
    const { sites } = this;
    for (const when of ['prefetch finished', 'at once', 'prefetch off', 'during the move']) {
      await sites.setAtFar('replication.prefetchBytes', when === 'prefetch off' ? 0 : PREFETCH_BYTES);
      await sites.moveUser('near');
      const { collection } = await this.createCollection();
      const read = async () => (await sites.proxied.fetch(`/api/dataset_collections/${collection}/download`)).body;
      const expected = await read();
      const download = async () => {
        if (!(await read()).equals(expected)) throw new Error('the archive differs at the new home');
      };
      await sites.untilSafe('near');
      const complete = (await sites.fetchedAtFar()) + this.options.files;
      await sites.moveUser('far');
      if (when === 'prefetch finished')
        await pollUntilTrue('the prefetch', async () => (await sites.fetchedAtFar()) >= complete, 60_000, 100);
      // The move command returns before the new home has the account's log. Send one request to wait for the log.
      if (when !== 'during the move') await sites.proxied.whoAmI();
      const first = await measureMs(download);
      const local = percentile([await measureMs(download), await measureMs(download), await measureMs(download)], 0.5);
      this.compare(`archive, ${when}`, { first, local }, 'ms');
    }
  }

  /** Times one job that reads all files at a new home node that has none of them. */
  async job(): Promise<void> {
    const { sites } = this;
    const user = sites.proxied;
    await sites.setAtFar('replication.prefetchBytes', 0);
    await sites.moveUser('near');
    const { collection, texts } = await this.createCollection();
    await sites.untilSafe('near');
    await sites.moveUser('far');
    const { elements, history_id } = await user.api<{ elements: { object: { id: string } }[]; history_id: string }>(
      `/api/dataset_collections/${collection}`,
    );
    const nameOf = (index: number) => (index === 0 ? 'input1' : `queries_${index - 1}|input2`);
    const inputs = Object.fromEntries(elements.map(({ object: { id } }, index) => [nameOf(index), { src: 'hda', id }]));
    const concatenate = async () => {
      const id = (await user.runTool(history_id, 'cat1', inputs)).outputs[0]?.id ?? '';
      await user.waitForDataset(id, BENCH_STEP_TIMEOUT_MS);
      if ((await user.download(id)).sha256 !== hash('sha256', texts.join(''))) throw new Error('the result is wrong');
    };
    this.compare(
      'job, prefetch off',
      { first: await measureMs(concatenate), local: await measureMs(concatenate) },
      'ms',
    );
  }

  async tunnel(): Promise<void> {
    const { sites } = this;
    await sites.moveUser('far');
    const sha256 = await this.createLargeFile();
    const direct = await this.upload(sites.direct);
    await sites.untilSafe('far');
    const proxied = await this.upload(sites.proxied);
    this.compare('upload', { proxied: proxied.rate, direct: direct.rate }, 'MB/s');
    const download = (user: SimulatedUser) =>
      this.measureRate(async () => {
        if ((await user.download(direct.id)).sha256 !== sha256) throw new Error('the download differs from the upload');
      });
    const ask = () => measureMs(() => sites.proxied.whoAmI());
    const idle = percentile([await ask(), await ask(), await ask()], 0.5);
    const directRate = await download(sites.direct);
    const latencies: number[] = [];
    let isDone = false;
    const keepAsking = async () => {
      while (!isDone) latencies.push(await ask());
    };
    const proxying = download(sites.proxied).finally(() => {
      isDone = true;
    });
    const [proxiedRate] = await Promise.all([proxying, keepAsking()]);
    this.compare('download', { proxied: proxiedRate, direct: directRate }, 'MB/s');
    this.compare('small request', { busy: percentile(latencies, 0.5), idle }, 'ms');
    this.add('small request', { 'busy, longest': Math.max(...latencies) }, 'ms');
  }

  async replication(): Promise<void> {
    const { sites, sent } = this;
    const rsync = () => this.rsync(sent);
    const replicate = async () => {
      await sites.setAtFar('replication.paused', false);
      await sites.untilSafe('far');
    };
    await sites.moveUser('far');
    await sites.untilSafe('far');

    await sites.setAtFar('replication.paused', true);
    await this.createLargeFile();
    await this.upload(sites.direct);
    this.compare(
      'replication, large',
      { ours: await this.measureRate(replicate), rsync: await this.measureRate(rsync) },
      'MB/s',
    );

    await sites.setAtFar('replication.paused', true);
    await this.fillSent((await this.createCollection()).texts);
    this.compare('replication, tiny files', { ours: await measureMs(replicate), rsync: await measureMs(rsync) }, 'ms');
  }

  private async createCollection(): Promise<{ collection: string; texts: string[] }> {
    const user = this.sites.proxied;
    const texts = Array.from({ length: this.options.files }, () => `${randomUUID()}\n`);
    const elements = texts.map((text, index) => ({ src: 'pasted', paste_content: text, name: `${index}`, ext: 'txt' }));
    const targets = [{ destination: { type: 'hdca' }, collection_type: 'list', name: 'tiny', elements }];
    const created = await user.api<{ output_collections: [{ id: string }]; jobs: [{ id: string }] }>(
      '/api/tools/fetch',
      {
        method: 'POST',
        json: { history_id: await this.newHistory(), targets },
      },
    );
    const isCreated = async () => (await user.api(`/api/jobs/${created.jobs[0].id}`)).state === 'ok';
    await pollUntilTrue('the upload of the collection', isCreated, BENCH_STEP_TIMEOUT_MS, 100);
    return { collection: created.output_collections[0].id, texts };
  }

  private async newHistory(): Promise<string> {
    return (await this.sites.proxied.api<{ id: string }>('/api/histories', { method: 'POST', json: {} })).id;
  }

  /** Creates the large random file to send, and returns its SHA-256. */
  private async createLargeFile(): Promise<string> {
    const bytes = randomBytes(this.options.largeMib * MiB);
    await this.fillSent([bytes]);
    return hash('sha256', bytes);
  }

  private async fillSent(contents: readonly (string | Buffer)[]): Promise<void> {
    await rm(this.sent, { recursive: true, force: true });
    await mkdir(this.sent);
    for (const [index, content] of contents.entries()) await writeFile(join(this.sent, `${index}`), content);
  }

  private async upload(user: SimulatedUser): Promise<{ id: string; rate: number }> {
    const history = await this.newHistory();
    let id = '';
    const rate = await this.measureRate(async () => {
      ({ id } = await user.uploadFile(history, join(this.sent, '0'), 'random.bin', { ext: 'binary' }));
    });
    const { state, misc_info } = await user.waitForDataset(id, BENCH_STEP_TIMEOUT_MS);
    if (state !== 'ok') throw new Error(`the upload finished in state ${state}: ${misc_info}`);
    return { id, rate };
  }

  private async getPlain(mib: number): Promise<void> {
    const { addresses, agent } = this.sites;
    const request = get(`http://${addresses.far}:${PLAIN_PORT}/${mib}`, { agent, signal: this.options.signal });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    await finished(response.resume());
  }

  /** Returns the throughput in MB/s of `work`, which transfers the large file once. */
  private async measureRate(work: () => Promise<unknown>): Promise<number> {
    return (this.options.largeMib * MiB) / 1000 / (await measureMs(work));
  }

  /** Records a measurement, its baseline and their ratio. */
  private compare(name: string, pair: Record<string, number>, unit: string): void {
    const [value, reference] = Object.values(pair) as [number, number];
    this.add(name, pair, unit);
    this.add(name, { [Object.keys(pair).join(' / ')]: value / reference }, 'ratio');
  }

  private add(name: string, values: Record<string, number>, unit: string): void {
    for (const [metric, value] of Object.entries(values)) this.figures.add({ case: name, metric, value, unit });
  }
}

async function measureMs(work: () => Promise<unknown>): Promise<number> {
  const since = systemClock.monotonic();
  await work();
  return systemClock.monotonic() - since;
}
