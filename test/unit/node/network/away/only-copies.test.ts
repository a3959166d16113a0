import { expect, it } from 'vitest';
import { keepOnlyCopies, type OnlyCopyDeps } from '../../../../../node/network/away/only-copies.js';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { FakeHolder, FakeHolders } from '../replication/fake-transport.js';

it("a moved account's file is released only if it has a copy, is purged or erased, or is not stored here", async () => {
  const ledger = new ReplicationLedger({ store: new MemoryStore(), clock: new ManualClock(), logger: silentLogger });
  await ledger.start();
  const files = ['only', 'copied', 'purged', 'erased', 'absent', 'own', 'stranded'];
  await ledger.track(files.map((blob) => ({ blob, size: 1 })));
  await ledger.confirmBlobs('peer', 'store', ['copied', 'own']);
  await ledger.confirmBlobs('revoked', 'store', ['stranded']);
  const needs = { of: async (blob: string) => ({ neededBy: new Set(blob === 'purged' ? [] : [`owner of ${blob}`]) }) };
  const accountLog = { needs } as unknown as OnlyCopyDeps['accountLog'];
  const guarded = keepOnlyCopies({
    ledger,
    holders: new FakeHolders([new FakeHolder('peer')]),
    accountLog,
    blobs: { has: (blob) => blob !== 'absent' },
    isWithdrawn: (account) => account === 'owner of erased',
  });
  await guarded.release(files, async (blob) => blob === 'own');
  expect([...(await ledger.find(files)).keys()].sort()).toEqual(['only', 'own', 'stranded']);
  expect((await ledger.blob('stranded'))?.confirmations).toEqual([]);
  await ledger.stop();
});
