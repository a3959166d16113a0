import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { RouteFile } from '../../../../../node/api/http/route-file.js';
import { accountHomeErrors } from '../../../../../node/network/homes/home-errors.js';
import {
  type AccountHomeGate,
  SwitchableAccountHomeGate,
  waitForAccountArrival,
} from '../../../../../node/network/homes/home-gate.js';
import { REACHABILITY_KIND, reachabilitySchema } from '../../../../../protocol/calls/join.js';
import { verifySignedToken } from '../../../../../protocol/trust/signed.js';
import { json, NETWORK, openWorld, type World } from '../../../../fixtures/node/web/follow/world.js';
import type { Browser } from '../../../../support/browser.js';
import { ManualClock } from '../../../../support/manual-clock.js';

let world: World;
let browser: Browser;
let account: string;

beforeEach(async () => {
  world = await openWorld();
  browser = world.browser();
  account = await world.signUp(browser);
  for (const name of ['galaxyhandoff', 'galaxyhandoffdue']) browser.cookies.delete(name);
});
afterEach(() => world.close());

const leave = () => world.leases.lose(account, 2, world.coordinator.peerId);
const go = `${NETWORK}/network/go`;

it('a node that listens and has not taken up its network yet answers only for plain files', async () => {
  let open = () => {};
  const opening = new Promise<void>((resolve) => {
    open = resolve;
  });
  const early = await openWorld({ opening });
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
  it('sends its pages to the network’s address, to the same place', async () => {
    await leave();
    const answer = await browser.get('/datasets/list?a=1&b=2');
    expect(answer.statusCode).toBe(307);
    expect(answer.headers.location).toBe(`${go}?to=${encodeURIComponent('/datasets/list?a=1&b=2')}`);
    expect(answer.headers['cache-control']).toBe('no-store');
  });

  it('answers calls of its page with 410, the address in a header, and never with a redirect', async () => {
    await leave();
    for (const headers of [json, { accept: 'text/html', 'sec-fetch-dest': 'iframe' }, { accept: '*/*' }]) {
      const answer = await browser.send({ method: 'GET', url: '/datasets/0123456789abcdef/display', headers });
      expect(answer.statusCode).toBe(410);
      expect(answer.headers['x-galaxy-moved']).toBe(go);
      expect(answer.json()).toEqual({
        err_msg: expect.stringContaining('at home on another node'),
        err_code: 410001,
        moved: { url: go },
      });
    }
    const change = await browser.send({ method: 'POST', url: '/api/histories', headers: json, payload: {} });
    expect([change.statusCode, change.headers['x-galaxy-moved']]).toEqual([410, go]);
    expect(browser.cookies.has('galaxysession')).toBe(true);
  });

  it('answers an API key with 410 as well', async () => {
    const key = await world.accounts.keys.create(account);
    const call = () => world.inject({ method: 'GET', url: '/api/whoami', headers: { 'x-api-key': key } });
    expect((await call()).json().username).toBe('ada');
    await leave();
    const answer = await call();
    expect([answer.statusCode, answer.json().err_code, answer.headers['x-galaxy-moved']]).toEqual([410, 410001, go]);
  });

  it('does not send a browser in circles whom the network does not know', async () => {
    await leave();
    for (let time = 0; time < 3; time++) expect((await browser.get('/')).statusCode).toBe(307);
    const answer = await browser.get('/');
    expect([answer.statusCode, answer.headers.location]).toEqual([302, '/login/start']);
    expect([...browser.cookies.keys()]).toEqual(['galaxyvisit']);
  });

  it('is served again when it comes back', async () => {
    await leave();
    expect((await browser.get('/')).statusCode).toBe(307);
    world.statuses.set(account, { at: 'here' });
    expect((await browser.get('/')).statusCode).toBe(200);
  });

  it('asks for patience while it is arriving or leaving', async () => {
    for (const at of ['arriving', 'leaving'] as const) {
      world.statuses.set(account, { at });
      const answer = await browser.send({ method: 'GET', url: '/api/whoami', headers: json });
      expect([answer.statusCode, answer.headers['retry-after']]).toEqual([503, '5']);
    }
  });

  it('says so of a change that was under way when it left', async () => {
    world.statuses.set(account, { at: 'here' });
    await leave();
    const answer = await browser.send({ method: 'GET', url: '/user/logout', headers: json });
    expect([answer.statusCode, answer.headers['x-galaxy-moved']]).toEqual([410, go]);
  });
});

