/**
 * A network in which every node is behind its own router with address translation. One node can reach nothing but a
 * forward proxy that allows only HTTPS.
 */
import { spawn } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { NodeStatusReport } from '../../node/status/node-status.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { createTestAuthority, createTestFolder } from '../fixtures/node/remote/campus.js';
import { NamespaceNetwork } from '../support/machines/machines.js';
import { killAllPrograms } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword } from '../support/stand-alone.js';

const missing = ['tinyproxy', 'openssl'].filter((name) => programPath(name) === undefined);
const skipReason = missing.length > 0 ? `needs ${missing.join(', ')}` : NamespaceNetwork.whyNot();

const [HTTP_PORT, PROXY_PORT] = [8080, 3128];
/** Stands in for the coordinator's reverse proxy. Its arguments are the certificate file and the address. */
const TLS_TERMINATOR = `
  const [file, host] = process.argv.slice(1), pem = fs.readFileSync(file);
  tls.createServer({ key: pem, cert: pem }, (outer) =>
    stream.pipeline(outer, net.connect(${HTTP_PORT}, host), outer, () => {})).listen(443);`;
const WRAPPER = `<tool id="greet" name="greet" version="1" profile="22.05">
  <command>echo hello > '$out'</command><outputs><data name="out" format="txt"/></outputs>
</tool>`;

it.skipIf(skipReason !== undefined)(
  `nodes behind NAT become safe, share a bundle, drain and are revoked${skipReason ? ` (${skipReason})` : ''}`,
  async () => {
    const folder = createTestFolder();
    const machines = new NamespaceNetwork(folder);
    onTestFinished(async () => {
      await killAllPrograms();
      machines.remove();
    });
    const launch = (machine: string, ...command: string[]) => {
      const [program = '', ...args] = [...machines.launcher(machine), ...command];
      const child = spawn(program, args, { stdio: 'ignore' });
      onTestFinished(() => void child.kill('SIGKILL'));
    };
    const [address, proxy] = [machines.add('coordinator'), machines.add('proxy')];
    const authority = createTestAuthority(address);
    writeFileSync(join(folder, 'proxy.conf'), `Port ${PROXY_PORT}\nConnectPort 443\n`);
    launch('proxy', 'tinyproxy', '-d', '-c', join(folder, 'proxy.conf'));
    launch('coordinator', process.execPath, '-e', TLS_TERMINATOR, authority, address);
    const campus = [
      'env',
      `https_proxy=http://${proxy}:${PROXY_PORT}`,
      'no_proxy=',
      `NODE_EXTRA_CA_CERTS=${authority}`,
    ];
    const network = new DemoNetwork({
      folder,
      logLevel: 'info',
      port: HTTP_PORT,
      publicUrls: false,
      nodeArguments: ['--set', CHEAP_HASHING_SETTING],
      machines: { address, launcher: (id) => [...machines.launcher(id), ...(id === 'campus' ? campus : [])] },
    });
    const tools = join(folder, 'tools');
    mkdirSync(tools);
    writeFileSync(join(tools, 'greet.xml'), WRAPPER);
    const start = (name: string, ...more: string[]) =>
      network.startNode(name, { name, at: '0,0', address: machines.addBehindRouter(name) }, more);
    const started = [
      start('campus'),
      start('lab', '--set', `tools.folders=${JSON.stringify([tools])}`),
      start('office'),
    ];
    machines.allowOnly('campus', proxy, PROXY_PORT);
    await Promise.all([network.startCoordinator(['--set', `publicUrl=https://${address}`]), ...started]);
    const status = async (id: string) =>
      (await sendControlCommand(network.folderOf(id), 'status', {})) as NodeStatusReport;
    const routesOf = async (id: string) =>
      (await status(id)).peers.filter(({ connected }) => connected).map(({ route = 'tcp' }) => route);
    const untilRoutes = (id: string, ...routes: string[]) =>
      eventually(`${id} has the routes ${routes}`, async () => String(await routesOf(id)) === String(routes));

    const ada = new SimulatedUser(network.node('campus').ready.url, { agent: await machines.agent('campus') });
    await ada.signUp('ada@example.org', 'ada', getTestPassword('ada'));
    await Promise.all([...network.nodes.keys()].map((id) => network.join(id)));
    await untilRoutes('campus', 'web-socket', 'relay', 'relay');
    await untilRoutes('lab', 'tcp', 'relay', 'relay');

    // The file is large enough for the fast transfer channel, which none of this node's connections can have.
    const text = 'a line behind the router\n'.repeat(400_000);
    writeFileSync(join(folder, 'large.txt'), text);
    const history = await ada.api<{ id: string }>('/api/histories', { method: 'POST', json: {} });
    const { id } = await ada.uploadFile(history.id, join(folder, 'large.txt'), 'large.txt', { ext: 'txt' });
    expect((await ada.waitForDataset(id)).state).toBe('ok');
    await eventually('the data is safe', async () => {
      const { copies } = await status('campus');
      return copies.safe.bytes >= text.length && copies.atRisk.objects === 0 && copies.logEntriesAtRisk === 0;
    });
    expect(await sendControlCommand(network.folderOf('campus'), 'diagnosis', {})).toMatchObject({
      fastLane: { missed: 0, opened: { dialled: 0, accepted: 0 } },
    });

    await network.node('lab').command('bundle', 'publish', 'tool:greet');
    await network.node('campus').command('bundle', 'install', 'tool:greet', '--from', 'lab', '--allow-code');
    expect((await ada.fetch('/api/tools/greet')).status).toBe(200);

    const elsewhere = new SimulatedUser(`http://${address}:${HTTP_PORT}`, { agent: await machines.agent('proxy') });
    elsewhere.apiKey = await ada.api<string>('/api/users/current/api_key', { method: 'POST', json: {} });
    expect(await network.node('campus').command('drain', '--dry-run')).toMatchObject({
      plan: { possible: true, domains: 3 },
    });
    expect(await network.node('campus').command('drain')).toMatchObject({ safe: true });
    const { body } = await elsewhere.fetch(`/api/datasets/${id}/display?to_ext=txt`);
    expect(body.equals(Buffer.from(text))).toBe(true);

    await untilRoutes('lab', 'tcp', 'relay');
    await sendControlCommand(network.folderOf('coordinator'), 'revoke', {
      who: 'office',
      reason: 'a test',
      acceptsLoss: true,
    });
    await untilRoutes('office');
  },
);

it('nodes without a peer port connect at their web addresses', async () => {
  const folder = createTestFolder();
  onTestFinished(killAllPrograms);
  const network = new DemoNetwork({ folder, logLevel: 'warn', port: 0, nodeArguments: ['--set', 'network.listen=[]'] });
  const ids = ['uppsala', 'freiburg'] as const;
  await Promise.all([network.startCoordinator(), ...ids.map((id) => network.startNode(id, DEMO_INSTITUTIONS[id]))]);
  await Promise.all(ids.map((id) => network.join(id)));
  await eventually('the nodes use a WebSocket', async () => {
    const { peers } = (await sendControlCommand(network.folderOf('uppsala'), 'status', {})) as NodeStatusReport;
    return peers.some(({ kind, route }) => kind === 'node' && route === 'web-socket');
  });
});
