import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  cidrContains,
  isLoopbackHost,
  parseCidr,
  parseIpAddress,
  resolveClientAddress,
} from '../../../../protocol/runtime/addresses.js';

const ipv4 = fc.tuple(fc.nat(255), fc.nat(255), fc.nat(255), fc.nat(255)).map((parts) => parts.join('.'));
const ipv6 = fc
  .array(fc.nat(0xffff), { minLength: 8, maxLength: 8 })
  .map((parts) => parts.map((n) => n.toString(16)).join(':'));

describe('addresses and ranges', () => {
  it.each(['127.1', '0177.0.0.1', '0x7f.0.0.1', '2130706433', '::ffff:0x7f.0.0.1', '::ffff:127.0.0.01', '::00001'])(
    'rejects the non-standard form %s',
    (text) => {
      expect(parseIpAddress(text)).toBeUndefined();
    },
  );

  it('distinguishes IPv4-compatible from IPv4-mapped addresses (RFC 4291, 2.5.5)', () => {
    expect(parseIpAddress('::127.0.0.1')).toEqual({ bits: 128, value: 0x7f000001n });
    expect(parseIpAddress('::ffff:127.0.0.1')).toEqual({ bits: 32, value: 0x7f000001n });
  });

  it.each([
    ['192.0.2.0/24', '192.0.2.255', true],
    ['192.0.2.0/24', '192.0.3.0', false],
    ['192.0.2.128/25', '192.0.2.127', false],
    ['0.0.0.0/0', '203.0.113.9', true],
    ['192.0.2.7', '192.0.2.7', true],
    ['192.0.2.7', '192.0.2.8', false],
    ['192.0.2.0/24', '::ffff:192.0.2.9', true],
    ['::ffff:192.0.2.0/120', '192.0.2.9', true],
    ['2001:db8::/32', '2001:db8:1::1', true],
    ['2001:db8::/32', '2001:db9::1', false],
    ['::/0', '192.0.2.1', false],
    ['fe80::/10', 'fe80::1%eth0', true],
    ['::1/128', '[::1]', true],
  ])('%s contains %s: %s', (cidr, address, expected) => {
    const parsed = parseIpAddress(address);
    expect(parsed !== undefined && cidrContains(parseCidr(cidr), parsed)).toBe(expected);
  });

  it.each([
    '',
    'x',
    '192.0.2',
    '192.0.2.256/8',
    '192.0.2.0/33',
    '192.0.2.0/',
    '192.0.2.0/8/8',
    '1:2:3',
    '::1::2/3',
    '01.2.3.4',
  ])('rejects the range "%s"', (text) => {
    expect(() => parseCidr(text)).toThrow(expect.objectContaining({ code: 'address/bad-range' }));
  });

  it('finds an address in every range derived from it', async () => {
    await fc.assert(
      fc.property(fc.oneof(ipv4, ipv6), fc.nat(32), (address, prefix) => {
        const parsed = parseIpAddress(address);
        expect(parsed).toBeDefined();
        expect(cidrContains(parseCidr(`${address}/${prefix}`), parsed as NonNullable<typeof parsed>)).toBe(true);
      }),
    );
  });

  it('never throws when parsing arbitrary text as an address', async () => {
    await fc.assert(
      fc.property(fc.string({ maxLength: 100 }), (text) => {
        expect(() => parseIpAddress(text)).not.toThrow();
      }),
    );
  });

  it.each([
    ['no proxy is trusted', '198.51.100.1', '10.0.0.1', [], '198.51.100.1'],
    ['the caller is not a proxy', '198.51.100.1', '10.0.0.1', ['127.0.0.0/8'], '198.51.100.1'],
    ['one proxy', '127.0.0.1', '198.51.100.7', ['127.0.0.0/8'], '198.51.100.7'],
    ['what the client claimed is ignored', '127.0.0.1', '10.9.9.9, 198.51.100.7', ['127.0.0.0/8'], '198.51.100.7'],
    ['two proxies', '127.0.0.1', '198.51.100.7, 192.0.2.1', ['127.0.0.0/8', '192.0.2.0/24'], '198.51.100.7'],
    ['all are proxies', '127.0.0.1', '192.0.2.2, 192.0.2.1', ['127.0.0.0/8', '192.0.2.0/24'], '192.0.2.2'],
    ['an invalid entry ends the list', '127.0.0.1', 'unknown, 192.0.2.1', ['127.0.0.0/8', '192.0.2.0/24'], '192.0.2.1'],
  ])('trusts X-Forwarded-For only through trusted proxies: %s', (_name, remote, header, trusted, expected) => {
    expect(resolveClientAddress(remote, header, trusted.map(parseCidr))).toBe(expected);
  });

  it('recognises loopback names and addresses', () => {
    for (const host of ['localhost', '127.0.0.1', '127.9.9.9', '::1', '[::1]', 'a.localhost']) {
      expect(isLoopbackHost(host), host).toBe(true);
    }
    for (const host of ['localhost.example.org', '128.0.0.1', '::2', 'example.org']) {
      expect(isLoopbackHost(host), host).toBe(false);
    }
  });
});
