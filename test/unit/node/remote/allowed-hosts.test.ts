import { expect, it } from 'vitest';
import {
  allowedPrivateHostSchema,
  checkDownloadHost,
  getBareHostname,
  parseHttpUrl,
} from '../../../../node/remote/allowed-hosts.js';

it('only public addresses are allowed, in any notation', () => {
  for (const address of ['93.184.215.14', '2606:2800:21f:cb07:6820:80da:af6b:8b2c']) {
    expect(checkDownloadHost([], 'data.example', [address]), address).toBeUndefined();
  }
  const refused = `
    127.0.0.1 127.8.9.1 0.0.0.0 10.1.2.3 172.16.0.1 192.168.1.1 169.254.169.254 100.64.0.1 198.18.0.1 192.0.2.1 224.0.0.1
    255.255.255.255 :: ::1 fe80::1 fe80::1%eth0 fd00::1 fec0::1 ff02::1 ::ffff:10.0.0.1 ::ffff:7f00:1 64:ff9b::a00:1
    2002:a00:1:: 2001:db8::1 ::7f00:1 ::10.0.0.1 4000::1 168.63.129.16 ::ffff:168.63.129.16 nonsense`;
  for (const address of refused.trim().split(/\s+/)) {
    expect(checkDownloadHost([], 'data.example', [address]), address).toContain('private network');
  }
});

it('a host name is rejected if any of its addresses is private, or if it has none', () => {
  expect(checkDownloadHost([], 'data.example', ['93.184.215.14', '10.0.0.1'])).toContain('data.example');
  expect(checkDownloadHost([], 'data.example', [])).toContain('has no IP address');
});

it('the administrator allows hosts by name, by address or by range, and no others', () => {
  const allowed = ['Data.lab.example', '10.20.0.0/16', '127.0.0.5', 'fd12::/16'];
  for (const one of allowed) expect(allowedPrivateHostSchema.safeParse(one).success, one).toBe(true);
  expect(allowedPrivateHostSchema.safeParse('http://data.lab.example/').success).toBe(false);
  expect(checkDownloadHost(allowed, 'data.lab.example', ['192.168.0.9'])).toBeUndefined();
  expect(checkDownloadHost(allowed, 'other.example', ['10.20.3.4', 'fd12::9'])).toBeUndefined();
  expect(checkDownloadHost(allowed, 'other.example', ['10.21.3.4'])).toBeDefined();
  expect(checkDownloadHost(allowed, 'other.example', ['127.0.0.1'])).toBeDefined();
  expect(checkDownloadHost(allowed, 'evil.data.lab.example', ['192.168.0.9'])).toBeDefined();
});

it('an IP address in a URL is normalised before it is checked', () => {
  for (const text of ['http://0x7f.1/', 'http://2130706433/', 'http://127.1/', 'http://[::ffff:127.0.0.1]/']) {
    const host = getBareHostname(parseHttpUrl(text) as URL);
    expect(checkDownloadHost([], host, [host]), text).toBeDefined();
  }
  expect(parseHttpUrl('gopher://a.example/')).toBeUndefined();
  expect(parseHttpUrl('../b', parseHttpUrl('https://a.example/x/y'))?.href).toBe('https://a.example/b');
});
