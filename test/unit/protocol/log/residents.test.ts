/** Tests which accounts stay in memory when they do not all fit. */
import { expect, it } from 'vitest';
import type { InMemoryAccountLogState } from '../../../../protocol/log/account-state.js';
import { AccountCacheEvictionPolicy } from '../../../../protocol/log/residents.js';
import { manualClock } from '../../../fixtures/protocol/log/fixture.js';

const RECORDS_MAX = 1000;

/**
 * Sets up an eviction policy with fake accounts. An account weighs 8, plus 1 per loaded record and 1 per 16 records in
 * total. The default account weighs 25.
 */
function setUp() {
  const clock = manualClock();
  const loads: string[] = [];
  const read = new Map<string, number>();
  const residents = new AccountCacheEvictionPolicy(
    { clock, onEvicted: ({ account }) => read.delete(account) },
    { viewRecordsMax: RECORDS_MAX },
  );
  const load = (account: string, size: number) => {
    const view = {
      size,
      get weight() {
        return (read.get(account) ?? 0) + size / 16;
      },
      forgetSaved: () => read.set(account, 0),
    };
    const state = { account, view, segments: new Map(), users: 0 } as unknown as InMemoryAccountLogState;
    loads.push(account);
    residents.add(state);
    return state;
  };
  /** Accesses an account as a request does, loading records after the log has released the account. */
  const ask = (account: string, { size = 272, records = 0, inPassing = false } = {}) => {
    const state = residents.get(account) ?? load(account, size);
    if (!inPassing) residents.used(state);
    residents.released(state);
    if (residents.get(account) === undefined || records === 0) return state;
    read.set(account, records);
    residents.grew(account);
    return state;
  };
  return { clock, residents, ask, read, takeLoads: () => loads.splice(0) };
}

const named = (prefix: string, length: number) => Array.from({ length }, (_, index) => `${prefix}${index}`);

it('evicts the least recently used account, but never one that is in use', () => {
  const { ask, residents } = setUp();
  ask('busy').users = 1;
  for (const account of named('a', 39)) ask(account);
  ask('a0');
  ask('new');
  expect(['busy', 'a0', 'a1', 'a2'].filter((account) => residents.get(account))).toEqual(['busy', 'a0', 'a2']);
});

it('counts records that are loaded after a view was returned', () => {
  const { ask, residents } = setUp();
  for (const account of named('a', 30)) ask(account, { records: 75 });
  expect(named('a', 30).filter((account) => residents.get(account))).toHaveLength(10);
});

it('retains active accounts during a scan, and as many scanned accounts as fit', () => {
  const { ask, takeLoads } = setUp();
  const pass = () => {
    for (const account of named('other', 25)) ask(account, { inPassing: true });
  };
  for (const account of named('a', 20)) ask(account);
  pass();
  takeLoads();
  pass();
  for (const account of named('a', 20)) ask(account);
  expect(takeLoads()).toEqual(named('other', 25).slice(20));
});

it('does not thrash when one account is larger than the limit', () => {
  const { ask, takeLoads, read } = setUp();
  for (let round = 0; round < 3; round++) {
    ask('huge', { size: 32 * RECORDS_MAX, records: 400 });
    for (const account of named('a', 20)) ask(account);
  }
  expect(takeLoads()).toEqual(['huge', ...named('a', 20)]);
  expect(read.get('huge')).toBe(0);
});

it('evicts an oversized account after a minute without access', () => {
  const { ask, clock, residents } = setUp();
  ask('huge', { size: 32 * RECORDS_MAX });
  clock.ms += 60_000;
  ask('a');
  expect([residents.get('huge'), residents.get('a')?.account]).toEqual([undefined, 'a']);
});
