import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { AccountFailback } from '../../../../../node/network/homes/failback.js';
import { yieldToEventLoop } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const QUIET_MS = 60_000;

describe('the failback of an account to its preferred node', () => {
  let clock: ManualClock;
  let hosted: Set<string>;
  let eligible: Set<string>;
  let calls: string[];
  let rejection: Error | undefined;
  let isLeaving: boolean;
  let isAsking: boolean;
  let changed: (account: string) => void;
  let failback: AccountFailback;

  const pass = async (ms: number) => {
    for (let left = ms; left > 0; left -= QUIET_MS / 4) {
      clock.advance(Math.min(left, QUIET_MS / 4));
      for (let turn = 0; turn < 10; turn++) await yieldToEventLoop();
    }
  };

  beforeEach(async () => {
    clock = new ManualClock();
    hosted = new Set(['ada', 'bob']);
    eligible = new Set(['ada', 'bob']);
    calls = [];
    rejection = undefined;
    isLeaving = false;
    isAsking = false;
    failback = new AccountFailback(
      {
        log: {
          onApplied: (listener) => {
            changed = (account) =>
              listener({ account, own: true, entries: [] } as unknown as Parameters<typeof listener>[0]);
            return () => {};
          },
        },
        leases: { current: (account) => (hosted.has(account) ? { account, epoch: 1, token: '' } : undefined) },
        homes: {
          seal: async (account) => void calls.push(`seal ${account}`),
          isChanging: () => false,
          unseal: (account) => void calls.push(`unseal ${account}`),
          leave: async (account, _epoch, home) => {
            calls.push(`leave ${account} to ${home}`);
            hosted.delete(account);
          },
        },
        uploads: { leave: async () => {}, stay: () => {} },
        coordinator: {
          mayGoHome: async (accounts) => accounts.filter((account) => eligible.has(account)),
          goHome: async () => {
            if (rejection !== undefined) throw rejection;
            return { home: 'uppsala', name: 'Uppsala', epoch: 2, url: null, reasons: [] };
          },
          reachable: () => true,
        },
        isLeaving: () => isLeaving,
        isAsking: () => isAsking,
        clock,
        logger: silentLogger,
      },
      { quietMs: QUIET_MS },
    );
    await failback.start();
    failback.note('ada', 'uppsala');
  });
  afterEach(() => failback.stop());

  it('happens once the user is idle, and moves no other account', async () => {
    for (let minutes = 0; minutes < 3; minutes++) {
      await pass(QUIET_MS / 2);
      failback.asked('ada');
      changed('ada');
    }
    expect(calls).toEqual([]);
    await pass(QUIET_MS);
    expect(calls).toEqual(['seal ada', 'leave ada to uppsala']);
    await pass(QUIET_MS * 10);
    expect(calls).toHaveLength(2);
  });

  it('happens at the next pause between requests if the user asks for it', async () => {
    isAsking = true;
    failback.hurry('ada');
    await pass(1000);
    expect(calls).toEqual([]);
    isAsking = false;
    failback.asked('ada', true);
    await pass(1000);
    expect(calls).toEqual(['seal ada', 'leave ada to uppsala']);
  });

  it('happens even while an open page continues to poll', async () => {
    for (let minutes = 0; minutes < 11; minutes++) {
      await pass(QUIET_MS / 2);
      failback.asked('ada');
    }
    expect(calls).toEqual([]);
    await pass(QUIET_MS / 2);
    expect(calls).toContain('leave ada to uppsala');
  });

  it('is postponed by read-only activity and by a long request', async () => {
    for (let turn = 0; turn < 16; turn++) {
      await pass(QUIET_MS / 2);
      failback.asked('ada', true);
    }
    isAsking = true;
    await pass(QUIET_MS * 2);
    expect(calls).toEqual([]);
    isAsking = false;
    await pass(QUIET_MS / 4);
    expect(calls).toContain('leave ada to uppsala');
  });

  it('is postponed while the preferred node is unhealthy, and unseals the account on failure', async () => {
    eligible.clear();
    await pass(QUIET_MS * 2);
    expect(calls).toEqual([]);
    eligible.add('ada');
    rejection = new Error('it is overloaded just now');
    await pass(QUIET_MS / 4);
    expect(calls).toEqual(['seal ada', 'unseal ada']);
    rejection = undefined;
    await pass(QUIET_MS / 4);
    expect(calls.slice(2)).toEqual(['seal ada', 'leave ada to uppsala']);
  });

  it('also happens if the preference arrived before the account', async () => {
    hosted.delete('ada');
    await pass(QUIET_MS * 2);
    hosted.add('ada');
    await pass(QUIET_MS / 4);
    expect(calls).toContain('leave ada to uppsala');
  });

  it('is skipped during a drain, and once the user prefers this node', async () => {
    isLeaving = true;
    await pass(QUIET_MS * 2);
    isLeaving = false;
    failback.note('ada', undefined);
    await pass(QUIET_MS * 2);
    expect(calls).toEqual([]);
  });
});
