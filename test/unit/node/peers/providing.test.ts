import { describe, expect, it } from 'vitest';
import {
  DHT_ACCOUNT_PUBLISH_PAUSE_MS,
  DHT_UNTHROTTLED_ACCOUNT_PUBLISHES_MAX,
  DhtProviderPublisher,
  getAccountDhtKey,
} from '../../../../node/peers/providing.js';
import type { BlobRef } from '../../../../protocol/blobs/blob.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { advanceClockUntil } from '../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';

function createFixture(sizes: Record<string, number>, homed: string[] = []) {
  const clock = new ManualClock();
  const blobs = new Map(Object.entries(sizes));
  const provided: string[] = [];
  let concurrent = 0;
  let maxConcurrent = 0;
  let added: (ref: BlobRef) => void = () => {};
  let met: (event: { peer: string; connected: boolean }) => void = () => {};
  const state = { failing: false, isConnecting: false };
  const providing = new DhtProviderPublisher(
    {
      host: {
        provide: async (blob) => {
          concurrent += 1;
          maxConcurrent = Math.max(maxConcurrent, concurrent);
          await new Promise((resolve) => setImmediate(resolve));
          concurrent -= 1;
          if (state.failing) throw new Error('no peers');
          provided.push(blob);
        },
        onPeer: (listener) => {
          met = listener;
          return () => {
            met = () => {};
          };
        },
      },
      blobs: {
        list: async function* () {
          for (const [blob, size] of blobs) yield { blob, size, keptAt: 0 };
        },
        onAdded: (listener) => {
          added = listener;
          return () => {
            added = () => {};
          };
        },
      },
      homed: () => homed,
      isLasting: (peer) => peer.startsWith('x'),
      isConnecting: () => state.isConnecting,
      clock,
      log: silentLogger,
    },
    { bytesMin: 100 },
  );
  const add = (blob: string, size: number) => {
    blobs.set(blob, size);
    added({ blob, size });
  };
  const meet = (connected = true, peer = 'x') => met({ peer, connected });
  return { clock, provided, providing, add, meet, state, maxConcurrent: () => maxConcurrent };
}

describe('provider records', () => {
  it('are published at startup for every large blob, a few at a time, without a coordinator', async () => {
    const large = Object.fromEntries(Array.from({ length: 20 }, (_, index) => [`large${index}`, 1000]));
    const { clock, provided, providing, maxConcurrent } = createFixture({ ...large, small: 5 });
    await providing.start();
    await advanceClockUntil(clock, () => provided.length === 20);
    expect(provided).not.toContain('small');
    expect(maxConcurrent()).toBeLessThanOrEqual(4);
    await providing.stop();
  });

  it('wait until the contacts are connected, and are not republished for one of many peers', async () => {
    const { clock, provided, providing, meet, state } = createFixture({ large: 1000 });
    const passMinute = async () => {
      for (let second = 0; second < 60; second++) {
        clock.advance(1000);
        await new Promise((resolve) => setImmediate(resolve));
      }
    };
    state.isConnecting = true;
    await providing.start();
    for (let peer = 0; peer < 20; peer++) meet(true, `x${peer}`);
    await passMinute();
    expect(provided).toHaveLength(0);
    state.isConnecting = false;
    await passMinute();
    expect(provided).toHaveLength(1);
    for (let peer = 0; peer < 10; peer++) {
      meet(true, `x${peer}`);
      await passMinute();
    }
    expect(provided).toHaveLength(3);
    await providing.stop();
  });

  it('are published immediately for a new blob, and republished when a contact connects and twice a day', async () => {
    const { clock, provided, providing, add, meet } = createFixture({ old: 1000 });
    await providing.start();
    await advanceClockUntil(clock, () => provided.length === 1);
    add('new', 1000);
    add('tiny', 1);
    await advanceClockUntil(clock, () => provided.length === 2, 1);
    for (let i = 0; i < 10; i++) meet();
    await advanceClockUntil(clock, () => provided.length === 4);
    meet(false);
    meet(true, 'only for a file');
    clock.advance(60_000);
    await advanceClockUntil(clock, () => true);
    expect(provided).toEqual(['old', 'new', 'old', 'new']);
    await advanceClockUntil(clock, () => provided.length === 6, 600_000);
    await providing.stop();
  });

  it("announce each account's home node under a key that cannot collide with a blob", async () => {
    const { clock, provided, providing } = createFixture({ old: 1000 }, ['00000000000000a1']);
    await providing.start();
    await advanceClockUntil(clock, () => provided.length === 2);
    expect(provided).toEqual([getAccountDhtKey('00000000000000a1'), 'old']);
    await providing.stop();
  });

  it('that failed to publish are retried in the next round', async () => {
    const { clock, provided, providing, meet, state } = createFixture({ old: 1000 });
    state.failing = true;
    await providing.start();
    for (let i = 0; i < 20; i++) {
      clock.advance(500);
      await new Promise((resolve) => setImmediate(resolve));
    }
    state.failing = false;
    meet();
    await advanceClockUntil(clock, () => provided.length === 1);
    await providing.stop();
  });
});

