import { afterEach, expect, it } from 'vitest';
import { accountErrors } from '../../../../node/accounts/errors.js';
import { HomeCalls } from '../../../../node/accounts/home-calls.js';
import { AccountRpcEndpoint } from '../../../../node/peers/account-calls.js';
import type { LandingRequestContent } from '../../../../protocol/account/kinds/landing.js';
import { homeNodeAccountCalls } from '../../../../protocol/calls/account.js';
import { administerUserCall } from '../../../../protocol/calls/administration.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { callPeer } from '../../../../protocol/wire/rpc.js';
import { TestHostPool } from '../../../fixtures/protocol/runtime/p2p/fixture.js';
import { HANG_MS } from '../../../support/deadlines.js';

const ANNA = '00000000000000a1';
const LANDING_UUID = '5b0e4c1c-7f0e-4c8e-9d0a-0a4b5c60001c';
const LANDING: LandingRequestContent = { runs: 'tool', target: 'cat1', state: { queries: [] } };
const hosts = new TestHostPool();

afterEach(() => hosts.stop());

it('password resets and registered calls run at the home node, and a landing request is found on the node that stores it', async () => {
  const [home, other] = [await hosts.start(), await hosts.start()];
  await other.connect(home.peerId, home.addresses(), AbortSignal.timeout(HANG_MS));
  const actions: string[][] = [];
  let isHome = true;
  const calls = (host: typeof home) =>
    new AccountRpcEndpoint({
      secondHolder: {
        wrap:
          (handler) =>
          async (...args) => {
            const response = await handler(...args);
            actions.push(['replicated']);
            return response;
          },
      },
      host,
      passwords: {
        mailTo: async (account) => void actions.push(['mail', account]),
        choose: async (link, password) => {
          if (link !== 'good') throw accountErrors('bad-link');
          actions.push(['choose', password]);
          return { account: ANNA, home: home.peerId, here: true, handOff: 'a.b.c' };
        },
      },
      entrance: { enter: () => Promise.reject(new Error('nobody signs in')) },
      visitors: { takeIn: () => Promise.reject(new Error('nobody was a visitor')) },
      courier: { pull: () => Promise.reject(new Error('nobody was a visitor')) },
      landings: {
        answer: async ({ uuid, claim }) => (uuid === LANDING_UUID && claim?.secret === 'ours' ? LANDING : undefined),
      },
      administer: async () => ({ keys: 2 }),
      member: (node) => (node === 7 ? home.peerId : undefined),
      homeOf: async () => home.peerId,
      isHome: () => isHome,
      clock: systemClock,
      log: silentLogger,
    });
  const client = calls(other);
  const warnedAt: string[] = [];
  const register = (name: string, isHome: () => boolean) => {
    const homeCalls = new HomeCalls({ isHome, elsewhere: () => client });
    const warn = homeCalls.serve(homeNodeAccountCalls.warnOfResults, async () => {
      warnedAt.push(name);
      return {};
    });
    return { homeCalls, warn: () => warn({ account: ANNA, volunteer: 'pc1', jobs: [ANNA] }) };
  };
  const [atHome, atOther] = [register('home', () => isHome), register('other', () => false)];
  await calls(home).serve(atHome.homeCalls.handlers);
  await atHome.warn();
  await atOther.warn();
  await client.sendLink(ANNA);
  expect(await client.choose(ANNA, 'good', 'a new one')).toEqual({ home: home.peerId, handOff: 'a.b.c' });
  await expect(client.choose(ANNA, 'used', 'a new one')).rejects.toMatchObject({ code: 'accounts/bad-link' });
  // A node of 0.6.0 tells the user that the keys remain, unless the response says otherwise.
  const request = { account: ANNA, link: 'good', password: 'a third one', revokesKeys: true };
  const response = await callPeer(other, home.peerId, homeNodeAccountCalls.choosePassword, request);
  expect(response).toMatchObject({ areKeysRevoked: true });
  expect(actions.splice(0)).toEqual([
    ['replicated'],
    ['mail', ANNA],
    ['replicated'],
    ['choose', 'a new one'],
    ['replicated'],
    ['choose', 'a third one'],
    ['replicated'],
  ]);
  // Such a node also rejects the result of a revocation that does not mention the sessions.
  const revocation = { account: ANNA, action: { type: 'revoke-access', identities: false } } as const;
  expect(await callPeer(other, home.peerId, administerUserCall, revocation)).toEqual({
    keys: 2,
    networkSessionsEnded: true,
  });
  const query = { uuid: LANDING_UUID, runs: 'tool', account: ANNA, claim: { secret: 'ours' } } as const;
  expect(await client.landing(7, query)).toEqual(LANDING);
  expect(await client.landing(7, { ...query, claim: undefined })).toBeUndefined();
  expect(await client.landing(8, query)).toBeUndefined();
  isHome = false;
  await expect(atOther.warn()).rejects.toMatchObject({ code: 'accounts/elsewhere' });
  expect(warnedAt).toEqual(['home', 'home']);
  await expect(client.choose(ANNA, 'good', 'a new one')).rejects.toMatchObject({ code: 'accounts/elsewhere' });
  expect(actions.flat()).not.toContain('choose');
});
