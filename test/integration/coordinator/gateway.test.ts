import { createHash, randomBytes } from 'node:crypto';
import http from 'node:http';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { QUEUED_REQUESTS_PER_CLIENT_MAX } from '../../../coordinator/http/client-limiter.js';
import { accountDirectoryCalls } from '../../../protocol/calls/directory.js';
import { indirectProbeCall } from '../../../protocol/calls/members.js';
import { mergeAccountRecordPatch } from '../../../protocol/log/merge.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountRecordDbKey } from '../../../protocol/log/namespaces.js';
import { createSharingIndexOps } from '../../../protocol/log/shareable.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { issueReturnUrlToken } from '../../../protocol/trust/return-url.js';
import { signToken } from '../../../protocol/trust/signed.js';
import { hashSignInTicketNonce, verifySignInTicket } from '../../../protocol/trust/ticket.js';
import { serveHttpTunnelStream } from '../../../protocol/wire/http-tunnel.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../../../protocol/wire/limits.js';
import { callPeer, defineRpcHandler, serveCalls } from '../../../protocol/wire/rpc.js';
import {
  eventually,
  joinPeer,
  serveAsNode,
  startCoordinator,
  type TestCoordinator,
  type TestPeer,
  temporaryFolder,
} from '../../fixtures/coordinator/support.js';

const HASH = '$argon2id$v=19$m=8,t=1,p=1$c29tZXNhbHRzb21lc2FsdA$RdescudvJCsgt3ub+b4dWRWJTmaaJObG';
const MiB = 1024 * 1024;

interface HttpResponse {
  status: number;
  headers: http.IncomingHttpHeaders;
  body: Buffer;
}

/** Sends one request on a new connection, without following redirects. */
function sendRequest(
  url: string,
  options: { method?: string; headers?: http.OutgoingHttpHeaders; body?: Buffer } = {},
): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const request = http.request(url, {
      agent: false,
      method: options.method ?? 'GET',
      headers: options.headers ?? {},
    });
    request.once('error', reject);
    request.once('response', (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.once('error', reject);
      response.once('end', () => {
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(chunks) });
      });
    });
    request.end(options.body);
  });
}

/** A node as the gateway sees it: an HTTP server behind the tunnel, which can also listen at a public URL. */
class FakeNode {
  readonly seen: { method: string; url: string; headers: http.IncomingHttpHeaders; bytes: number }[] = [];
  streams = 0;
  sent = 0;
  aborted = 0;
  onRequest: ((request: http.IncomingMessage, response: http.ServerResponse) => boolean) | undefined;
  readonly server = http.createServer((request, response) => this.respond(request, response));

  constructor(
    readonly peer: TestPeer,
    readonly name: string,
  ) {}

  async serve(): Promise<void> {
    const probe = defineRpcHandler(indirectProbeCall, async () => ({ reached: false }));
    await serveCalls({ host: this.peer.host, clock: systemClock, log: silentLogger }, probe.def.protocol, [probe]);
    await this.peer.host.handle(LIBP2P_PROTOCOLS.http, LIBP2P_PROTOCOL_LIMITS.http, (stream) => {
      this.streams++;
      return serveHttpTunnelStream(this.server, stream, { clock: systemClock });
    });
  }

  listen(): Promise<string> {
    return new Promise((resolve) => {
      this.server.listen(0, '127.0.0.1', () => {
        const address = this.server.address();
        resolve(`http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}`);
      });
    });
  }

  private respond(request: http.IncomingMessage, response: http.ServerResponse): void {
    const url = request.url ?? '';
    const hash = createHash('sha256');
    const seen = { method: request.method ?? '', url, headers: request.headers, bytes: 0 };
    this.seen.push(seen);
    response.setHeader('x-galaxy-node', this.name);
    if (this.onRequest?.(request, response)) return;
    if (url.startsWith('/galaxy-node/reachability')) {
      const nonce = new URL(url, 'http://node').searchParams.get('nonce') ?? '';
      response.setHeader('content-type', 'application/json');
      response.end(JSON.stringify({ token: signToken(this.peer.key, 'reachability', { nonce }) }));
    } else if (url.startsWith('/api/big')) {
      response.once('close', () => {
        if (!response.writableFinished) this.aborted++;
      });
      const mebibytes = Number(new URL(url, 'http://node').searchParams.get('mib'));
      response.setHeader('content-length', mebibytes * MiB);
      const chunk = Buffer.alloc(256 * 1024, 7);
      let left = mebibytes * 4;
      const more = () => {
        while (left > 0) {
          left--;
          this.sent += chunk.length;
          if (!response.write(chunk)) {
            response.once('drain', more);
            return;
          }
        }
        response.end();
      };
      more();
    } else {
      request.on('data', (chunk: Buffer) => {
        seen.bytes += chunk.length;
        hash.update(chunk);
      });
      request.on('end', () => {
        response.setHeader('content-type', 'application/json');
        response.end(
          JSON.stringify({ node: this.name, url, method: request.method, bytes: seen.bytes, sha: hash.digest('hex') }),
        );
      });
    }
  }
}

