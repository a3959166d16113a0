import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { systemRuntime } from '../../../node/app/core.js';
import { createNode } from '../../../node/node.js';
import { NODE_OPTIONS } from '../../../node/options.js';
import { loadConfig } from '../../../protocol/runtime/config/config.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { formatGrowTables } from '../../bench/bench-grow.js';
import { measureHistoryLookups } from '../../bench/grow/accounts.js';
import { type GeneratedUser, generateDataFolder } from '../../bench/grow/folder.js';
import { measureHistory } from '../../bench/grow/history.js';
import { measurePagePolling } from '../../bench/grow/pages.js';
import { computeFirstPageRatios, computeWorkRatios, listMissedTargets } from '../../bench/grow/targets.js';
import { scratchFolder } from '../../support/processes.js';

const row = (name: string, metric: string, value: number) => ({ case: name, metric, value, unit: 'ms' });

describe('the grow benchmark', () => {
  it.runIf(process.platform === 'linux')('records every metric against a node on a generated data folder', async () => {
    const scratch = scratchFolder();
    const dataFolder = join(scratch.path, 'node');
    const owners = await generateDataFolder(dataFolder, (maker) => maker.crowd(3, 7));
    const flags = { dataFolder, listen: '127.0.0.1:0', logLevel: 'silent', 'storage.minFreeBytes': 0 };
    const options = loadConfig(NODE_OPTIONS, { environment: {}, environmentPrefix: 'NONE_', flags });
    const node = await createNode(options, DataFolder.open(dataFolder, 'node'), {
      ...systemRuntime(options),
      ...{ bundledTools: false, visualizations: false, followsUsage: false },
      createExecutor: () => ({
        slots: () => 1,
        free: () => 1,
        run: () => false,
        cancel() {},
        onFree: () => () => {},
      }),
    });
    onTestFinished(() => node.stop().finally(scratch.remove));
    await node.start();

    const measured = { url: node.describe().url, pid: process.pid, signal: new AbortController().signal };
    const metrics: string[] = [];
    const note = (metric: string, _unit: string, value: number) => {
      expect(value, metric).toBeGreaterThanOrEqual(0);
      metrics.push(metric);
    };
    await measureHistoryLookups(measured, owners, note);
    await measurePagePolling(measured, owners, { runs: 1, rounds: 2, pollMs: 10 }, note);
    await measureHistory(
      measured,
      { owner: owners[0] as GeneratedUser, other: owners[1] as GeneratedUser, calls: 2 },
      note,
    );
    expect(metrics).toEqual([
      ...['foreign_id', 'unknown_id', 'rss'],
      ...['p50', 'p99', 'poll', 'rss'],
      ...['first_request', 'first_request_wait', 'page', 'poll', 'change_and_poll', 'get_history', 'rss'],
      ...['detailed', 'detailed_wait', 'tags', 'tags_wait', 'purge', 'purge_wait', 'rss_peak'],
    ]);
  });

  it('lists missed targets, comparing the largest case with the smallest', () => {
    const rows = [
      ...[row('history-50000', 'page', 6.2), row('history-500', 'page', 2), row('history-5000', 'page', 3)],
      ...[row('history-500', 'poll', 1), row('history-50000', 'poll', 3)],
      ...[row('history-500', 'purge', 900), row('history-500', 'purge_wait', 51), row('history-500', 'tags_wait', 50)],
      ...[row('pages-100', 'p99', 20), row('pages-1000', 'p99', 21)],
    ];
    expect(listMissedTargets(rows)).toEqual([
      'Missed: page of history-50000 is 3.1 × that of history-500; the target is 3 ×.',
      'Missed: purge_wait of history-500 is 51 ms; the target is 50 ms.',
      'Missed: p99 of pages-1000 is 21 ms; the target is 20 ms.',
    ]);
  });

  it('divides the first page of the largest history by that of the smallest', () => {
    const ratios = computeFirstPageRatios([row('move-50000', 'first_page', 51), row('move-500', 'first_page', 10)]);
    expect(listMissedTargets(ratios)).toEqual(['Missed: first_page_after_move grows 5.1 ×; the target is 5 ×.']);
  });

  it('allows ten times the work to cost twelve times as much, and a run form to block others for two seconds', () => {
    const rows = [
      ...[row('create-200', 'groups', 1), row('create-2000', 'groups', 12)],
      ...[row('form-500', 'steps', 121), row('form-50', 'steps', 10), row('form-2900', 'largest_wait', 2000)],
    ];
    expect(listMissedTargets([...rows, ...computeWorkRatios(rows)])).toEqual([
      'Missed: steps grows 12.1 ×; the target is 12 ×.',
    ]);
  });

  it('prints a table for each part', () => {
    expect(
      formatGrowTables([row('accounts-1', 'start', 2), row('pages-1', 'p99', 3), row('pages-10', 'p99', 4)]),
    ).toEqual([
      '            accounts-1',
      'start (ms)           2',
      '',
      '          pages-1  pages-10',
      'p99 (ms)        3         4',
    ]);
  });
});
