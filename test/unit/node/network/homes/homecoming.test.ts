import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { AccountFailback } from '../../../../../node/network/homes/failback.js';
import { yieldToEventLoop } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const QUIET = 60_000;

describe('who was taken in while her own node was away', () => {
  let clock: ManualClock;
  let here: Set<string>;
  let may: Set<string>;
  let did: string[];
  let refusal: Error | undefined;
  let isLeaving: boolean;
  let isAsking: boolean;
  let changed: (account: string) => void;
  let homecoming: AccountFailback;

  const pass = async (ms: number) => {
    for (let left = ms; left > 0; left -= QUIET / 4) {
      clock.advance(Math.min(left, QUIET / 4));
      for (let turn = 0; turn < 10; turn++) await yieldToEventLoop();
    }
  };

  beforeEach(async () => {
    clock = new ManualClock();
    here = new Set(['ada', 'bob']);
    may = new Set(['ada', 'bob']);
    did = [];
    refusal = undefined;
    isLeaving = false;
    isAsking = false;
    homecoming = new AccountFailback(
      {
        log: {
          onApplied: (listener) => {
            changed = (account) =>
              listener({ account, own: true, entries: [] } as unknown as Parameters<typeof listener>[0]);
            return () => {};
          },
        },
        leases: { current: (account) => (here.has(account) ? { account, epoch: 1, token: '' } : undefined) },
        homes: {
          seal: async (account) => void did.push(`seal ${account}`),
          unseal: (account) => void did.push(`unseal ${account}`),
          leave: async (account, _epoch, home) => {
            did.push(`leave ${account} to ${home}`);
            here.delete(account);
          },
        },
        uploads: { leave: async () => {}, stay: () => {} },
        coordinator: {
          mayGoHome: async (accounts) => accounts.filter((account) => may.has(account)),
          goHome: async () => {
            if (refusal !== undefined) throw refusal;
            return { home: 'uppsala', name: 'Uppsala', epoch: 2, url: null, reasons: [] };
          },
          reachable: () => true,
        },
        isLeaving: () => isLeaving,
        isAsking: () => isAsking,
        clock,
        logger: silentLogger,
      },
      { quietMs: QUIET },
    );
    await homecoming.start();
    homecoming.note('ada', 'uppsala');
  });
  afterEach(() => homecoming.stop());

  it('goes back once she asks for nothing, and nobody else does', async () => {
    for (let minutes = 0; minutes < 3; minutes++) {
      await pass(QUIET / 2);
      homecoming.asked('ada');
      changed('ada');
    }
    expect(did).toEqual([]);
    await pass(QUIET);
    expect(did).toEqual(['seal ada', 'leave ada to uppsala']);
    await pass(QUIET * 10);
    expect(did).toHaveLength(2);
  });

  it('goes back also behind a page that was left open', async () => {
    for (let minutes = 0; minutes < 11; minutes++) {
      await pass(QUIET / 2);
      homecoming.asked('ada');
    }
    expect(did).toEqual([]);
    await pass(QUIET / 2);
    expect(did).toContain('leave ada to uppsala');
  });

  it('stays while she works without changing anything, and during one long request', async () => {
    for (let turn = 0; turn < 16; turn++) {
      await pass(QUIET / 2);
      homecoming.asked('ada', true);
    }
    isAsking = true;
    await pass(QUIET * 2);
    expect(did).toEqual([]);
    isAsking = false;
    await pass(QUIET / 4);
    expect(did).toContain('leave ada to uppsala');
  });

  it('stays while her own node is not well, and is open to her again when the way back fails', async () => {
    may.clear();
    await pass(QUIET * 2);
    expect(did).toEqual([]);
    may.add('ada');
    refusal = new Error('it is overloaded just now');
    await pass(QUIET / 4);
    expect(did).toEqual(['seal ada', 'unseal ada']);
    refusal = undefined;
    await pass(QUIET / 4);
    expect(did.slice(2)).toEqual(['seal ada', 'leave ada to uppsala']);
  });

  it('goes back also when the word came before her account did', async () => {
    here.delete('ada');
    await pass(QUIET * 2);
    here.add('ada');
    await pass(QUIET / 4);
    expect(did).toContain('leave ada to uppsala');
  });

  it('is left alone by a drain, and once she prefers this node', async () => {
    isLeaving = true;
    await pass(QUIET * 2);
    isLeaving = false;
    homecoming.note('ada', undefined);
    await pass(QUIET * 2);
    expect(did).toEqual([]);
  });
});
