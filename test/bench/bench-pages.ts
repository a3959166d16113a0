/** Compares the cost and speed of the web client's pages through the coordinator with those of 0.6.0. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DEMO_COORDINATOR_ADDRESS, DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { killAllPrograms } from '../../bin/demo/processes.js';
import { CHEAP_HASHING_SETTING, eventually } from '../support/stand-alone.js';
import { ensureReleaseBundled } from './bundled-release.js';
import { measureCrowd } from './pages/crowd.js';
import { SlowLink } from './pages/slow-link.js';
import { measureBrowser } from './pages/visits.js';
import { type BenchResultRow, BenchResults } from './rows.js';

export const PAGES_BENCH_PARTS = ['browser', 'crowd'] as const;
const RELEASE = '0.6.0';
const CURRENT = 'this version';

export interface PagesBenchOptions {
  only?: (typeof PAGES_BENCH_PARTS)[number][];
  pages: number;
  runs: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

export async function benchPages(options: PagesBenchOptions): Promise<BenchResultRow[]> {
  if (process.platform !== 'linux') throw new Error('This benchmark reads CPU times from /proc. Run it on Linux.');
  const results = new BenchResults();
  for (const part of options.only ?? PAGES_BENCH_PARTS) {
    for (const version of [CURRENT, RELEASE]) {
      options.say(`${part}: ${version}`);
      const packageFolder = version === RELEASE ? ensureReleaseBundled(RELEASE) : undefined;
      const rows = await (part === 'browser'
        ? measureBehindLink(packageFolder, options)
        : withNetwork(packageFolder, [], (network) =>
            measureCrowd(network, { ...options, hasStream: version === CURRENT }),
          ));
      for (const row of rows) results.add({ ...row, case: version });
    }
  }
  const medians = results.medians();
  for (const { case: name, metric } of medians) {
    const value = results.median(CURRENT, metric) / results.median(RELEASE, metric);
    if (name === CURRENT) results.add({ case: `against ${RELEASE}`, metric, value, unit: '×' });
  }
  return results.medians();
}

async function measureBehindLink(packageFolder: string | undefined, options: PagesBenchOptions) {
  const link = new SlowLink();
  try {
    const url = await link.listen(DEMO_COORDINATOR_ADDRESS);
    return await withNetwork(packageFolder, ['--set', `publicUrl=${url}`], (network) => {
      link.target = network.coordinatorReady.url;
      return measureBrowser(url, link, options);
    });
  } finally {
    link.close();
  }
}

/** Runs `work` on a coordinator and one node without a public URL. */
async function withNetwork<T>(
  packageFolder: string | undefined,
  coordinatorArguments: string[],
  work: (network: DemoNetwork) => Promise<T>,
): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-pages-'));
  const network = new DemoNetwork({
    folder,
    logLevel: 'warn',
    port: 0,
    publicUrls: false,
    nodeArguments: ['--set', CHEAP_HASHING_SETTING],
    packageOf: () => packageFolder,
  });
  try {
    await network.startCoordinator(coordinatorArguments);
    await network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala);
    await network.join('uppsala');
    await eventually('the node serves', async () => (await network.peers())[0]?.state === 'serving');
    return await work(network);
  } finally {
    await killAllPrograms();
    await rm(folder, { recursive: true, force: true });
  }
}
