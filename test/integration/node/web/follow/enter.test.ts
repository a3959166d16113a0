import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import { hashSignInTicketNonce } from '../../../../../protocol/trust/ticket.js';
import {
  ACCEPT_JSON_HEADERS,
  FAKE_NETWORK_URL,
  type MemberApiFixture,
  openMemberApi,
  SAMPLE_USER,
} from '../../../../fixtures/node/web/follow/member-api.js';
import type { InProcessBrowser } from '../../../../support/browser.js';

let fixture: MemberApiFixture;
let account: string;

beforeEach(async () => {
  fixture = await openMemberApi();
  account = await fixture.signUp(fixture.browser());
});
afterEach(() => fixture.close());

/** Starts a ticket sign-in and returns the nonce hash that the node passes to the network. */
async function begin(browser: InProcessBrowser, to = '/histories/list'): Promise<string> {
  const response = await browser.get(`/galaxy-node/enter?to=${encodeURIComponent(to)}`);
  expect(response.statusCode).toBe(303);
  return new URL(response.headers.location as string).searchParams.get('nonce') as string;
}

const enter = (browser: InProcessBrowser, ticket: string, to = '/histories/list') =>
  browser.get(`/galaxy-node/enter?to=${encodeURIComponent(to)}&ticket=${ticket}`);

const whoami = async (browser: InProcessBrowser) =>
  (await browser.send({ method: 'GET', url: '/api/whoami', headers: ACCEPT_JSON_HEADERS })).json()?.username;

describe('ticket sign-in', () => {
  it('sets a nonce cookie limited to its path, and requests a ticket with the nonce’s hash', async () => {
    const browser = fixture.browser();
    const response = await browser.get(`/galaxy-node/enter?node=${fixture.node.peerId}&to=%2Fhistories%2Flist%3Fa%3D1`);
    const cookie = response.cookies.find(({ name }) => name === 'galaxynonce');
    expect(cookie).toMatchObject({ httpOnly: true, sameSite: 'Lax', path: '/galaxy-node/enter', maxAge: 300 });
    const ticketUrl = new URL(response.headers.location as string);
    expect(ticketUrl.origin + ticketUrl.pathname).toBe(`${FAKE_NETWORK_URL}/network/ticket`);
    expect(Object.fromEntries(ticketUrl.searchParams)).toEqual({
      node: fixture.node.peerId,
      nonce: hashSignInTicketNonce(cookie?.value as string),
      to: '/histories/list?a=1',
    });
    expect(response.headers['referrer-policy']).toBe('no-referrer');
  });

  it('signs the user in and redirects to a URL without the ticket', async () => {
    const browser = fixture.browser();
    const response = await enter(browser, fixture.ticket(account, { nonceHash: await begin(browser) }));
    expect([response.statusCode, response.headers.location]).toEqual([303, '/histories/list']);
    expect(response.headers['referrer-policy']).toBe('no-referrer');
    expect(response.headers['cache-control']).toBe('no-store');
    expect(await whoami(browser)).toBe('ada');
  });

  it('works for two tabs concurrently', async () => {
    const browser = fixture.browser();
    const [first, second] = [await begin(browser, '/a'), await begin(browser, '/b')];
    expect((await enter(browser, fixture.ticket(account, { nonceHash: first }), '/a')).headers.location).toBe('/a');
    expect((await enter(browser, fixture.ticket(account, { nonceHash: second }), '/b')).headers.location).toBe('/b');
  });

  it('does not redeem a ticket on a HEAD request', async () => {
    const browser = fixture.browser();
    const ticket = fixture.ticket(account, { nonceHash: await begin(browser) });
    const head = await browser.send({ method: 'HEAD', url: `/galaxy-node/enter?ticket=${ticket}` });
    expect(head.headers['set-cookie'] ?? '').not.toContain('galaxysession');
    expect((await enter(browser, ticket)).statusCode).toBe(303);
  });
});

describe('a ticket is rejected', () => {
  const expectRejected = async (browser: InProcessBrowser, ticket: string, reason: string) => {
    const response = await enter(browser, ticket);
    expect(response.statusCode).toBe(403);
    expect(response.headers['content-type']).toContain('text/html');
    expect(response.body).toContain(reason);
    expect(response.body).toContain(`${FAKE_NETWORK_URL}/network/go?to=${encodeURIComponent('/histories/list')}`);
    expect(browser.cookies.has('galaxysession')).toBe(false);
  };

  it('on its second use, even after the node restarts', async () => {
    const browser = fixture.browser();
    const ticket = fixture.ticket(account, { nonceHash: await begin(browser) });
    await enter(browser, ticket);
    browser.cookies.delete('galaxysession');
    await expectRejected(browser, ticket, 'already been used');
    const restarted = fixture.tickets();
    await restarted.start();
    await expect(restarted.accept(ticket, browser.cookies.get('galaxynonce'))).rejects.toThrow(/already been used/);
  });

  it('for one of two concurrent requests', async () => {
    const browser = fixture.browser();
    const ticket = fixture.ticket(account, { nonceHash: await begin(browser) });
    const both = await Promise.all(
      [fixture.browser(), fixture.browser()].map((other) => {
        for (const [name, value] of browser.cookies) other.cookies.set(name, value);
        return enter(other, ticket);
      }),
    );
    expect(both.map(({ statusCode }) => statusCode).sort()).toEqual([303, 403]);
  });

  it('in another browser, and in one without the nonce', async () => {
    const browser = fixture.browser();
    const ticket = fixture.ticket(account, { nonceHash: await begin(browser) });
    const thief = fixture.browser();
    await expectRejected(thief, ticket, 'another browser');
    await begin(thief);
    await expectRejected(thief, ticket, 'another browser');
    expect((await enter(browser, ticket)).statusCode).toBe(303);
  });

  it('when it is not bound to a browser', async () => {
    const browser = fixture.browser();
    await begin(browser);
    await expectRejected(browser, fixture.ticket(account), 'not bound to a browser');
  });

  it('when it is for another node, from an untrusted issuer, altered or expired', async () => {
    const browser = fixture.browser();
    const hash = await begin(browser);
    const stranger = await NodeKey.generate();
    await expectRejected(browser, fixture.ticket(account, { nonceHash: hash, node: stranger.peerId }), 'another node');
    await expectRejected(
      browser,
      fixture.ticket(account, { nonceHash: hash, signer: stranger }),
      'its issuer is not trusted',
    );
    await expectRejected(
      browser,
      fixture.ticket(account, { nonceHash: hash, signer: fixture.node }),
      'its issuer is not trusted',
    );
    await expectRejected(browser, `${fixture.ticket(account, { nonceHash: hash })}x`, 'changed or is incomplete');
    const old = fixture.ticket(account, { nonceHash: hash, now: fixture.clock.now() - 121_000 });
    await expectRejected(browser, old, 'expired');
  });

  it('without an error page if the user is already signed in', async () => {
    const browser = fixture.browser();
    const ticket = fixture.ticket(account, { nonceHash: await begin(browser) });
    await enter(browser, ticket);
    const again = await enter(browser, ticket);
    expect([again.statusCode, again.headers.location]).toEqual([303, '/histories/list']);
  });
});

