/**
 * `service install --domain` with Debian's Caddy and its internal CA, using real host names and port 443. A coordinator
 * and a node share one machine, and a standby runs on another. Only systemctl is faked.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getServiceDefaults, renderSystemdUnit } from '../../bin/install/service-files.js';
import { canCreateTestMachines, TestMachine } from '../support/install/machine.js';
import { programPath } from '../support/programs.js';
import { eventually } from '../support/stand-alone.js';

const NETWORK = 'https://galaxy.test';
const NODE = 'https://uppsala.test';
const HOSTS = '127.0.0.1 localhost\n127.0.0.2 galaxy.test uppsala.test renamed.test\n127.0.0.3 standby.test\n';
const CADDYFILE = '/etc/caddy/Caddyfile';
const CA_CERTIFICATE = '/var/lib/caddy/.local/share/caddy/pki/authorities/local/root.crt';
const INSTALL_NODE = 'galaxy-node service install --domain uppsala.test --name Uppsala';
/** Shell command that hashes every file that an installation may touch, except the programs' data. */
const STATE = 'find /run/upper /var/lib/galaxy-*/*.yml -type f -exec sha256sum {} + 2>/dev/null | sort';

/** Returns a Caddyfile that binds to `address`, with a site on port 80 like Debian's default. */
const caddyfileAt = (address: string) =>
  `# Ours\n{\n\tlocal_certs\n\tskip_install_trust\n\tdefault_bind ${address}\n}\n\n:80 {\n\trespond welcome\n}`;

async function startMachine(address: string, neighbour?: TestMachine): Promise<TestMachine> {
  const machine = await TestMachine.start(neighbour);
  machine.write('/etc/hosts', HOSTS);
  machine.write(CADDYFILE, `${caddyfileAt(address)}\nwiki.test {\n}\n`);
  // Start Caddy once with a named site to create its CA certificate, which the programs need at startup.
  await machine.run(
    `systemctl start caddy.service; systemctl stop caddy.service; install ${CA_CERTIFICATE} /run/ca.pem`,
  );
  machine.write(CADDYFILE, caddyfileAt(address));
  await machine.run(`chown root:caddy ${CADDYFILE}; chmod 640 ${CADDYFILE}; systemctl start caddy.service`);
  Object.assign(machine.environment, { NODE_EXTRA_CA_CERTS: '/run/ca.pem', CURL_CA_BUNDLE: '/run/ca.pem' });
  return machine;
}

const canRun =
  canCreateTestMachines() && ['caddy', 'systemd-sysusers', 'curl', 'jq', 'openssl', 'ip'].every(programPath);

