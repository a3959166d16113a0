/**
 * Changing options on a running node, observed through its API, a mail server and the specifications of its job runs.
 */

import { createHash } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { reads } from '../../../node/api/http/route-rules.js';
import { createNodeHttpServer, type NodeHttpServerDeps } from '../../../node/app/http.js';
import type { JobRunCallbacks, JobRunSpec } from '../../../node/jobs/run-spec.js';
import { createNode, type GalaxyNode } from '../../../node/node.js';
import { NODE_OPTIONS, type NodeOptions } from '../../../node/options.js';
import { systemClock, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { loadConfig } from '../../../protocol/runtime/config/config.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { openEventLoopCpuTimeProbe } from '../../../protocol/runtime/event-loop.js';
import { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { initFolder } from '../../../protocol/trust/init-folder.js';
import { buildUpload, fromUrl } from '../../fixtures/node/jobs/uploads.js';
import { HANG_MS } from '../../support/deadlines.js';
import { startOpenIdProvider } from '../../support/openid-provider.js';
import { scratchFolder } from '../../support/processes.js';
import { openSmtpServer } from '../../support/smtp-server.js';
import { writeFolderTemplate } from '../../support/source-templates.js';
import { eventually } from '../../support/stand-alone.js';
import { FakeToolShed } from '../../support/tool-shed.js';

const scratch = scratchFolder();
const runs: { spec: JobRunSpec; events: JobRunCallbacks }[] = [];
const changes = new Listeners();
let node: GalaxyNode;
let serverDeps: NodeHttpServerDeps;
let ada: SimulatedUser;
let account: string;
let history: string;

const set = (name: keyof NodeOptions, value: unknown) => serverDeps.core.live.set(name, value);
const anonymous = () => new SimulatedUser(node.describe().url);
const statusOf = async (...request: Parameters<SimulatedUser['fetch']>) => (await ada.fetch(...request)).status;

function write(name: string, text: string): string {
  writeFileSync(join(scratch.path, name), text);
  return join(scratch.path, name);
}

const wrapper = (id: string) =>
  write(
    `${id}.xml`,
    `<tool id="${id}" name="${id}" version="1"><command>true \\$GALAXY_SLOTS</command><inputs/><outputs><data name="out" format="txt"/></outputs></tool>`,
  );

beforeAll(async () => {
  const dataFolder = join(scratch.path, 'node');
  const given = {
    ...{ dataFolder, listen: '127.0.0.1:0', requireLogin: true, 'storage.minFreeBytes': 0, 'jobs.slots': 1 },
    'tools.folders': [wrapper('idle')],
    'metrics.token': 'the-first-token-of-metrics',
    passwordHashing: { memoryKiB: 8, iterations: 1, parallelism: 1 },
  };
  await initFolder('node', dataFolder, { name: 'node.yml', text: JSON.stringify(given) }, new Date(0));
  const sources = { file: join(dataFolder, 'node.yml'), environment: {}, environmentPrefix: '-', flags: {} };
  node = await createNode(
    loadConfig(NODE_OPTIONS, sources),
    DataFolder.open(dataFolder, 'node'),
    {
      ...{
        clock: systemClock,
        random: systemRandom,
        logger: silentLogger,
        sources,
        eventLoop: openEventLoopCpuTimeProbe,
      },
      ...{ bundledTools: false, visualizations: false },
      // A fake executor whose runs never finish.
      createExecutor: (_deps, options) => ({
        slots: () => options.slots,
        free: () => options.slots - runs.reduce((sum, { spec }) => sum + (spec.slots ?? 1), 0),
        isReady: () => true,
        run: (spec, events) => {
          runs.push({ spec, events });
          changes.tell();
          return true;
        },
        cancel: () => {},
        onFree: () => () => {},
      }),
    },
    {
      createControl: () => ({}),
      createDoors: async (deps) => {
        serverDeps = deps;
        const server = await createNodeHttpServer(deps);
        server.app.get('/client-address', reads(), async (request) => ({ address: request.clientAddress }));
        return server;
      },
    },
  );
  await node.start();
  ada = anonymous();
  await ada.signUp('ada@example.org', 'ada', 'the password of ada');
  account = (await ada.whoAmI()).id;
  history = (await ada.currentHistory()).id;
});

afterAll(async () => {
  await node.stop();
  scratch.remove();
});

async function run(number: number): Promise<JobRunSpec> {
  while (runs.length < number) await changes.next(AbortSignal.timeout(HANG_MS));
  return runs[number - 1]?.spec as JobRunSpec;
}

const submit = async () => (await ada.runTool(history, 'idle', {})).jobs[0]?.id as string;

it('applies new slots, limits and routing files to jobs that are already queued', async () => {
  await submit();
  await run(1);
  await set('jobs.slots', 8);
  await set('jobs.cores', 8);
  await submit();
  await set('jobs.queueMax', 2);
  await expect(submit()).rejects.toThrow(/2/);
  await set('jobs.queueMax', 100);
  expect(runs).toHaveLength(1);
  await set('jobs.memoryMb', 300);
  await set('jobs.walltimeMinutes', 2);
  await set('jobs.processesMax', 77);
  await set('uploads.privateHosts', ['data.institute.example']);
  await set('jobs.cores', 3);
  const limits = { walltimeMs: 120_000, processesMax: 77, privateHosts: ['data.institute.example'] };
  expect(await run(2)).toMatchObject({ cores: 3, memoryMb: 300, limits });

  await set('jobs.slots', 4);
  await submit();
  await expect(set('jobs.tpv', [join(scratch.path, 'none.yml')])).rejects.toThrow(/no such file/);
  const rules = (cores: number) => `tools: {idle: {cores: ${cores}}}\ndestinations: {here: {runner: local}}`;
  await set('jobs.tpv', [write('tpv.yml', rules(1))]);
  write('tpv.yml', rules(2));
  await node.reload();
  await set('jobs.slots', 6);
  expect(await run(3)).toMatchObject({ cores: 2 });

  await set('jobs.tpv', []);
  await set('jobs.batchSlots', 1);
  const slurm = 'runners: {slurm: {load: "galaxy.jobs.runners.slurm:SlurmJobRunner"}}';
  await set(
    'jobs.conf',
    write('job_conf.yml', `${slurm}\nexecution: {default: far, environments: {far: {runner: slurm}}}`),
  );
  await submit();
  const waiting = await submit();
  expect(await run(4)).toMatchObject({ batch: { system: 'slurm' } });
  expect(node.parts.jobs.local(waiting)?.reason).toMatch(/jobs.batchSlots/);
  await set('jobs.batchSlots', 2);
  expect(await run(5)).toMatchObject({ job: waiting });

  await set('jobs.conf', write('job_conf.yml', 'execution: {default: near, environments: {near: {runner: local}}}'));
  await node.reload();
  await set('jobs.cores', null);
  await set('jobs.slots', 20);
  await set('jobs.threads', 5);
  await submit();
  expect(await run(6)).toMatchObject({ cores: 5, slots: 5 });
  write('job_conf.yml', 'execution: {default: near, environments: {near: {runner: local, local_slots: 2}}}');
  await node.reload();
  await submit();
  expect(await run(7)).toMatchObject({ cores: 2, slots: 2 });
});

it('applies changes to registration, authentication and anonymous access', async () => {
  await set('allowRegistration', false);
  await expect(anonymous().signUp('bob@example.org', 'bob', 'the password of bob')).rejects.toThrow(/403/);
  const master = { headers: { 'x-api-key': 'a master key of enough length' } };
  expect(await statusOf('/api/users', master)).toBe(401);
  await set('masterApiKey', master.headers['x-api-key']);
  expect(await statusOf('/api/users', master)).toBe(200);
  await set('allowUserImpersonation', true);
  expect(await ada.api('/api/configuration')).toMatchObject({ allow_user_impersonation: true });
  expect((await anonymous().open('/')).url).toContain('/login/start');
  await set('requireLogin', false);
  expect((await anonymous().open('/')).url).not.toContain('/login/start');
  await set('requireLogin', true);

  const forwarded = { headers: { 'x-forwarded-for': '192.0.2.7' } };
  expect(await ada.api('/client-address', forwarded)).toEqual({ address: '127.0.0.1' });
  await set('trustedProxies', ['127.0.0.1/32']);
  expect(await ada.api('/client-address', forwarded)).toEqual({ address: '192.0.2.7' });
  await set('trustedProxySecretHash', createHash('sha256').update('sesame').digest('hex'));
  const addressWith = async (secret: string, hops = '192.0.2.7') =>
    (await ada.api('/client-address', { headers: { 'x-forwarded-for': hops, 'x-galaxy-proxy-secret': secret } }))
      .address;
  expect(await ada.api('/client-address', forwarded)).toEqual({ address: '127.0.0.1' });
  expect([await addressWith('wrong'), await addressWith('sesame')]).toEqual(['127.0.0.1', '192.0.2.7']);
  // A proxy that appends to the header passes on what a local client claimed.
  expect(await addressWith('sesame', '192.0.2.7, 127.0.0.1')).toBe('127.0.0.1');

  await ada.api(`/api/histories/${history}/publish`, { method: 'PUT', headers: { origin: ada.base } });
  expect((await anonymous().fetch(`/api/histories/${history}`)).status).toBe(200);
  await set('sharing.visitors', false);
  expect((await anonymous().fetch(`/api/histories/${history}`)).status).toBe(403);

  const provider = await startOpenIdProvider();
  onTestFinished(() => provider.close());
  await set('openid.providers', [{ id: 'institute', issuer: provider.issuer, clientId: 'galaxy' }]);
  const begun = await ada.api('/authnz/institute/login', { method: 'POST', headers: { origin: ada.base } });
  expect(begun.redirect_uri).toContain(provider.issuer);
});

it('applies a shorter session length to new sign-ins, without reviving signed-out sessions', async () => {
  const { accounts, log } = node.parts;
  const long = accounts.sessions.issue(account).session;
  await set('sessionHours', 1);
  const { issuedAt, expiresAt } = accounts.sessions.issue(account).session;
  expect(expiresAt - issuedAt).toBe(3_600_000);
  const revoked: unknown[] = [];
  onTestFinished(log.onApplied(({ entries }) => revoked.push(...entries.map(({ payload }) => payload.expiresAt))));
  await accounts.signOut(long);
  expect(revoked[0]).toBeGreaterThanOrEqual(long.expiresAt);
});

it('applies changes to the brand, registries, file sources, tours and tools', async () => {
  await set('brand', 'Institute');
  expect((await ada.open('/')).body.toString()).toContain('Galaxy | Institute');
  await set('workflows.registries', []);
  expect(await ada.api('/api/trs_consume/servers')).toEqual([]);
  const folder = join(scratch.path, 'shared');
  mkdirSync(folder);
  await expect(set('uploads.fileSources', [{ id: 'all', label: 'All', folder: scratch.path }])).rejects.toThrow();
  await set('uploads.fileSources', [{ id: 'runs', label: 'Runs', folder }]);
  expect(await ada.api('/api/remote_files/plugins')).toMatchObject([{ id: 'runs' }]);
  await expect(set('uploads.fileSourceTemplates', write('broken.yml', '- ['))).rejects.toThrow(/cannot be read/);
  await set('uploads.fileSourceTemplates', writeFolderTemplate(scratch.path));
  expect(await ada.api('/api/file_source_templates')).toMatchObject([{ id: 'folder' }]);
  write('shared/ours.yaml', 'name: Ours\nsteps: [{title: Hello}]');
  await set('tours.folder', folder);
  expect(await statusOf('/api/tours/ours')).toBe(200);
  await set('tools.folders', [wrapper('idle'), wrapper('other')]);
  expect(await statusOf('/api/tools/other')).toBe(200);
  const mayAdd = () => serverDeps.domain.userTools.mayUse({ admin: false, account: undefined });
  expect(mayAdd()).toBe(false);
  await set('tools.userTools', 'everyone');
  expect(mayAdd()).toBe(true);
});

it('applies changes to the tools whose reports run scripts', async () => {
  const { blobs, log } = node.parts;
  const [copiedFrom, id] = ['00000000000000a1', '00000000000000a2'];
  const { blob, size } = await blobs.put(Readable.from([Buffer.from('<html></html>')]));
  const texts = { peek: '', blurb: '', info: '', metadata: {} };
  const content = {
    state: 'ok',
    extension: 'html',
    size,
    files: [{ role: 'primary', path: '', blob, size }],
    ...texts,
  };
  const tool = 'toolshed.g2.bx.psu.edu/repos/iuc/fastp/fastp/1';
  const htmlSource = { tool, toolVersion: '1', output: 'report_html', blob };
  const copy = { id, history, hid: 1000, uuid: id, createdAt: 1, name: 'report', extension: 'html', copiedFrom };
  await log.append(account, () => [{ type: 'dataset.created', payload: { ...copy, content, htmlSource } }]);
  const policy = async () =>
    (await ada.fetch(`/datasets/${id}/display`, { headers: { 'sec-fetch-dest': 'iframe' } })).headers[
      'content-security-policy'
    ];
  expect(await policy()).toContain('allow-scripts');
  await set('tools.htmlScripts', []);
  expect(await policy()).not.toContain('allow-scripts');
});

it('applies changes to Tool Sheds, data tables and the metrics token', async () => {
  const { sheds, tables } = serverDeps.domain;
  const shed = await FakeToolShed.start();
  onTestFinished(() => shed.stop());
  const wanted = { shed: shed.url, owner: 'ada', name: 'none', revision: '0123456789ab', withDependencies: false };
  await expect(sheds.install(wanted)).rejects.toMatchObject({ code: 'shed/not-listed' });
  await set('tools.sheds', [shed.url]);
  await expect(sheds.install(wanted)).rejects.toMatchObject({ code: 'shed/no-revision' });

  const theirs = write('tables.xml', '<tables><table name="theirs"><columns>value</columns></table></tables>');
  expect(tables.names()).not.toContain('theirs');
  await set('tools.dataTables', [theirs]);
  expect(tables.names()).toContain('theirs');

  const scrape = (token: string) => statusOf('/metrics', { headers: { authorization: `Bearer ${token}` } });
  await set('metrics.token', 'the-second-token-of-metrics');
  expect([await scrape('the-first-token-of-metrics'), await scrape('the-second-token-of-metrics')]).toEqual([401, 200]);
});

it('applies a new threshold for reporting a blocked event loop', async () => {
  const isCounted = async () => {
    const loop = openEventLoopCpuTimeProbe(() => {});
    await yieldToEventLoop();
    new BackgroundTasks({ log: silentLogger }).run('computing', async () => {
      for (const until = loop.cpuMs() + 70; loop.cpuMs() < until;);
    });
    await yieldToEventLoop();
    loop.close();
    return (await node.parts.monitor.metrics?.scrape())?.text.includes('work="computing"');
  };
  await set('eventLoop.heldMs', 0);
  expect(await isCounted()).toBe(false);
  await set('eventLoop.heldMs', 20);
  expect(await isCounted()).toBe(true);
});

it('applies changes to the upload size limit and minimum free space', async () => {
  const headers = { origin: ada.base, 'tus-resumable': '1.0.0', 'upload-length': String(60 * 2 ** 30) };
  const begin = (more = {}) =>
    statusOf('/api/upload/resumable_upload', { method: 'POST', headers: { ...headers, ...more } });
  expect(await begin()).toBe(413);
  await set('uploads.sizeMaxBytes', 10);
  expect([await begin({ 'upload-length': '11' }), await begin({ 'upload-length': '10' })]).toEqual([413, 201]);
  await set('storage.minFreeBytes', 2 ** 52);
  expect([await begin({ 'upload-length': '10' }), node.parts.blobs.room()]).toEqual([507, 0]);
});

it('enables mail at runtime, and sends a queued message to a new server immediately', async () => {
  const [first, second] = [await openSmtpServer(), await openSmtpServer()];
  onTestFinished(async () => void (await Promise.all([first.close(), second.close()])));
  await expect(set('mail.server', first.address)).rejects.toThrow(/mail.from is missing/);
  await set('mail.from', 'galaxy@example.org');
  await set('mail.security', 'none');
  await set('mail.password', 'one');
  await set('mail.user', 'galaxy');
  await set('mail.reportsTo', 'help@example.org');
  await set('mail.server', first.address);
  first.refuse = '451 later';
  await ada.api(`/api/jobs/${runs[0]?.spec.job}/error`, { method: 'POST', json: {}, headers: { origin: ada.base } });
  await eventually('the first server is asked', () => first.said.includes('MAIL FROM:<galaxy@example.org>'));
  expect(first.said).toContain(`AUTH PLAIN ${btoa('\0galaxy\0one')}`);
  await set('mail.server', null);
  await set('mail.passwordFile', write('password', 'two\n'));
  await set('mail.server', second.address);
  await second.received(1);
  expect(second.said).toContain(`AUTH PLAIN ${btoa('\0galaxy\0two')}`);
  expect(second.letters[0]?.to).toEqual(['help@example.org']);
});

it('passes new grace, scrub and interactive time limits to the services that use them', async () => {
  const { deletion, scrub, jobs } = serverDeps.domain;
  await set('storage.graceDays', 10);
  await set('storage.scrubDays', 2);
  await set('interactive.walltimeMinutes', 3);
  expect(deletion).toHaveProperty('options.graceMs', 10 * 86_400_000);
  expect(scrub).toHaveProperty('options.withinMs', 2 * 86_400_000);
  expect(jobs.jobSide.keeper.dispatcher).toHaveProperty('deps.interactiveWalltimeMs', 180_000);
});

it('applies new limits on downloads to those that are already queued', async () => {
  await set('jobs.queueMax', 1000);
  await set('jobs.transfers', 1);
  await set('jobs.transfersPerAccount', 1);
  const { jobs } = node.parts;
  const upload = { ...buildUpload(fromUrl('https://example.org/a')), history };
  const { job: first } = await jobs.submitFetch(account, upload);
  const { job: second } = await jobs.submitFetch(account, upload);
  const hasStarted = (job: string) => runs.some(({ spec }) => spec.job === job);
  await expect.poll(() => hasStarted(first), { timeout: HANG_MS }).toBe(true);
  await set('jobs.transfersPerAccount', 2);
  await expect.poll(() => jobs.local(second)?.reason, { timeout: HANG_MS }).toMatch(/node runs 1 download at a time/);
  await set('jobs.transfers', 2);
  await expect.poll(() => hasStarted(second), { timeout: HANG_MS }).toBe(true);
});
