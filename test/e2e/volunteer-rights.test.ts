/** What a volunteer's key can do at a member of a network, and what happens to a volunteer whose results are wrong. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import { z } from 'zod';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import type { PoolInvitation, PoolStatus } from '../../node/commands/pool.js';
import { VOLUNTEER_FEATURES } from '../../node/jobs/volunteers/compatibility.js';
import { encodeBlobRequest, readBlobGetReply, readBlobHaveReply } from '../../protocol/blobs/frames.js';
import { isBlobId } from '../../protocol/blobs/manifest.js';
import {
  enrolVolunteerCall,
  reportVolunteerCall,
  VOLUNTEER_SOCKET_PATH,
  volunteerGaveUpCall,
  volunteerResultCall,
} from '../../protocol/calls/volunteer.js';
import { describeSponsorProgramsCall, requestVolunteerBundleCall } from '../../protocol/calls/volunteer-supply.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { createLibp2pHost } from '../../protocol/runtime/p2p/libp2p-host.js';
import { toWebSocketAddress } from '../../protocol/runtime/p2p/web-socket-address.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { NodeKey } from '../../protocol/trust/identity.js';
import { parseVolunteerInvitation } from '../../protocol/trust/volunteer-invitation.js';
import { FrameReader, writeFrame } from '../../protocol/wire/bulk.js';
import { LIBP2P_PROTOCOLS } from '../../protocol/wire/limits.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import { loadProtocolDefinitions } from '../fixtures/fuzz/calls.js';
import { sampleHints } from '../fixtures/fuzz/decoders.js';
import { SeededRng } from '../fixtures/fuzz/mutation.js';
import { generateSchemaSample } from '../fixtures/fuzz/samples.js';
import {
  type ApiFixtureUser,
  createApiFixtureUser,
  fillPathParameters,
  sendRawApiRequest,
} from '../support/all-routes-fixture.js';
import { listServedEndpoints } from '../support/galaxy-endpoints.js';
import { killAllPrograms, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, signUpTestUser } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-volunteer-rights-');
const at = (path: string) => join(scratch.path, path);
const set = (...options: string[]) => options.flatMap((option) => ['--set', option]);
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: set(CHEAP_HASHING_SETTING),
});
const test = itWithPrograms('bwrap');
const limit = () => AbortSignal.timeout(30_000);
const WRAPPER = `<tool id="copy" name="copy" version="1" profile="23.0">
  <requirements><requirement type="package">copier</requirement></requirements>
  <command>sleep $seconds; copier '$input' > '$out'</command>
  <inputs><param name="seconds" type="integer" value="0"/><param name="input" type="data" format="txt"/></inputs>
  <outputs><data name="out" format="txt"/></outputs>
</tool>`;

let node: Awaited<ReturnType<DemoNetwork['startNode']>>;
let coordinator: Awaited<ReturnType<DemoNetwork['startCoordinator']>>;
let ada: ApiFixtureUser;
let host: P2pHost;
let invitation: string;

function put(path: string, text: string): void {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), text, { mode: 0o755 });
}

const readStatus = async () => (await sendControlCommand(node.folder, 'pool-status', {})) as PoolStatus;

function findStoredBlob(): string {
  const paths = readdirSync(join(node.folder, 'blobs'), { recursive: true, encoding: 'utf8' });
  return paths.map((path) => basename(path)).find(isBlobId) ?? '';
}

/** Returns the host of a volunteer whose calls the test makes. */
async function enrolPlayedVolunteer(name: string): Promise<P2pHost> {
  const { url, sponsor, secret } = parseVolunteerInvitation(invitation);
  const played = await createLibp2pHost(
    {
      key: await NodeKey.generate(),
      gate: { admits: () => true },
      check: undefined,
      log: silentLogger,
      clock: systemClock,
    },
    { listen: [], announce: [], keptPorts: undefined, gossip: false, dht: false },
  );
  await played.start();
  await played.connect(sponsor, [toWebSocketAddress(url + VOLUNTEER_SOCKET_PATH)], limit());
  await callPeer(played, sponsor, enrolVolunteerCall, { secret, name, release: packageVersion() });
  return played;
}

beforeAll(async () => {
  put('tools/copy.xml', WRAPPER);
  put('node-bin/copier', '#!/bin/sh\ncat "$1"\n');
  put('volunteer-bin/copier', '#!/bin/sh\ncat "$1"\n');
  const options = set('jobs.slots=1', 'volunteers.checkEvery=1000000', `tools.folders=["${at('tools')}"]`);
  process.env.PATH = `${at('node-bin')}:${process.env.PATH}`;
  [node, coordinator] = await Promise.all([
    network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala, options),
    network.startCoordinator(),
  ]);
  await network.join('uppsala');
  ada = await createApiFixtureUser({ url: node.ready.url, folder: node.folder }, 'ada');
  const terms = { machines: 3, validMs: 3_600_000, url: node.ready.url };
  ({ invitation } = (await sendControlCommand(node.folder, 'pool-invite', terms)) as PoolInvitation);
  host = await enrolPlayedVolunteer('curious');
});

