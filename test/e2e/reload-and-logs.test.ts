/**
 * A real network at log level debug: configuration reloads, request ids from gateway to job handler, and no secrets in
 * logs.
 */

import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { parse } from 'yaml';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { findJobProcessesUnderFolder } from '../../node/jobs/run-folder/process-sweep.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { waitForActivationLink } from '../support/activation-link.js';
import { OPENID_TEST_CLIENT, type OpenIdProviderServer, startOpenIdProvider } from '../support/openid-provider.js';
import {
  killAllPrograms,
  runProgramToExit,
  type SpawnedProgram,
  scratchFolder,
  spawnProgram,
} from '../support/processes.js';
import { openSmtpServer, type SmtpServer } from '../support/smtp-server.js';
import { CHEAP_HASHING_SETTING, eventually, isAlive } from '../support/stand-alone.js';

const [COORDINATOR, NODE] = [getLoopbackAddress(43, 1), getLoopbackAddress(43, 2)];
const SECRETS = {
  password: 'sesame-of-ada',
  wrongPassword: 'sesame-mistyped',
  newPassword: 'sesame-chosen-anew',
  master: 'sesame-of-the-master-key',
  smtp: 'sesame-of-the-mail-server',
  s3: 'sesame-of-the-bucket',
  inUrl: 'sesame-in-an-address',
};
const scratch = scratchFolder();
const folders = { node: join(scratch.path, 'node'), coordinator: join(scratch.path, 'coordinator') };
const nodeFile = join(folders.node, 'galaxy-node.yml');
/** Values that must not appear in any log. Tests add generated keys and tokens as they obtain them. */
const secrets = [...Object.values(SECRETS), OPENID_TEST_CLIENT.secret, btoa(`\0galaxy\0${SECRETS.smtp}`)];
/** Fake S3 bucket and download site. It always responds with 500 and echoes the URL, as real servers often do. */
const failing = createServer((request, response) => response.writeHead(500).end(`cannot serve ${request.url}`));
let coordinator: SpawnedProgram;
let node: SpawnedProgram;
let smtp: SmtpServer;
let provider: OpenIdProviderServer;
let failingAt: string;
let url: string;
let ada: SimulatedUser;
let history: string;

const command = (kind: keyof typeof folders, ...args: string[]) =>
  runProgramToExit(`galaxy-${kind}`, [...args, '--data', folders[kind]]);
const logOf = ({ errors }: SpawnedProgram) =>
  errors.filter((line) => line.startsWith('{')).map((line) => JSON.parse(line) as Record<string, unknown>);
const logged = (program: SpawnedProgram, wanted: Record<string, unknown>) =>
  eventually(JSON.stringify(wanted), () =>
    logOf(program).find((line) => Object.entries(wanted).every(([key, value]) => line[key] === value)),
  );
const post = (json: object, more = {}) => ({ method: 'POST', json, headers: { origin: url, ...more } });

beforeAll(async () => {
  [smtp, provider] = await Promise.all([openSmtpServer(), startOpenIdProvider()]);
  await new Promise<void>((resolve) => failing.listen(0, '127.0.0.1', resolve));
  failingAt = `127.0.0.1:${(failing.address() as AddressInfo).port}`;
  const secretFile = join(scratch.path, 'openid-secret');
  writeFileSync(secretFile, OPENID_TEST_CLIENT.secret);
  const start = (kind: keyof typeof folders, host: string, environment: Record<string, string>, set: string[]) => {
    const where = ['--data', folders[kind], '--listen', `${host}:0`];
    const options = [`network.listen=["/ip4/${host}/tcp/0"]`, ...set].flatMap((one) => ['--set', one]);
    return spawnProgram(`galaxy-${kind}`, ['start', '--init', '--json', ...where, ...options], { environment });
  };
  coordinator = start('coordinator', COORDINATOR, { AWS_ACCESS_KEY_ID: 'galaxy', AWS_SECRET_ACCESS_KEY: SECRETS.s3 }, [
    `lobby.listen=["/ip4/${COORDINATOR}/tcp/0"]`,
    `repository.s3.endpoint=http://ada:${SECRETS.inUrl}@${failingAt}`,
  ]);
  node = start('node', NODE, { GALAXY_NODE_MASTER_API_KEY: SECRETS.master, GALAXY_NODE_MAIL_PASSWORD: SECRETS.smtp }, [
    ...[CHEAP_HASHING_SETTING, `mail.server=${smtp.address}`, 'mail.security=none', 'mail.user=galaxy'],
    ...['mail.from=galaxy@example.org', 'uploads.privateHosts=["127.0.0.1"]'],
    `jobs.writable=["${scratch.path}/marks"]`,
    `openid.providers=${JSON.stringify([{ id: 'institute', issuer: provider.issuer, clientId: OPENID_TEST_CLIENT.id, secretFile }])}`,
  ]);
  url = String((await coordinator.ready).networkUrl);
  await node.ready;
  expect((await command('coordinator', 'config', 'set', 'logLevel', 'debug')).stdout).toContain(
    'has applied the change',
  );
  appendFileSync(nodeFile, 'logLevel: debug\njobs.slots: 1\n');
  await sendControlCommand(folders.node, 'reload', {});
  const invitation = { name: 'Uppsala', at: null, days: null };
  const { line } = (await sendControlCommand(folders.coordinator, 'invite', invitation)) as { line: string };
  secrets.push(line.slice(-40));
  await sendControlCommand(folders.node, 'join', { line });
  ada = new SimulatedUser(url);
  await eventually('the node takes users', async () => (await ada.fetch('/api/version')).status === 200);
  await ada.signUp('ada@example.org', 'ada', SECRETS.password);
  await ada.open('/');
  const link = await waitForActivationLink(smtp, 'ada@example.org');
  secrets.push(link.slice(-40));
  await ada.open(link);
  history = (await ada.currentHistory()).id;
});

