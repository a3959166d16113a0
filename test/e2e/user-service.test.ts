/**
 * `service install --user` as a user without root, under that user's real systemd. HTTPS is set up by running the
 * manual's commands with Debian's Caddy. The machine has no logind, so lingering is always denied.
 */
import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { packageRoot } from '../../protocol/runtime/package.js';
import { canCreateTestMachines, TestMachine } from '../support/install/machine.js';
import { programPath } from '../support/programs.js';
import { eventually } from '../support/stand-alone.js';

const FOLDER = '/var/lib/ada/.local/share/galaxy-node';
const INSTALL = 'galaxy-node service install --user';
const MANUAL = readFileSync(join(packageRoot(), 'docs/start/without-root.md'), 'utf8');
const [, ADDRESS = '', HTTPS = '', PORT_443 = ''] = Array.from(
  MANUAL.matchAll(/```sh\n(.*?)```/gs),
  ([, code]) => code,
);

/** Waits for a file in its reference data, and lists what it can see of the service's private folder. */
const WRAPPER = `<tool id="wait" name="Wait" version="1" profile="24.0">
  <command><![CDATA[until [ -e ${FOLDER}/tool-data/go ]; do sleep 0.11; done;
    (echo files:; ls -A /var/lib/ada/.config/distributed-galaxy || true) > '$seen']]></command>
  <inputs/>
  <outputs><data name="seen" format="txt"/></outputs>
</tool>`;

const hasPrograms =
  existsSync('/usr/lib/systemd/systemd') && ['bwrap', 'caddy', 'curl', 'jq', 'openssl', 'ip'].every(programPath);

