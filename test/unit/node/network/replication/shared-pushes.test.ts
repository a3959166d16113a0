import { describe, expect, it } from 'vitest';
import { AccountLogPushCache } from '../../../../../node/network/replication/journal-push.js';
import type { AccountLog } from '../../../../../protocol/log/account-log.js';

const key = { account: 'a'.repeat(16), epoch: 1, writer: 'b'.repeat(16) };

/** Creates a push cache over a fake single-segment journal that counts its reads. */
function createFixture(length: number) {
  const state = { length, reads: 0, isBroken: false };
  const log: Pick<AccountLog, 'journal' | 'read'> = {
    async journal(_writer, first, limit) {
      state.reads += 1;
      if (state.isBroken) throw new Error('the store failed');
      const count = Math.min(limit, state.length - first + 1);
      return Array.from({ length: count }, (_, index) => ({ position: first + index, key, seq: first + index }));
    },
    async read(_key, from, _bytes, through = from) {
      const entries = Array.from({ length: through - from + 1 }, () => new Uint8Array(10));
      return { key, lease: 'lease', base: {}, from, entries, head: 'head' };
    },
  };
  const pushes = new AccountLogPushCache({ log, partners: () => 3 });
  const through = async (after: number, width = 1) => (await pushes.next(key.writer, after, width))?.through;
  return { state, through };
}

describe('the journal push cache', () => {
  it('builds a large push once for all partners, and then evicts it', async () => {
    const { state, through } = createFixture(500);
    expect([await through(0), await through(0), await through(0)]).toEqual([500, 500, 500]);
    expect(state.reads).toBe(1);
    await through(0);
    expect(state.reads).toBe(2);
  });

  it('rebuilds a small push for a later partner, to include new entries', async () => {
    const { state, through } = createFixture(3);
    expect(await Promise.all([through(0), through(0)])).toEqual([3, 3]);
    state.length = 9;
    expect([await through(0), state.reads]).toEqual([9, 2]);
  });

  it('builds a separate, smaller push for a slow connection', async () => {
    const { through } = createFixture(500);
    expect([await through(0), await through(0, 1 / 16)]).toEqual([500, 128]);
  });

  it('caches no failures, and only a few uncollected pushes', async () => {
    const { state, through } = createFixture(500);
    state.isBroken = true;
    await expect(through(0)).rejects.toThrow('the store failed');
    state.isBroken = false;
    for (const after of [0, 1, 2, 3, 4, 0]) expect(await through(after)).toBe(500);
    expect(state.reads).toBe(7);
  });
});
