/** A real node and its child programs behind tinyproxy, with servers whose certificates come from a private authority. */

import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { type RequestListener, request } from 'node:http';
import { connect } from 'node:net';
import { basename, join } from 'node:path';
import { pipeline } from 'node:stream';
import { expect, onTestFinished } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { CondaEnvironmentCreator } from '../../node/toolbox/requirements/conda-create.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import {
  createTestAuthority,
  createTestFolder,
  PROXY_ADDRESS,
  PROXY_PASSWORD,
  startServerBehindProxy,
  startTinyproxy,
} from '../fixtures/node/remote/campus.js';
import { startTestWebServer } from '../fixtures/node/remote/servers.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { openPodman } from '../support/podman.js';
import { killAllPrograms, runProgramToExit } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';
import { FakeToolShed } from '../support/tool-shed.js';

const WRAPPER = `<tool id="look" name="look" version="1" profile="22.05">
  <command>(env; cat "\\$CURL_CA_BUNDLE") > '$out'</command>
  <outputs><data name="out" format="txt"/></outputs>
</tool>`;
const CONTAINER_WRAPPER = `<tool id="look" name="look" version="1" profile="22.05">
  <requirements><container type="docker">registry.test/look:1</container></requirements>
  <command>(set; cat "\\$GALAXY_JOB_FOLDER"/*.sh) > '$out'</command>
  <outputs><data name="out" format="txt"/></outputs>
</tool>`;

async function startNode(folder: string, environment: Record<string, string>) {
  onTestFinished(killAllPrograms);
  const { url } = await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 177), environment });
  const { visitor, history } = await signUpTestUser(url, 'ada');
  const post = (path: string, json: object) => visitor.fetch(path, { method: 'POST', json, headers: { origin: url } });
  /** Runs a job, and returns its output or the reason for its failure. */
  const run = async (path: string, json: object) => {
    const { outputs } = (await post(path, { history_id: history, ...json })).json<{ outputs: { id: string }[] }>();
    const dataset = `/api/datasets/${outputs[0]?.id}`;
    const show = async () => (await visitor.fetch(dataset)).json();
    await expect.poll(async () => (await show()).state, { timeout: PROCESS_HANG_MS }).toMatch(/^(ok|error)$/);
    const { state, misc_info } = await show();
    return String(state === 'ok' ? (await visitor.fetch(`${dataset}/display`)).body : misc_info);
  };
  return { post, run };
}

itWithPrograms(
  'tinyproxy',
  'openssl',
  'hg',
)('links, sign-in, Mercurial and tools use the proxy and the authority', async () => {
  const [proxy, authority, scratch] = [await startTinyproxy(), createTestAuthority(), createTestFolder()];
  const shed = await FakeToolShed.start();
  onTestFinished(() => shed.stop());
  await shed.publishByMercurial('ada/look', { 'look.xml': WRAPPER }, join(scratch, 'repository'));
  const site: string = await startServerBehindProxy(authority, (incoming, response) => {
    const { url = '', method, headers } = incoming;
    if (url === '/a.txt') return response.end('from outside\n');
    if (url.startsWith('/.well-known/'))
      return response.end(JSON.stringify({ issuer: site, authorization_endpoint: `${site}/authorize` }));
    return incoming.pipe(
      request(shed.url + url, { method, headers }, (from) =>
        from.pipe(response.writeHead(from.statusCode ?? 502, from.headers)),
      ),
    );
  });
  const folder = join(scratch, 'node');
  const environment = {
    HTTPS_PROXY: proxy.url,
    NODE_EXTRA_CA_CERTS: authority,
    GALAXY_NODE_TOOLS_SHEDS: JSON.stringify([site]),
    GALAXY_NODE_UPLOADS_PRIVATE_HOSTS: '["127.0.0.1", "localhost"]',
    GALAXY_NODE_OPENID_PROVIDERS: JSON.stringify([{ id: 'campus', issuer: site, clientId: 'galaxy' }]),
  };
  const { post, run } = await startNode(folder, environment);
  const upload = (link: string) =>
    run('/api/tools/fetch', { targets: [{ destination: { type: 'hdas' }, elements: [{ src: 'url', url: link }] }] });

  expect(await upload(`${site}/a.txt`)).toBe('from outside\n');
  expect(await upload(`${site.replace('127.0.0.1', 'localhost')}/a.txt`)).toContain('does not match certificate');
  expect(String((await post('/authnz/campus/login', {})).body)).toContain(`${site}/authorize`);

  const installed = await runProgramToExit('galaxy-node', ['tool', 'install', 'ada/look', '--data', folder], {
    environment,
  });
  expect(installed.code, installed.stderr).toBe(0);
  // The wrapper pins an image, and this node has no container engine.
  const accepted = await runProgramToExit('galaxy-node', ['tool', 'accept', '--all', '--data', folder], {
    environment,
  });
  expect(accepted.code, accepted.stderr).toBe(0);
  const seen = await run('/api/tools', { tool_id: `${new URL(site).host}/repos/ada/look/look/1`, inputs: {} });
  expect(seen).toContain(`https_proxy=http://${proxy.host}\n`);
  expect(seen.split('BEGIN CERTIFICATE').length).toBeGreaterThan(10);
  for (const secret of [proxy.url, PROXY_PASSWORD, 'PRIVATE KEY']) expect(seen).not.toContain(secret);
});