describe.skipIf(!(canCreateTestMachines() && hasPrograms) && process.env.CI !== 'true')(
  'a service without root',
  () => {
    let machine: TestMachine;
    let key = '';
    const group = `galaxy-test-${randomUUID()}`;
    const manager = (verb: string) =>
      machine.run(`bash /run/clone/test/support/install/user-manager.sh ${verb} ada ${group}`);
    const ada = (commands: string) => machine.runAs('ada', commands);
    const json = async (command: string) => JSON.parse(await ada(`${command} --json || true`));
    const api = async (path: string, body?: object) => {
      const data = body === undefined ? '' : `--json '${JSON.stringify(body)}'`;
      return ada(`curl -fsS -H 'x-api-key: ${key}' ${data} http://127.0.0.1:8080/api/${path}`);
    };
    const mainPid = () => ada('systemctl --user show --value -p MainPID galaxy-node');
    const responds = () => eventually('the node responds', async () => (await api('version')) !== '');

    beforeAll(async () => {
      machine = await TestMachine.start();
      machine.write('/etc/hosts', '127.0.0.1 localhost\n127.0.0.2 galaxy.example.org\n');
      await machine.addUser('ada');
    });
    afterAll(async () => {
      await manager('stop');
      await machine.stop();
    });

    it('says what to do without a service manager, and changes nothing for that or for bad input', async () => {
      await machine.run('mv /run/bin/systemctl /run/systemctl');
      const before = await ada('find');
      expect((await json(INSTALL)).error).toMatchObject({
        code: 'service/no-user-manager',
        mend: expect.stringContaining('galaxy-node start --init'),
      });
      expect(await ada('find')).toBe(before);

      await manager('start');
      for (const [command, code] of [
        [`${INSTALL} --set jobs.slots=many`, 'config/'],
        [`${INSTALL} --domain galaxy.example.org`, 'service/system-flag'],
        [`${INSTALL} --data /etc`, 'folder/'],
        [`GALAXY_NODE_NAME=Lund ${INSTALL} --name Uppsala`, 'service/option-conflict'],
        ['galaxy-node service uninstall --user', 'service/no-user-server'],
      ] as const) {
        expect((await json(command)).error.code).toContain(code);
      }
      expect(await ada(`${INSTALL} --print`)).toContain(`start --data ${FOLDER}\n`);
      expect(await ada('find . -name "galaxy*"')).toBe('');
      expect(await machine.run(`${INSTALL} --json || true`)).toContain('service/root-user-service');
    });

    it('creates and starts a node with one command, and later commands find its folder', async () => {
      const printed = await ada(`${INSTALL} --name Uppsala --set storage.minFreeBytes=0 --set jobs.isolation=required`);
      expect(printed).toContain(`runs on ${FOLDER}, at http://127.0.0.1:8080`);
      expect(printed).toContain('sudo loginctl enable-linger ada');
      await ada('cd /; echo long-password | galaxy-node user create --admin --email ada@example.org --password-stdin');
      key = await ada(
        'curl -fsS -u ada@example.org:long-password localhost:8080/api/authenticate/baseauth | jq -r .api_key',
      );
      expect(await ada('cd /; galaxy-node status')).toContain('Uppsala');
      expect((await json(`${INSTALL} --data other`)).error.code).toBe('service/other-folder');
    });

    it("keeps a job running through restarts, and hides the service's private folder from it", async () => {
      machine.write('/var/lib/ada/wait.xml', WRAPPER);
      await ada(`galaxy-node tool install wait.xml; mkdir -p ${FOLDER}/tool-data`);
      const history = JSON.parse(await api('histories', { name: 'Restart' }));
      const { outputs } = JSON.parse(await api('tools', { tool_id: 'wait', history_id: history.id, inputs: {} }));
      const findTool = () => machine.run('pgrep -fx "sleep 0.11" | xargs ps -o ppid= -p');
      let tool = '';
      await eventually('the tool runs', async () => {
        tool = await findTool();
        return tool !== '';
      });

      const first = await mainPid();
      await ada('systemctl --user restart galaxy-node');
      await responds();
      const second = await mainPid();
      await machine.run('mkdir -p /var/lib/systemd/linger; touch /var/lib/systemd/linger/ada');
      expect(await json(`${INSTALL} --name Lund`)).toMatchObject({ folder: FOLDER, isLingering: true, warnings: [] });
      expect(new Set([first, second, await mainPid()]).size).toBe(3);
      expect(await ada('galaxy-node status')).toContain('Lund');

      await ada(`kill -0 ${tool}; touch ${FOLDER}/tool-data/go`);
      await eventually('the job ends', async () => JSON.parse(await api(`datasets/${outputs[0].id}`)).state === 'ok');
      expect(await api(`datasets/${outputs[0].id}/display`)).toBe('files:');
    });

    it('runs a coordinator too, and restores the options of a node that cannot start', async () => {
      await ada('galaxy-coordinator service install --user --network test');
      expect(await ada('cd /; galaxy-coordinator invite --name Uppsala')).toContain('galaxy-invite:');
      expect((await json(`${INSTALL} --set listen=127.0.0.1:8070`)).error.message).toContain('the node exited');
      await responds();
      await ada('galaxy-coordinator service uninstall --user');
    });

    it('runs a volunteer beside the node', async () => {
      const { invitation } = await json('galaxy-node pool invite --url http://127.0.0.1:8080');
      expect(await ada(`echo '${invitation}' | galaxy-node volunteer service install --yes`)).toContain('and running');
      expect(await ada('galaxy-node volunteer service uninstall')).toContain('galaxy-volunteer.service');
    });

    it("serves HTTPS after the manual's commands, on a high port and on 443", async () => {
      await ada(`cd .config/distributed-galaxy
      openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=galaxy.example.org \\
        -addext subjectAltName=DNS:galaxy.example.org -keyout key.pem -out cert.pem`);
      const visit = async (url: string, email: string) => {
        const curl = 'curl -sS --cacert .config/distributed-galaxy/cert.pem --interface 127.0.0.9';
        expect(await ada(`${curl} -f -H 'x-api-key: ${key}' ${url}/api/users/current`)).toContain(email);
        expect(await ada(`${curl} -f -D - -o /dev/null ${url}/login/start`)).toMatch(/^set-cookie:.*; Secure/im);
      };
      // The machine has no journal.
      const log =
        '[Service]\nStandardError=append:/var/lib/ada/node.log\nStandardOutput=append:/var/lib/ada/node.log\n';
      await ada(`cd .config/systemd/user; mkdir galaxy-node.service.d; echo '${log}' > galaxy-node.service.d/log.conf`);
      await ada(ADDRESS + HTTPS);
      await visit('https://galaxy.example.org:8443', 'ada@example.org');
      expect(await machine.run(`ss -Hltnp | awk '/caddy/ { print $4 }'`)).toBe('*:8443');

      await machine.run(PORT_443.replaceAll('sudo ', ''));
      await ada(ADDRESS.replace(':8443', '') + HTTPS);
      await visit('https://galaxy.example.org', 'ada@example.org');
      expect(machine.read('/var/lib/ada/node.log')).toContain('Galaxy is at');
      expect(machine.read('/var/lib/ada/node.log')).not.toMatch(/ignored X-Forwarded-For|pass as the trusted proxy/);
      const holders = 'grep -rlF "$(grep -oE "[0-9a-f]{64}" .config/distributed-galaxy/galaxy-node.caddy)" .';
      expect(await ada(`${holders} | cut -d/ -f2,3 | sort -u`)).toBe('.config/distributed-galaxy');
    });

    it('starts with the service manager, and keeps its data when it is uninstalled', async () => {
      await manager('stop');
      await manager('start');
      await responds();
      expect((await json('galaxy-node service uninstall --user')).removed).toBe(true);
      expect(await mainPid()).toBe('0');
      expect(await ada(`find .config -name galaxy-node.service -o -name '*.env'; ls ${FOLDER}/node.key`)).toBe(
        `${FOLDER}/node.key`,
      );
    });
  },
);
