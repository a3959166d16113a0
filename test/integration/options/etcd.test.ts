/**
 * Leader election against a real etcd that requires a client certificate or a password. Both can be changed at runtime.
 */

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import https from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { getLoopbackAddress } from '../../../bin/demo/loopback.js';
import { eventually } from '../../../bin/demo/waits.js';
import { COORDINATOR_OPTIONS } from '../../../coordinator/options.js';
import type { EtcdOptions } from '../../../coordinator/standby/etcd.js';
import { EtcdLeaderKey } from '../../../coordinator/standby/etcd.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { ReloadableConfig } from '../../../protocol/runtime/config/live-options.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { testOptions } from '../../fixtures/coordinator/support.js';
import { startEtcd } from '../../support/etcd.js';
import { itWithPrograms } from '../../support/programs.js';

/** Returns an etcd client without credentials, and a function that changes its options as `config set` does. */
function liveClient(folder: string, url: string) {
  const options = testOptions(folder, { 'etcd.endpoints': [url], 'etcd.leaseSeconds': 600 });
  const live = new ReloadableConfig({ log: silentLogger, clock: systemClock }, COORDINATOR_OPTIONS, options);
  const set = (name: keyof EtcdOptions, value: string) => live.set(name, value);
  return { client: new EtcdLeaderKey({ coordinator: 'test', clock: systemClock }, options), set };
}