itWithPrograms(
  'tinyproxy',
  'openssl',
  'micromamba',
)('micromamba uses the proxy and the authority', async () => {
  const [proxy, authority, folder] = [await startTinyproxy(), createTestAuthority(), createTestFolder()];
  const requested: string[] = [];
  const site = await startServerBehindProxy(authority, ({ url = '' }, response) => {
    requested.push(url);
    response.writeHead(url.endsWith('.json') ? 200 : 404).end('{"packages":{}}');
  });
  const environment = { HTTPS_PROXY: proxy.url, NODE_EXTRA_CA_CERTS: authority };
  const settings = { folder, channels: [`${site}/channel`], path: process.env.PATH ?? '', environment };
  const [result] = await new CondaEnvironmentCreator({ clock: systemClock, random: systemRandom }, settings).provide(
    [{ requirements: [{ type: 'package', name: 'absent', version: '1' }] }],
    { signal: new AbortController().signal, say: () => {} },
  );
  expect(requested, result?.error).toContain('/channel/noarch/repodata.json');
});

/** Serves an image with one layer by the OCI distribution protocol. */
function createRegistry(layer: Buffer): RequestListener {
  const blobs = new Map<string, Buffer>();
  const add = (type: string, bytes: Buffer) => {
    const digest = `sha256:${createHash('sha256').update(bytes).digest('hex')}`;
    blobs.set(digest, bytes);
    return { mediaType: `application/vnd.oci.image.${type}`, digest, size: bytes.length };
  };
  const layers = [add('layer.v1.tar', layer)];
  const rootfs = { type: 'layers', diff_ids: layers.map(({ digest }) => digest) };
  const architecture = process.arch.replace('x64', 'amd64');
  const config = add('config.v1+json', Buffer.from(JSON.stringify({ os: 'linux', architecture, rootfs })));
  return ({ url = '' }, response) =>
    response
      .setHeader('content-type', 'application/vnd.oci.image.manifest.v1+json')
      .end(blobs.get(basename(url)) ?? JSON.stringify({ schemaVersion: 2, config, layers }));
}

itWithPrograms(
  'tinyproxy',
  'openssl',
  'podman',
  'busybox',
)('podman pulls with a password that the tool never sees', async () => {
  const [authority, scratch] = [createTestAuthority('registry.test'), createTestFolder()];
  const podman = await openPodman(join(scratch, 'podman'));
  onTestFinished(() => podman.remove());
  const site = await startServerBehindProxy(authority, createRegistry(readFileSync(join(scratch, 'podman/root.tar'))));
  // Podman never uses a proxy for loopback, so the registry has a name that only this upstream proxy knows.
  const upstream = await startTestWebServer(() => {});
  upstream.server.on('connect', (_, socket) => {
    const registry = connect({ host: '127.0.0.1', port: Number(new URL(site).port), localAddress: PROXY_ADDRESS });
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    pipeline(socket, registry, socket, () => {});
  });
  const proxy = await startTinyproxy(`Upstream http 127.0.0.1:${upstream.port}`);
  const tools = createTestFolder();
  writeFileSync(join(tools, 'look.xml'), CONTAINER_WRAPPER);
  const { run } = await startNode(join(scratch, 'node'), {
    ...podman.environment,
    https_proxy: proxy.url,
    NODE_EXTRA_CA_CERTS: authority,
    GALAXY_NODE_TOOLS_FOLDERS: JSON.stringify([tools]),
    GALAXY_NODE_TOOLS_CONTAINER: '{"engine": "podman", "limits": false}',
  });
  const seen = await run('/api/tools', { tool_id: 'look', inputs: {} });
  expect(seen).toContain('GALAXY_SLOTS=');
  expect(seen).not.toContain(`@${proxy.host}`);
});
