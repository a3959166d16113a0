import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ApiRouteModuleInstaller } from '../../../../../node/api/http/route-file.js';
import { rules } from '../../../../../node/api/http/route-rules.js';
import { accountHomeErrors } from '../../../../../node/network/homes/home-errors.js';
import {
  type AccountServedHereGate,
  SwitchableAccountServedHereGate,
  waitForAccountArrival,
} from '../../../../../node/network/homes/home-gate.js';
import { PUBLIC_URL_PROOF_TOKEN_KIND, publicUrlProofSchema } from '../../../../../protocol/calls/join.js';
import { verifySignedToken } from '../../../../../protocol/trust/signed.js';
import {
  ACCEPT_JSON_HEADERS,
  FAKE_NETWORK_URL,
  type MemberApiFixture,
  openMemberApi,
} from '../../../../fixtures/node/web/follow/member-api.js';
import type { InProcessBrowser } from '../../../../support/browser.js';
import { ManualClock } from '../../../../support/manual-clock.js';

let fixture: MemberApiFixture;
let browser: InProcessBrowser;
let account: string;

beforeEach(async () => {
  fixture = await openMemberApi();
  browser = fixture.browser();
  account = await fixture.signUp(browser);
  for (const name of ['galaxyhandoff', 'galaxyhandoffdue']) browser.cookies.delete(name);
});
afterEach(() => fixture.close());

const leave = () => fixture.leases.lose(account, 2, fixture.coordinator.peerId);
const GO_URL = `${FAKE_NETWORK_URL}/network/go`;

it('a node serves only static files until its network services have started', async () => {
  let open = () => {};
  const opening = new Promise<void>((resolve) => {
    open = resolve;
  });
  const early = await openMemberApi({ opening });
  const order: string[] = [];
  const asked = early.inject({ method: 'GET', url: '/api/users/current' }).then(() => order.push('answered'));
  for (const url of ['/robots.txt', '/static/galaxy-node/follow.js']) await early.inject({ method: 'GET', url });
  order.push('opened');
  open();
  await asked;
  await early.close();
  expect(order).toEqual(['opened', 'answered']);
});

describe('an account that moved', () => {
  it('redirects page requests to the same path through the network’s address', async () => {
    await leave();
    const response = await browser.get('/datasets/list?a=1&b=2');
    expect(response.statusCode).toBe(307);
    expect(response.headers.location).toBe(`${GO_URL}?to=${encodeURIComponent('/datasets/list?a=1&b=2')}`);
    expect(response.headers['cache-control']).toBe('no-store');
  });

  it('responds to the client’s requests with 410 and an X-Galaxy-Moved header, never a redirect', async () => {
    await leave();
    for (const headers of [
      ACCEPT_JSON_HEADERS,
      { accept: 'text/html', 'sec-fetch-dest': 'iframe' },
      { accept: '*/*' },
    ]) {
      const response = await browser.send({ method: 'GET', url: '/datasets/0123456789abcdef/display', headers });
      expect(response.statusCode).toBe(410);
      expect(response.headers['x-galaxy-moved']).toBe(GO_URL);
      expect(response.json()).toEqual({
        err_msg: expect.stringMatching(/is at another node.*https:\/\/net\.example/),
        err_code: 410001,
        moved: { url: GO_URL, network: FAKE_NETWORK_URL },
      });
    }
    const change = await browser.send({
      method: 'POST',
      url: '/api/histories',
      headers: ACCEPT_JSON_HEADERS,
      payload: {},
    });
    expect([change.statusCode, change.headers['x-galaxy-moved']]).toEqual([410, GO_URL]);
    expect(browser.cookies.has('galaxysession')).toBe(true);
  });

  it('responds to API key requests with 410', async () => {
    const key = await fixture.accounts.keys.create(account);
    const call = () => fixture.inject({ method: 'GET', url: '/api/whoami', headers: { 'x-api-key': key } });
    expect((await call()).json().username).toBe('ada');
    await leave();
    const response = await call();
    expect([response.statusCode, response.json().err_code, response.headers['x-galaxy-moved']]).toEqual([
      410,
      410001,
      GO_URL,
    ]);
  });

  it('breaks the redirect loop of a browser that is not signed in to the network', async () => {
    await leave();
    for (let time = 0; time < 3; time++) expect((await browser.get('/')).statusCode).toBe(307);
    const response = await browser.get('/');
    expect([response.statusCode, response.headers.location]).toEqual([302, '/login/start']);
    expect([...browser.cookies.keys()]).toEqual(['galaxyvisit']);
  });

  it('is served again when it comes back', async () => {
    await leave();
    expect((await browser.get('/')).statusCode).toBe(307);
    fixture.statuses.set(account, { at: 'here' });
    expect((await browser.get('/')).statusCode).toBe(200);
  });

  it('responds with 503 and Retry-After while it is arriving or leaving', async () => {
    for (const at of ['arriving', 'leaving'] as const) {
      fixture.statuses.set(account, { at });
      const response = await browser.send({ method: 'GET', url: '/api/whoami', headers: ACCEPT_JSON_HEADERS });
      expect([response.statusCode, response.headers['retry-after']]).toEqual([503, '5']);
    }
  });

  it('responds with 410 to a change that was in progress when it left', async () => {
    fixture.statuses.set(account, { at: 'here' });
    await leave();
    const response = await browser.send({ method: 'GET', url: '/user/logout', headers: ACCEPT_JSON_HEADERS });
    expect([response.statusCode, response.headers['x-galaxy-moved']]).toEqual([410, GO_URL]);
  });
});

