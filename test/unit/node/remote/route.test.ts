/** Tests the choice of a proxy, and the address rules behind one. Nothing here opens a connection. */
import { expect, it } from 'vitest';
import { checkOutgoingVariables } from '../../../../bin/doctor/outgoing.js';
import { findAllowedRoute } from '../../../../node/remote/route.js';
import { systemClock as clock } from '../../../../protocol/runtime/clock.js';
import { selectProxy } from '../../../../protocol/runtime/outgoing/proxy-settings.js';

const PROXIES = { HTTP_PROXY: 'plain:3128', HTTPS_PROXY: 'http://secure:3128/' };
const ADDRESSES: Record<string, string[]> = { 'public.test': ['93.184.216.34'], 'inside.test': ['10.0.0.1'] };

it.each([
  ['http://a.test', {}, 'plain'],
  ['https://a.test', {}, 'secure'],
  ['https://a.test', { https_proxy: 'lower' }, 'lower'],
  ['ftp://a.test', {}, 'plain'],
  ['ftp://a.test', { FTP_PROXY: '' }, undefined],
  ['http://localhost', {}, undefined],
  ['http://a.test', { NO_PROXY: '*' }, undefined],
  ['http://b.a.test.', { no_proxy: 'other, A.test' }, undefined],
  ['http://a.test', { NO_PROXY: '.a.test' }, undefined],
  ['http://ba.test', { NO_PROXY: 'a.test' }, 'plain'],
  ['http://a.test', { NO_PROXY: 'a.test:443' }, 'plain'],
  ['https://a.test', { NO_PROXY: 'a.test:443' }, undefined],
  ['http://10.1.2.3', { NO_PROXY: '10.0.0.0/8' }, undefined],
  ['http://[fd00::1]', { NO_PROXY: 'fd00::1' }, undefined],
])('the proxy for %s with %j is %s', (url, more, proxy) => {
  expect(selectProxy(new URL(url), { ...PROXIES, ...more })?.hostname).toBe(proxy);
});

it.each(['socks5://a:secret@proxy', 'http://a:12/secret@proxy'])('reports %s without quoting it', (https_proxy) => {
  expect(JSON.stringify(checkOutgoingVariables({ https_proxy }))).toMatch(/^(?!.*secret).*HTTPS_PROXY must have/);
});

it.each([
  ['https://public.test', '', 'by name'],
  ['http://public.test', '', '93.184.216.34'],
  ['ftp://public.test', 'https', '93.184.216.34'],
  ['http://public.test', 'all', 'by name'],
  ['https://inside.test', 'all', 'private network'],
  ['http://0xa.1', 'all', 'private network'],
  ['ftp://0xa.1', 'all', 'private network'],
  ['http://listed.test', '', 'by name'],
  ['https://unknown.test', '', 'cannot look up'],
  ['https://unknown.test', 'https', 'by name'],
  ['http://unknown.test', 'https', 'cannot look up'],
  ['http://unknown.test', 'all', 'by name'],
  ['http://wiki', 'all', 'cannot look up'],
  ['https://wiki.internal.', 'all', 'cannot look up'],
])('the route to %s with GALAXY_PROXY_RESOLVES=%s: %s', async (url, GALAXY_PROXY_RESOLVES, outcome) => {
  const resolve = async (host: string) => ADDRESSES[host] ?? Promise.reject(new Error('no such name'));
  const deps = { clock, resolve, environment: { ...PROXIES, GALAXY_PROXY_RESOLVES } };
  const route = findAllowedRoute(deps, new URL(url), {
    privateHosts: ['listed.test'],
    signal: new AbortController().signal,
  });
  expect(await route.then(({ addresses }) => addresses?.join() ?? 'by name', String)).toContain(outcome);
});
