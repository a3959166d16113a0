/** Tests access control of the operator dashboard over real HTTP. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { OPERATOR_COOKIE } from '../../../../coordinator/dashboard/guard.js';
import { NO_DATA } from '../../../../protocol/risk/amount.js';
import { stripNetworkCookies } from '../../../../protocol/wire/http-proxy.js';
import { SimulatedNetwork } from '../../../support/simulated-network.js';

describe("the operator dashboard at the network's address", () => {
  let network: SimulatedNetwork;
  let node = '';
  beforeAll(async () => {
    network = await SimulatedNetwork.start({ options: { publicUrl: 'https://galaxy.example.org' } });
    [node = ''] = await network.add([{ name: 'Uppsala', lat: 60, lon: 18 }]);
  });
  afterAll(() => network.stop());

  function send(call: string, headers: Record<string, string>, body?: unknown): Promise<Response> {
    const [method, path] = call.split(' ');
    const sent = body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) };
    const type: Record<string, string> = body === undefined ? {} : { 'content-type': 'application/json' };
    return fetch(`${network.doors.http.address}/operator/api/${path}`, {
      method,
      headers: { ...type, ...headers },
      ...sent,
    });
  }

  async function signIn(cookie = '') {
    const secret = network.doors.page.link().url.split('#sign-in=')[1];
    const response = await send('POST session', { 'x-operator-key': 'none', cookie }, { secret });
    const setCookie = response.headers.get('set-cookie') ?? '';
    const { key } = (await response.json()) as { key: string };
    return { secret, setCookie, headers: { cookie: setCookie.split(';')[0] ?? '', 'x-operator-key': key } };
  }

  it('issues one path-scoped cookie per sign-in link, and never forwards it to nodes', async () => {
    const { secret, setCookie, headers } = await signIn();
    expect(setCookie).toMatch(/; Path=\/operator\/api; HttpOnly; SameSite=Strict; Max-Age=604800; Secure$/);
    expect(stripNetworkCookies(`a=b; ${headers.cookie}`)).toBe('a=b');
    expect((await send('POST session', headers, { secret })).status).toBe(401);
    expect(
      (await send('GET events', { ...headers, cookie: `${OPERATOR_COOKIE}=other; ${headers.cookie}` })).status,
    ).toBe(200);
  });

  it.each([
    ...['feed', 'events', 'nodes/a', 'invitations', 'receipts', 'receipts/1', 'reports', 'reports/a', 'game-day'].map(
      (path) => `GET ${path}`,
    ),
    ...['routing', 'invitations', 'nodes/a/revoke', 'receipts/verify', 'game-day'].map((path) => `POST ${path}`),
    ...['session', 'invitations/a', 'game-day'].map((path) => `DELETE ${path}`),
  ])('rejects %s without both secrets, or from another site', async (call) => {
    const { headers } = await signIn();
    const attempts = [
      {},
      { cookie: headers.cookie },
      { ...headers, cookie: '' },
      { ...headers, 'x-operator-key': 'x' },
    ];
    for (const attempt of attempts) expect((await send(call, attempt as Record<string, string>)).status).toBe(401);
    expect((await send(call, { ...headers, 'sec-fetch-site': 'same-site' })).status).toBe(403);
  });

  it.each([
    ['POST invitations', '{"name', 400, 'the body is not valid JSON'],
    ['POST invitations', { name: 'a\u0007' }, 400, 'control characters'],
    ['POST invitations', { name: 'a', at: '91,0' }, 400, 'latitude'],
    ['POST nodes/Uppsala/revoke', { name: 'Upsala', reason: 'x' }, 400, 'Type "Uppsala"'],
    ['POST game-day', { node: 'Uppsala', fault: { kind: 'kill' } }, 403, 'dashboard.gameDay'],
    ['POST game-day', { node: 'Uppsala', fault: { kind: 'cut', seconds: 1e6 } }, 400, 'seconds'],
    ['GET events?limit=0', undefined, 400, 'limit'],
    ['GET reports/tools', undefined, 404, 'no report "tools"'],
    ['GET receipts/7', undefined, 404, 'no receipt 7'],
    ['GET ../assets/..%2F..%2Fbin%2Fdemo.js', undefined, 404, 'no page at this address'],
    ['POST other', {}, 404, 'no page at this address'],
  ])('responds to %s with body %j with a one-line error', async (call, body, status, expectedText) => {
    const response = await send(call, (await signIn()).headers, body);
    expect([response.status, await response.json()]).toMatchObject([
      status,
      { message: expect.stringContaining(expectedText) },
    ]);
  });

  it('revokes a node that has the only copy of a change only if the request accepts the loss', async () => {
    const { headers } = await signIn();
    const [peer = ''] = await network.add([{ name: 'Lyon', lat: 46, lon: 5 }]);
    const onlyCopy = { ...NO_DATA, changes: 4 };
    network.digest(peer, { risk: { onlyCopy, fewCopies: NO_DATA, countedElsewhere: NO_DATA } });
    const details = await (await send('GET nodes/Lyon', headers)).json();
    expect(details).toMatchObject({ losses: ['Only Lyon has 4 changes.'], needsConfirmation: true });
    const revoke = (more: object) => send('POST nodes/Lyon/revoke', headers, { name: 'Lyon', reason: 'x', ...more });
    const rejected = await revoke({});
    expect([rejected.status, await rejected.text()]).toEqual([409, expect.stringContaining('has 4 changes')]);
    expect(network.core.registry.get(peer)?.record.state).toBe('serving');
    expect((await revoke({ acceptsLoss: true })).status).toBe(200);
    expect(network.core.registry.get(peer)?.record.state).toBe('revoked');
  });

  it('shares a session between two tabs, ignores a planted cookie, and signs both tabs out', async () => {
    const first = (await signIn(`${OPERATOR_COOKIE}=planted`)).headers;
    const second = (await signIn(first.cookie)).headers;
    expect([second.cookie, first.cookie.includes('planted')]).toEqual([first.cookie, false]);
    expect((await send('DELETE session', first)).status).toBe(200);
    expect((await send('GET events', second)).status).toBe(401);
  });

  it('closes the feed of a session that is signed out', async () => {
    const { headers } = await signIn();
    const feed = await send('GET feed', headers);
    expect(feed.headers.get('x-accel-buffering')).toBe('no');
    await network.doors.page.signOutAll();
    network.doors.page.feed.update();
    expect(await feed.text()).toContain(node);
    expect((await send('GET events', headers)).status).toBe(401);
  });

  it('rejects a service worker at the root path', async () => {
    const response = await fetch(`${network.doors.http.address}/worker.js?a/b`, {
      headers: { 'service-worker': 'script' },
    });
    expect(response.status).toBe(403);
  });
});

it.each([
  [{ 'dashboard.listen': '127.0.0.1:0' }, 'served at a separate address'],
  [{ 'dashboard.enabled': false }, 'is disabled'],
])("with %j the network's address serves only the public peer list", async (options, expectedText) => {
  const network = await SimulatedNetwork.start({ options });
  onTestFinished(network.stop);
  const { address } = network.doors.http;
  expect(await (await fetch(`${address}/operator/api/session`, { method: 'POST' })).text()).toContain(expectedText);
  expect((await fetch(`${address}/peers`)).status).toBe(200);
});

it("the coordinator serves the manual without a node, at the network's address and on the dashboard's listener", async () => {
  const network = await SimulatedNetwork.start({ options: { 'dashboard.listen': '127.0.0.1:0' } });
  onTestFinished(network.stop);
  for (const origin of [network.doors.http.address, new URL(network.doors.page.link().url).origin]) {
    const request = (path: string) => fetch(`${origin}/galaxy-node/help${path}`, { headers: { accept: 'text/html' } });
    for (const path of ['', '/', '/operate/dashboard.html']) {
      const response = await request(path);
      expect([response.status, response.headers.get('content-encoding')]).toEqual([200, 'gzip']);
      expect(response.headers.get('content-security-policy')).toContain("script-src 'self';");
      expect(await response.text()).toContain('<nav id="manualContents"');
    }
    const missing = await request('/nothing.html');
    expect([missing.status, await missing.text()]).toEqual([404, expect.stringContaining('not in the manual')]);
  }
});
