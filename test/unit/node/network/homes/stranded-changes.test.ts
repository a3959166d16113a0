import { afterEach, describe, expect, it } from 'vitest';
import {
  type StrandedAccountChanges,
  StrandedAccountChangesTracker,
} from '../../../../../node/network/homes/stranded-changes.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { p2pHostErrors } from '../../../../../protocol/runtime/p2p/host-errors.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const ANNA = '00000000000000a1';
const AT_UPPSALA: StrandedAccountChanges = { name: 'Uppsala', changes: 2, things: undefined };
let waiting: StrandedAccountChangesTracker | undefined;

afterEach(() => waiting?.stop());

async function startTracker(responses: (StrandedAccountChanges[] | Error)[]) {
  const clock = new ManualClock();
  const came: string[] = [];
  let asks = 0;
  waiting = new StrandedAccountChangesTracker({
    ask: async () => {
      asks += 1;
      const response = responses.shift() ?? [];
      if (response instanceof Error) throw response;
      return response;
    },
    onCame: async (account) => void came.push(account),
    clock,
    logger: silentLogger,
  });
  await waiting.start();
  const again = async () => {
    clock.advance(3000);
    await new Promise((resolve) => setImmediate(resolve));
  };
  return { waiting, came, again, asks: () => asks };
}

describe('changes stranded on a lost node', () => {
  it('are polled for until they have arrived, even if the first query failed', async () => {
    const away = p2pHostErrors('not-connected', { peer: 'coordinator' });
    const { waiting, came, again, asks } = await startTracker([away, [AT_UPPSALA], away, []]);
    await waiting.look(ANNA);
    expect(waiting.of(ANNA)).toEqual([]);
    await again();
    expect(waiting.of(ANNA)).toEqual([AT_UPPSALA]);
    await again();
    expect(waiting.of(ANNA)).toEqual([AT_UPPSALA]);
    await again();
    expect([waiting.of(ANNA), came]).toEqual([[], [ANNA]]);
    await again();
    expect(asks()).toBe(4);
  });

  it('are still polled for just after that node was revoked, because a log partner may deliver them', async () => {
    const { waiting, came, again } = await startTracker([[{ ...AT_UPPSALA, isRevoked: true }], []]);
    await waiting.look(ANNA);
    expect(waiting.refresh(ANNA)).toBe(true);
    await again();
    expect([waiting.of(ANNA), came, waiting.refresh(ANNA)]).toEqual([[], [ANNA], false]);
  });

  it('are no longer polled for once they have been lost for two minutes', async () => {
    const lost = [{ ...AT_UPPSALA, isRevoked: true }];
    const { waiting, again, asks } = await startTracker(Array.from({ length: 100 }, () => lost));
    await waiting.look(ANNA);
    for (let polls = 0; polls < 60; polls++) await again();
    expect([asks(), waiting.of(ANNA), waiting.refresh(ANNA)]).toEqual([40, lost, false]);
  });

  it('are not polled for if there are none', async () => {
    const { waiting, again, asks } = await startTracker([[]]);
    await waiting.look(ANNA);
    await again();
    expect(asks()).toBe(1);
  });
});
