import { expect, it } from 'vitest';
import { DeliveryReporter } from '../../../../../node/network/replication/delivery-report.js';
import { ManualClock } from '../../../../support/manual-clock.js';

it("reports the age of the entries that the repository's current store lacks", () => {
  const clock = new ManualClock();
  const state = { peer: 'repo', storeId: 'first', written: 0, confirmed: 0, hasForeign: true };
  const reporter = new DeliveryReporter({
    repository: { current: state },
    ledger: { logConfirmation: () => ({ storeId: 'first', position: state.confirmed, at: 0 }) },
    journalEnds: () => new Map([['writer', state.written]]),
    hasForeign: () => state.hasForeign,
    hasFilesFor: () => false,
    clock,
  });
  const lagAfterOneSecond = (change: Partial<typeof state>) => {
    Object.assign(state, change);
    clock.advance(1000);
    return reporter.report()?.lagMs;
  };
  expect(lagAfterOneSecond({ written: 5 })).toBeNull();
  expect(lagAfterOneSecond({ written: 9, confirmed: 5 })).toBe(1000);
  expect(lagAfterOneSecond({})).toBe(2000);
  expect(lagAfterOneSecond({ confirmed: 9 })).toBe(0);
  expect(lagAfterOneSecond({ hasForeign: false })).toBe(1000);
  expect(lagAfterOneSecond({ hasForeign: true, storeId: 'restored' })).toBeNull();
});