describe('a change to an account that is moving', () => {
  const prefer = (value: string) => fixture.append(account, 'account.updated', { id: account, preferences: { value } });
  const changes: Record<string, () => Promise<unknown>> = {
    'is rejected immediately': () => Promise.resolve(),
    'is rejected at its first step': () => leave().then(() => prefer('first')),
    'is rejected at its second step': () =>
      prefer('first')
        .then(leave)
        .then(() => prefer('second')),
    'is rejected after the directory was updated': () => {
      fixture.directory.update = () => leave().then(() => {});
      return fixture.accounts.rename(account, { username: 'eve' });
    },
  };

  /** Sends the named change over a keep-alive connection that has already served another request. */
  async function change(what: string): Promise<Response> {
    const { url } = await fixture.server.start();
    const key = await fixture.accounts.keys.create(account);
    const headers = { 'x-api-key': key, 'content-type': 'application/json' };
    const send = (path: string) => fetch(`${url}${path}`, { method: 'POST', headers, body: '{"a":1}' });
    expect(await (await send('/api/step/nothing')).text()).toBe('done');
    if (what === 'is rejected immediately') await leave();
    return send(`/api/step/${encodeURIComponent(what)}`);
  }

  beforeEach(async () => {
    await fixture.close();
    const steps: ApiRouteModuleInstaller = (app) => {
      app.post('/api/step/:what', rules({ ids: { what: null } }), async (request) => {
        await changes[(request.params as { what: string }).what]?.();
        return 'done';
      });
    };
    fixture = await openMemberApi({ routes: [steps] });
    account = await fixture.signUp(fixture.browser());
  });

  it.each([
    ['is rejected immediately', 'none'],
    ['is rejected at its first step', 'none'],
    ['is rejected at its second step', null],
    ['is rejected after the directory was updated', null],
  ])('%s: is marked safe to retry only if it had no effect', async (what, effect) => {
    const response = await change(what);
    expect([response.status, response.headers.get('x-galaxy-moved')]).toEqual([410, GO_URL]);
    expect(response.headers.get('x-galaxy-effect')).toBe(effect);
  });
});

describe('waiting for an account', () => {
  it('finishes when the account arrives, even if it was first reported as moved, or at the timeout', async () => {
    const clock = new ManualClock();
    const responses = [accountHomeErrors('moved'), accountHomeErrors('arriving'), undefined];
    let asked = 0;
    const homes: AccountServedHereGate = {
      status: () => ({ at: 'arriving' }),
      async whenHere() {
        const error = responses[Math.min(asked++, responses.length - 1)];
        if (error) throw error;
      },
    };
    const advanceClock = async () => {
      for (let turn = 0; turn < 20; turn++) {
        await Promise.resolve();
        clock.advance(100);
      }
    };
    const [arrived] = await Promise.all([waitForAccountArrival({ homes, clock }, 'a', 1000), advanceClock()]);
    expect([arrived, asked]).toEqual([true, 3]);
    const never: AccountServedHereGate = { ...homes, whenHere: () => Promise.reject(accountHomeErrors('moved')) };
    const waiting = waitForAccountArrival({ homes: never, clock }, 'a', 1000);
    let ended: boolean | undefined;
    void waiting.then((result) => {
      ended = result;
    });
    while (ended === undefined) await advanceClock();
    expect(ended).toBe(false);
    const broken: AccountServedHereGate = { ...homes, whenHere: () => Promise.reject(new Error('a fault of ours')) };
    await expect(waitForAccountArrival({ homes: broken, clock }, 'a')).rejects.toThrow('a fault of ours');
  });

  it('a standalone node is the home of every account for which it holds a lease', async () => {
    const homes = new SwitchableAccountServedHereGate({ leases: fixture.leases });
    expect(homes.status(account)).toEqual({ at: 'here' });
    await homes.whenHere(account);
    await leave();
    await expect(homes.whenHere(account)).rejects.toThrow(/another node/);
    homes.use({ status: () => ({ at: 'here' }), whenHere: async () => {} });
    await homes.whenHere(account);
  });
});

describe('reachability', () => {
  const send = (nonce: string) => fixture.inject({ method: 'GET', url: `/galaxy-node/reachability?nonce=${nonce}` });

  it('is proven to any caller by signing a nonce', async () => {
    const response = await send('0123456789abcdef0123456789abcdef');
    expect([response.statusCode, response.headers['cache-control']]).toEqual([200, 'no-store']);
    const { payload, signer } = verifySignedToken(
      response.json().token,
      PUBLIC_URL_PROOF_TOKEN_KIND,
      publicUrlProofSchema,
    );
    expect([signer, payload.nonce]).toEqual([fixture.node.peerId, '0123456789abcdef0123456789abcdef']);
  });

  it.each(['', 'short', 'x'.repeat(129), 'a%20b%20c%20d%20e'])('rejects an invalid nonce (%s)', async (nonce) => {
    expect((await send(nonce)).statusCode).toBe(400);
  });

  it('is rate-limited per minute', async () => {
    for (let time = 0; time < 3000; time++) await send('0123456789abcdef');
    const response = await send('0123456789abcdef');
    expect([response.statusCode, response.headers['retry-after']]).toEqual([429, '30']);
    fixture.clock.advance(60_000);
    expect((await send('0123456789abcdef')).statusCode).toBe(200);
  });
});