afterAll(async () => {
  await host?.stop();
  await killAllPrograms();
  scratch.remove();
});

test("a volunteer's key opens no peer call but its own six, and no other protocol", async () => {
  const { sponsor } = parseVolunteerInvitation(invitation);
  const rng = new SeededRng(1);
  const served: string[] = [];
  for (const call of (await loadProtocolDefinitions()).calls) {
    const sample = generateSchemaSample(call.request, rng, sampleHints);
    // A made-up release would get the volunteer refused.
    const request = call === reportVolunteerCall ? { ...(sample as object), release: packageVersion() } : sample;
    // Without the schema, a sample that breaks a refinement is sent too.
    const code = await callPeer(host, sponsor, { ...call, request: z.unknown() }, request).then(
      () => 'ok',
      (error) => error.code,
    );
    if (code !== 'host/not-supported' && code !== 'wire/unknown-method') served.push(`${call.protocol} ${call.name}`);
  }
  const own = ['bundle', 'enrol', 'gave-up', 'programs', 'report', 'result'];
  expect(served.sort()).toEqual(own.map((name) => `volunteer ${name}`));
  // A tool is supplied only after the sponsor has named it in a probe.
  const tool = { kind: 'tool', id: 'copy', version: '1', digest: 'a'.repeat(64) } as const;
  const refusal = { code: 'bundle/not-probed' };
  await expect(callPeer(host, sponsor, requestVolunteerBundleCall, tool)).rejects.toMatchObject(refusal);
  await expect(callPeer(host, sponsor, describeSponsorProgramsCall, tool)).rejects.toMatchObject(refusal);
  const open: string[] = [];
  for (const [name, protocol] of Object.entries(LIBP2P_PROTOCOLS)) {
    const stream = await host.openStream(sponsor, protocol, limit()).catch(() => undefined);
    if (stream !== undefined) open.push(name);
    stream?.abort(new Error('done'));
  }
  expect(open).toEqual(['blob', 'volunteer']);
});

test('while a volunteer reports an outdated release, its other calls and its blob streams are refused', async () => {
  const { sponsor } = parseVolunteerInvitation(invitation);
  const played = await enrolPlayedVolunteer('outdated');
  onTestFinished(() => played.stop());
  const idle = { slots: 1, memoryMb: 1000, roomBytes: 0, runs: [], toolsRevision: 0, pause: 'it is played' };
  const report = (release: string) =>
    callPeer(played, sponsor, reportVolunteerCall, { ...idle, release, features: [...VOLUNTEER_FEATURES] });
  const askForBlob = async () => {
    const stream = await played.openStream(sponsor, LIBP2P_PROTOCOLS.blob, limit());
    await writeFrame(stream, encodeBlobRequest({ kind: 'have', ids: [findStoredBlob()] }));
    return readBlobHaveReply(new FrameReader(stream), 1);
  };

  expect((await report('0.5.0')).reason).toContain('must upgrade it to 0.6.0');
  const rng = new SeededRng(1);
  for (const call of [
    describeSponsorProgramsCall,
    requestVolunteerBundleCall,
    volunteerGaveUpCall,
    volunteerResultCall,
  ]) {
    const request = generateSchemaSample(call.request, rng, sampleHints);
    const calling = callPeer(played, sponsor, { ...call, request: z.unknown(), response: z.unknown() }, request);
    await expect(calling, call.name).rejects.toMatchObject({ code: 'sponsor/outdated' });
  }
  await expect(askForBlob()).rejects.toThrow();

  expect((await report('0.6.0')).reason).toBeUndefined();
  const tool = { kind: 'tool', id: 'copy', version: '1', digest: 'a'.repeat(64) } as const;
  const asking = callPeer(played, sponsor, requestVolunteerBundleCall, tool);
  await expect(asking).rejects.toMatchObject({ code: 'bundle/not-probed' });
  await askForBlob();
});

test('the members do not admit it', async () => {
  for (const { peerId, addresses } of [{ ...node.ready, addresses: (await node.status()).addresses }, coordinator]) {
    expect(addresses).not.toEqual([]);
    await expect(host.connect(peerId, addresses, limit())).rejects.toMatchObject({ code: 'host/refused' });
  }
});

