/** Nodes in the test's own process, and Prometheus' text format read back. */
import { spawnSync } from 'node:child_process';
import type { NodeRuntime } from '../../../node/app/core.js';
import { NODE_OPTIONS, type NodeOptions } from '../../../node/options.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { loadConfig } from '../../../protocol/runtime/config/config.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { initFolder } from '../../../protocol/trust/init-folder.js';
import { makeClientFolder } from '../web/client-folder.js';

export const TOKEN = 'a-token-for-the-tests';

/** It has no tools, and runs no job. */
export const QUIET: NodeRuntime = {
  ...{ clock: systemClock, random: systemRandom, logger: silentLogger, bundledTools: false, visualizations: false },
  createExecutor: () => ({ slots: () => 2, free: () => 0, run: () => false, cancel: () => {}, onFree: () => () => {} }),
};

/** Makes the data folder too. */
export async function newNodeOptions(dataFolder: string, change: Partial<NodeOptions>): Promise<NodeOptions> {
  await initFolder('node', dataFolder, { name: 'node.yml', text: '' }, new Date(0));
  return {
    ...loadConfig(NODE_OPTIONS, { environment: {}, environmentPrefix: 'NOTHING_', flags: {} }),
    ...{ dataFolder, listen: '127.0.0.1:0', 'network.listen': ['/ip4/127.0.0.1/tcp/0'], 'storage.minFreeBytes': 0 },
    'client.folder': await makeClientFolder(`${dataFolder}-client`),
    ...change,
  };
}

/** By the series as it is written: `name{label="value"}`. */
export function seriesIn(text: string): Record<string, number> {
  const found = [...text.matchAll(/^([a-z].*) (\S+)$/gm)];
  return Object.fromEntries(found.map(([, series, value]) => [series, Number(value)]));
}

export function promtool(args: string[], input = ''): { status: number | null; said: string } {
  const { status, stdout, stderr } = spawnSync('promtool', args, { input, encoding: 'utf8', timeout: 50_000 });
  return { status, said: stdout + stderr };
}
