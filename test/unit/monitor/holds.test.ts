/**
 * No request holds the others up, however large its history. The watch of the event loop judges by CPU time, so a machine that
 * does other things changes little. In one piece the large operations here take several times the bound, and a slice takes a
 * small part of it. What is written is also counted, which no machine changes.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { SLICE_WEIGHT } from '../../../node/changes/plan.js';
import { nextTurn } from '../../../protocol/runtime/clock.js';
import { openEventLoop } from '../../../protocol/runtime/event-loop.js';
import { Background } from '../../../protocol/runtime/lifecycle.js';
import { silentLogger } from '../../../protocol/runtime/logger.js';
import { scratchFolder } from '../../support/processes.js';
import { HISTORY } from '../log/fixture.js';
import { largeAccount, largeOperations } from './large-account.js';

const ITEMS = 3000;
const HELD_MS = 200;

const scratch = scratchFolder();
let large: Awaited<ReturnType<typeof largeAccount>>;

beforeAll(async () => {
  large = await largeAccount(join(scratch.path, 'node'), { items: ITEMS, jobs: 300, heldMs: HELD_MS });
}, 120_000);

afterAll(async () => {
  await large?.node.stop();
  await scratch.remove();
});

it('no large operation holds the event loop, or writes more than a slice at once', async () => {
  const { node, account, holds, ask } = large;
  const view = await node.parts.log.view(account);
  let most = 0;
  node.parts.log.onApplied(({ entries }) => {
    most = Math.max(most, entries.length);
  });
  for (const operation of largeOperations(account, ITEMS, () => view.itemIds(HISTORY, 'collection')[0] ?? '')) {
    const [name] = operation;
    expect({ name, ...(await ask(operation)), holds }).toMatchObject({ name, status: 200, holds: [] });
    // The first slice of something new also has its creation, and marks it as deleted.
    expect(most, name).toBeLessThanOrEqual(SLICE_WEIGHT + 2);
  }
  const datasets = [...view.list('dataset')];
  expect([datasets.length, datasets.every(({ purged }) => purged)]).toEqual([3 * ITEMS, true]);
}, 300_000);

it('would have been told of one that does', async () => {
  const loop = openEventLoop(() => {});
  await nextTurn();
  new Background({ log: silentLogger }).run('computing', async () => {
    for (const until = loop.cpuMs() + 1.2 * HELD_MS; loop.cpuMs() < until; );
  });
  await nextTurn();
  loop.close();
  expect(large.holds.at(-1)).toMatchObject({ work: 'computing' });
});