describe('a change of an account that moves', () => {
  const prefer = (value: string) => world.append(account, 'account.updated', { id: account, preferences: { value } });
  const changes: Record<string, () => Promise<unknown>> = {
    'is refused at once': () => Promise.resolve(),
    'is refused at its first step': () => leave().then(() => prefer('first')),
    'is refused at its second step': () =>
      prefer('first')
        .then(leave)
        .then(() => prefer('second')),
    'is refused after the directory took its part': () => {
      world.directory.update = () => leave().then(() => {});
      return world.accounts.rename(account, { username: 'eve' });
    },
  };

  /** Over a real connection, which goes on from one request to the next. */
  async function change(what: string): Promise<Response> {
    const { url } = await world.server.start();
    const key = await world.accounts.keys.create(account);
    const headers = { 'x-api-key': key, 'content-type': 'application/json' };
    const ask = (path: string) => fetch(`${url}${path}`, { method: 'POST', headers, body: '{"a":1}' });
    expect(await (await ask('/api/step/nothing')).text()).toBe('done');
    if (what === 'is refused at once') await leave();
    return ask(`/api/step/${encodeURIComponent(what)}`);
  }

  beforeEach(async () => {
    await world.close();
    const steps: RouteFile = (app) => {
      app.post('/api/step/:what', async (request) => {
        await changes[(request.params as { what: string }).what]?.();
        return 'done';
      });
    };
    world = await openWorld({ routes: [steps] });
    account = await world.signUp(world.browser());
  });

  it.each([
    ['is refused at once', 'none'],
    ['is refused at its first step', 'none'],
    ['is refused at its second step', null],
    ['is refused after the directory took its part', null],
  ])('%s: it may be sent again only when nothing was done', async (what, effect) => {
    const answer = await change(what);
    expect([answer.status, answer.headers.get('x-galaxy-moved')]).toEqual([410, go]);
    expect(answer.headers.get('x-galaxy-effect')).toBe(effect);
  });
});

describe('waiting for an account', () => {
  it('ends as soon as it is here, also when this node has not heard of it yet, and at the limit', async () => {
    const clock = new ManualClock();
    const answers = [accountHomeErrors('moved'), accountHomeErrors('arriving'), undefined];
    let asked = 0;
    const homes: AccountHomeGate = {
      status: () => ({ at: 'arriving' }),
      async whenHere() {
        const error = answers[Math.min(asked++, answers.length - 1)];
        if (error) throw error;
      },
    };
    const goOn = async () => {
      for (let turn = 0; turn < 20; turn++) {
        await Promise.resolve();
        clock.advance(100);
      }
    };
    const [came] = await Promise.all([waitForAccountArrival({ homes, clock }, 'a', 1000), goOn()]);
    expect([came, asked]).toEqual([true, 3]);
    const never: AccountHomeGate = { ...homes, whenHere: () => Promise.reject(accountHomeErrors('moved')) };
    const waiting = waitForAccountArrival({ homes: never, clock }, 'a', 1000);
    let ended: boolean | undefined;
    void waiting.then((result) => {
      ended = result;
    });
    while (ended === undefined) await goOn();
    expect(ended).toBe(false);
    const broken: AccountHomeGate = { ...homes, whenHere: () => Promise.reject(new Error('a fault of ours')) };
    await expect(waitForAccountArrival({ homes: broken, clock }, 'a')).rejects.toThrow('a fault of ours');
  });

  it('a node that is alone is home of what it has a lease for', async () => {
    const homes = new SwitchableAccountHomeGate({ leases: world.leases });
    expect(homes.status(account)).toEqual({ at: 'here' });
    await homes.whenHere(account);
    await leave();
    await expect(homes.whenHere(account)).rejects.toThrow(/another node/);
    homes.use({ status: () => ({ at: 'here' }), whenHere: async () => {} });
    await homes.whenHere(account);
  });
});

describe('reachability', () => {
  const ask = (nonce: string) => world.inject({ method: 'GET', url: `/galaxy-node/reachability?nonce=${nonce}` });

  it('is proven by signing the nonce, to everybody', async () => {
    const answer = await ask('0123456789abcdef0123456789abcdef');
    expect([answer.statusCode, answer.headers['cache-control']]).toEqual([200, 'no-store']);
    const { payload, signer } = verifySignedToken(answer.json().token, REACHABILITY_KIND, reachabilitySchema);
    expect([signer, payload.nonce]).toEqual([world.node.peerId, '0123456789abcdef0123456789abcdef']);
  });

  it.each(['', 'short', 'x'.repeat(129), 'a%20b%20c%20d%20e'])('signs nothing that is no nonce (%s)', async (nonce) => {
    expect((await ask(nonce)).statusCode).toBe(400);
  });

  it('has a limit in a minute', async () => {
    for (let time = 0; time < 3000; time++) await ask('0123456789abcdef');
    const answer = await ask('0123456789abcdef');
    expect([answer.statusCode, answer.headers['retry-after']]).toEqual([429, '30']);
    world.clock.advance(60_000);
    expect((await ask('0123456789abcdef')).statusCode).toBe(200);
  });
});
