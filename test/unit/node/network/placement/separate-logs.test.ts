import { describe, expect, it, onTestFinished } from 'vitest';
import { DrainIncomingDataGate } from '../../../../../node/network/drain/gate.js';
import {
  RestrictedAccountLogReplicator,
  type RestrictedAccountLogReplicatorDeps,
} from '../../../../../node/network/placement/separate-logs.js';
import { accountLogErrors } from '../../../../../protocol/log/errors.js';
import { yieldToEventLoop } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../../../protocol/runtime/waiting/listeners.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const HOLDER = 'sibling';
const noChanges = () => () => {};

/** Starts the replicator of a home with `count` local-only accounts, whose one holder has more entries of each. */
async function startHome(count: number, { holdsOffers = false } = {}) {
  const accounts = Array.from({ length: count }, (_, index) => `account ${index}`);
  const leased = new Set(accounts);
  const clock = new ManualClock();
  const state = { isPaused: false, isHolderAway: false };
  const applied = new Listeners<{ account: string | undefined }>();
  const gate = new DrainIncomingDataGate();
  const offers: (() => void)[] = [];
  const pulls: { account: string; signal: AbortSignal; succeed(): void; fail(error?: Error): void }[] = [];
  const deps = {
    policy: {
      rules: { accounts: new Map(accounts.map((account) => [account, {}])), onChange: noChanges },
      ruleOf: () => ({}),
      isLocalOnly: () => true,
      originOf: () => 'home',
      mayPlace: () => true,
      factsOf: () => ({}),
    },
    store: { iterate: () => [] },
    log: { onApplied: applied.add.bind(applied), writers: async () => [] },
    leases: { current: (account: string) => (leased.has(account) ? {} : undefined), onChange: noChanges },
    lane: {
      offerAccount: async () => {
        if (holdsOffers) await new Promise<void>((resolve) => offers.push(resolve));
        return { storeId: 'store', entries: 0, holderHasMore: true, entriesAhead: 3 };
      },
      pull: (_peer: string, account: string, signal: AbortSignal) =>
        new Promise<number>((resolve, reject) => {
          signal.addEventListener('abort', () => reject(signal.reason));
          const fail = (error = new Error('the connection was lost')) => reject(error);
          pulls.push({ account, signal, succeed: () => resolve(1), fail });
        }),
    },
    holders: { list: () => [{ peer: HOLDER, serving: true, connected: !state.isHolderAway }], onChange: noChanges },
    storeOf: () => 'store',
    isPaused: () => state.isPaused,
    gate,
    clock,
    logger: silentLogger,
  } as unknown as RestrictedAccountLogReplicatorDeps;
  const replicator = new RestrictedAccountLogReplicator(deps, { partners: 1, maySendTo: null });
  onTestFinished(() => replicator.stop());
  await replicator.start();
  await yieldToEventLoop();
  const pass = async (ms: number) => {
    await yieldToEventLoop();
    clock.advance(ms);
    await yieldToEventLoop();
  };
  return { accounts, leased, state, applied, gate, offers, pulls, replicator, pass };
}

describe('fetching the entries that only a holder has', () => {
  it("is retried until it succeeds, and the holder's copy counts meanwhile", async () => {
    const { pulls, replicator, pass } = await startHome(1);
    for (const attempt of [1, 2]) {
      expect(pulls).toHaveLength(attempt);
      pulls.at(-1)?.fail();
      await pass(15_000);
      expect(replicator.areAt(HOLDER)).toBe(true);
    }
    pulls.at(-1)?.succeed();
    await pass(15_000);
    expect(pulls).toHaveLength(3);
  });

  it('runs for eight accounts at once, delays no confirmation, and reaches every account', async () => {
    const { accounts, applied, pulls, replicator, pass } = await startHome(30);
    expect(pulls).toHaveLength(8);
    applied.tell({ account: accounts[0] });
    expect(replicator.areAt(HOLDER)).toBe(false);
    await pass(0);
    expect(replicator.areAt(HOLDER)).toBe(true);
    for (const pull of pulls) {
      pull.succeed();
      await pass(0);
    }
    // The holder reported more entries of the first account during its fetch, so that account is fetched again.
    expect(pulls.map(({ account }) => account)).toEqual([...accounts, accounts[0]]);
  });

  it.each(['isPaused', 'isHolderAway'] as const)('waits while %s, and continues afterwards', async (obstacle) => {
    const { state, pulls, replicator, pass } = await startHome(1);
    state[obstacle] = true;
    replicator.reviewAll();
    pulls[0]?.fail();
    await pass(15_000);
    expect(pulls).toHaveLength(1);
    state[obstacle] = false;
    replicator.reviewAll();
    await pass(0);
    expect(pulls).toHaveLength(2);
  });

  it('stops in mid-transfer when a drain freezes the node, and continues if the drain is cancelled', async () => {
    const { gate, pulls, pass } = await startHome(9);
    gate.freeze();
    await pass(15_000);
    expect(pulls.map(({ signal }) => signal.aborted)).toEqual(Array(8).fill(true));
    gate.open();
    await pass(0);
    expect(pulls).toHaveLength(16);
  });

  it("is reported while it fails, and the holder's return ends even the longest delay", async () => {
    const { accounts, state, pulls, replicator, pass } = await startHome(1);
    const reject = () => pulls.at(-1)?.fail(accountLogErrors('untrusted', { segment: 's', reason: 'a bad lease' }));
    expect(replicator.listUnfetched()).toEqual([]);
    for (let attempt = 0; attempt < 12; attempt++) {
      reject();
      await pass(300_000);
    }
    reject();
    await pass(60_000);
    expect(pulls).toHaveLength(13);
    expect(replicator.listUnfetched(accounts[0])).toEqual([
      { peer: HOLDER, changes: 3, reason: expect.stringContaining('a bad lease') },
    ]);
    for (const isAway of [true, false]) {
      state.isHolderAway = isAway;
      replicator.reviewAll();
    }
    await pass(0);
    expect(pulls).toHaveLength(14);
    pulls.at(-1)?.succeed();
    await pass(0);
    expect(replicator.listUnfetched()).toEqual([]);
  });

  it('ends at a shutdown, without starting the waiting fetches', async () => {
    const { pulls, replicator } = await startHome(9);
    await replicator.stop();
    expect(pulls).toHaveLength(8);
  });

  it('is neither retried nor started for accounts that have moved away', async () => {
    const { leased, pulls, replicator, pass } = await startHome(9);
    leased.clear();
    replicator.reviewAll();
    for (const pull of pulls) pull.fail();
    await pass(15_000);
    expect(pulls).toHaveLength(8);
  });
});

it('an offer that waited for its turn is not sent after a pause', async () => {
  const { state, offers, replicator, pass } = await startHome(9, { holdsOffers: true });
  state.isPaused = true;
  for (const answer of offers.splice(0)) answer();
  await pass(0);
  expect(offers).toHaveLength(0);
  state.isPaused = false;
  replicator.reviewAll();
  await pass(0);
  expect(offers).toHaveLength(1);
  offers[0]?.();
});
