import { describe, expect, it } from 'vitest';
import {
  DHT_ACCOUNT_PUBLISH_PAUSE_MS,
  DhtProviderPublisher,
  getAccountDhtKey,
  UNTHROTTLED_DHT_ACCOUNTS_MAX,
} from '../../../../node/peers/providing.js';
import type { BlobRef } from '../../../../protocol/blobs/blob.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { driveUntil } from '../../../fixtures/node/network/drain/world.js';
import { ManualClock } from '../../../support/manual-clock.js';

function world(sizes: Record<string, number>, homed: string[] = []) {
  const clock = new ManualClock();
  const blobs = new Map(Object.entries(sizes));
  const provided: string[] = [];
  let atOnce = 0;
  let atOnceMost = 0;
  let added: (ref: BlobRef) => void = () => {};
  let met: (event: { peer: string; connected: boolean }) => void = () => {};
  const state = { failing: false };
  const providing = new DhtProviderPublisher(
    {
      host: {
        provide: async (blob) => {
          atOnce += 1;
          atOnceMost = Math.max(atOnceMost, atOnce);
          await new Promise((resolve) => setImmediate(resolve));
          atOnce -= 1;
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
      isLasting: (peer) => peer === 'x',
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
  return { clock, provided, providing, add, meet, state, atOnceMost: () => atOnceMost };
}

describe('provider records', () => {
  it('are given after the start for every large blob, a few at a time, without a coordinator', async () => {
    const large = Object.fromEntries(Array.from({ length: 20 }, (_, index) => [`large${index}`, 1000]));
    const { clock, provided, providing, atOnceMost } = world({ ...large, small: 5 });
    await providing.start();
    await driveUntil(clock, () => provided.length === 20);
    expect(provided).not.toContain('small');
    expect(atOnceMost()).toBeLessThanOrEqual(4);
    await providing.stop();
  });

  it('are given at once for a new one, again for all when somebody comes, and twice a day', async () => {
    const { clock, provided, providing, add, meet } = world({ old: 1000 });
    await providing.start();
    await driveUntil(clock, () => provided.length === 1);
    add('new', 1000);
    add('tiny', 1);
    await driveUntil(clock, () => provided.length === 2, 1);
    for (let i = 0; i < 10; i++) meet();
    await driveUntil(clock, () => provided.length === 4);
    meet(false);
    meet(true, 'only for a file');
    clock.advance(60_000);
    await driveUntil(clock, () => true);
    expect(provided).toEqual(['old', 'new', 'old', 'new']);
    await driveUntil(clock, () => provided.length === 6, 600_000);
    await providing.stop();
  });

  it('name the home of each account, under a name that no blob has', async () => {
    const { clock, provided, providing } = world({ old: 1000 }, ['00000000000000a1']);
    await providing.start();
    await driveUntil(clock, () => provided.length === 2);
    expect(provided).toEqual([getAccountDhtKey('00000000000000a1'), 'old']);
    await providing.stop();
  });

  it('that could not be given are given at the next occasion', async () => {
    const { clock, provided, providing, meet, state } = world({ old: 1000 });
    state.failing = true;
    await providing.start();
    for (let i = 0; i < 20; i++) {
      clock.advance(500);
      await new Promise((resolve) => setImmediate(resolve));
    }
    state.failing = false;
    meet();
    await driveUntil(clock, () => provided.length === 1);
    await providing.stop();
  });
});

describe('the records of many accounts', () => {
  const PACED = 20;
  const homed = Array.from({ length: UNTHROTTLED_DHT_ACCOUNTS_MAX + PACED }, (_, index) =>
    index.toString(16).padStart(16, '0'),
  );
  const keys = homed.map(getAccountDhtKey);

  /** Lets everything happen that needs no time. */
  async function standStill(): Promise<void> {
    for (let turn = 0; turn < 2 * homed.length; turn++) await yieldToEventLoop();
  }

  async function begun(sizes: Record<string, number> = {}) {
    const made = world(sizes, homed);
    await made.providing.start();
    await driveUntil(made.clock, () => made.provided.length > 0, 100);
    await standStill();
    return made;
  }

  it('are given at once for the first, and for the rest at a pace; a stop does not wait for them', async () => {
    const { clock, provided, providing } = await begun();
    expect(provided).toEqual(keys.slice(0, UNTHROTTLED_DHT_ACCOUNTS_MAX));
    for (let more = 1; more <= 3; more++) {
      clock.advance(DHT_ACCOUNT_PUBLISH_PAUSE_MS);
      await standStill();
      expect(provided).toHaveLength(UNTHROTTLED_DHT_ACCOUNTS_MAX + more);
    }
    await providing.stop();
    expect([provided.length, clock.timersLeft]).toEqual([UNTHROTTLED_DHT_ACCOUNTS_MAX + 3, 0]);
  });

  it('hold up neither an old large blob nor a new one', async () => {
    const { provided, providing, add } = await begun({ old: 1000 });
    add('new', 1000);
    await standStill();
    expect(provided.filter((key) => !keys.includes(key))).toEqual(['old', 'new']);
    expect(provided).toHaveLength(UNTHROTTLED_DHT_ACCOUNTS_MAX + 2);
    await providing.stop();
  });

  it('all have their turn while peers keep coming, and then another', async () => {
    const { clock, provided, providing, meet } = await begun();
    await driveUntil(clock, () => {
      meet();
      return provided.length >= 2 * keys.length;
    });
    expect(provided.slice(0, 2 * keys.length)).toEqual([...keys, ...keys]);
    await providing.stop();
  });
});