itWithPrograms('etcd', 'openssl')(
  'one machine holds the leader key, and the other gets it when the lease expires',
  async ({ signal }) => {
    const folder = mkdtempSync(join(tmpdir(), 'galaxy-etcd-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const [cert, key] = [join(folder, 'cert.pem'), join(folder, 'key.pem')];
    const request = `req -x509 -newkey rsa:2048 -nodes -subj /O=test -addext subjectAltName=IP:${getLoopbackAddress(6, 1)}`;
    execFileSync('openssl', [...request.split(' '), '-out', cert, '-keyout', key], { stdio: 'ignore' });
    const [etcd, stopped] = await Promise.all([startEtcd(folder, { cert, key }), startEtcd(folder)]);
    onTestFinished(etcd.stop);
    await stopped.stop();
    const client = (more: Partial<EtcdOptions> = {}) =>
      new EtcdLeaderKey(
        { coordinator: 'test', clock: systemClock },
        {
          'etcd.endpoints': [stopped.url, etcd.url],
          'etcd.leaseSeconds': 3,
          'etcd.caFile': cert,
          'etcd.certFile': cert,
          'etcd.keyFile': key,
          'etcd.user': null,
          'etcd.passwordFile': null,
          ...more,
        },
      );
    const [first, second] = [client(), client({ 'etcd.leaseSeconds': 600 })];

    expect(await first.hold('first', undefined, signal)).toBe(true);
    await eventually('the lease ends', 30_000, async () => (await second.read(signal)) === undefined);
    expect(await second.hold('second', undefined, signal)).toBe(true);
    expect(await first.hold('first', undefined, signal)).toBe(false);

    const seen = await first.read(signal);
    expect(await second.hold('second', seen, signal)).toBe(true);
    expect(await first.read(signal)).toEqual({ value: 'second', revision: seen?.revision });
    expect(await first.hold('promoted by hand', seen, signal)).toBe(true);

    const { client: third, set } = liveClient(folder, etcd.url);
    await set('etcd.caFile', cert);
    await expect(third.read(signal)).rejects.toMatchObject({ code: 'standby/etcd' });
    await set('etcd.certFile', cert);
    await set('etcd.keyFile', key);
    await eventually('the key is vacant again', 30_000, async () => (await second.read(signal)) === undefined);
    expect(await third.hold('third', undefined, signal)).toBe(true);
  },
);

itWithPrograms('etcd')(
  'a user signs in with a password, and again when the token has become invalid',
  async ({ signal }) => {
    const folder = mkdtempSync(join(tmpdir(), 'galaxy-etcd-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const etcd = await startEtcd(folder);
    onTestFinished(etcd.stop);
    const administer = async (path: string, body: object, headers = {}) => {
      const response = await fetch(`${etcd.url}/v3/auth/${path}`, {
        method: 'POST',
        headers,
        body: JSON.stringify(body),
      });
      expect(response.status).toBe(200);
      return (await response.json()) as { token: string };
    };
    const root = { name: 'root', password: 'the first password' };
    await administer('user/add', { ...root, options: {} });
    await administer('user/grant', { user: 'root', role: 'root' });
    await administer('enable', {});
    const file = join(folder, 'password');
    writeFileSync(file, `${root.password}\n`);
    const { client, set } = liveClient(folder, etcd.url);
    await set('etcd.user', root.name);
    await set('etcd.passwordFile', file);
    expect(await client.hold('first', undefined, signal)).toBe(true);

    const { token } = await administer('authenticate', root);
    await administer('user/changepw', { ...root, password: 'another' }, { authorization: token });
    await expect(client.read(signal)).rejects.toThrow('authentication failed');
    writeFileSync(file, 'another');
    expect(await client.hold('second', await client.read(signal), signal)).toBe(true);
    await set('etcd.user', 'nobody');
    await expect(client.read(signal)).rejects.toThrow('authentication failed');
  },
);

itWithPrograms('etcd', 'openssl')(
  'each set-up that the HTTP gateway rejects is named with its remedy, and the remedy works',
  async ({ signal }) => {
    const folder = mkdtempSync(join(tmpdir(), 'galaxy-etcd-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const issue = (name: string, subject: string, more: string[] = []) => {
      const [cert, key] = [join(folder, `${name}.pem`), join(folder, `${name}.key`)];
      const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj ${subject}`;
      execFileSync('openssl', [...request.split(' '), '-out', cert, '-keyout', key, ...more], { stdio: 'ignore' });
      return { cert, key };
    };
    const root = issue('ca', '/CN=ca');
    const sign = (name: string, subject: string, usage: string) => {
      const extensions = [`extendedKeyUsage=${usage}`, `subjectAltName=IP:${getLoopbackAddress(6, 1)}`];
      const more = ['-CA', root.cert, '-CAkey', root.key, ...extensions.flatMap((one) => ['-addext', one])];
      return { ...issue(name, subject, more), ca: root.cert };
    };
    const start = async (...setup: [tls?: ReturnType<typeof sign>, more?: Record<string, boolean>]) => {
      const etcd = await startEtcd(folder, ...setup);
      onTestFinished(etcd.stop);
      return etcd.url;
    };
    const [serverOnly, proper, noGateway] = await Promise.all([
      start(sign('server', '/CN=etcd', 'serverAuth')),
      start(sign('both', '/CN=etcd', 'serverAuth,clientAuth')),
      start(undefined, { 'enable-grpc-gateway': false }),
    ]);
    const [named, nameless] = [sign('named', '/CN=galaxy', 'clientAuth'), sign('nameless', '/O=galaxy', 'clientAuth')];
    const hold = (url: string, { ca, cert, key }: typeof named, more: Partial<EtcdOptions> = {}) => {
      const tls = { 'etcd.caFile': ca, 'etcd.certFile': cert, 'etcd.keyFile': key };
      const options = testOptions(folder, { 'etcd.endpoints': [url], ...tls, ...more });
      return new EtcdLeaderKey({ coordinator: 'test', clock: systemClock }, options).hold('first', undefined, signal);
    };
    await expect(hold(serverOnly, named)).rejects.toThrow(/server certificate.* serverAuth and clientAuth/);
    await expect(hold(noGateway, named)).rejects.toThrow('enable-grpc-gateway: true');

    const administer = async (path: string, body: object) => {
      const [ca, cert, key] = [named.ca, named.cert, named.key].map((file) => readFileSync(file));
      const sent = https.request(`${proper}/v3/auth/${path}`, { method: 'POST', ca, cert, key });
      const [response] = await once(sent.end(JSON.stringify(body)), 'response');
      expect(response.resume().statusCode).toBe(200);
    };
    for (const name of ['root', 'galaxy']) await administer('user/add', { name, password: 'secret', options: {} });
    await administer('user/grant', { user: 'root', role: 'root' });
    await administer('enable', {});
    writeFileSync(join(folder, 'password'), 'secret');
    const as = (name: string) => ({ 'etcd.user': name, 'etcd.passwordFile': join(folder, 'password') });
    await expect(hold(proper, named, as('root'))).rejects.toThrow(/common name.* without one/);
    await expect(hold(proper, nameless)).rejects.toThrow('Set etcd.user and etcd.passwordFile');
    await expect(hold(proper, nameless, as('galaxy'))).rejects.toThrow('access to the prefix /distributed-galaxy/');
    expect(await hold(proper, nameless, as('root'))).toBe(true);
  },
);
