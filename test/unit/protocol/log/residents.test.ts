/** Who stays in memory when not all accounts fit. */
import { expect, it } from 'vitest';
import type { AccountState } from '../../../../protocol/log/account-state.js';
import { AccountEvictionPolicy } from '../../../../protocol/log/residents.js';
import { manualClock } from '../../../fixtures/protocol/log/fixture.js';

const BOUND = 1000;

/** An account weighs 8, and 1 for each record that was read and for each 16 that it has. The usual one weighs 25. */
function memory() {
  const clock = manualClock();
  const loads: string[] = [];
  const read = new Map<string, number>();
  const residents = new AccountEvictionPolicy(
    { clock, onEvicted: ({ account }) => read.delete(account) },
    { viewRecordsMax: BOUND },
  );
  const load = (account: string, size: number) => {
    const view = {
      size,
      get weight() {
        return (read.get(account) ?? 0) + size / 16;
      },
      forgetSaved: () => read.set(account, 0),
    };
    const state = { account, view, segments: new Map(), users: 0 } as unknown as AccountState;
    loads.push(account);
    residents.add(state);
    return state;
  };
  /** As a request does: its records are read after the log has let the account go. */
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

it('lets the least recently used go, and never one that is being worked on', () => {
  const { ask, residents } = memory();
  ask('busy').users = 1;
  for (const account of named('a', 39)) ask(account);
  ask('a0');
  ask('new');
  expect(['busy', 'a0', 'a1', 'a2'].filter((account) => residents.get(account))).toEqual(['busy', 'a0', 'a2']);
});

it('counts the records that are read after a view was handed out', () => {
  const { ask, residents } = memory();
  for (const account of named('a', 30)) ask(account, { records: 75 });
  expect(named('a', 30).filter((account) => residents.get(account))).toHaveLength(10);
});

it('keeps those at work during a pass over all, and what fits of the pass for the next one', () => {
  const { ask, takeLoads } = memory();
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

it('loads an account that is larger than the bound once, and the others beside it once', () => {
  const { ask, takeLoads, read } = memory();
  for (let round = 0; round < 3; round++) {
    ask('huge', { size: 32 * BOUND, records: 400 });
    for (const account of named('a', 20)) ask(account);
  }
  expect(takeLoads()).toEqual(['huge', ...named('a', 20)]);
  expect(read.get('huge')).toBe(0);
});

it('lets such an account go when nobody has asked for it for a minute', () => {
  const { ask, clock, residents } = memory();
  ask('huge', { size: 32 * BOUND });
  clock.ms += 60_000;
  ask('a');
  expect([residents.get('huge'), residents.get('a')?.account]).toEqual([undefined, 'a']);
});
