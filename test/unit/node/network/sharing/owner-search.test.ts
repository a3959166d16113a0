/** Tests that the search for owners continues past one page, and that copies are confirmed together. */
import { afterEach, expect, it, vi } from 'vitest';
import {
  NetworkSharedItemOwnerSearch,
  type NetworkSharedItemOwnerSearchDeps,
} from '../../../../../node/network/sharing/owner-search.js';
import {
  computeLogDigest,
  confirmUnchangedLogs,
  type UnchangedLogDeps,
} from '../../../../../node/network/sharing/unchanged-logs.js';
import { LIMITED_RECORDS_INDEX_KEY, PUBLISHED_RECORDS_INDEX_KEY } from '../../../../../protocol/account/kind.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../../../protocol/log/namespaces.js';
import { listSharingSections, type OwnerPage, readOwnerPage } from '../../../../../protocol/log/owner-pages.js';
import {
  ACCOUNT,
  HISTORY,
  historyCreated,
  openTestLog,
  removeTestLogs,
} from '../../../../fixtures/protocol/log/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const hex = (number: number) => number.toString(16).padStart(16, '0');
type Read = (after?: string) => Promise<OwnerPage>;
const PEERS = {
  current: (read) => read,
  older: (read) => async () => ({ owners: (await read()).owners }),
  failing: (read) => (after) => (after ? Promise.reject(new Error('gone')) : read()),
} satisfies Record<string, (read: Read) => Read>;

afterEach(removeTestLogs);

it.each([
  ['current', 'older', 450, false],
  ['older', 'current', 450, false],
  ['older', 'older', 200, true],
  ['failing', 'failing', 200, true],
] as const)('a %s coordinator and a %s member give %i of 450 owners', async (coordinator, member, count, isCut) => {
  const { log, store } = await openTestLog();
  const sections = [
    `${PUBLISHED_RECORDS_INDEX_KEY}/history`,
    `${LIMITED_RECORDS_INDEX_KEY}/history`,
    `${PUBLISHED_RECORDS_INDEX_KEY}/page`,
  ];
  await store.commit(
    Array.from({ length: 450 }, (_, n) => ({
      ns: ACCOUNT_LOG_DB_NAMESPACES.listed,
      key: `${sections[n % 3]}/${hex(n)}`,
      value: hex(n),
    })),
  );
  const read: Read = (after) => readOwnerPage(log, listSharingSections(PUBLISHED_RECORDS_INDEX_KEY), 200, after);
  const other = { kind: 'node', peer: 'b', domain: 'b', serving: true, reachable: true, connected: true };
  const search = new NetworkSharedItemOwnerSearch({
    self: 'a',
    registration: { registered: true },
    directory: {
      byId: vi.fn(),
      ownerOf: vi.fn(),
      importLogs: vi.fn(),
      ownerPage: (_audience, { after }) => PEERS[coordinator](read)(after),
    },
    ask: (_peer, query) => PEERS[member](read)('after' in query ? query.after : undefined),
    holders: { domain: 'a', list: () => [other] } as unknown as NetworkSharedItemOwnerSearchDeps['holders'],
    followersOf: () => [],
    member: () => undefined,
    findLocalOnlyAccount: () => undefined,
    clock: new ManualClock(),
  });
  const onIncomplete = vi.fn();
  expect(await search.published({ onIncomplete })).toHaveLength(count);
  expect(onIncomplete).toHaveBeenCalledTimes(Number(isCut));
});

it.each([
  ['sibling', ACCOUNT, [[ACCOUNT]]],
  ['sibling', undefined, []],
  ['follower', undefined, [[]]],
])('a silent %s, with the local-only account %s, is reported as %j', async (silent, localOnly, calls) => {
  const nodes = [
    { peer: 'sibling', domain: 'a', connected: true },
    { peer: 'follower', domain: 'b', connected: true },
    { peer: 'absent', domain: 'c', connected: false },
  ].map((node) => ({ ...node, kind: 'node', serving: true }));
  const page = { owners: [], next: null };
  const onIncomplete = vi.fn();
  await new NetworkSharedItemOwnerSearch({
    self: 'a',
    registration: { registered: true },
    directory: { byId: vi.fn(), ownerOf: vi.fn(), importLogs: vi.fn(), ownerPage: async () => page },
    ask: async (peer) => (peer === silent ? Promise.reject(new Error('gone')) : page),
    holders: { domain: 'a', list: () => nodes } as unknown as NetworkSharedItemOwnerSearchDeps['holders'],
    followersOf: () => ['follower'],
    member: () => undefined,
    findLocalOnlyAccount: () => localOnly,
    clock: new ManualClock(),
  }).published({ onIncomplete });
  expect(onIncomplete.mock.calls).toEqual(calls);
});

it("without the coordinator, an id is unknown only if its creator or all the creator's log partners say so", async () => {
  const nodes = ['creator', 'partner', 'other'].map((peer) => ({ peer, kind: 'node', serving: true, connected: true }));
  const findOwner = (...responding: string[]) =>
    new NetworkSharedItemOwnerSearch({
      self: 'a',
      registration: { registered: false },
      directory: { byId: vi.fn(), ownerOf: vi.fn(), importLogs: vi.fn(), ownerPage: vi.fn() },
      ask: async (peer) => (responding.includes(peer) ? { owners: [], next: null } : Promise.reject(new Error('gone'))),
      holders: { domain: 'a', list: () => nodes } as unknown as NetworkSharedItemOwnerSearchDeps['holders'],
      followersOf: () => ['a', 'partner'],
      member: () => 'creator',
      findLocalOnlyAccount: () => undefined,
      clock: new ManualClock(),
    }).ownerOf(HISTORY);
  await expect(findOwner('other')).rejects.toMatchObject({ code: 'directory/away' });
  expect([await findOwner('creator'), await findOwner('partner')]).toEqual([undefined, undefined]);
});

it('a home confirms only an equal log, and only of its own accounts', async () => {
  const { log } = await openTestLog();
  await log.append(ACCOUNT, () => [historyCreated()]);
  const atHome = await computeLogDigest(log, ACCOUNT);
  const deps: UnchangedLogDeps = {
    registration: { registered: true },
    directory: { homes: async () => ['b', 'c'] },
    askHome: async (_home, logs) => [
      hex(99),
      ...logs.filter(({ digest }) => digest === atHome).map(({ account }) => account),
    ],
    log,
    clock: new ManualClock(),
  };
  const confirm = vi.fn();
  await confirmUnchangedLogs(deps, [ACCOUNT, hex(99)], confirm);
  await log.append(ACCOUNT, () => [{ type: 'history.updated', payload: { id: HISTORY, name: 'changed' } }]);
  await confirmUnchangedLogs(deps, [ACCOUNT, hex(99)], confirm);
  expect(confirm.mock.calls).toEqual([[ACCOUNT]]);
});
