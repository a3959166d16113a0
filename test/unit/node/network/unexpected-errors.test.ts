import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { MissingToolAccountMover } from '../../../../node/network/fit/urgent-moves.js';
import { LocalOnlyFileConfirmationPruner } from '../../../../node/network/placement/local-files.js';
import { ReplicationLedger } from '../../../../node/network/replication/ledger.js';
import type { BlobPlacementRules } from '../../../../protocol/placement/blob-rules.js';
import { errorFromCode, throwIfUnexpected } from '../../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { p2pHostErrors } from '../../../../protocol/runtime/p2p/host-errors.js';
import { keyValueStoreErrors } from '../../../../protocol/runtime/store/store-errors.js';
import { openTestLog, removeTestLogs } from '../../../fixtures/protocol/log/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';

it("bugs and failures of the store are unexpected, unlike a peer's absence, silence or full disk", () => {
  const normal = [
    p2pHostErrors('not-connected'),
    new DOMException('no response', 'TimeoutError'),
    errorFromCode('store/full', {}, "the peer's disk is full"),
  ];
  expect(() => throwIfUnexpected(normal)).not.toThrow();
  for (const error of [new TypeError('a bug'), keyValueStoreErrors('full')])
    expect(() => throwIfUnexpected([...normal, error])).toThrow(error);
});

describe('an unexpected error in the middle of a pass', () => {
  const clock = new ManualClock();
  let service: { stop(): Promise<void> };
  afterEach(() => service.stop());

  async function passSeconds(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      await new Promise((resolve) => setImmediate(resolve));
      clock.advance(1000);
    }
  }

  it('loses no account that waits to move to its tools', async () => {
    const hosted = new Set(['anna', 'ben']);
    let attempts = 0;
    const mover = new MissingToolAccountMover({
      homecoming: {
        isHosted: (account) => hosted.has(account),
        move: async () => {},
        moveForWork: async (account) => {
          if (++attempts === 1) throw new TypeError('a bug');
          hosted.delete(account);
        },
      },
      coordinator: { isAvailable: () => true, moves: async (now) => ({ now, later: [] }), requested: async () => true },
      accountsWithQueuedJobs: () => new Set(),
      isBlocked: () => false,
      isAsking: () => false,
      mayMove: () => true,
      reportAgain: () => {},
      clock,
      logger: silentLogger,
    });
    service = mover;
    await mover.start();
    mover.consider([...hosted]);
    await passSeconds(10);
    expect([[...hosted], attempts]).toEqual([[], 3]);
  });

  it('does not leave an outside copy of a local-only file confirmed', async () => {
    const store = new MemoryStore();
    const ledger = new ReplicationLedger({ store, clock, logger: silentLogger });
    await ledger.track([{ blob: 'b', size: 1 }]);
    let lookups = 0;
    const blobRules = {
      policy: {
        self: 'Freiburg',
        hasLocalOnly: true,
        rules: { accounts: new Map(), onChange: () => () => {} },
        institutionOfPeer: (peer: string) => peer,
      },
      of: async (blobs: string[]) => {
        if (++lookups === 1) throw new TypeError('a bug');
        return new Map(blobs.map((blob) => [blob, { localTo: 'Freiburg' }]));
      },
    } as unknown as BlobPlacementRules;
    const { log } = await openTestLog();
    onTestFinished(removeTestLogs);
    const deps = {
      blobs: { has: () => true, onAdded: () => () => {} },
      leases: { current: () => undefined, onChange: () => () => {} },
      isPaused: () => false,
      tally: { set: () => {}, listFiles: () => [] },
      blobRules,
      store,
      log,
      ledger,
      onReviewed: () => {},
      clock,
      logger: silentLogger,
    };
    const pruner = new LocalOnlyFileConfirmationPruner(deps);
    service = pruner;
    await pruner.start();
    await ledger.confirmBlobs('Uppsala', 'store', ['b']);
    await passSeconds(30);
    expect((await ledger.blob('b'))?.confirmations).toEqual([]);
  });
});
