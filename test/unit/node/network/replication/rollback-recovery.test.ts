import { beforeEach, expect, it, vi } from 'vitest';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { RollbackRecovery } from '../../../../../node/network/replication/rollback-recovery.js';
import { accountLogExchangeErrors } from '../../../../../protocol/log/exchange-calls.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';

const clock = new ManualClock();
let store: MemoryStore;

beforeEach(() => {
  store = new MemoryStore();
});

async function openLedger(): Promise<ReplicationLedger> {
  const ledger = new ReplicationLedger({ store, clock, logger: silentLogger });
  await ledger.start();
  return ledger;
}

/** Starts the node, lets a partner report a position, and returns whether the node asked it for entries. */
async function reportAfterStart(position: number, failure?: Error): Promise<boolean> {
  const { signal } = new AbortController();
  const pull = vi.fn(() => (failure ? Promise.reject(failure) : Promise.resolve()));
  const repeat = vi.fn();
  const recovery = new RollbackRecovery({
    log: { writer: 'current', accounts: () => ['account'] } as never,
    ledger: await openLedger(),
    leases: { current: () => ({}) } as never,
    lane: { pull } as never,
    onRecovered: () => {},
    background: { repeat } as never,
    clock,
    logger: silentLogger,
  });
  recovery.begin({ peer: 'partner', writer: 'earlier', position }, signal);
  await repeat.mock.lastCall?.[1].pass(signal);
  return pull.mock.calls.length > 0;
}

it('asks a late partner only if it has more than the earlier ones', async () => {
  const asked: boolean[] = [];
  for (const position of [110, 110, 150, 120]) asked.push(await reportAfterStart(position));
  expect(asked).toEqual([true, false, true, false]);
});

it('asks again after a refusal', async () => {
  await reportAfterStart(110, accountLogExchangeErrors('not-allowed', { reason: 'the node is unknown' }));
  expect(await reportAfterStart(110)).toBe(true);
});

it('no longer takes the journal as complete once a fetch has begun', async () => {
  await expect(reportAfterStart(110, new Error('the connection broke'))).rejects.toThrow();
  expect((await openLedger()).isRestored('earlier')).toBe(true);
  expect(await reportAfterStart(110)).toBe(true);
});
