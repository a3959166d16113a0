import type { FastifyRequest } from 'fastify';
import { expect, it } from 'vitest';
import { getDirectTransferUrl } from '../../../../node/api/entrance/direct-transfers.js';
import type { ApiRouteDepsAndOptions } from '../../../../node/api/http/route-file.js';

const PUBLIC_CLIENT = '130.238.0.1';

function isSentTo(directUrl: string, client: string, headers = {}): boolean {
  const request = {
    method: 'GET',
    raw: { socket: { remotePeer: 'coordinator' } },
    headers: { 'user-agent': 'python-requests/2.28.1', 'x-forwarded-for': client, ...headers },
    caller: { via: 'api-key' },
    cookies: {},
    query: {},
  } as unknown as FastifyRequest;
  const context = {
    options: { 'network.directBytesMin': 1, publicUrl: directUrl },
    server: { detour: () => ({ routes: { directUrl } }) },
  } as unknown as ApiRouteDepsAndOptions;
  return getDirectTransferUrl(request, context, 1) === directUrl;
}

it.each(['10.0.0.5', '[fd00::5]', 'node1', 'galaxy.internal'])(
  'redirects only clients with private addresses to %s',
  (host) => {
    expect(isSentTo(`https://${host}`, PUBLIC_CLIENT)).toBe(false);
    expect(isSentTo(`https://${host}`, '10.0.0.9')).toBe(true);
  },
);

it('keeps proxying for a client that would lose its Authorization header, unless it opts in', () => {
  const url = 'https://galaxy.example.org';
  const authorization = 'Basic YTpi';
  expect(isSentTo(url, PUBLIC_CLIENT)).toBe(true);
  expect(isSentTo(url, PUBLIC_CLIENT, { authorization })).toBe(false);
  expect(isSentTo(url, PUBLIC_CLIENT, { authorization, 'x-galaxy-direct': '1' })).toBe(true);
});
