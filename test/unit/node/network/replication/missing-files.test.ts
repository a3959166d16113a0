import { expect, it, vi } from 'vitest';
import { MissingFileTracker } from '../../../../../node/network/replication/missing-files.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';

it('searches for damaged files that are too many for the list in memory', async () => {
  const clock = new ManualClock();
  const subscribe = () => () => {};
  const listDamaged = () => [{ id: 'purged' }, { id: 'needed' }];
  const tracker = new MissingFileTracker({
    blobs: { damaged: () => [], listDamaged, onAdded: subscribe },
    ledger: { onChange: subscribe },
    isNeeded: async (blob: string) => blob === 'needed',
    clock,
    logger: silentLogger,
  } as never);
  const search = vi.spyOn(tracker, 'search').mockResolvedValue(new Map());
  await tracker.start();
  await vi.waitFor(() => {
    clock.advance(10 * 60_000);
    expect(search.mock.lastCall?.[0]).toEqual(['needed']);
  });
  await tracker.stop();
});
