import { afterEach, expect, it } from 'vitest';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { HolderBackupRestoreDetector } from '../../../../../node/network/replication/restored-holders.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';

let stop: () => Promise<void> = async () => {};
afterEach(() => stop());

it("a restored holder's earlier confirmations are invalidated, and those of other holders are retained", async () => {
  const ledger = new ReplicationLedger({ store: new MemoryStore(), clock: new ManualClock(), logger: silentLogger });
  await ledger.track([{ blob: 'b', size: 1 }]);
  await ledger.confirmBlobs('restored', 'old', ['b']);
  await ledger.confirmBlobs('other', 'same', ['b']);
  await ledger.confirmLog('writer', 'restored', 7, 'old');
  let notify: () => void = () => {};
  const statuses = [{ peerId: 'restored', storeId: 'old' }, { peerId: 'other', storeId: 'same' }, { peerId: 'older' }];
  const holders = new HolderBackupRestoreDetector({
    holders: {
      statuses: () => statuses,
      onChange: (listener) => {
        notify = listener;
        return () => {};
      },
    },
    ledger,
    clock: new ManualClock(),
    log: silentLogger,
  });
  stop = () => holders.stop();
  await holders.start();
  const lapsed = new Promise<void>((resolve) => ledger.onChange(() => resolve()));
  notify();
  statuses[0] = { peerId: 'restored', storeId: 'new' };
  notify();
  await lapsed;
  expect((await ledger.blob('b'))?.confirmations.map(({ peer }) => peer)).toEqual(['other']);
  expect(ledger.logConfirmation('writer', 'restored')).toBeUndefined();
});
