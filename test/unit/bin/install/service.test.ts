import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MAINTAINER_SCRIPTS, STOP_NODE_SHELL_FUNCTION } from '../../../../bin/build/deb-scripts.js';
import { shouldUseServiceFolder } from '../../../../bin/install/before-command.js';
import { findInstalledService } from '../../../../bin/install/find-service.js';
import {
  getServiceDefaults,
  parseSystemdUnit,
  renderSystemdUnit,
  renderSysusersEntry,
} from '../../../../bin/install/service-files.js';
import { scratchFolder } from '../../../support/processes.js';

const service = { ...getServiceDefaults('node'), command: ['/usr/bin/galaxy-node'] };

describe('a unit', () => {
  it('gives back the user and the folder that it was written with, also with a space', () => {
    expect(parseSystemdUnit([renderSystemdUnit({ ...service, folder: '/srv/my galaxy' })])).toEqual({
      user: 'galaxy-node',
      folder: '/srv/my galaxy',
    });
  });

  it('is read as an administrator writes it', () => {
    const text =
      '[Service]\nUser = galaxy\n#ExecStart=/bin/x --data /old\nExecStart=/bin/x start \\\n  --data=/srv/g --config /etc/g.yml\n';
    expect(parseSystemdUnit([text])).toEqual({ user: 'galaxy', folder: '/srv/g', config: '/etc/g.yml' });
    expect(parseSystemdUnit(['ExecStart=/bin/x start --data %S/galaxy'])).toBeUndefined();
    expect(parseSystemdUnit(['ExecStart=/bin/x start'])).toBeUndefined();
  });

  it.each(['/srv/a\nUser=root', '/srv/100%', '/srv/$HOME', '/srv/"a"'])('refuses the path %j', (folder) => {
    expect(() => renderSystemdUnit({ ...service, folder })).toThrow(/cannot stand in a systemd unit/);
  });

  it.each(['', 'root', 'a b', '-x', '0', 'a\nb'])('refuses the user %j', (user) => {
    expect(() => renderSysusersEntry({ kind: 'node', user })).toThrow(/cannot be the user/);
  });

  it('lets a node find the npm beside a Node.js that is not on the usual PATH', () => {
    expect(renderSystemdUnit({ ...service, programsFolder: '/opt/node/bin' })).toContain(
      '\nEnvironment=PATH=/opt/node/bin:/usr/local/sbin:',
    );
  });

  it('in /etc hides that of the package, and a drop-in changes both', () => {
    const root = scratchFolder();
    onTestFinished(root.remove);
    const folderAfter = (path: string, text: string) => {
      mkdirSync(dirname(join(root.path, path)), { recursive: true });
      writeFileSync(join(root.path, path), text);
      return findInstalledService('node', root.path)?.folder;
    };
    expect(folderAfter('usr/lib/systemd/system/galaxy-node.service', renderSystemdUnit(service))).toBe(
      '/var/lib/galaxy-node',
    );
    expect(folderAfter('etc/systemd/system/galaxy-node.service', renderSystemdUnit({ ...service, folder: '/a' }))).toBe(
      '/a',
    );
    expect(
      folderAfter('etc/systemd/system/galaxy-node.service.d/override.conf', 'ExecStart=\nExecStart=/x start --data /b'),
    ).toBe('/b');
    expect(findInstalledService('coordinator', root.path)).toBeUndefined();
  });
});

it.each([
  ['status', false, false, true],
  ['status', true, false, false],
  ['start', false, true, false],
  ['init', false, true, true],
  ['init', false, false, false],
])('%s, with a folder of its own: %s, before init: %s, means the service: %s', (command, hasOwn, awaitsInit, means) => {
  expect(shouldUseServiceFolder({ command, hasOwn, awaitsInit })).toBe(means);
});

describe('the Debian package', () => {
  it.each([
    ['away', '', 'away\n', 0],
    ['stop', '', 'away\nstop\n', 0],
    ['nothing', '', 'away\nstop\n', 1],
    ['away', '/bin/false', '', 1],
  ])('ends a node that knows %s by a command, under the policy %j', (known, policy, asked, status) => {
    const { path: cwd, remove } = scratchFolder();
    onTestFinished(remove);
    writeFileSync(join(cwd, 'node'), `#!/bin/sh\necho $1; [ $1 = ${known} ] && touch ended`, { mode: 0o755 });
    const script = `systemctl() { [ ! -e ended ]; }\n${STOP_NODE_SHELL_FUNCTION}end_node ./node '${policy}'`;
    expect(spawnSync('sh', ['-c', script], { cwd, encoding: 'utf8' })).toMatchObject({ stdout: asked, status });
  });

  it('restarts no node by a signal, and has scripts that the shell can read', () => {
    expect(MAINTAINER_SCRIPTS.postinst).not.toMatch(/restart.*galaxy-node/);
    for (const input of Object.values(MAINTAINER_SCRIPTS)) expect(spawnSync('sh', ['-n'], { input }).status).toBe(0);
  });
});
