import { afterEach, describe, expect, it } from 'vitest';
import { LostNodeAccountLogForwarder } from '../../../../../node/network/homes/orphaned-entries.js';
import type { ReplicaHolder, ReplicaHolderList } from '../../../../../node/network/replication/holders.js';
import { formatSegmentKey } from '../../../../../protocol/account/entry.js';
import { dataPlacementErrors } from '../../../../../protocol/calls/placement.js';
import { accountLogExchangeErrors } from '../../../../../protocol/log/exchange-calls.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const SEGMENT = formatSegmentKey({ account: '00000000000000a1', epoch: 1, writer: '00000000000000b1' });
const SEGMENT_ROW = Buffer.from(JSON.stringify({ lease: '', node: 'lost', base: {} }));
let forwarder: LostNodeAccountLogForwarder | undefined;

afterEach(() => forwarder?.stop());

/** Returns the peers that accepted the log. The repository denies it, and each lookup finds the next of `homes`. */
async function forwardToHomes(homes: (string | undefined)[]): Promise<string[]> {
  const clock = new ManualClock();
  const accepted: string[] = [];
  const holders = { get: (peer: string) => ({ peer, connected: true }) as ReplicaHolder, onChange: () => () => {} };
  forwarder = new LostNodeAccountLogForwarder({
    self: 'self',
    repository: 'repository',
    store: {
      async *iterate() {
        yield [SEGMENT, SEGMENT_ROW];
      },
    },
    holders: holders as unknown as ReplicaHolderList,
    lostNodes: () => ['lost'],
    courier: {
      async offerAccount(peer) {
        if (peer === 'repository') throw accountLogExchangeErrors('not-allowed', { reason: 'it is no log partner' });
        if (peer === 'forbidden') throw dataPlacementErrors('forbidden', { reason: 'the rules have changed' });
        accepted.push(peer);
      },
    },
    homeOf: async () => homes.shift(),
    isPaused: () => false,
    clock,
    logger: silentLogger,
  });
  await forwarder.start();
  for (let round = 0; round < 10; round++) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(30_000);
  }
  return accepted;
}

describe("a lost node's entries that the repository denies", () => {
  it('go to the home, once', async () => {
    expect(await forwardToHomes(['home', 'home'])).toEqual(['home']);
  });

  it('wait while the home is unknown', async () => {
    expect(await forwardToHomes([undefined, 'home'])).toEqual(['home']);
  });

  it('wait while placement rules forbid the home', async () => {
    expect(await forwardToHomes(['forbidden', 'home'])).toEqual(['home']);
  });
});