describe("the gateway at the network's address", () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let coordinator: TestCoordinator;
  let base: string;
  /** `near` is in Uppsala and has no public URL; `far` is in Melbourne and has one. */
  let near: FakeNode;
  let far: FakeNode;
  let farUrl: string;
  const stops: (() => Promise<void>)[] = [];
  const json = (response: HttpResponse) => JSON.parse(response.body.toString('utf8')) as Record<string, unknown>;
  const PAGE = { accept: 'text/html,*/*', 'sec-fetch-dest': 'document' };

  const account = async (node: FakeNode, id: string, name: string) => {
    const claim = { account: id, email: `${name}@example.org`, username: name, passwordHash: HASH };
    return callPeer(node.peer.host, coordinator.key.peerId, accountDirectoryCalls.claim, claim);
  };
  const putKey = async (node: FakeNode, id: string) => {
    const key = id + randomBytes(16).toString('hex');
    const hash = createHash('sha256').update(key).digest('hex');
    await callPeer(node.peer.host, coordinator.key.peerId, accountDirectoryCalls.putKey, {
      account: id,
      hash,
      revoked: false,
    });
    return key;
  };
  const getCookie = (response: HttpResponse) => String(response.headers['set-cookie']?.[0]).split(';')[0] as string;
  /**
   * Starts a browser sign-in: presents a node's return URL token, and gets a state cookie and a redirect with its hash.
   */
  const begin = async (node: FakeNode, url: string, now = systemClock.now()) => {
    const back = issueReturnUrlToken(node.peer.key, url, now);
    const response = await sendRequest(`${base}/network/signed-in?back=${back}&to=/histories/list`, { headers: PAGE });
    const location = String(response.headers.location);
    const state = new URL(location, base).searchParams.get('state') ?? '';
    return { answer: response, location, state, cookie: getCookie(response) };
  };
  const finish = (handOff: string, state: string, cookie = '') =>
    sendRequest(`${base}/network/signed-in?token=${handOff}&state=${state}&to=/histories/list`, {
      headers: { ...PAGE, ...(cookie ? { cookie } : {}) },
    });
  const signInCookie = async (handOff: string) => {
    const { state, cookie } = await begin(far, farUrl);
    const response = await finish(handOff, state, cookie);
    expect(response.status).toBe(307);
    expect(response.headers.location).toBe('/network/go?to=%2Fhistories%2Flist');
    return getCookie(response);
  };

  beforeAll(async () => {
    folder = await temporaryFolder();
    coordinator = await startCoordinator(folder.path, {
      locations: { '192.0.2.0/24': '59.3,18.1', '198.51.100.0/24': '-37.8,145.0' },
      trustedProxies: ['127.0.0.1'],
    });
    base = coordinator.addresses().http;
    near = new FakeNode(await joinPeer(coordinator, { name: 'Uppsala', at: '59.86,17.64' }), 'Uppsala');
    far = new FakeNode(await joinPeer(coordinator, { name: 'Melbourne', at: '-37.81,144.96' }), 'Melbourne');
    farUrl = await far.listen();
    for (const [node, publicUrl] of [
      [near, null],
      [far, farUrl],
    ] as const) {
      await node.serve();
      const line = await serveAsNode(node.peer, { publicUrl });
      stops.push(async () => {
        await line.stop();
        await node.peer.host.stop();
        node.server.closeAllConnections();
        node.server.close();
      });
    }
    await eventually(() => {
      const { peers } = coordinator.peers();
      return peers.every((peer) => peer.state === 'serving') && peers.some((peer) => peer.urlVerified);
    });
  });

  afterAll(async () => {
    for (const stop of stops.splice(0)) await stop();
    await coordinator.stop();
    await folder.remove();
  });

  const from = (address: string) => ({ 'x-forwarded-for': address });

  it('routes an anonymous page load to the nearest node: by redirect if its URL is verified, otherwise by proxy', async () => {
    const south = await sendRequest(`${base}/histories/list?a=1`, { headers: { ...PAGE, ...from('198.51.100.9') } });
    expect(south).toMatchObject({ status: 307, headers: { location: `${farUrl}/histories/list?a=1` } });
    const north = await sendRequest(`${base}/histories/list`, { headers: { ...PAGE, ...from('192.0.2.9') } });
    expect(north.status).toBe(200);
    expect(json(north)).toMatchObject({ node: 'Uppsala', url: '/histories/list' });
    expect(north.headers['x-galaxy-node']).toBe('Uppsala');
    expect(north.headers['set-cookie']?.[0]).toContain(`galaxy_network_node=${near.peer.key.peerId}`);
  });

  it("keeps an imported server's host name in a link that it redirects", async () => {
    const [log, id] = ['ffe1000000000001', '00000000000000f1'];
    const record = mergeAccountRecordPatch(
      undefined,
      { kind: 'importedServer', id, creates: true, last: { hosts: ['old.example'] } },
      '0'.repeat(32),
    );
    const key = getAccountRecordDbKey(log, 'importedServer', id);
    const rows = [
      { ns: ACCOUNT_LOG_DB_NAMESPACES.record, key, value: JSON.stringify(record) },
      ...createSharingIndexOps(log, undefined, record),
    ];
    await coordinator.parts.store.commit(rows);
    onTestFinished(() => coordinator.parts.store.commit(rows.map(({ ns, key }) => ({ ns, key, delete: true }))));
    const follow = async (host: string) =>
      (await sendRequest(`${base}/u/ada/h/reads`, { headers: { ...PAGE, ...from('198.51.100.9'), host } })).headers
        .location;
    expect(await follow('old.example')).toBe(`${farUrl}/u/ada/h/reads?old_server=old.example`);
    expect(await follow('other.example')).toBe(`${farUrl}/u/ada/h/reads`);
  });

  it('routes an anonymous client to the same node as before', async () => {
    const headers = { cookie: `galaxy_network_node=${far.peer.key.peerId}; mine=1`, ...from('192.0.2.9') };
    const response = await sendRequest(`${base}/api/version`, { headers });
    expect(json(response)).toMatchObject({ node: 'Melbourne' });
    expect(far.seen.at(-1)?.headers.cookie).toBe('mine=1');
    expect(response.headers['set-cookie']).toBeUndefined();
  });

  it('proxies a request with an API key, in a header or the query, to the home node from any location', async () => {
    await account(far, '00000000000000a1', 'keyed');
    const key = await putKey(far, '00000000000000a1');
    const headers = { 'x-api-key': key, ...from('192.0.2.9') };
    expect(json(await sendRequest(`${base}/api/whoami`, { headers }))).toMatchObject({ node: 'Melbourne' });
    const query = await sendRequest(`${base}/api/whoami?key=${key}`, { headers: { ...PAGE, ...from('192.0.2.9') } });
    expect(json(query)).toMatchObject({ node: 'Melbourne' });
    // A key that the directory does not know yet is routed by its account id prefix.
    const fresh = { 'x-api-key': `00000000000000a1${'0'.repeat(32)}`, ...from('192.0.2.9') };
    expect(json(await sendRequest(`${base}/api/whoami`, { headers: fresh }))).toMatchObject({ node: 'Melbourne' });
    expect(far.seen.at(-1)?.headers).toMatchObject({ 'x-forwarded-for': '192.0.2.9', host: new URL(base).host });
  });

  it('rejects a revoked API key without contacting a node, and reports revocations only to the home node', async () => {
    const id = '00000000000000a9';
    await account(far, id, 'revoker');
    const keys = [await putKey(far, id), await putKey(far, id)];
    const [gone, good] = keys.map((key) => createHash('sha256').update(key).digest('hex')) as [string, string];
    const { host } = far.peer;
    await callPeer(host, coordinator.key.peerId, accountDirectoryCalls.putKey, {
      account: id,
      hash: gone,
      revoked: true,
    });
    const before = far.seen.length;
    const refused = await sendRequest(`${base}/api/whoami`, {
      headers: { 'x-api-key': keys[0], ...from('192.0.2.9') },
    });
    expect([refused.status, json(refused).err_code, far.seen.length]).toEqual([401, 401001, before]);
    const accepted = await sendRequest(`${base}/api/whoami`, {
      headers: { 'x-api-key': keys[1], ...from('192.0.2.9') },
    });
    expect(json(accepted)).toMatchObject({ node: 'Melbourne' });
    const query = { account: id, hashes: [gone, good, 'f'.repeat(64)] };
    expect(await callPeer(host, coordinator.key.peerId, accountDirectoryCalls.revocations, query)).toEqual({
      revoked: [gone],
      sessionsNotBefore: 0,
    });
    const other = callPeer(near.peer.host, coordinator.key.peerId, accountDirectoryCalls.revocations, query);
    await expect(other).rejects.toMatchObject({ code: 'directory/not-home' });
  });

  it('routes HTTP Basic authentication at baseauth by its login name', async () => {
    await account(far, '00000000000000a2', 'basic');
    const authorization = `Basic ${Buffer.from('basic@example.org:secret').toString('base64')}`;
    const response = await sendRequest(`${base}/api/authenticate/baseauth`, {
      headers: { authorization, ...from('192.0.2.9') },
    });
    expect(json(response)).toMatchObject({ node: 'Melbourne' });
  });

  it('redirects a signed-in browser to its home node with a ticket bound to that node and browser', async () => {
    const { handOff } = await account(far, '00000000000000b1', 'traveller');
    const cookie = await signInCookie(handOff);
    const again = await begin(far, farUrl);
    const used = await finish(handOff, again.state, again.cookie);
    expect([used.status, used.headers['set-cookie']]).toEqual([401, undefined]);

    const go = await sendRequest(`${base}/datasets/x?tab=1`, { headers: { ...PAGE, cookie, ...from('192.0.2.9') } });
    const enter = new URL(String(go.headers.location));
    expect(go.status).toBe(307);
    expect(enter.origin + enter.pathname).toBe(`${farUrl}/galaxy-node/enter`);
    expect(Object.fromEntries(enter.searchParams)).toEqual({ node: far.peer.key.peerId, to: '/datasets/x?tab=1' });
    // The node has set its nonce cookie and sends the browser back for the ticket.
    const query = new URLSearchParams({
      node: far.peer.key.peerId,
      nonce: hashSignInTicketNonce('n0nce'),
      to: '/datasets/x?tab=1',
    });
    const ticketed = await sendRequest(`${base}/network/ticket?${query}`, { headers: { ...PAGE, cookie } });
    expect(ticketed.headers['referrer-policy']).toBe('no-referrer');
    const ticket = new URL(String(ticketed.headers.location)).searchParams.get('ticket') ?? '';
    const expected = {
      issuedBy: (signer: string) => signer === coordinator.key.peerId,
      node: far.peer.key.peerId,
      nonce: 'n0nce',
      now: systemClock.now(),
    };
    expect(verifySignInTicket(ticket, expected).account).toBe('00000000000000b1');
    expect(() => verifySignInTicket(ticket, { ...expected, nonce: 'another' })).toThrow('another browser');
    expect(() => verifySignInTicket(ticket, { ...expected, node: near.peer.key.peerId })).toThrow('another node');
    // No ticket is issued for a node other than the user's home node.
    const wrong = new URLSearchParams({ node: near.peer.key.peerId, nonce: hashSignInTicketNonce('n0nce'), to: '/' });
    const refused = await sendRequest(`${base}/network/ticket?${wrong}`, { headers: { cookie } });
    expect(refused.headers.location).toBe('/network/go?to=%2F');
  });

  it('redirects a browser that signs in back to its node, with the hash of its state cookie', async () => {
    const { answer, location, state, cookie } = await begin(far, farUrl);
    const to = new URL(location);
    expect([answer.status, to.origin, to.pathname]).toEqual([307, farUrl, '/galaxy-node/hand-off']);
    expect(Object.fromEntries(to.searchParams)).toEqual({ node: far.peer.key.peerId, state, to: '/histories/list' });
    expect(answer.headers['set-cookie']?.[0]).toMatch(
      /^galaxy_network_state=[0-9a-f]{32}; Path=\/network\/signed-in; HttpOnly; SameSite=Lax; Max-Age=300$/,
    );
    expect(location).not.toContain(cookie.split('=')[1]);
    expect([answer.headers['referrer-policy'], answer.headers['cache-control']]).toEqual(['no-referrer', 'no-store']);
    // Two tabs that sign in concurrently share the state cookie, so neither invalidates the other.
    const back = issueReturnUrlToken(far.peer.key, farUrl, systemClock.now());
    const second = await sendRequest(`${base}/network/signed-in?back=${back}`, { headers: { ...PAGE, cookie } });
    expect(getCookie(second)).toBe(cookie);
    expect(String(second.headers.location)).toContain(state);
  });

  it("redirects a sign-in to the network's address for a node without a URL, and tunnels it to that node", async () => {
    const { location } = await begin(near, base);
    expect(location).toMatch(/^\/galaxy-node\/hand-off\?node=/);
    const back = await sendRequest(`${base}${location}`, {
      headers: { ...PAGE, cookie: 'galaxyhandoff=h', ...from('198.51.100.9') },
    });
    expect(json(back)).toMatchObject({ node: 'Uppsala', url: location });
    expect(near.seen.at(-1)?.headers.cookie).toBe('galaxyhandoff=h');
  });

  it('rejects a sign-in that was started in another browser, explains why, and sets no cookie', async () => {
    const { handOff } = await account(far, '00000000000000d1', 'mallory');
    const { state, cookie } = await begin(far, farUrl);
    const victim = await begin(far, farUrl);
    const attacks = {
      'a link without more': await sendRequest(`${base}/network/signed-in?token=${handOff}&to=/`, { headers: PAGE }),
      'in a browser without the cookie': await finish(handOff, state),
      'in a browser with a cookie of its own': await finish(handOff, state, victim.cookie),
      'with the cookie and no state': await sendRequest(`${base}/network/signed-in?token=${handOff}`, {
        headers: { ...PAGE, cookie: victim.cookie },
      }),
      'with the value in place of its hash': await finish(handOff, cookie.split('=')[1] as string, victim.cookie),
      'with an empty cookie': await finish(handOff, createHash('sha256').digest('hex'), 'galaxy_network_state='),
    };
    for (const [what, response] of Object.entries(attacks)) {
      expect([what, response.status, response.headers['set-cookie']]).toEqual([what, 403, undefined]);
      expect(response.headers['content-type'], what).toContain('text/html');
      expect(response.headers['content-security-policy'], what).toContain("script-src 'self';");
      expect(response.body.toString(), what).toContain(
        'The sign-in was rejected because it was not started in this browser',
      );
      expect(response.body.toString(), what).not.toContain('<meta http-equiv="refresh"');
    }
    // The rejected attempts did not consume the token, so the original browser can still sign in.
    expect((await finish(handOff, state, cookie)).status).toBe(307);
  });

  it('rejects a return URL that was not recently signed by a member', async () => {
    const nonMember = await NodeKey.generate();
    const returnTokens = [
      issueReturnUrlToken(nonMember, 'http://evil.example', systemClock.now()),
      issueReturnUrlToken(far.peer.key, farUrl, systemClock.now() - 10 * 60_000),
      issueReturnUrlToken(far.peer.key, farUrl, systemClock.now() + 10 * 60_000),
      signToken(far.peer.key, 'reachability', { nonce: 'http://evil.example' }),
      'http://evil.example',
    ];
    for (const back of returnTokens) {
      const response = await sendRequest(`${base}/network/signed-in?back=${encodeURIComponent(back)}`, {
        headers: PAGE,
      });
      expect([response.status, response.headers.location, response.headers['set-cookie']]).toEqual([
        401,
        undefined,
        undefined,
      ]);
    }
  });

  it("proxies a signed-in browser to a node without a URL under the network's address", async () => {
    const { handOff } = await account(near, '00000000000000b2', 'homebody');
    const cookie = await signInCookie(handOff);
    const go = await sendRequest(`${base}/`, { headers: { ...PAGE, cookie } });
    expect(go.headers.location).toBe(`/galaxy-node/enter?node=${near.peer.key.peerId}&to=%2F`);
    const entered = await sendRequest(`${base}${go.headers.location}`, { headers: { ...PAGE, cookie } });
    expect(json(entered)).toMatchObject({ node: 'Uppsala', url: go.headers.location });
    const affinity = String(entered.headers['set-cookie']?.[0]).split(';')[0];
    const page = await sendRequest(`${base}/`, { headers: { ...PAGE, cookie: `${cookie}; ${affinity}` } });
    expect(json(page)).toMatchObject({ node: 'Uppsala', url: '/' });
    expect(near.seen.at(-1)?.headers.cookie).toBeUndefined();
  });

  it('clears the cookie on sign-out', async () => {
    const response = await sendRequest(`${base}/network/signed-out?to=/login`);
    expect(response.headers['set-cookie']?.[0]).toMatch(/^galaxy_network=; .*Max-Age=0/);
    expect(response.headers.location).toBe('/login');
  });

  it('never redirects outside the network', async () => {
    for (const to of ['//evil.example', 'https://evil.example', '/\\evil.example', '/%09/x\n']) {
      const response = await sendRequest(`${base}/network/go?to=${encodeURIComponent(to)}`);
      expect(response.status, to).toBe(400);
    }
  });

  it("reports an account's current home node, with CORS access only for the pages of members", async () => {
    await account(far, '00000000000000b3', 'follower');
    const url = `${base}/api/network/home?account=00000000000000b3&to=/histories/list`;
    const response = await sendRequest(url, { headers: { origin: farUrl } });
    expect(json(response)).toMatchObject({
      ready: true,
      node: 'Melbourne',
      url: `${base}/network/go?to=%2Fhistories%2Flist`,
      retryAfterMs: 0,
    });
    expect(response.headers['access-control-allow-origin']).toBe(farUrl);
    const nonMember = await sendRequest(url, { headers: { origin: 'https://evil.example' } });
    expect(nonMember.headers['access-control-allow-origin']).toBeUndefined();
  });

  it('streams 64 MiB up and down, byte for byte', async () => {
    const key = await putKey(far, '00000000000000a1');
    const body = randomBytes(64 * MiB);
    const up = await sendRequest(`${base}/api/up`, { method: 'POST', headers: { 'x-api-key': key }, body });
    expect(json(up)).toMatchObject({ bytes: body.length, sha: createHash('sha256').update(body).digest('hex') });
    const down = await sendRequest(`${base}/api/big?mib=64`, { headers: { 'x-api-key': key } });
    expect(down.body.length).toBe(64 * MiB);
    expect(down.body.equals(Buffer.alloc(64 * MiB, 7))).toBe(true);
  });

  it('applies backpressure to the node when the client is slow', async () => {
    const key = await putKey(far, '00000000000000a1');
    far.sent = 0;
    const request = http.request(`${base}/api/big?mib=256`, { agent: false, headers: { 'x-api-key': key } });
    request.end();
    const response = await new Promise<http.IncomingMessage>((resolve) => request.once('response', resolve));
    response.pause();
    // While the client does not read, the node must stall long before the end of the body.
    let before = -1;
    await eventually(async () => {
      const settled = far.sent === before;
      before = far.sent;
      await new Promise<void>((resolve) => systemClock.after(300, resolve));
      return settled && far.sent > 0;
    });
    expect(far.sent).toBeLessThan(32 * MiB);
    const aborted = far.aborted;
    request.destroy();
    await eventually(() => far.aborted === aborted + 1);
  });

  it('reuses streams, and stays within the limit on concurrent streams', async () => {
    const key = await putKey(near, '00000000000000b2');
    const before = near.streams;
    for (let n = 0; n < 20; n++) await sendRequest(`${base}/api/n${n}`, { headers: { 'x-api-key': key } });
    expect(near.streams - before).toBeLessThan(5);
    const many = Array.from({ length: 60 }, (_, n) =>
      sendRequest(`${base}/api/m${n}`, { headers: { 'x-api-key': key } }),
    );
    expect((await Promise.all(many)).every(({ status }) => status === 200)).toBe(true);
  });

  it.each(['/history/create_new_current', '/tool_runner?tool_id=a'])(
    'sends GET %s only once, because it writes',
    async (path) => {
      const key = await putKey(near, '00000000000000b2');
      let arrivals = 0;
      near.onRequest = (request) => {
        if (request.url !== path) return false;
        arrivals++;
        request.socket.destroy();
        return true;
      };
      const { status } = await sendRequest(base + path, { headers: { 'x-api-key': key } });
      near.onRequest = undefined;
      expect({ status, arrivals }).toEqual({ status: 503, arrivals: 1 });
    },
  );

  it('retries idempotent requests, and responds 503 to a request that may have had an effect', async () => {
    const key = await putKey(near, '00000000000000b2');
    let broken = 0;
    near.onRequest = (request) => {
      if (!request.url?.startsWith('/api/flaky') || broken >= 1) return false;
      broken++;
      request.socket.destroy();
      return true;
    };
    expect((await sendRequest(`${base}/api/flaky`, { headers: { 'x-api-key': key } })).status).toBe(200);
    broken = 0;
    const post = await sendRequest(`${base}/api/flaky`, {
      method: 'POST',
      headers: { 'x-api-key': key },
      body: Buffer.from('x'),
    });
    near.onRequest = undefined;
    expect(post.status).toBe(503);
    expect(post.headers['retry-after']).toBeDefined();
    expect(json(post)).toMatchObject({ err_code: 503001 });
    expect(String(json(post).err_msg)).toContain('closed the connection before it responded');
  });

  it('retries a GET while the new home node does not know the account yet, and passes on the response to a POST', async () => {
    const key = await putKey(near, '00000000000000b2');
    let refused = 0;
    near.onRequest = (request, response) => {
      if (!request.url?.startsWith('/api/early') || refused >= 2) return false;
      refused++;
      response.writeHead(410, { 'x-galaxy-moved': `${base}/network/go` }).end('{}');
      return true;
    };
    const headers = { 'x-api-key': key };
    const answer = await sendRequest(`${base}/api/early`, { headers });
    expect(answer).toMatchObject({ status: 200 });
    expect(json(answer)).toMatchObject({ node: 'Uppsala', url: '/api/early' });
    expect(refused).toBe(2);
    refused = 0;
    const post = await sendRequest(`${base}/api/early`, { method: 'POST', headers, body: Buffer.from('x') });
    near.onRequest = undefined;
    expect(post.status).toBe(410);
    expect(post.headers['x-galaxy-moved']).toBe(`${base}/network/go`);
    expect(refused).toBe(1);
  });

  it('resends a POST with its whole body if the node rejected it without effect, and runs it once', async () => {
    const headers = { 'x-api-key': await putKey(near, '00000000000000b2') };
    const body = randomBytes(MiB);
    let refused = 0;
    near.onRequest = (request, response) => {
      if (!request.url?.startsWith('/api/change') || refused >= 2) return false;
      refused++;
      // Reject the first attempt before its body has arrived, and the second afterwards.
      const refuse = () =>
        response.writeHead(410, { 'x-galaxy-moved': `${base}/network/go`, 'x-galaxy-effect': 'none' }).end('{}');
      if (refused === 1) refuse();
      else request.resume().once('end', refuse);
      return true;
    };
    const before = near.seen.length;
    const answer = await sendRequest(`${base}/api/change`, { method: 'POST', headers, body });
    expect(json(answer)).toMatchObject({ node: 'Uppsala', sha: createHash('sha256').update(body).digest('hex') });
    expect(near.seen.length - before).toBe(3);
    refused = 0;
    const large = await sendRequest(`${base}/api/change`, { method: 'POST', headers, body: Buffer.alloc(MiB + 1) });
    near.onRequest = undefined;
    expect([large.status, refused]).toEqual([503, 1]);
    expect(Number(large.headers['retry-after'])).toBeGreaterThan(0);
    expect(json(large)).toMatchObject({ err_code: 503001 });
  });

  it('queues the requests of one client address, up to a limit', async () => {
    const key = await putKey(near, '00000000000000b2');
    const held: http.ServerResponse[] = [];
    near.onRequest = (request, response) => {
      if (!request.url?.startsWith('/api/hold')) return false;
      held.push(response);
      return true;
    };
    const headers = { 'x-api-key': key, ...from('203.0.113.1') };
    const waiting = Array.from({ length: 64 }, () => sendRequest(`${base}/api/hold`, { headers }));
    await eventually(() => held.length === 64);
    const queued = Array.from({ length: QUEUED_REQUESTS_PER_CLIENT_MAX + 1 }, () =>
      sendRequest(`${base}/api/network/home`, { headers: from('203.0.113.1') }),
    );
    const refused = await Promise.race(queued);
    expect(refused.status).toBe(429);
    expect(json(refused)).toMatchObject({ err_code: 429001 });
    for (const path of ['/network/go', '/api/hold']) {
      expect((await sendRequest(`${base}${path}`, { headers })).status, path).toBe(429);
    }
    expect((await sendRequest(`${base}/api/network/home`, { headers: from('203.0.113.2') })).status).toBe(200);
    for (const response of held) response.end('{}');
    const responses = await Promise.all([...waiting, ...queued]);
    expect(responses.filter(({ status }) => status !== 200)).toEqual([refused]);
    near.onRequest = undefined;
  });

  it("caches the client's files, but never gives one node's to the users of another", async () => {
    const path = '/static/dist/26.1.2/libs.bundled.js';
    for (const node of [near, far]) {
      node.onRequest = ({ url }, response) => {
        const cache = url?.includes('private') ? 'no-store' : 'public, max-age=60';
        response.writeHead(200, { 'cache-control': cache, etag: '"1"', 'set-cookie': 'a=1' }).end(node.name);
        return true;
      };
      onTestFinished(() => void delete node.onRequest);
    }
    const get = (address: string, url = path, headers = {}) =>
      sendRequest(base + url, { headers: { ...from(address), ...headers } });
    const countAsked = (url: string) => [near, far].map(({ seen }) => seen.filter((one) => one.url === url).length);
    const answers = [];
    for (const address of ['192.0.2.1', '198.51.100.1', '192.0.2.2', '198.51.100.2']) answers.push(await get(address));
    expect(answers.map(({ body }) => String(body))).toEqual(['Uppsala', 'Melbourne', 'Uppsala', 'Melbourne']);
    expect(answers[2]?.headers['set-cookie']).toBeUndefined();
    expect((await get('192.0.2.1', path, { 'if-none-match': '"1"' })).status).toBe(304);
    expect(countAsked(path)).toEqual([1, 1]);
    await get('192.0.2.1', path, { 'accept-encoding': 'gzip' });
    await get('192.0.2.1', path, { range: 'bytes=0-1' });
    expect(countAsked(path)).toEqual([3, 1]);
    for (const url of ['/static/dist/private.js', '/static/welcome/index.html']) {
      await get('192.0.2.1', url);
      await get('192.0.2.1', url);
      expect(countAsked(url)).toEqual([2, 0]);
    }
  });

  it("gives waiting pages none of a client's or a node's slots", async () => {
    const held: http.ServerResponse[] = [];
    near.onRequest = ({ headers }, response) => 'x-galaxy-may-wait' in headers && held.push(response) > 0;
    onTestFinished(() => void delete near.onRequest);
    const headers = from('192.0.2.77');
    const waits = Array.from({ length: 600 }, (_, index) =>
      sendRequest(base + (index % 2 ? '/history/wait_for_change?since=1' : '/api/events/stream'), { headers }),
    );
    await eventually(() => held.length === waits.length);
    // Only the gateway can set the mark.
    const other = await sendRequest(`${base}/api/version`, { headers: { ...headers, 'x-galaxy-may-wait': '1' } });
    expect(json(other).node).toBe('Uppsala');
    for (const response of held) response.end();
    expect(new Set((await Promise.all(waits)).map(({ status }) => status))).toEqual(new Set([200]));
  });

  it("compresses the coordinator's own pages", async () => {
    const { headers } = await sendRequest(`${base}/network/peers.js`, { headers: { 'accept-encoding': 'gzip' } });
    expect(headers['content-encoding']).toBe('gzip');
  });

  it('serves the peer list and the network status', async () => {
    const page = await sendRequest(`${base}/peers`, { headers: PAGE });
    expect(page.headers['content-security-policy']).toContain("default-src 'none'");
    expect(page.body.toString()).toContain('/network/peers.js');
    const list = json(await sendRequest(`${base}/api/network/peers.json`)) as {
      peers: { name: string; accounts: number }[];
    };
    expect(list.peers.map(({ name }) => name)).toEqual(['Uppsala', 'Melbourne']);
    expect(json(await sendRequest(`${base}/api/network/status`))).toMatchObject({
      network: 'testnet',
      nodes: 2,
      serving: 2,
    });
  });

  it("sends a browser's registration to no other institution than the one whose form it got", async () => {
    const absent = await joinPeer(coordinator, { name: 'Absent' });
    await absent.host.stop();
    const cookie = `galaxy_network_node=${absent.key.peerId}`;
    const register = (agent: string) =>
      sendRequest(`${base}/user/create`, { method: 'POST', headers: { cookie, 'user-agent': agent } });
    const response = await register('Mozilla/5.0 (X11)');
    expect([response.status, String(response.body)]).toEqual([503, expect.stringContaining('Absent cannot take')]);
    expect((await register('curl/8.5.0')).status).toBe(200);
  });

  it('assigns a new home node only after the old one is declared dead', async () => {
    const key = await putKey(near, '00000000000000b2');
    const headers = { 'x-api-key': key };
    expect(json(await sendRequest(`${base}/api/x`, { headers }))).toMatchObject({ node: 'Uppsala' });
    const stop = stops.shift();
    await stop?.();
    const lostAt = performance.now();
    const response = await sendRequest(`${base}/api/x`, { headers });
    // The request waited until the home node was declared dead, instead of failing.
    expect(json(response)).toMatchObject({ node: 'Melbourne' });
    expect(performance.now() - lostAt).toBeGreaterThan(coordinator.options['liveness.deadMs'] / 2);
    const found = await callPeer(far.peer.host, coordinator.key.peerId, accountDirectoryCalls.byId, {
      account: '00000000000000b2',
    });
    expect(found.account?.home).toBe(far.peer.key.peerId);
  });
});
