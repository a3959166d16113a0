import { expect, it } from 'vitest';
import { waitUntilPeersHoldAllData } from '../../../../../node/network/replication/flush-to-peers.js';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { advanceUntilSettled } from '../../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { FakeHolder, FakeHolders } from './fake-transport.js';

const NOTHING = { changes: 0, objects: 0, bytes: 0 };

function createFixture(options = {}) {
  const clock = new ManualClock();
  const holders = new FakeHolders([new FakeHolder('repo', 'repository', 'repository')]);
  const only = { changes: 2, objects: 1, bytes: 10 };
  const warnings: unknown[] = [];
  const logger = Object.assign(Object.create(silentLogger), { warn: (data: unknown) => warnings.push(data) });
  const state = { left: only, isPaused: false, isStuck: false };
  const ledger = new ReplicationLedger({ store: new MemoryStore(), clock, logger: silentLogger });
  const replication = { onlyHere: () => state.left };
  const begun = clock.now();
  const leave = (signal = new AbortController().signal) =>
    waitUntilPeersHoldAllData(
      {
        replication,
        ledger,
        holders,
        isPaused: () => state.isPaused,
        isStuck: () => state.isStuck,
        unplaceable: () => 0,
        clock,
        logger,
      },
      { waitMs: 5000, signal, isPatient: false, ...options },
    );
  return { clock, holders, ledger, only, state, warnings, leave, spent: () => clock.now() - begun };
}

it('the flush at shutdown waits until all local-only data has a copy elsewhere', async () => {
  const { clock, state, ledger, warnings, leave } = createFixture();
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
  expect([await left, warnings]).toEqual([true, []]);
});

it('the flush stops when its signal is aborted', async () => {
  const { clock, leave, spent } = createFixture();
  expect([await advanceUntilSettled(clock, leave(AbortSignal.abort())), spent()]).toEqual([false, 0]);
});

it('the flush stops at its timeout, and logs the unreplicated data', async () => {
  const { clock, only, warnings, leave, spent } = createFixture();
  expect(await advanceUntilSettled(clock, leave())).toBe(false);
  expect(warnings).toEqual([only]);
  expect(spent()).toBeGreaterThanOrEqual(5000);
});

it('the flush waits for log entries, but not for files that no holder has space for', async () => {
  const { clock, state, warnings, leave, spent, ledger } = createFixture();
  state.isStuck = true;
  const left = leave();
  clock.advance(1000);
  await new Promise((resolve) => setImmediate(resolve));
  expect(warnings).toEqual([]);
  state.left = { ...state.left, changes: 0 };
  await ledger.confirmLog('writer', 'repo', 2, 's');
  expect([await left, warnings, spent()]).toEqual([false, [state.left], 1000]);
});

it.each(['no holder is reachable', 'copying is paused', 'the last holder disconnects'])(
  'the flush does not wait when %s',
  async (when) => {
    const { holders, state, only, warnings, leave, spent } = createFixture();
    state.isPaused = when === 'copying is paused';
    const [repo] = holders.all as [FakeHolder];
    repo.connected = when !== 'no holder is reachable';
    const left = leave();
    repo.connected &&= when !== 'the last holder disconnects';
    holders.changed();
    expect([await left, warnings, spent()]).toEqual([false, [only], 0]);
  },
);

const PATIENT = { isPatient: true, waitMs: 90_000 };

it('a patient flush outlasts a moment in which replication is stuck, and a holder that reconnects', async () => {
  const { clock, holders, state, leave } = createFixture(PATIENT);
  const [repo] = holders.all as [FakeHolder];
  Object.assign(state, { left: { ...state.left, changes: 0 }, isStuck: true });
  clock.after(500, () => Object.assign(state, { isStuck: false }));
  clock.after(20_000, () => Object.assign(repo, { connected: false }));
  clock.after(30_000, () => Object.assign(repo, { connected: true }));
  clock.after(40_000, () => Object.assign(state, { left: NOTHING }));
  expect(await advanceUntilSettled(clock, leave())).toBe(true);
});

it.each([
  ['copying is paused', 0],
  ['the only holder was already missing', 0],
  ['no holder accepts the files', 2000],
  ['the last holder stays away', 16_000],
])('a patient flush gives up when %s, within %d ms', async (when, limitMs) => {
  const { clock, holders, state, leave, spent } = createFixture(PATIENT);
  const [repo] = holders.all as [FakeHolder];
  state.left = { ...state.left, changes: 0 };
  state.isPaused = when === 'copying is paused';
  state.isStuck = when === 'no holder accepts the files';
  repo.connected = when !== 'the only holder was already missing';
  if (!repo.connected) repo.absence = 'missing';
  const left = leave();
  repo.connected &&= when !== 'the last holder stays away';
  expect(await advanceUntilSettled(clock, left)).toBe(false);
  expect(spent()).toBeLessThanOrEqual(limitMs);
});

it('a patient flush waits for a holder that disconnected just before it', async () => {
  const { clock, holders, state, leave } = createFixture(PATIENT);
  holders.of('repo').connected = false;
  clock.after(10_000, () => Object.assign(state, { left: NOTHING }));
  expect(await advanceUntilSettled(clock, leave())).toBe(true);
});
