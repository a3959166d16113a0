import { type FastifyRequest, fastify } from 'fastify';
import { describe, expect, it } from 'vitest';
import { getRequestClientAddress, installAuth } from '../../../../../node/api/http/auth.js';
import { parseCidr } from '../../../../../protocol/runtime/addresses.js';
import { openAuthFixture } from '../../../../fixtures/node/api/auth/auth-fixture.js';

function request(socket: object, forwarded?: string): FastifyRequest {
  const headers = forwarded === undefined ? {} : { 'x-forwarded-for': forwarded };
  return { raw: { socket }, headers } as unknown as FastifyRequest;
}

describe('the client address', () => {
  it('is the socket’s address, ignoring an untrusted X-Forwarded-For header', () => {
    expect(getRequestClientAddress(request({ remoteAddress: '192.0.2.1' }, '198.51.100.7'), [])).toBe('192.0.2.1');
  });

  it('is the address that the coordinator forwards for a tunnelled request', () => {
    const tunnel = { remoteAddress: '12D3Koo', remotePeer: '12D3Koo' };
    expect(getRequestClientAddress(request(tunnel, '198.51.100.7'), [])).toBe('198.51.100.7');
    expect(getRequestClientAddress(request(tunnel, '198.51.100.8'), [])).toBe('198.51.100.8');
    expect(getRequestClientAddress(request(tunnel), [])).toBe('12D3Koo');
    expect(getRequestClientAddress(request({}), [])).toBe('unknown');
  });

  it('is the forwarded address behind a trusted proxy, and otherwise the socket’s address', () => {
    const proxies = ['127.0.0.1', '192.0.2.0/24'].map(parseCidr);
    expect(getRequestClientAddress(request({ remoteAddress: '127.0.0.1' }, '198.51.100.7'), proxies)).toBe(
      '198.51.100.7',
    );
    // A value supplied by the client appears to the left of the one that the proxy appended.
    expect(
      getRequestClientAddress(request({ remoteAddress: '::ffff:127.0.0.1' }, '10.9.9.9, 198.51.100.7'), proxies),
    ).toBe('198.51.100.7');
    expect(getRequestClientAddress(request({ remoteAddress: '203.0.113.1' }, '198.51.100.7'), proxies)).toBe(
      '203.0.113.1',
    );
    expect(getRequestClientAddress(request({ remoteAddress: '127.0.0.1' }), proxies)).toBe('127.0.0.1');
  });

  it('distinguishes users behind a trusted proxy, so that one user’s failures do not block others', async () => {
    const fixture = await openAuthFixture({ options: { trustedProxies: ['127.0.0.1'] } });
    const ann = { email: 'ann@example.org', username: 'ann', password: 'password1' };
    await fixture.accounts.signUp(ann);
    const signIn = async (login: string, password: string, from: string) => {
      const authorization = `Basic ${Buffer.from(`${login}:${password}`).toString('base64')}`;
      const headers = { authorization, 'x-forwarded-for': from };
      return (await fixture.inject({ url: '/api/authenticate/baseauth', headers })).statusCode;
    };
    for (let n = 0; n < 61; n++) await signIn(`nobody${n}`, 'guess', '198.51.100.7');
    expect(await signIn('ann', ann.password, '198.51.100.7')).toBe(429);
    expect(await signIn('ann', ann.password, '198.51.100.8')).toBe(200);
    await fixture.close();
  });

  it('is counted separately for each forwarding member, and by IPv6 /64', async () => {
    const app = fastify();
    const deps = { options: { trustedProxies: [] } } as unknown as Parameters<typeof installAuth>[1];
    installAuth(app, deps, { coordinator: () => 'coordinator' });
    app.get('/:remotePeer', { config: { public: true } }, async (request) => {
      Object.assign(request.raw.socket, request.params);
      return request.clientAddress;
    });
    const counted = async (peer: string, address: string) =>
      (await app.inject({ url: `/${peer}`, headers: { 'x-forwarded-for': address } })).body;
    expect(await counted('coordinator', '2001:db8::1')).toBe('2001:db8::1');
    expect(await counted('lyon', '2001:db8::1')).toBe(await counted('lyon', '2001:db8::2'));
    expect(await counted('lyon', '2001:db8::1')).not.toBe(await counted('porto', '2001:db8::1'));
  });

  it('requires valid trustedProxies ranges, or the node does not start', () => {
    const deps = { options: { trustedProxies: ['localhost'] } } as unknown as Parameters<typeof installAuth>[1];
    expect(() => installAuth(fastify(), deps)).toThrow(expect.objectContaining({ code: 'address/bad-range' }));
  });
});
