import { afterEach, expect, it } from 'vitest';
import { accountErrors } from '../../../../node/accounts/errors.js';
import { AccountCalls } from '../../../../node/peers/account-calls.js';
import type { LandingContent } from '../../../../protocol/account/kinds/landing.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { Hosts } from '../../../fixtures/protocol/runtime/p2p/fixture.js';
import { HANG_MS } from '../../../support/deadlines.js';

const ANNA = '00000000000000a1';
const LEFT = '5b0e4c1c-7f0e-4c8e-9d0a-0a4b5c60001c';
const LANDING: LandingContent = { runs: 'tool', target: 'cat1', state: { queries: [] } };
const hosts = new Hosts();

afterEach(() => hosts.stop());

it('a new password is chosen at another node by its home alone, and a landing request is found where it was left', async () => {
  const [home, other] = [await hosts.start(), await hosts.start()];
  await other.connect(home.peerId, home.addresses(), AbortSignal.timeout(HANG_MS));
  const did: string[][] = [];
  let isHome = true;
  const calls = (host: typeof home) =>
    new AccountCalls({
      host,
      passwords: {
        mailTo: async (account) => void did.push(['mail', account]),
        choose: async (link, password) => {
          if (link !== 'good') throw accountErrors('bad-link');
          did.push(['choose', password]);
          return { account: ANNA, home: home.peerId, here: true, handOff: 'a.b.c' };
        },
      },
      entrance: { enter: () => Promise.reject(new Error('nobody signs in')) },
      visitors: { takeIn: () => Promise.reject(new Error('nobody was a visitor')) },
      courier: { pull: () => Promise.reject(new Error('nobody was a visitor')) },
      landings: {
        answer: async ({ uuid, claim }) => (uuid === LEFT && claim?.secret === 'ours' ? LANDING : undefined),
      },
      member: (node) => (node === 7 ? home.peerId : undefined),
      homeOf: async () => home.peerId,
      isHome: () => isHome,
      clock: systemClock,
      log: silentLogger,
    });
  await calls(home).serve();
  const here = calls(other);
  await here.sendLink(ANNA);
  expect(await here.choose(ANNA, 'good', 'a new one')).toEqual({ home: home.peerId, handOff: 'a.b.c' });
  await expect(here.choose(ANNA, 'used', 'a new one')).rejects.toMatchObject({ code: 'accounts/bad-link' });
  const question = { uuid: LEFT, runs: 'tool', account: ANNA, claim: { secret: 'ours' } } as const;
  expect(await here.landing(7, question)).toEqual(LANDING);
  expect(await here.landing(7, { ...question, claim: undefined })).toBeUndefined();
  expect(await here.landing(8, question)).toBeUndefined();
  isHome = false;
  await expect(here.choose(ANNA, 'good', 'a new one')).rejects.toMatchObject({ code: 'accounts/elsewhere' });
  expect(did).toEqual([
    ['mail', ANNA],
    ['choose', 'a new one'],
  ]);
});