describe('the records of many accounts', () => {
  const PACED = 20;
  const homed = Array.from({ length: DHT_UNTHROTTLED_ACCOUNT_PUBLISHES_MAX + PACED }, (_, index) =>
    index.toString(16).padStart(16, '0'),
  );
  const keys = homed.map(getAccountDhtKey);

  /** Runs all pending work without advancing the clock. */
  async function runPendingWork(): Promise<void> {
    for (let turn = 0; turn < 2 * homed.length; turn++) await yieldToEventLoop();
  }

  async function startPublishing(sizes: Record<string, number> = {}) {
    const fixture = createFixture(sizes, homed);
    await fixture.providing.start();
    await advanceClockUntil(fixture.clock, () => fixture.provided.length > 0, 100);
    await runPendingWork();
    return fixture;
  }

  it('are published immediately up to a limit and throttled after that, without delaying a stop', async () => {
    const { clock, provided, providing } = await startPublishing();
    expect(provided).toEqual(keys.slice(0, DHT_UNTHROTTLED_ACCOUNT_PUBLISHES_MAX));
    for (let more = 1; more <= 3; more++) {
      clock.advance(DHT_ACCOUNT_PUBLISH_PAUSE_MS);
      await runPendingWork();
      expect(provided).toHaveLength(DHT_UNTHROTTLED_ACCOUNT_PUBLISHES_MAX + more);
    }
    await providing.stop();
    expect([provided.length, clock.timersLeft]).toEqual([DHT_UNTHROTTLED_ACCOUNT_PUBLISHES_MAX + 3, 0]);
  });

  it('delay neither an existing large blob nor a new one', async () => {
    const { provided, providing, add } = await startPublishing({ old: 1000 });
    add('new', 1000);
    await runPendingWork();
    expect(provided.filter((key) => !keys.includes(key))).toEqual(['old', 'new']);
    expect(provided).toHaveLength(DHT_UNTHROTTLED_ACCOUNT_PUBLISHES_MAX + 2);
    await providing.stop();
  });

  it('are all published before the next round starts, even while peers continue to connect', async () => {
    const { clock, provided, providing, meet } = await startPublishing();
    await advanceClockUntil(clock, () => {
      meet();
      return provided.length >= 2 * keys.length;
    });
    expect(provided.slice(0, 2 * keys.length)).toEqual([...keys, ...keys]);
    await providing.stop();
  });
});

it('a long scan of small blobs holds up neither a new blob nor a stop', async () => {
  const small = Object.fromEntries(Array.from({ length: 100_000 }, (_, index) => [`small${index}`, 1]));
  const { clock, provided, providing, add } = createFixture({ first: 1000, ...small, last: 1000 });
  await providing.start();
  await advanceClockUntil(clock, () => provided.includes('first'));
  add('new', 1000);
  await advanceClockUntil(clock, () => provided.includes('new'));
  await providing.stop();
  expect(provided).toEqual(['first', 'new']);
});
