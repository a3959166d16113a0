import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { AccountLogToHomeForwarder } from '../../../coordinator/repository/forwarding.js';
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { ManualClock } from '../../support/manual-clock.js';
import { MemoryStore } from '../../support/memory-store.js';

describe('forwarding entries to their home node', () => {
  const clock = new ManualClock();
  const changes = new Listeners<string>();
  let store: MemoryStore;
  let forwarding: AccountLogToHomeForwarder;
  let home: string;
  let down: Set<string>;
  let offered: string[];
  let duringOffer: (() => Promise<void>)[];

  const start = () => {
    forwarding = new AccountLogToHomeForwarder({
      ...{ store, clock, log: silentLogger },
      accounts: async function* () {
        yield* ['ada', 'bob'];
      },
      homeOf: async () => home,
      isReachable: (peer) => !down.has(peer),
      onPeerChange: (listener) => changes.add(listener),
      offer: async (peer, account) => {
        offered.push(`${account} to ${peer}`);
        await duringOffer.shift()?.();
        return 1;
      },
    });
    return forwarding.start();
  };
  const restart = () => forwarding.stop().then(start);
  const receiveEntries = () => store.commit(forwarding.mark('ada', 'entries'));
  const offers = async () => {
    for (let round = 0; round < 20; round++) {
      clock.advance(10_000);
      await yieldToEventLoop();
    }
    return offered.splice(0);
  };

  beforeEach(async () => {
    [store, home, down, offered, duringOffer] = [new MemoryStore(), 'Lyon', new Set(), [], []];
    await start();
    // Without stored marks, any account may have entries that its home node lacks, so all are offered.
    expect(await offers()).toEqual(['ada to Lyon', 'bob to Lyon']);
  });

  afterEach(() => forwarding.stop());

  it('offers no idle account after a restart of either side', async () => {
    await restart();
    changes.tell('Lyon');
    expect(await offers()).toEqual([]);
  });

  it('waits for a home node that is down, across a restart', async () => {
    down.add('Lyon');
    await receiveEntries();
    expect(await offers()).toEqual([]);
    await restart();
    expect(await offers()).toEqual([]);
    down.clear();
    changes.tell('Lyon');
    expect(await offers()).toEqual(['ada to Lyon']);
  });

  it('follows the account to its next home node', async () => {
    down.add('Lyon');
    await receiveEntries();
    await offers();
    home = 'Delft';
    await store.commit(forwarding.mark('ada', 'lease'));
    expect(await offers()).toEqual(['ada to Delft']);
  });

  it('repeats an offer after a failure, and when entries arrived during the offer', async () => {
    duringOffer = [() => Promise.reject(new Error('the line broke')), receiveEntries];
    await receiveEntries();
    await receiveEntries();
    expect(await offers()).toHaveLength(3);
  });
});