afterAll(async () => {
  await killAllPrograms();
  failing.closeAllConnections();
  failing.close();
  await Promise.all([smtp.close(), provider.close()]);
  scratch.remove();
});

it('a request has the same id in the gateway, node, job and handler logs and in its response', async () => {
  const request = 'ticket-4711';
  const elements = [{ src: 'pasted', paste_content: 'a\n', ext: 'txt' }];
  const upload = { history_id: history, targets: [{ destination: { type: 'hdas' }, elements }] };
  const response = await ada.fetch('/api/tools/fetch', post(upload, { 'x-request-id': request }));
  expect(response.headers['x-request-id']).toBe(request);
  const job = response.json<{ jobs: { id: string }[] }>().jobs[0]?.id;
  await logged(coordinator, { request, msg: 'request proxied' });
  await logged(node, { request, msg: 'request' });
  expect(await logged(node, { request, msg: 'accepted jobs' })).toMatchObject({ jobs: [job] });
  await logged(node, { request, job, name: 'job-handler', msg: 'run finished' });

  const generatedId = (await ada.fetch('/api/version', { headers: { 'x-request-id': 'not an id' } })).headers[
    'x-request-id'
  ];
  expect(generatedId).toMatch(/^[0-9a-f]{12}$/);
  await Promise.all([coordinator, node].map((program) => logged(program, { request: generatedId })));
});

it('SIGHUP loads a new tool and adds job slots without interrupting a running job', async () => {
  const [started, tool] = [join(scratch.path, 'marks/started'), join(scratch.path, 'tools/waits.xml')];
  mkdirSync(join(scratch.path, 'marks'));
  mkdirSync(join(scratch.path, 'tools'));
  const script = `echo \\$GALAXY_JOB_FOLDER >> ${started}; while [ -e ${started} ]; do sleep 0.1; done`;
  const outputs = '<outputs><data name="out" format="txt"/></outputs>';
  writeFileSync(
    tool,
    `<tool id="waits" name="Waits" version="1"><command><![CDATA[${script}]]></command><inputs/>${outputs}</tool>`,
  );
  const hangUp = () => process.kill(-(node.child.pid as number), 'SIGHUP');
  const runs = () => (existsSync(started) ? readFileSync(started, 'utf8').trim().split('\n') : []);
  appendFileSync(nodeFile, `tools.folders: ["${tool}"]\n`);
  hangUp();
  await eventually('the tool is there', () => ada.runTool(history, 'waits', {}));
  await ada.runTool(history, 'waits', {});
  await eventually('one job runs', () => runs().length === 1);
  writeFileSync(
    nodeFile,
    readFileSync(nodeFile, 'utf8').replace('\njobs.slots: 1', '\njobs.slots: 3\njobs.handlers: 2'),
  );
  hangUp();
  await eventually('both jobs run', () => runs().length === 2);
  expect(runs().map((folder) => findJobProcessesUnderFolder(folder).length > 0)).toEqual([true, true]);
  expect(await logged(node, { msg: 'changed options take effect after a restart' })).toMatchObject({
    options: ['jobs.handlers'],
  });
  const shown = (await command('node', 'config', 'show')).stdout;
  expect(parse(shown)).toMatchObject({ 'jobs.slots': 3, 'jobs.handlers': 1 });
  expect(shown).toContain('# DIFFERS: after a restart the value will be 2');
  expect(shown).not.toContain('sesame');
});

it('an invalid configuration file changes nothing and blocks no command, and `config set` fixes it', async () => {
  appendFileSync(nodeFile, 'sessionHours: 24\n');
  node.child.kill('SIGHUP');
  const failure = await logged(node, { msg: 'failed to reload the configuration; nothing was changed' });
  expect(failure.reason).toContain('at most 12');
  expect(await command('node', 'status')).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/^Warning: .*sessionHours/),
  });
  expect((await command('node', 'config', 'set', 'sessionHours', '8')).stdout).toContain('has applied the change');
  expect(parse(readFileSync(nodeFile, 'utf8')).sessionHours).toBe(8);
});

