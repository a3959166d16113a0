import { expect, it } from 'vitest';
import { listPossibleMemberHolders, searchForFiles } from '../../../../../node/network/replication/file-search.js';
import type { ReplicaHolder } from '../../../../../node/network/replication/holders.js';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';

it('a file is not lost while a member with an expired credential may have it', async () => {
  const members = { list: () => ['self', 'serving', 'drained', 'expired'].map((name) => ({ peerId: name, name })) };
  const peers = {
    get: (peer: string) => (peer === 'serving' ? ({ connected: true } as ReplicaHolder) : undefined),
    status: (peer: string) => ({ state: peer === 'drained' ? 'drained' : 'serving' }),
  };
  const holders = {
    list: () => listPossibleMemberHolders('self', members, peers),
    have: async () => ({ storeId: 'store', held: [] }),
  };
  const clock = new ManualClock();
  const ledger = new ReplicationLedger({ store: new MemoryStore(), clock, logger: silentLogger });
  const found = await searchForFiles({ holders, ledger, clock }, ['file'], new AbortController().signal);
  expect(found.get('file')).toEqual({ is: 'unknown', silent: ['expired'] });
});