describe('the record of a used ticket', () => {
  it('is deleted once the ticket has expired', async () => {
    const browser = fixture.browser();
    await enter(browser, fixture.ticket(account, { nonceHash: await begin(browser) }));
    const countUsedTickets = async () => {
      const ids = [];
      for await (const [id] of fixture.store.iterate('ticket.spent')) ids.push(id);
      return ids.length;
    };
    expect(await countUsedTickets()).toBe(1);
    fixture.clock.advance(60_000 + 60_000 + 1);
    await enter(browser, fixture.ticket(account, { nonceHash: await begin(browser) }));
    expect(await countUsedTickets()).toBe(1);
    fixture.clock.advance(300_000);
    await fixture.tickets().start();
    expect(await countUsedTickets()).toBe(0);
  });
});

describe('the redirect target', () => {
  it.each([
    '//evil.example',
    '/\\evil.example',
    'https://evil.example',
    '/\t/evil.example',
    'javascript:alert(1)',
    '/galaxy-node/enter?to=/',
    '/network/signed-out',
    `/${'x'.repeat(3000)}`,
  ])('is never %s', async (to) => {
    const browser = fixture.browser();
    const hash = await begin(browser, to);
    const ticketUrl = new URL(
      (await browser.get(`/galaxy-node/enter?to=${encodeURIComponent(to)}`)).headers.location ?? '',
    );
    expect(ticketUrl.searchParams.get('to')).toBe('/');
    expect((await enter(browser, fixture.ticket(account, { nonceHash: hash }), to)).headers.location).toBe('/');
  });

  it('is the network’s address if the URL was meant for another node', async () => {
    const other = await NodeKey.generate();
    const response = await fixture.browser().get(`/galaxy-node/enter?node=${other.peerId}&to=/x`);
    expect(response.headers.location).toBe(`${FAKE_NETWORK_URL}/network/go?to=%2Fx`);
  });

  it('is the requested page on a standalone node', async () => {
    const standalone = await openMemberApi({ alone: true });
    expect((await standalone.browser().get('/galaxy-node/enter?to=/x')).headers.location).toBe('/x');
    await standalone.close();
  });
});

describe('an account that has not arrived yet', () => {
  it.each([{ at: 'arriving' as const }, { at: 'elsewhere' as const, home: undefined }])(
    'gets a page that retries automatically, and no session ($at)',
    async (status) => {
      const browser = fixture.browser();
      fixture.statuses.set(account, status);
      const response = await enter(browser, fixture.ticket(account, { nonceHash: await begin(browser) }));
      expect(response.statusCode).toBe(503);
      expect(response.headers['retry-after']).toBe('3');
      expect(response.body).toContain('<script src="/static/galaxy-node/again.js" data-seconds="3" defer>');
      expect(response.body).toContain(`${FAKE_NETWORK_URL}/network/go?to=`);
      expect(browser.cookies.has('galaxysession')).toBe(false);
    },
  );
});

describe('the client page', () => {
  it('includes follow.js and its settings on a member node, but not on a standalone node', async () => {
    const browser = fixture.browser();
    await enter(browser, fixture.ticket(account, { nonceHash: await begin(browser) }));
    const { body } = await browser.get('/');
    const node = `"node":"${fixture.node.peerId}"`;
    expect(body).toContain(`window.galaxyNetwork={"url":"${FAKE_NETWORK_URL}","account":"${account}",${node}}`);
    expect(body).toMatch(/data-parts="[^"]* follow\.js.*libs\.bundled\.js/s);
    expect((await fixture.inject({ method: 'GET', url: '/static/galaxy-node/follow.js' })).body).toContain(
      'galaxyNetwork',
    );
    const anonymous = (await fixture.browser().get('/login/start')).body;
    expect(anonymous).toContain(`window.galaxyNetwork={"url":"${FAKE_NETWORK_URL}","account":null,${node}}`);

    const standalone = await openMemberApi({ alone: true });
    const other = standalone.browser();
    await standalone.signUp(other, SAMPLE_USER);
    expect((await other.get('/')).body).not.toMatch(/galaxyNetwork|follow\.js/);
    await standalone.close();
  });
});
