import { createHash } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { COORDINATOR_CONFIG_SPEC } from '../../../../bin/coordinator-commands/source.js';
import {
  addCaddyAdminSocket,
  addCaddySiteImport,
  discardCaddyProxyLog,
  removeCaddySiteImport,
} from '../../../../bin/install/caddy.js';
import {
  getHttpsInstallRecordPath,
  type HttpsInstallCliFlags,
  planHttpsInstall,
} from '../../../../bin/install/https-plan.js';
import { normaliseDomainName } from '../../../../bin/install/https-settings.js';
import { DataFolder } from '../../../../protocol/runtime/data-folder.js';
import { scratchFolder } from '../../../support/processes.js';

describe('a domain', () => {
  it.each([
    ['Galaxy.Example.ORG.', 'galaxy.example.org'],
    ['a.test:443', 'a.test'],
    ['a.test:8443', 'a.test:8443'],
    ['bücher.test', 'xn--bcher-kva.test'],
  ])('%s is read as %s', (text, domain) => expect(normaliseDomainName(text)).toBe(domain));

  it.each([
    '',
    'galaxy',
    '127.0.0.1',
    '*.a.test',
    'a..test',
    '-a.test',
    'a.test/x',
    'a.test {',
    'a.test\n',
    'a.test:80',
    'a.test:70000',
  ])('%j is rejected', (text) => expect(() => normaliseDomainName(text)).toThrow('is not a host name'));
});

describe('a Caddyfile', () => {
  it.each(['', ':80 {\n}', '# Ours\n\n:80 {\n}\n', '# Ours\r\n{\r\n\tdebug\r\n}\r\n', '{$SITE} {\n}\n'])(
    '%j is restored exactly, whichever program is removed first',
    (text) => {
      const both = addCaddySiteImport(
        addCaddySiteImport(discardCaddyProxyLog(addCaddyAdminSocket(text)), 'node'),
        'coordinator',
      );
      expect(both.match(/^\{\s/gm)).toHaveLength(1);
      expect(addCaddySiteImport(both, 'node')).toBe(both);
      expect(removeCaddySiteImport(both, 'node')).toContain('admin unix/');
      expect(removeCaddySiteImport(removeCaddySiteImport(both, 'node'), 'coordinator')).toBe(text);
      expect(removeCaddySiteImport(removeCaddySiteImport(both, 'coordinator'), 'node')).toBe(text);
    },
  );

  it('keeps a site that was added after the import', () => {
    expect(removeCaddySiteImport(`${addCaddySiteImport('a.test {\n}', 'node')}b.test {\n}`, 'node')).toBe(
      'a.test {\n}\nb.test {\n}',
    );
  });
});

describe('the plan for an existing coordinator', () => {
  function machine(options: object) {
    const { path: root, remove } = scratchFolder();
    onTestFinished(remove);
    const write = (path: string, text: string) => {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    };
    write('data/galaxy-coordinator.yml', JSON.stringify(options));
    const identity = { peerId: 'peer', storeId: '0'.repeat(32), createdAt: new Date(0).toISOString() };
    DataFolder.create(join(root, 'data'), { kind: 'coordinator', ...identity });
    const install = (flags: HttpsInstallCliFlags) => {
      const plan = planHttpsInstall({ kind: 'coordinator', root, folder: '/data' }, COORDINATOR_CONFIG_SPEC, flags);
      write(plan.record.configFile, JSON.stringify(plan.options));
      write(getHttpsInstallRecordPath('coordinator'), JSON.stringify(plan.record));
      return plan;
    };
    return { write, install };
  }

  it("moves the plain port to loopback, keeps the administrator's choices, and follows a new name", () => {
    const announce = ['/ip4/203.0.113.7/tcp/14070'];
    const { install } = machine({
      listen: '0.0.0.0:443',
      trustedProxies: ['192.0.2.0/24'],
      'network.announce': announce,
    });
    install({ domain: 'old.test' });
    const { options, record } = install({ domain: 'new.test' });
    expect(options).toMatchObject({
      listen: '127.0.0.1:8070',
      publicUrl: 'https://new.test',
      trustedProxies: ['192.0.2.0/24', '127.0.0.1/32'],
      'network.announce': announce,
      'lobby.announce': ['/dns4/new.test/tcp/4071'],
    });
    expect(record.changes).toContainEqual({ option: 'publicUrl', before: null, after: 'https://new.test' });
  });

  it("keeps the network's name until it is dropped explicitly", () => {
    const { install } = machine({ publicUrl: 'https://network.test' });
    for (const domain of ['a.test', 'b.test'])
      expect(install({ domain }).options.publicUrl).toBe('https://network.test');
    install({ domain: 'b.test', networkDomain: false });
    expect(install({ domain: 'b.test' }).site).not.toContain('network.test');
  });

  it('keeps the secret out of the site, the options and the record, and reuses an installed one', () => {
    const { install, write } = machine({});
    const { secret = '', ...shown } = install({ domain: 'a.test' });
    expect(JSON.stringify(shown)).not.toContain(secret);
    expect(shown.options.trustedProxySecretHash).toBe(createHash('sha256').update(secret).digest('hex'));
    write('etc/caddy/galaxy-coordinator.secret', `header_up x-galaxy-proxy-secret ${secret}\n`);
    expect(install({ domain: 'b.test' }).secret).toBe(secret);
  });

  it('rejects settings that it cannot honour', () => {
    const { install, write } = machine({ networkName: 'first' });
    const domain = 'a.test';
    expect(() => install({ domain, network: 'second' })).toThrow('already named first');
    expect(() => install({ domain, set: ['listen=0.0.0.0:9000'] })).toThrow('needs 127.0.0.1:9000');
    expect(() => install({ domain, tlsKey: '/key.pem' })).toThrow('needs --tls-cert');
    write('etc/distributed-galaxy/galaxy-coordinator.env', '# Ours\nGALAXY_COORDINATOR_LISTEN=0.0.0.0:8070\n');
    expect(() => install({ domain })).toThrow('GALAXY_COORDINATOR_LISTEN');
  });
});
