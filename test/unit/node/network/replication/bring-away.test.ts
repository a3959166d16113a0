import { expect, it } from 'vitest';
import { flushToPeers } from '../../../../../node/network/replication/flush-to-peers.js';
import { Ledger } from '../../../../../node/network/replication/ledger.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { drive } from '../../../../fixtures/node/network/drain/world.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { FakeHolder, FakeHolders } from './lanes.js';

const NOTHING = { changes: 0, objects: 0, bytes: 0 };

function world() {
  const clock = new ManualClock();
  const holders = new FakeHolders([new FakeHolder('repo', 'repository', 'repository')]);
  const only = { changes: 2, objects: 1, bytes: 10 };
  const told: unknown[] = [];
  const logger = Object.assign(Object.create(silentLogger), { warn: (data: unknown) => told.push(data) });
  const state = { left: only, isPaused: false, isStuck: false };
  const ledger = new Ledger({ store: new MemoryStore(), clock });
  const replication = { onlyHere: () => state.left };
  const begun = clock.now();
  const leave = (signal = new AbortController().signal) =>
    flushToPeers(
      {
        replication,
        ledger,
        holders,
        isPaused: () => state.isPaused,
        isStuck: () => state.isStuck,
        clock,
        logger,
      },
      { waitMs: 5000, signal },
    );
  return { clock, holders, ledger, only, state, told, leave, spent: () => clock.now() - begun };
}

it('a stop waits until others have what only this node has', async () => {
  const { clock, state, ledger, told, leave } = world();
  const left = leave();
  let isOver = false;
  void left.then(() => {
    isOver = true;
  });
  clock.advance(1000);
  await new Promise((resolve) => setImmediate(resolve));
  expect(isOver).toBe(false);
  state.left = NOTHING;
  await ledger.confirmLog('writer', 'repo', 2, 's');
  expect([await left, told]).toEqual([true, []]);
});

it('it ends with its signal', async () => {
  const { clock, leave, spent } = world();
  expect([await drive(clock, leave(AbortSignal.abort())), spent()]).toEqual([false, 0]);
});

it('it waits no longer than its time, and says what nobody else has', async () => {
  const { clock, only, told, leave, spent } = world();
  expect(await drive(clock, leave())).toBe(false);
  expect(told).toEqual([only]);
  expect(spent()).toBeGreaterThanOrEqual(5000);
});

it('it does not wait for files that no holder has room for, but for changes', async () => {
  const { clock, state, told, leave, spent, ledger } = world();
  state.isStuck = true;
  const left = leave();
  clock.advance(1000);
  await new Promise((resolve) => setImmediate(resolve));
  expect(told).toEqual([]);
  state.left = { ...state.left, changes: 0 };
  await ledger.confirmLog('writer', 'repo', 2, 's');
  expect([await left, told, spent()]).toEqual([false, [state.left], 1000]);
});

it.each(['nobody can be reached', 'copying is paused', 'the last one goes'])(
  'it does not wait when %s',
  async (when) => {
    const { holders, state, only, told, leave, spent } = world();
    state.isPaused = when === 'copying is paused';
    const [repo] = holders.all as [FakeHolder];
    repo.connected = when !== 'nobody can be reached';
    const left = leave();
    repo.connected &&= when !== 'the last one goes';
    holders.changed();
    expect([await left, told, spent()]).toEqual([false, [only], 0]);
  },
);
