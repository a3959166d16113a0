import { beforeEach, expect, it } from 'vitest';
import type { UserDirectoryAccount } from '../../../../../node/accounts/directory.js';
import { RemoteAccountReader } from '../../../../../node/network/homes/other-homes.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { openPlacementGuards } from '../../../../support/placement-guards.js';

let owners: string[];
let clock: ManualClock;
let pulled: string[];
let unchanged: Set<string>;
let queries: number;
let compared: number;
let entries: number;
let sharing: string[];
let respond: (account: string) => Promise<void>;
let homes: RemoteAccountReader;

beforeEach(async () => {
  clock = new ManualClock();
  pulled = [];
  queries = 0;
  compared = 0;
  entries = 0;
  unchanged = new Set();
  owners = ['00000000000000a1', '00000000000000a2'];
  sharing = [];
  respond = async () => {};
  homes = new RemoteAccountReader({
    placement: (await openPlacementGuards()).policy,
    formerLeases: { isInDoubt: () => false, verify: async () => false },
    isTemporaryHome: () => false,
    self: 'here',
    confirmUnchanged: async (accounts, confirm) => {
      compared += accounts.length;
      await Promise.resolve();
      for (const account of accounts) if (unchanged.has(account)) confirm(account);
    },
    directory: {
      byId: async (account) => ({ account, home: 'there' }) as UserDirectoryAccount,
      ownerOf: async () => owners[0],
      sharedWith: async () => sharing,
      published: async () => {
        queries += 1;
        return owners;
      },
    },
    leases: { current: () => undefined },
    countEntries: async () => entries,
    check: async (account) => {
      pulled.push(account);
      await respond(account);
      return true;
    },
    clock,
  });
});

it('items published on other nodes are fetched before listing, and refreshed after five seconds', async () => {
  await homes.refreshPublished();
  expect(pulled).toEqual(owners);
  clock.advance(4999);
  await homes.refreshPublished();
  expect(queries).toBe(1);
  owners.push('00000000000000a3');
  clock.advance(1);
  await homes.refreshPublished();
  expect([queries, pulled.length]).toEqual([2, 5]);
  clock.advance(5000);
  await homes.refreshPublished();
  expect([queries, pulled.length]).toEqual([3, 8]);
});

it('lookups of old ids do not use up those of shared items', async () => {
  for (let count = 0; count < 6000; count++) await homes.ownerOf('id', 'anonymous-old-ids');
  expect(await homes.ownerOf('id', 'anonymous-old-ids')).toBeUndefined();
  expect([await homes.ownerOf('id'), await homes.ownerOf('id', 'old-ids')]).toEqual([owners[0], owners[0]]);
});

it('a listing does not wait for an unresponsive home node', async () => {
  const requested = new Promise<void>((resolve) => {
    respond = () => {
      resolve();
      return new Promise(() => {});
    };
  });
  const listed = homes.refreshPublished();
  await requested;
  clock.advance(3000);
  await listed;
});

it('unresponsive home nodes delay a list of shared histories once, not once each', async () => {
  sharing = Array.from({ length: 100 }, (_, at) => `owner ${at}`);
  respond = async () => clock.advance(10_000);
  await homes.refreshSharedWith('someone');
  // Only the first batch of concurrent checks has begun.
  expect(pulled).toEqual(sharing.slice(0, 32));
});

it('confirms more owners than one wait can fetch, and later fetches only the logs that changed', async () => {
  const many = Array.from({ length: 600 }, (_, at) => `owner ${at}`);
  respond = async (account) => {
    clock.advance(20);
    unchanged.add(account);
  };
  expect((await homes.currentAmong(many)).size).toBe(600);
  clock.advance(5000);
  pulled = [];
  unchanged.delete('owner 7');
  respond = () => Promise.reject(new Error('unreachable'));
  const current = await homes.currentAmong(many);
  expect([current.size, current.has('owner 7'), pulled]).toEqual([599, false, ['owner 7']]);
});

it('reaches every owner in turn if their homes cannot compare logs', async () => {
  const many = Array.from({ length: 600 }, (_, at) => `owner ${at}`);
  respond = async () => clock.advance(20);
  for (let request = 0; request < 3; request++) {
    await homes.currentAmong(many, 5000);
    clock.advance(60_000);
  }
  expect(new Set(pulled).size).toBe(600);
});

it('concurrent listings share one comparison', async () => {
  unchanged = new Set(Array.from({ length: 100 }, (_, at) => `owner ${at}`));
  const lists = await Promise.all([1, 2].map(() => homes.currentAmong([...unchanged])));
  expect([lists.map(({ size }) => size), compared, pulled]).toEqual([[100, 100], 100, []]);
});

it.each([
  ['waits for a long log that takes several checks', 3, true],
  ['gives up on a long log once no more of it arrives', 100, false],
])('a read %s', async (_, checksNeeded, isConfirmed) => {
  respond = async () => {
    clock.advance(8000);
    if (pulled.length <= 3) entries += 50_000;
    if (pulled.length < checksNeeded) throw new Error('the time is up');
  };
  const confirmed = homes.confirm('00000000000000a1').then(
    () => true,
    () => false,
  );
  expect([await confirmed, pulled.length]).toEqual([isConfirmed, isConfirmed ? 3 : 4]);
});
