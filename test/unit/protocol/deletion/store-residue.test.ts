import { expect, it, vi } from 'vitest';
import { DAY_MS } from '../../../../protocol/deletion/decision.js';
import { StoreResidueRemover } from '../../../../protocol/deletion/store-residue.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';

function setUp() {
  const deps = {
    clock: new ManualClock(),
    store: Object.assign(new MemoryStore(), { compact: vi.fn(async () => {}) }),
  };
  const remover = new StoreResidueRemover(deps);
  const sweep = async () => {
    await remover.noteDeletion({ keptAt: deps.clock.now() - 30 * DAY_MS });
    await remover.removeIfDue();
  };
  return { ...deps, sweep, restart: () => new StoreResidueRemover(deps) };
}

it('compacts once per grace period if files are deleted daily', async () => {
  const { clock, store, sweep } = setUp();
  for (let day = 0; day < 90; day++) {
    clock.advance(DAY_MS);
    await sweep();
  }
  expect(store.compact).toHaveBeenCalledTimes(3);
});

it('does not rely on a compaction just after a start', async () => {
  const { store, sweep } = setUp();
  await sweep();
  await sweep();
  expect(store.compact).toHaveBeenCalledTimes(2);
});

it('repeats a failed compaction after a restart, and no other', async () => {
  const { store, sweep, restart } = setUp();
  store.compact.mockRejectedValueOnce(new Error('a backup is reading it'));
  await expect(sweep()).rejects.toThrow('backup');
  await restart().removeIfDue();
  await restart().removeIfDue();
  expect(store.compact).toHaveBeenCalledTimes(2);
});

it('does not prevent a deletion on a full disk', async () => {
  const { store, restart } = setUp();
  vi.spyOn(store, 'commit').mockRejectedValue(new Error('the disk is full'));
  await expect(restart().noteDeletion({ keptAt: 1 })).resolves.toBeUndefined();
});
