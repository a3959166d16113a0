/**
 * Tests first visits: browsers get the timing page, and the location database routes other clients. No public address
 * is contacted.
 */
import http from 'node:http';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { createGeoIpDatabaseSource } from '../../../bin/coordinator-commands/geo-asset.js';
import { DefaultGeoDatabase } from '../../../coordinator/members/default-geo.js';
import { locateNode, openIpLocator } from '../../../coordinator/members/location.js';
import { greatCircleKm } from '../../../coordinator/members/routing.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { getLatencyCookieKey } from '../../../protocol/runtime/http/timing-page.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { serveHttpTunnelStream } from '../../../protocol/wire/http-tunnel.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../../../protocol/wire/limits.js';
import {
  eventually,
  joinPeer,
  serveAsNode,
  startCoordinator,
  type TestCoordinator,
  temporaryFolder,
} from '../../fixtures/coordinator/support.js';
import { ManualClock } from '../../support/manual-clock.js';

const FIREFOX = {
  accept: 'text/html',
  'user-agent': 'Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0',
  'upgrade-insecure-requests': '1',
};
/** IP addresses in the ranges of Uppsala University, SUNET, the University of Melbourne and AARNet. */
const ADDRESSES = {
  Uppsala: ['130.238.7.1', '::ffff:130.238.7.1', '2001:6b0:b::1'],
  Melbourne: ['128.250.1.1', '::ffff:128.250.1.1', '2001:388::1'],
};

const folder = await temporaryFolder();
const files = await createGeoIpDatabaseSource(folder.path).find();
const installed = { find: async () => files, fetch: () => Promise.reject(new Error('run npm ci')) };
const withDatabase = it.skipIf(files === undefined && process.env.CI !== 'true');
const stops: (() => Promise<void>)[] = [];
let coordinator: TestCoordinator;
const idOf = (name: string) => coordinator.parts.registry.find(name).record.peerId;

function requestHeaders(
  path: string,
  headers: http.OutgoingHttpHeaders,
  method = 'GET',
): Promise<http.IncomingHttpHeaders> {
  return new Promise((resolve, reject) => {
    const options = { path, headers, method, agent: false };
    http
      .request(coordinator.addresses().http, options, (response) => resolve(response.resume().headers))
      .on('error', reject)
      .end();
  });
}

beforeAll(async () => {
  const options = { trustedProxies: ['127.0.0.1'], locations: { '192.0.2.0/24': '59,18' } };
  coordinator = await startCoordinator(folder.path, options, { geoSource: installed });
  for (const invitation of [
    { name: 'Uppsala', at: '59.86,17.64' },
    { name: 'Melbourne', at: '-37.81,144.96' },
  ]) {
    const peer = await joinPeer(coordinator, invitation);
    const server = http.createServer(({ url = '' }, response) => response.setHeader('x-url', url).end());
    await peer.host.handle(LIBP2P_PROTOCOLS.http, LIBP2P_PROTOCOL_LIMITS.http, (stream) =>
      serveHttpTunnelStream(server, stream, { clock: systemClock }),
    );
    stops.push((await serveAsNode(peer)).stop, () => peer.host.stop());
  }
  await eventually(() => coordinator.status().serving === 2);
});

afterAll(async () => {
  for (const stop of stops) await stop();
  await coordinator.stop();
  await folder.remove();
});