it('no log line contains a secret or a duplicate JSON key', async () => {
  const { id } = await ada.whoAmI();
  const key = (await ada.fetch(`/api/users/${id}/api_key`, post({}))).body.toString().replaceAll('"', '');
  expect(key).toHaveLength(48);
  const script = new SimulatedUser(url);
  for (const query of [
    `key=${key}`,
    `k%65y=${key}`,
    `key=${SECRETS.master}`,
    `next=%2Fapi%3Fkey%3D${SECRETS.master}`,
  ]) {
    await script.fetch(`/api/histories?${query}`);
  }
  await script.fetch('/api/histories', { headers: { 'x-api-key': key } });
  const basic = btoa(`ada@example.org:${SECRETS.password}`);
  await script.api('/api/authenticate/baseauth', { headers: { authorization: `Basic ${basic}` } });
  await expect(script.signIn('ada', SECRETS.wrongPassword)).rejects.toThrow();
  const cookies = (await script.signIn('ada', SECRETS.password)).headers['set-cookie'] ?? [];
  const session = /galaxysession=([^;]+)/.exec(cookies.join())?.[1] ?? '';

  const elements = [{ src: 'url', url: `http://ada:${SECRETS.inUrl}@${failingAt}/data?signature=${SECRETS.inUrl}` }];
  await ada.fetch(
    '/api/tools/fetch',
    post({ history_id: history, targets: [{ destination: { type: 'hdas' }, elements }] }),
  );

  const browser = new SimulatedUser(url);
  provider.user = { sub: 'grace', email: 'grace@example.org', email_verified: true };
  const begun = await browser.api<{ redirect_uri: string }>('/authnz/institute/login', post({}));
  const back = String((await browser.fetch(begun.redirect_uri, { redirects: 0 })).headers.location);
  await browser.open(back);

  await script.api('/user/reset_password', post({ email: 'ada@example.org' }));
  await smtp.received(2);
  const email = (smtp.letters[1]?.text ?? '').replaceAll('=\n', '').replaceAll('=3D', '=');
  const token = /token=([\w.-]+)/.exec(email)?.[1] ?? '';
  const forgetful = new SimulatedUser(url);
  await forgetful.open(`/login/start?token=${token}`);
  await forgetful.api(
    '/user/change_password',
    post({ token, password: SECRETS.newPassword, confirm: SECRETS.newPassword }),
  );
  secrets.push(key, basic, session.slice(-40), token.slice(-40), new URL(back).searchParams.get('code') ?? '');

  await logged(coordinator, { msg: 'bucket is unavailable; rejecting new blobs' });
  const shown = await command('coordinator', 'config', 'show', '--json');
  expect(JSON.parse(shown.stdout)).toMatchObject({ logLevel: 'debug' });
  await Promise.all([node.killAlone(), coordinator.stop()]);
  const lines = [...node.errors, ...coordinator.errors, shown.stdout];
  for (const secret of secrets) {
    expect(secret.length).toBeGreaterThan(10);
    expect(lines.filter((line) => line.includes(secret))).toEqual([]);
  }
  const isRewritten = (line: string) => line.startsWith('{') && JSON.stringify(JSON.parse(line)) !== line;
  expect(lines.filter((line) => isRewritten(line) || line.includes('[object '))).toEqual([]);
});

it('a process shuts down cleanly when its terminal closes', async () => {
  const folder = join(scratch.path, 'in-terminal');
  const local = `'["/ip4/${COORDINATOR}/tcp/0"]'`;
  const start = `start --init --json --data ${folder} --listen ${COORDINATOR}:0 --set network.listen=${local} --set lobby.listen=${local}`;
  // `script` gives the program a terminal, which closes when `script` is killed. The shell in between forwards SIGHUP
  // like a login shell, and records the program's exit code.
  const exitCodeFile = join(scratch.path, 'exit-code');
  const shell = `trap 'kill -HUP $!' HUP; "$NODE" "$PROGRAM" ${start} & wait $!; wait $!; echo $? > ${exitCodeFile}`;
  const launcher = ['sh', '-c', 'NODE=$0 PROGRAM=$1 exec script -qfc "$START" /dev/null'];
  const terminal = spawnProgram('galaxy-coordinator', [], { launcher, environment: { START: shell } });
  const { pid } = await terminal.ready;
  try {
    process.kill(pid, 'SIGHUP');
    await eventually('it reloads', () => terminal.output.some((line) => line.includes('was reloaded')));
    expect(existsSync(join(folder, 'process.lock'))).toBe(true);
    await terminal.killAlone();
    expect(await eventually('it ends', () => readFileSync(exitCodeFile, 'utf8') || undefined)).toBe('0\n');
    expect(existsSync(join(folder, 'process.lock'))).toBe(false);
  } finally {
    if (isAlive(pid)) process.kill(pid, 'SIGKILL');
  }
});
