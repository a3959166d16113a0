import { spawnSync } from 'node:child_process';
import { linkSync, lstatSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { DEB_MAINTAINER_SCRIPTS, STOP_NODE_SHELL_FUNCTION } from '../../../../bin/build/deb-scripts.js';
import { shouldUseSystemServiceDataFolder } from '../../../../bin/install/before-command.js';
import { planContainerSetup } from '../../../../bin/install/containers.js';
import { findInstalledService } from '../../../../bin/install/find-service.js';
import { chownDataFolder } from '../../../../bin/install/service.js';
import {
  getServiceDefaults,
  parseSystemdUnit,
  renderSystemdUnit,
  renderSysusersEntry,
} from '../../../../bin/install/service-files.js';
import { scratchFolder } from '../../../support/processes.js';

const service = { ...getServiceDefaults('node'), command: ['/usr/bin/galaxy-node'] };

describe('a systemd unit', () => {
  it('round-trips its user and folder, including a folder with a space', () => {
    expect(parseSystemdUnit([renderSystemdUnit({ ...service, folder: '/srv/my galaxy' })])).toEqual({
      user: 'galaxy-node',
      folder: '/srv/my galaxy',
    });
  });

  it('is parsed when an administrator has written it by hand', () => {
    const text =
      '[Service]\nUser = galaxy\n#ExecStart=/bin/x --data /old\nExecStart=/bin/x start \\\n  --data=/srv/g --config /etc/g.yml\n';
    expect(parseSystemdUnit([text])).toEqual({ user: 'galaxy', folder: '/srv/g', config: '/etc/g.yml' });
    expect(parseSystemdUnit(['ExecStart=/bin/x start --data %S/galaxy'])).toBeUndefined();
    expect(parseSystemdUnit(['ExecStart=/bin/x start'])).toBeUndefined();
  });

  it.each(['/srv/a\nUser=root', '/srv/100%', '/srv/$HOME', '/srv/"a"'])('rejects the path %j', (folder) => {
    expect(() => renderSystemdUnit({ ...service, folder })).toThrow(/cannot be used in a systemd unit/);
  });

  it.each(['', 'root', 'a b', '-x', '0', 'a\nb'])('rejects the user %j', (user) => {
    expect(() => renderSysusersEntry({ kind: 'node', user })).toThrow(/cannot be the user/);
  });

  it('lets a node find npm next to a Node.js that is not on the usual PATH', () => {
    expect(renderSystemdUnit({ ...service, programsFolder: '/opt/node/bin' })).toContain(
      '\nEnvironment=PATH=/opt/node/bin:/usr/local/sbin:',
    );
  });

  it("in /etc overrides the package's unit, and a drop-in overrides both", () => {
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
])(
  "%s (caller has a data folder: %s, service awaits init: %s) uses the service's folder: %s",
  (command, hasOwn, awaitsInit, expected) => {
    expect(shouldUseSystemServiceDataFolder({ command, hasOwn, awaitsInit })).toBe(expected);
  },
);

describe('the Debian package', () => {
  it.each([
    ['away', '', 'away\n', 0],
    ['stop', '', 'away\nstop\n', 0],
    ['nothing', '', 'away\nstop\n', 1],
    ['away', '/bin/false', '', 1],
  ])('stops a node that supports the command %s, subject to the policy %j', (known, policy, commands, status) => {
    const { path: cwd, remove } = scratchFolder();
    onTestFinished(remove);
    writeFileSync(join(cwd, 'node'), `#!/bin/sh\necho $1; [ $1 = ${known} ] && touch ended`, { mode: 0o755 });
    const script = `systemctl() { [ ! -e ended ]; }\n${STOP_NODE_SHELL_FUNCTION}end_node ./node '${policy}'`;
    expect(spawnSync('sh', ['-c', script], { cwd, encoding: 'utf8' })).toMatchObject({ stdout: commands, status });
  });

  it('never restarts a node by signal, and has syntactically valid shell scripts', () => {
    expect(DEB_MAINTAINER_SCRIPTS.postinst).not.toMatch(/restart.*galaxy-node/);
    for (const input of Object.values(DEB_MAINTAINER_SCRIPTS))
      expect(spawnSync('sh', ['-n'], { input }).status).toBe(0);
  });
});

it('allowing containers adds a home folder and unused id ranges, unless the user has them', () => {
  const root = scratchFolder();
  onTestFinished(root.remove);
  const write = (path: string, text: string) => writeFileSync(join(root.path, 'etc', path), text);
  expect(() => planContainerSetup(root.path)).toThrow('no galaxy-node service');
  mkdirSync(join(root.path, 'etc/systemd/system'), { recursive: true });
  write('systemd/system/galaxy-node.service', renderSystemdUnit(service));
  write('passwd', 'galaxy-node:x:990:990::/nonexistent:/bin/false\n');
  write('subuid', 'ada:600000:1000\nbob:100000:65536\n');
  expect(planContainerSetup(root.path).commands[0]?.join(' ')).toContain(
    '--home /var/lib/galaxy-node-containers --add-subuids 601000-666535 --add-subgids 524288-589823 galaxy-node',
  );

  write('passwd', 'galaxy-node:x:990:990::/srv/galaxy:/bin/false\n');
  write('subuid', 'galaxy-node:100000:65536\n');
  write('subgid', '990:100000:65536\n');
  const { commands, file } = planContainerSetup(root.path);
  expect(commands).toEqual([]);
  expect(file.text).toContain('\nReadWritePaths=-/srv/galaxy -/run/user/990 ');
});

it.skipIf(process.getuid?.() !== 0)(
  'a data folder changes its owner, except for blobs shared with another program',
  () => {
    const scratch = scratchFolder('galaxy-chown-');
    onTestFinished(() => scratch.remove());
    const root = scratch.path;
    for (const folder of ['data/blobs/aa', 'data/store']) mkdirSync(join(root, folder), { recursive: true });
    for (const file of ['theirs', 'data/blobs/aa/own', 'data/store/table']) writeFileSync(join(root, file), '');
    linkSync(join(root, 'theirs'), join(root, 'data/blobs/aa/adopted'));
    linkSync(join(root, 'data/store/table'), join(root, 'data/store/copy'));
    for (const link of ['data/link', 'data/blobs/link']) symlinkSync(join(root, 'theirs'), join(root, link));
    chownDataFolder(join(root, 'data'), { uid: 900, gid: 901 });
    const names = readdirSync(root, { recursive: true, encoding: 'utf8' });
    expect(names.filter((name) => lstatSync(join(root, name)).uid !== 900).sort()).toEqual([
      'data/blobs/aa/adopted',
      'theirs',
    ]);
  },
);
