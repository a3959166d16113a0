/**
 * The sandbox's AppArmor profile, on a machine whose kernel is made to look as if it restricted user namespaces. No profile
 * is loaded, so this shows where the files go and who uses them, not that a kernel honours them.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEB_MAINTAINER_SCRIPTS } from '../../bin/build/deb-scripts.js';
import { getServiceDefaults, renderSysusersEntry } from '../../bin/install/service-files.js';
import { canCreateTestMachines, TestMachine } from '../support/install/machine.js';
import { programPath } from '../support/programs.js';

const ABI = '/etc/apparmor.d/abi/4.0';
const COPIES = '/usr/libexec/distributed-galaxy';
const LIST = `find /etc/apparmor.d /usr/libexec -name 'galaxy-sandbox*' -o -path '${COPIES}*' -type f`;
/** Fails under its system path, as bubblewrap does on Ubuntu. */
const RESTRICTED_BUBBLEWRAP = `#!/bin/sh
case "$0 $1" in ${COPIES}/* | *--version) exec /run/real-bwrap "$@" ;; esac
echo 'bwrap: setting up uid map: Permission denied' >&2
exit 1
`;

const canRun = canCreateTestMachines() && ['bwrap', 'systemd-sysusers', 'ip'].every(programPath);

describe.skipIf(!canRun && process.env.CI !== 'true')('the AppArmor profile', () => {
  let machine: TestMachine;
  const filesOf = (uid: string | number) => `/etc/apparmor.d/galaxy-sandbox-${uid}\n${COPIES}/${uid}/bwrap`;

  beforeAll(async () => {
    machine = await TestMachine.start();
    machine.write('/run/bwrap', RESTRICTED_BUBBLEWRAP);
    await machine.run(`cp /usr/bin/bwrap /run/real-bwrap; chmod 755 /run/bwrap; mount --bind /run/bwrap /usr/bin/bwrap
      mkdir -p /etc/apparmor.d/abi; rm -f ${ABI}
      [ ! -d /sys/kernel/security ] || mount -t tmpfs none /sys/kernel/security
      mkdir /run/kernel; cp /proc/sys/kernel/overflow?id /run/kernel
      echo 1 > /run/kernel/apparmor_restrict_unprivileged_userns`);
  });
  afterAll(() => machine?.stop());

  it('comes and goes with the system service, but only where the parser is recent enough', async () => {
    await machine.run('galaxy-node service install');
    expect(await machine.run(LIST)).toBe('');

    await machine.run(`touch ${ABI}; galaxy-coordinator service install; galaxy-node service install --print`);
    expect(await machine.run(LIST)).toBe('');
    await machine.run('umask 077; galaxy-node service install');
    const uid = await machine.run('id -u galaxy-node');
    expect(await machine.run(LIST)).toBe(filesOf(uid));
    expect(machine.read(`/etc/apparmor.d/galaxy-sandbox-${uid}`)).toContain(
      `profile galaxy-sandbox-${uid} ${COPIES}/${uid}/bwrap flags=(unconfined) {\n  userns,\n}`,
    );
    expect(await machine.run(`cd ${COPIES}; stat -c %U:%G:%a . ${uid} ${uid}/bwrap | xargs`)).toBe(
      'root:root:755 root:root:755 root:galaxy-node:550',
    );

    await machine.run('galaxy-node service install --user other');
    expect(await machine.run(LIST)).toBe(filesOf(await machine.run('id -u other')));
    expect(await machine.run('galaxy-node service uninstall')).toContain('Removed /etc/apparmor.d/galaxy-sandbox-');
    expect(await machine.run(LIST)).toBe('');
  });

  it('is left out, with a warning, if the kernel rejects it', async () => {
    machine.write('/run/bin/apparmor_parser', '#!/bin/sh\necho Permission denied >&2\nexit 1\n');
    await machine.run('chmod +x /run/bin/apparmor_parser; mkdir /sys/kernel/security/apparmor');
    expect(await machine.run('galaxy-node service install 2>&1')).toContain('not installed: Permission denied');
    expect(await machine.run(LIST)).toBe('');
    await machine.run('galaxy-node service uninstall; rmdir /sys/kernel/security/apparmor');
  });

  it("comes and goes with the Debian package, which renews the copy after bubblewrap's update", async () => {
    for (const [name, text] of Object.entries(DEB_MAINTAINER_SCRIPTS)) machine.write(`/run/${name}`, text);
    await machine.run('mkdir /run/sysusers; mount --bind /run/sysusers /usr/lib/sysusers.d');
    for (const kind of ['node', 'coordinator'] as const)
      machine.write(`/run/sysusers/galaxy-${kind}.conf`, renderSysusersEntry(getServiceDefaults(kind)));
    await machine.run('sh /run/postinst configure');
    const uid = await machine.run('id -u galaxy-node');
    expect(await machine.run(LIST)).toBe(filesOf(uid));
    await machine.run('echo "# update" >> /run/bwrap; sh /run/postinst triggered /usr/bin/bwrap');
    expect(machine.read(`${COPIES}/${uid}/bwrap`)).toContain('# update');
    await machine.run('sh /run/prerm remove');
    expect(await machine.run(LIST)).toBe('');
  });

  it("gives one user a sandbox through doctor's remedy, and reports an outdated copy", async () => {
    const uid = await machine.addUser('ada');
    await machine.addUser('bob');
    await machine.run('mount --bind /run/kernel /proc/sys/kernel');
    const doctor = () => machine.runAs('ada', 'galaxy-node doctor --data own || true');
    await machine.runAs('ada', 'galaxy-node init --data own');
    const remedies = (await doctor()).match(/[^`]* service apparmor[^`]*/g) ?? [];
    expect(remedies).toContain(`node /run/clone/dist/bin/galaxy-node.js service apparmor --user ${uid} | sudo sh`);
    await machine.run(`umount /proc/sys/kernel; ${remedies[0]?.replace('sudo ', '')}`);
    expect(await doctor()).toContain('Local jobs are isolated');
    await expect(machine.runAs('bob', `${COPIES}/${uid}/bwrap --version`)).rejects.toThrow('Permission denied');

    await machine.run('echo "# another update" >> /run/bwrap');
    expect(await doctor()).toContain('jobs still use the earlier copy');
    await machine.runAs('ada', 'galaxy-node service apparmor > allow-sandbox.sh');
    await machine.run('sh ada/allow-sandbox.sh remove');
    expect(await machine.run(LIST)).toBe('');
  });
});