describe.skipIf(!canRun && process.env.CI !== 'true')('service install --domain', () => {
  let main: TestMachine;
  let second: TestMachine;
  let key = '';
  const json = async (command: string, machine = main) => JSON.parse(await machine.run(`${command} --json || true`));
  const curl = (args: string) => main.run(`curl -sS --fail-with-body -H 'x-api-key: ${key}' ${args}`);

  beforeAll(async () => {
    main = await startMachine('127.0.0.2');
    second = await startMachine('127.0.0.3', main);
  });
  afterAll(() => Promise.all([second?.stop(), main?.stop()]));

  it('changes nothing for an invalid name, a missing Caddy, a preview, or a conflicting Caddyfile', async () => {
    const runWithoutChanges = async (command: string, caddyfile = caddyfileAt('127.0.0.2')) => {
      main.write(CADDYFILE, caddyfile);
      const before = await main.run(`${STATE}; ls`);
      const { error } = await json(command);
      expect(await main.run(`${STATE}; ls`)).toBe(before);
      return error;
    };
    expect((await runWithoutChanges(INSTALL_NODE, 'https://uppsala.test {\n}\n')).message).toContain(
      'already has a site',
    );
    expect((await runWithoutChanges(INSTALL_NODE, 'wiki.test\nrespond hello\n')).code).toBe('service/caddy-conflict');
    expect((await runWithoutChanges('galaxy-node service install --domain https://a.test/')).code).toBe(
      'service/bad-domain',
    );
    expect((await runWithoutChanges('galaxy-node service install --name Uppsala')).code).toBe('service/needs-domain');
    expect((await runWithoutChanges(`PATH=/run/bin ${INSTALL_NODE}`)).mend).toContain('apt install caddy');
    expect(await runWithoutChanges(`${INSTALL_NODE} --print`)).toBeUndefined();
  });

  it('sets up a public coordinator in two commands, and a public member with an administrator in three', async () => {
    // The node has the unit of the Debian package, and the coordinator has none, as after an installation with npm.
    const command = ['/run/bin/galaxy-node'];
    main.write(
      '/usr/lib/systemd/system/galaxy-node.service',
      renderSystemdUnit({ ...getServiceDefaults('node'), command }),
    );
    await main.run('useradd --system --no-log-init galaxy-node');

    const coordinator = await json('galaxy-coordinator service install --domain galaxy.test --network test');
    expect(coordinator).toMatchObject({ https: { started: true, warnings: [], ports: [80, 443, 4070, 4071] } });
    const invitation = await main.run('galaxy-coordinator invite --name Uppsala');
    expect(await json(INSTALL_NODE)).toMatchObject({ files: [], https: { started: true, warnings: [] } });
    expect(await main.run(`galaxy-node join '${invitation}'`)).toContain('this one: directly. Browsers: directly.');
    await main.run('echo long-password | galaxy-node user create --admin --email ada@example.org --password-stdin');

    key = await main.run(
      `curl -fsS -u ada@example.org:long-password ${NETWORK}/api/authenticate/baseauth | jq -r .api_key`,
    );
    expect(JSON.parse(await curl(`${NODE}/api/users/current`)).is_admin).toBe(true);
    expect(main.read('/run/systemctl.log')).toContain('enable galaxy-node.service caddy.service');
    expect(await main.run('find galaxy-* -user root')).toBe('');
  });

  it("keeps the plain ports and Caddy's API private, and sends plain HTTP to HTTPS", async () => {
    const listening = await main.run(`ss -Hltnp | awk '/users:/ { print $4 }' | sort`);
    expect(listening.split('\n').join(' ')).toBe(
      '0.0.0.0:4070 0.0.0.0:4071 0.0.0.0:4072 127.0.0.1:8070 127.0.0.1:8080 127.0.0.2:443 127.0.0.2:80',
    );
    expect(await main.run('stat -c %U:%A caddy/admin.sock')).toMatch(/^caddy:s....-..-.$/);
    expect(await curl(`-w '%{redirect_url}' http://uppsala.test/a`)).toBe(`${NODE}/a`);
    expect(await curl('http://127.0.0.2/')).toBe('welcome');
  });

  it('redirects a browser to the node, and signs it in with secure cookies', async () => {
    const browser = 'curl -fsSL -b jar -c jar';
    const visit = `${browser} -H 'accept: text/html' -H 'sec-fetch-mode: navigate' -o page -w '%{url_effective}'`;
    expect(await main.run(`${visit} ${NETWORK}/`)).toContain(`${NODE}/login/start`);
    const [, token] = /session_csrf_token\W+([\w.-]+)/.exec(main.read('/var/lib/page')) ?? [];
    const form = JSON.stringify({ login: 'ada', password: 'long-password', session_csrf_token: token });
    const response = JSON.parse(await main.run(`${browser} -H 'origin: ${NODE}' --json '${form}' ${NODE}/user/login`));
    await main.run(`${visit} '${new URL(response.redirect ?? '/', NODE)}'`);
    // Delete the node's cookie: the network's cookie alone must be enough to get a new session on the node.
    await main.run(`sed -i /uppsala.test/d jar; ${visit} ${NETWORK}/`);
    expect(await main.run(`${browser} ${NODE}/api/users/current`)).toContain('ada@');
    // The fourth column of curl's cookie jar is the Secure attribute.
    expect(await main.run(`awk -F '\\t' 'NF == 7 { print $1, $4 }' jar | sed s/#HttpOnly_// | sort -u`)).toBe(
      'galaxy.test TRUE\nuppsala.test TRUE',
    );
  });

  it("counts wrong passwords by the client's own address, at both names", async () => {
    const signIn = (from: string, password: string, base: string) =>
      main.run(`curl -s -o /dev/null -w '%{http_code}' --interface ${from} -H 'x-forwarded-for: 127.0.0.66' \\
        -u ada:${password} ${base}/api/authenticate/baseauth`);
    await eventually('the address must wait', async () => (await signIn('127.0.0.77', 'mistyped', NODE)) === '429');
    for (const base of [NODE, NETWORK]) expect(await signIn('127.0.0.77', 'long-password', base)).toBe('429');
    // The node's rate limit does not affect another IP address, but the directory's per-login limit may return 503 for
    // up to a minute.
    for (const base of [NODE, NETWORK]) expect(await signIn('127.0.0.78', 'long-password', base)).toMatch(/200|503/);
  });

  it.each([
    ['node', 8080],
    ['coordinator', 8070],
  ])('does not take another local program for Caddy at the %s', async (kind, port) => {
    expect(await main.run(`stat -c %U:%G:%a /etc/caddy/galaxy-${kind}.secret`)).toBe('root:caddy:640');
    // The previous test has used up the attempts of the address that this request claims.
    const claim = `curl -s -o /dev/null -w '%{http_code}' -H 'x-forwarded-for: 127.0.0.77' -u ada:long-password \\
      http://127.0.0.1:${port}/api/authenticate/baseauth`;
    expect(await main.run(claim)).toMatch(/200|503/);
    expect(await main.run(`galaxy-${kind} doctor || true`)).toContain('The proxy is known by its address and a secret');
  });

  it.each([NODE, NETWORK])('resumes an interrupted large upload, and serves ranges of it, at %s', async (base) => {
    const size = Number(await main.run('seq -f %0999.0f 60000 > large; stat -c %s large'));
    const tus = (args: string) => curl(`-H 'tus-resumable: 1.0.0' -o /dev/null ${args}`);
    const created = `-X POST -H 'upload-length: ${size}' -w '%header{location}' ${base}/api/upload/resumable_upload/`;
    const uploadUrl = new URL(await tus(created), base).href;
    const patch = `-X PATCH -H 'content-type: application/offset+octet-stream' ${uploadUrl}`;
    const offsetNow = async () => Number(await tus(`-I -w '%header{upload-offset}' ${uploadUrl}`));
    const slow = `curl -s -H 'x-api-key: ${key}' -H 'tus-resumable: 1.0.0' ${patch} -H 'upload-offset: 0' -T large`;
    const sender = await main.run(`${slow} --limit-rate 500K > /dev/null 2>&1 & echo $!`);
    const partial = `find galaxy-node -type f -path '*${uploadUrl.split('/').at(-1)}*' -size +100k`;
    await eventually('a part has arrived', async () => (await main.run(partial)) !== '');
    await main.run(`kill ${sender}`);
    await eventually('the rest is accepted', async () => {
      const offset = await offsetNow();
      await main.run(`tail -c +${offset + 1} large > rest`);
      return offset > 0 && (await tus(`${patch} -H 'upload-offset: ${offset}' -T rest`)) === '';
    });
    const request = JSON.stringify({
      history_id: JSON.parse(await curl(`-d name=Large ${base}/api/histories`)).id,
      targets: [{ destination: { type: 'hdas' }, elements: [{ src: 'files', ext: 'txt' }] }],
      'files_0|file_data': { session_id: uploadUrl.split('/').at(-1), name: 'large' },
    });
    const { outputs } = JSON.parse(await curl(`--json '${request}' ${base}/api/tools/fetch`));
    const dataset = `${base}/api/datasets/${outputs[0].id}`;
    await eventually('the dataset is ready', async () => JSON.parse(await curl(dataset)).state === 'ok');
    await curl(`${dataset}/display?to_ext=txt | cmp - large`);
    expect(await curl(`-r ${size - 8}- -w '%{http_code}' ${dataset}/display?to_ext=txt`)).toBe('0060000\n206');
  });

  it("proxies the dashboard's event stream without buffering", async () => {
    const secret = (await json('galaxy-coordinator dashboard')).url.split('=')[1];
    // The stream stays open, so the following tests reload a Caddy that is in use.
    await main.run(`
      key=$(curl -fsS -c operator -H 'x-operator-key: none' --json '{"secret":"${secret}"}' ${NETWORK}/operator/api/session | jq -r .key)
      curl -sN -b operator -H "x-operator-key: $key" ${NETWORK}/operator/api/feed > feed 2>&1 &`);
    await eventually('an event has arrived', async () => /^data: .*Uppsala/m.test(main.read('/var/lib/feed')));
  });

  it('changes no file and does not restart the node when it is repeated', async () => {
    const state = () => main.run(`${STATE}; cat /run/*.pid`);
    const before = await state();
    await main.run(INSTALL_NODE);
    expect(await state()).toBe(before);
  });

  it('restarts a member under a new name without draining it', async () => {
    await main.run('galaxy-node config set network.onTerminate drain');
    await main.run('galaxy-node service install --domain renamed.test');
    expect(await curl('https://renamed.test/api/users/current')).toContain('ada@');
    await eventually('it serves', async () => /Uppsala +serving/.test(await main.run('galaxy-coordinator peers')));
    expect(main.read('/etc/caddy/galaxy-node.site')).not.toContain('uppsala.test');
  });

  it("sets up a standby in one command, which also responds under the network's name", async () => {
    second.write('/run/standby.json', await main.run('galaxy-coordinator standby add --name Basel --out -'));
    const ports = `--set listen=127.0.0.3:8070 --set 'network.listen=[/ip4/127.0.0.3/tcp/4080]'`;
    const install = `galaxy-coordinator service install --standby - ${ports} < /run/standby.json --domain`;
    expect((await json(`${install} galaxy.test`, second)).error.code).toBe('service/shared-domain');
    expect((await json(`${install} standby.test`, second)).https).toMatchObject({
      options: { publicUrl: NETWORK, 'network.announce': ['/dns4/standby.test/tcp/4080'] },
      warnings: [expect.stringContaining('only while that name points at this machine alone')],
    });
    await eventually('the standby follows', async () => (await json('galaxy-coordinator status')).standby.isConnected);
    expect(await second.run(`curl -sS --resolve galaxy.test:443:127.0.0.3 ${NETWORK}/api/version`)).toContain(
      'standby',
    );
    await second.run('galaxy-coordinator service uninstall');
  });

  it("restores everything if the node or Caddy fails, and serves the network's name at a node with a given certificate", async () => {
    await second.run(`galaxy-node service install; galaxy-node init --listen 0.0.0.0:8081
      openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shared \\
        -addext subjectAltName=DNS:galaxy.test -keyout shared.key -out shared.pem`);
    const install = `galaxy-node service install --domain standby.test --set 'network.listen=[/ip4/127.0.0.3/tcp/4082]' \\
      --tls-cert shared.pem --tls-key shared.key`;
    expect((await json(install, second)).error.message).toContain('is not valid for standby.test');

    const state = () => second.run('galaxy-node config show --json; cat /etc/caddy/*; curl -sS http://127.0.0.3/');
    const before = await state();
    const onTakenPort = await json(
      'galaxy-node service install --domain standby.test --set listen=127.0.0.1:8080',
      second,
    );
    expect(onTakenPort.error.message).toContain('Another program may be using one of its ports');
    // Caddy fails to start, because only root can read the TLS key at this point.
    expect((await json(`${install} --network-domain galaxy.test`, second)).error.code).toBe('service/not-started');
    expect(await state()).toBe(before);

    await second.run('chown caddy shared.key');
    const { https } = await json(`${install} --network-domain galaxy.test`, second);
    expect(https).toMatchObject({
      warnings: [],
      options: { listen: '127.0.0.1:8081', publicUrl: 'https://standby.test' },
    });
    await second.run(`curl -fsS --cacert shared.pem --resolve galaxy.test:443:127.0.0.3 ${NETWORK}/api/version`);
  });

  it('sends plain HTTP to HTTPS when the given certificate covers every name', async () => {
    await second.run(`openssl req -x509 -key shared.key -subj /CN=shared \\
      -addext subjectAltName=DNS:galaxy.test,DNS:standby.test -out both.pem`);
    const install = 'galaxy-node service install --domain standby.test --tls-key shared.key --tls-cert';
    for (const certificate of ['both.pem', 'shared.pem']) {
      await second.run(`${install} ${certificate}`);
      for (const host of ['standby.test', 'galaxy.test']) {
        const request = `curl -sS -w '%{http_code} %{redirect_url}' -H 'host: ${host}' 'http://127.0.0.3/a?b=c'`;
        expect(await second.run(request)).toBe(`308 https://${host}/a?b=c`);
      }
    }
  });

  it("serves another node's user under the network's name once that node is an entrance", async () => {
    await second.run(`galaxy-node join '${await main.run('galaxy-coordinator invite --name Basel')}'`);
    await main.run('galaxy-coordinator entrance approve Basel');
    const request = `curl -fsS --cacert shared.pem --resolve galaxy.test:443:127.0.0.3 -H 'x-api-key: ${key}' ${NETWORK}/api/users/current`;
    expect(await eventually('the entrance proxies', () => second.run(request))).toContain('ada@');
  });

  it("returns an error in Galaxy's format while the node is stopped, and logs no API key", async () => {
    await second.run('systemctl stop galaxy-node.service');
    const response = await second.run(`curl -sS -H 'x-api-key: ${key}' https://standby.test/api/histories?key=${key}`);
    expect(JSON.parse(response)).toMatchObject({ err_code: 502001 });
    for (const machine of [main, second]) expect(machine.read('/run/caddy.log')).not.toContain(key);
  });

  it('is undone by uninstall, for one program at a time', async () => {
    await main.run(`galaxy-node config set trustedProxies '[127.0.0.0/24]'; galaxy-node service uninstall`);
    expect(await json('galaxy-node config show')).toMatchObject({
      name: 'Uppsala',
      publicUrl: null,
      'network.announce': [],
      trustedProxies: ['127.0.0.0/24'],
    });
    await curl(`${NETWORK}/healthz`);
    await main.run('galaxy-coordinator service uninstall');
    expect(main.read(CADDYFILE)).toBe(caddyfileAt('127.0.0.2'));
    expect(await main.run(`ls -A /etc/caddy; stat -c %G:%a ${CADDYFILE}`)).toBe('Caddyfile\ncaddy:640');
    expect(await curl('http://127.0.0.2/')).toBe('welcome');
    await expect(curl(`${NETWORK}/healthz`)).rejects.toThrow('(7)');
  });
});
