import { beforeEach, expect, it } from 'vitest';
import type { DirectoryAccount } from '../../../../../node/accounts/directory.js';
import { RemoteAccountReader } from '../../../../../node/network/homes/other-homes.js';
import { ManualClock } from '../../../../support/manual-clock.js';

let owners: string[];
let clock: ManualClock;
let pulled: string[];
let questions: number;
let sharing: string[];
let answers: (account: string) => Promise<void>;
let homes: RemoteAccountReader;

beforeEach(() => {
  clock = new ManualClock();
  pulled = [];
  questions = 0;
  owners = ['00000000000000a1', '00000000000000a2'];
  sharing = [];
  answers = async () => {};
  homes = new RemoteAccountReader({
    self: 'here',
    directory: {
      byId: async (account) => ({ account, home: 'there' }) as DirectoryAccount,
      ownerOf: async () => undefined,
      sharedWith: async () => sharing,
      published: async () => {
        questions += 1;
        return owners;
      },
    },
    leases: { current: () => undefined },
    courier: {
      pull: async (_home, account) => {
        pulled.push(account);
        await answers(account);
        return 0;
      },
    },
    clock,
  });
});

it('what is published at other nodes is brought before it is listed: every owner again after five seconds', async () => {
  await homes.refreshPublished();
  expect(pulled).toEqual(owners);
  clock.advance(4999);
  await homes.refreshPublished();
  expect(questions).toBe(1);
  owners.push('00000000000000a3');
  clock.advance(1);
  await homes.refreshPublished();
  expect([questions, pulled.length]).toEqual([2, 5]);
  clock.advance(5000);
  await homes.refreshPublished();
  expect([questions, pulled.length]).toEqual([3, 8]);
});

it('a list does not wait for a home that is silent', async () => {
  const asked = new Promise<void>((resolve) => {
    answers = () => {
      resolve();
      return new Promise(() => {});
    };
  });
  const listed = homes.refreshPublished();
  await asked;
  clock.advance(3000);
  await listed;
});

it('homes that do not answer hold up a list of shared histories once, and not each of them', async () => {
  sharing = Array.from({ length: 100 }, (_, at) => `owner ${at}`);
  answers = async () => clock.advance(10_000);
  await homes.refreshSharedWith('someone');
  // Only the first batch of concurrent checks has begun.
  expect(pulled).toEqual(sharing.slice(0, 32));
});