describe('the timing page', () => {
  it('is shown to a browser once, and its result applies to later requests', async () => {
    const page = await requestHeaders('/a?b=1', FIREFOX);
    expect(page).toMatchObject({ 'x-galaxy-node': 'coordinator', 'cache-control': 'no-store' });
    const withCookieOf = (response: http.IncomingHttpHeaders) => ({
      ...FIREFOX,
      cookie: response['set-cookie']?.[0]?.split(';')[0],
    });
    for (const name of ['Uppsala', 'Melbourne']) {
      const report = await requestHeaders(`/a?b=1&galaxy_rtt=${getLatencyCookieKey(idOf(name))}.9`, withCookieOf(page));
      expect(report.location).toBe('/a?b=1');
      expect(await requestHeaders('/a?b=1', withCookieOf(report))).toMatchObject({
        'x-galaxy-node': name,
        'x-url': '/a?b=1',
      });
    }
  });

  it.each([
    ['curl', { 'user-agent': 'curl/8.5.0' }],
    ['a crawler', { 'user-agent': 'Mozilla/5.0 (compatible; Googlebot/2.1)' }],
    ["a script with a browser's name", { 'upgrade-insecure-requests': '' }],
    ['a browser with a session', { cookie: 'galaxysession=1' }],
    ["a visitor in the operator's table", { 'x-forwarded-for': '192.0.2.1' }],
  ])('is not shown to %s', async (_who, headers) => {
    expect((await requestHeaders('/a?b=1', { ...FIREFOX, ...headers }))['x-url']).toBe('/a?b=1');
  });

  it('causes neither a redirect loop without cookies nor a redirect to another site', async () => {
    expect((await requestHeaders('/a?galaxy_rtt=', FIREFOX))['x-url']).toBe('/a');
    for (const path of ['//example.org?galaxy_rtt=', '/network/go?to=//example.org&galaxy_rtt=']) {
      expect((await requestHeaders(path, { ...FIREFOX, cookie: 'galaxy_network_rtt=none' })).location).toBeUndefined();
    }
  });

  it('can ping a member without setting an affinity cookie', async () => {
    const response = await requestHeaders(`/network/ping?node=${idOf('Melbourne')}`, {}, 'HEAD');
    expect(response).toMatchObject({ 'x-galaxy-node': 'Melbourne', 'x-url': '/healthz' });
    expect(response['set-cookie']).toBeUndefined();
    expect((await requestHeaders('/network/ping?node=nobody', {}, 'HEAD'))['x-galaxy-node']).toBe('coordinator');
  });
});

describe('the default location database', () => {
  withDatabase('sends a script to the nearest node, by IPv4 and IPv6', async () => {
    for (const [name, addresses] of Object.entries(ADDRESSES)) {
      for (const address of addresses) {
        expect((await requestHeaders('/api/version', { 'x-forwarded-for': address }))['x-galaxy-node'], address).toBe(
          name,
        );
      }
    }
  });

  withDatabase('locates a node by its first public address', async () => {
    const database = new DefaultGeoDatabase({ source: installed, clock: systemClock, log: silentLogger });
    await database.start();
    const locate = await openIpLocator({ locations: {}, 'geo.database': null }, database);
    const place = locateNode([undefined, '/ip4/10.0.0.1/tcp/1', '/ip4/130.238.7.1/tcp/1'], locate);
    expect(place && greatCircleKm(place, { lat: 59.86, lon: 17.64 })).toBeLessThan(200);
  });

  it('is fetched only for a public address, and reports a failed fetch and a damaged file', async () => {
    const clock = new ManualClock();
    const damaged = { ipv4: import.meta.filename, ipv6: import.meta.filename };
    const fetch = vi.fn().mockRejectedValueOnce(new Error('no registry')).mockResolvedValue(damaged);
    const database = new DefaultGeoDatabase({
      source: { find: async () => undefined, fetch },
      clock,
      log: silentLogger,
    });
    await database.start();
    for (const address of ['127.0.0.1', '[::1]', '10.0.0.1', 'fe80::1%eth0', '192.0.2.1', '']) database.find(address);
    expect(database.status).toEqual({ state: 'absent' });
    expect(database.find('130.238.7.1')).toBeUndefined();
    await expect.poll(() => database.status).toEqual({ state: 'failed', problem: 'no registry' });
    await clock.advance(60_000);
    await expect.poll(() => database.status.state).toBe('ready');
    expect(database.find('130.238.7.1')).toBeUndefined();
    expect(database.status.state).toBe('damaged');
    await database.stop();
  });
});

it('a node that states no location is located by the address of its connection', async () => {
  const other = await temporaryFolder();
  const located = await startCoordinator(other.path, { locations: { '127.0.0.0/8': '47,8' } });
  const peer = await joinPeer(located, { name: 'Basel' });
  stops.push((await serveAsNode(peer, { addresses: [] })).stop, () => peer.host.stop(), located.stop, other.remove);
  await expect.poll(() => located.peers().peers[0]?.location).toEqual({ lat: 47, lon: 8 });
});