test("it can neither read a user's file nor learn that the node has it", async () => {
  const { sponsor } = parseVolunteerInvitation(invitation);
  const id = findStoredBlob();
  const ask = async (request: Parameters<typeof encodeBlobRequest>[0]) => {
    const stream = await host.openStream(sponsor, LIBP2P_PROTOCOLS.blob, limit());
    await writeFrame(stream, encodeBlobRequest(request));
    return new FrameReader(stream);
  };
  const got = await readBlobGetReply(await ask({ kind: 'get', id, manifest: true, start: 0, count: 1 }), 1);
  expect(JSON.stringify(got)).toContain('not an input of one of your jobs');
  const { held } = await readBlobHaveReply(await ask({ kind: 'have', ids: [id] }), 1);
  expect(held.has(0)).toBe(false);
});

test('on every route, its invitation and its key count for as much as a made-up credential', async () => {
  const { secret } = parseVolunteerInvitation(invitation);
  const differences: string[] = [];
  let tried = 0;
  for (const endpoint of listServedEndpoints()) {
    const { method } = endpoint;
    const { path } = (await fillPathParameters(ada, endpoint)) ?? { path: endpoint.path.replace(/\{.*?\}/g, '1') };
    const send = async (key: string) => {
      const headers = { 'x-api-key': key, authorization: `Bearer ${key}` };
      return (
        await sendRawApiRequest(node.ready.url, {
          method,
          path,
          headers,
          ...(method !== 'GET' && method !== 'HEAD' && { body: {} }),
        })
      ).status;
    };
    // The made-up credential has the same shape, because a token with dots gets another error than a key.
    for (const key of [secret, invitation, host.peerId])
      if ((await send(key)) !== (await send(key.replace(/[1-9a-f]/g, '0')))) differences.push(`${method} ${path}`);
    tried += 1;
  }
  expect([differences, tried > 300]).toEqual([[], true]);
});

test('a volunteer that flips a byte is caught and suspended, and the owner of its unchecked result is told', async () => {
  const { visitor, history } = await signUpTestUser(node.ready.url, 'grace');
  const input = { src: 'hda', id: (await visitor.paste(history, 'ACGTACGT\n', { ext: 'txt' })).id };
  const submit = async (seconds = 0) => (await visitor.runTool(history, 'copy', { seconds, input })).jobs[0]?.id ?? '';
  const read = (job: string) =>
    visitor.api<{ state: string; place: string; outputs: { out: { id: string } } }>(`/api/jobs/${job}`);
  const cancel = (job: string) =>
    visitor.api(`/api/jobs/${job}`, { method: 'DELETE', headers: { origin: node.ready.url } });
  const flags = ['--data', at('volunteer'), '--name', 'desk', '--cores', '1', '--no-only-on-mains', '--yes', '--json'];
  const environment = { PATH: `${at('volunteer-bin')}:${process.env.PATH}` };
  const volunteer = spawnProgram('galaxy-node', ['volunteer', ...flags], { input: `${invitation}\n`, environment });
  await volunteer.ready;
  const findDesk = async () => (await readStatus()).volunteers.find(({ name }) => name === 'desk');
  /** Runs a job on the volunteer while the node's slot is taken, then frees that slot for a check. */
  const runThere = async () => {
    const before = (await findDesk())?.jobs ?? 0;
    await sendControlCommand(at('volunteer'), 'pause', {});
    const blocker = await submit(600);
    await eventually('the slot is taken', async () => (await read(blocker)).state === 'running');
    await sendControlCommand(at('volunteer'), 'resume', {});
    const job = await submit();
    await eventually('the volunteer has run the job', async () => ((await findDesk())?.jobs ?? 0) > before);
    await cancel(blocker);
    await eventually('the job has finished', async () => (await read(job)).state === 'ok');
    const { outputs, place } = await read(job);
    return { job, place, text: (await visitor.fetch(`/api/datasets/${outputs.out.id}/display`)).body.toString() };
  };

  await runThere();
  const unchecked = await runThere();
  expect(await findDesk()).toMatchObject({ standing: 'active', checks: 1 });
  put('volunteer-bin/cat', '#!/bin/sh\nsed s/G/F/ "$@"\n');
  await sendControlCommand(node.folder, 'option', { name: 'volunteers.checkEvery', value: 1, how: 'take' });
  const caught = await runThere();
  expect([caught.text, caught.place]).toEqual(['ACGTACGT\n', expect.stringContaining('failed its check')]);
  expect(await findDesk()).toMatchObject({ standing: 'suspended', reason: expect.stringContaining('test file') });
  const notices = await eventually('the user is told', async () => {
    const received = await visitor.api<{ content: { message: string } }[]>('/api/notifications');
    return received.length > 0 && received;
  });
  expect(notices.map(({ content }) => content.message.match(/Job \w+/g))).toEqual([[`Job ${unchecked.job}`]]);
  await eventually('its owner is told', () =>
    volunteer.errors.some((line) => line.includes('Suspended by the sponsor')),
  );
});
