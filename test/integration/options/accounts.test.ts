/** Tests sign-up rules, restricted file sources, revocation and the audit log at a real node whose options change. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import type { AuditLogQueryResult } from '../../../node/commands/audit.js';
import { NODE_OPTIONS, type NodeOptions } from '../../../node/options.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { waitForActivationLink } from '../../support/activation-link.js';
import { OPENID_TEST_CLIENT, type OpenIdProviderServer, startOpenIdProvider } from '../../support/openid-provider.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../../support/processes.js';
import { openSmtpServer, type SmtpServer } from '../../support/smtp-server.js';
import {
  eventually,
  getTestPassword,
  type StandaloneTestNode,
  signUpTestUser,
  startStandaloneTestNode,
} from '../../support/stand-alone.js';

const scratch = scratchFolder();
const folder = join(scratch.path, 'node');
let node: StandaloneTestNode;
let smtp: SmtpServer;
let provider: OpenIdProviderServer;
let admin: SimulatedUser;

const command = (name: string, args: Record<string, unknown>) => sendControlCommand(folder, name, args);
const setOption = (name: keyof NodeOptions, value: unknown) => command('option', { name, value });
const anonymous = () => new SimulatedUser(node.url);
const signUp = async (name: string) => (await signUpTestUser(node.url, name)).visitor;
const idOf = async (user: SimulatedUser) => (await user.whoAmI()).id;
const send = (user: SimulatedUser, method: string, path: string, json: object = {}) =>
  user.fetch(path, { method, json });
const statusOf = async (user: SimulatedUser, path = '/api/users/current/usage') => (await user.fetch(path)).status;
const newKey = async (user: SimulatedUser) => (await send(user, 'POST', '/api/users/current/api_key')).json<string>();
const keyStatus = (key: string) => statusOf(anonymous(), `/api/histories?key=${key}`);
const changeEmail = (user: SimulatedUser, email: string) =>
  send(user, 'PUT', '/api/users/current/information/inputs', { email });
const makeAdmin = (email: string) => command('user-promote', { login: email, admin: true });
const events = async (args: object) =>
  ((await command('audit', { limit: 1000, ...args })) as AuditLogQueryResult).events;

/** Sets an option until the end of the test. */
async function set(name: keyof NodeOptions, value: unknown): Promise<void> {
  await setOption(name, value);
  onTestFinished(async () => void (await setOption(name, NODE_OPTIONS[name].default)));
}

async function baseauthStatus(name: string): Promise<number> {
  const headers = { authorization: `Basic ${btoa(`${name}:${getTestPassword(name)}`)}` };
  return (await anonymous().fetch('/api/authenticate/baseauth', { headers })).status;
}

async function signInWithProvider(claims: OpenIdProviderServer['user']) {
  provider.user = claims;
  const user = anonymous();
  const begun = await user.api<{ redirect_uri: string }>('/authnz/uni/login', { method: 'POST' });
  const page = await user.open(begun.redirect_uri);
  const id = new URL(page.url).searchParams.get('confirmation_id');
  if (id !== null) await send(user, 'POST', '/authnz/uni/create_user', { confirmation_id: id });
  return { user, status: page.status };
}

beforeAll(async () => {
  [smtp, provider] = await Promise.all([openSmtpServer(), startOpenIdProvider()]);
  node = await startStandaloneTestNode({ folder, listen: '127.0.0.1' });
  const secretFile = join(scratch.path, 'secret');
  writeFileSync(secretFile, OPENID_TEST_CLIENT.secret);
  await setOption('openid.providers', [
    { id: 'uni', issuer: provider.issuer, clientId: OPENID_TEST_CLIENT.id, secretFile },
  ]);
  await setOption('mail.from', 'galaxy@example.org');
  await setOption('mail.security', 'none');
  admin = await signUp('root');
  await makeAdmin('root@example.org');
});

afterAll(async () => {
  await killAllPrograms();
  await Promise.all([smtp.close(), provider.close()]);
  scratch.remove();
});

it('applies the domain list to the form, providers and address changes, but not to administrators or existing users', async () => {
  const old = await signUp('olga');
  await set('accounts.emailDomains', ['uni.example']);
  await expect(signUp('outsider')).rejects.toThrow('only e-mail addresses at uni.example');
  expect((await signInWithProvider({ sub: 'x', email: 'x@example.org', email_verified: true })).status).toBe(403);
  expect(await anonymous().api('/api/configuration')).toMatchObject({ require_login: true });
  await anonymous().signUp('ines@uni.example', 'ines', getTestPassword('ines'));
  expect(await baseauthStatus('olga')).toBe(200);
  expect((await changeEmail(old, 'olga@example.org')).status).toBe(200);
  expect((await changeEmail(old, 'olga@other.example')).status).toBe(403);
  const guest = { email: 'guest@example.org', username: 'guest', password: '0123456789abcdef' };
  expect((await send(admin, 'POST', '/api/users', guest)).status).toBe(200);
});

it('blocks a new user until that same user opens the emailed link', async () => {
  await set('mail.server', smtp.address);
  const vera = anonymous();
  // Start as an anonymous user with a history.
  await vera.currentHistory();
  await vera.signUp('vera@example.org', 'vera', getTestPassword('vera'));
  const link = await waitForActivationLink(smtp, 'vera@example.org');
  expect((await anonymous().open(link)).url).toContain('/login/start');
  expect((await admin.open(link)).status).toBe(400);
  expect((await vera.open(link.slice(0, -4))).status).toBe(400);
  expect((await send(vera, 'PUT', '/api/users/current', { active: true })).status).toBe(403);
  expect([await statusOf(vera), await baseauthStatus('vera'), await statusOf(admin)]).toEqual([403, 403, 200]);
  await expect(makeAdmin('vera@example.org')).rejects.toThrow('never confirmed');
  await vera.open(link);
  expect(await statusOf(vera)).toBe(200);

  await changeEmail(vera, 'vera@new.example');
  expect((await vera.whoAmI()).email).toBe('vera@example.org');
  await vera.open(await waitForActivationLink(smtp, 'vera@new.example'));
  expect((await vera.open(link)).status).toBe(400);
  expect((await vera.whoAmI()).email).toBe('vera@new.example');
});

it('limits repeated links, and lets an administrator confirm an address or turn verification off', async () => {
  await set('mail.server', smtp.address);
  const users = { una: anonymous(), udo: anonymous(), uwe: anonymous() };
  for (const [name, user] of Object.entries(users))
    await user.signUp(`${name}@example.org`, name, getTestPassword(name));
  const statuses = new Set<number>();
  for (let n = 0; n < 11; n++) statuses.add((await send(users.una, 'POST', '/user/resend_verification')).status);
  expect([...statuses]).toEqual([200, 429]);
  await command('user-verify', { login: 'una' });
  const [udo] = await admin.api<{ id: string }[]>('/api/users?f_name=udo');
  expect(udo).toMatchObject({ active: false });
  expect((await send(admin, 'POST', `/api/users/${udo?.id}/send_activation_email`)).status).toBe(200);
  await send(admin, 'PUT', `/api/users/${udo?.id}`, { active: true });
  expect(await Promise.all(Object.values(users).map((user) => statusOf(user)))).toEqual([200, 200, 403]);
  await set('accounts.verifyEmail', false);
  expect(await statusOf(users.uwe)).toBe(200);
});

it('disconnects the identity that claimed an unverified address when the password is reset', async () => {
  await set('mail.server', smtp.address);
  await set('accounts.emailDomains', ['uni.example']);
  const claims = { sub: 'not-rita', email: 'rita@uni.example' };
  expect(await statusOf((await signInWithProvider(claims)).user)).toBe(403);
  await command('user-passwd', { login: claims.email, password: getTestPassword('rita') });
  await command('user-verify', { login: claims.email });
  expect([await baseauthStatus('rita'), await statusOf((await signInWithProvider(claims)).user)]).toEqual([200, 403]);
});

it('requires the current terms for sessions and first keys, and lets existing keys work', async () => {
  const [tom] = await Promise.all([signUp('tom'), signUp('tina')]);
  const key = await newKey(tom);
  await set('accounts.termsUrl', `${node.url}/terms-1`);
  expect([await statusOf(tom), await baseauthStatus('tina')]).toEqual([403, 403]);
  expect([await keyStatus(key), await baseauthStatus('tom')]).toEqual([200, 200]);
  const page = (await tom.open('/')).body.toString();
  const form = Object.fromEntries(Array.from(page.matchAll(/name="(\w+)" value="(.*?)"/g), (found) => found.slice(1)));
  await send(tom, 'POST', '/user/accept_terms', form);
  expect(await statusOf(tom)).toBe(200);
  await set('accounts.termsUrl', `${node.url}/terms-2`);
  await send(tom, 'POST', '/user/accept_terms', form);
  expect(await statusOf(tom)).toBe(403);
});

it('admits only by the provider, and connects an existing account by its verified address', async () => {
  const pia = await signUp('pia');
  const [id, key] = [await idOf(pia), await newKey(pia)];
  await set('accounts.providerOnly', true);
  await expect(setOption('openid.providers', [])).rejects.toThrow('nobody could sign in');
  expect(await pia.api('/api/configuration')).toMatchObject({ disable_local_accounts: true });
  await expect(signUp('paul')).rejects.toThrow("institution's login");
  await expect(anonymous().signIn('pia', getTestPassword('pia'))).rejects.toThrow("institution's login");
  expect([await baseauthStatus('pia'), await keyStatus(key)]).toEqual([403, 200]);
  expect((await changeEmail(pia, 'dean@example.org')).status).toBe(403);
  expect(await statusOf((await signInWithProvider({ sub: 'paul', email: 'paul@example.org' })).user)).toBe(200);

  const claims = { sub: 'pia', email: 'pia@example.org' };
  expect((await signInWithProvider(claims)).status).toBe(403);
  const { user } = await signInWithProvider({ ...claims, email_verified: true });
  expect([await idOf(user), await keyStatus(key), await statusOf(pia)]).toEqual([id, 401, 403]);
  expect((await signInWithProvider({ ...claims, sub: 'namesake', email_verified: true })).status).toBe(403);
  expect((await send(user, 'DELETE', '/authnz/uni/disconnect')).status).toBe(403);
  // The old password must stop working, because a stranger may have registered the address.
  await setOption('accounts.providerOnly', false);
  expect(await baseauthStatus('pia')).toBe(401);
  await setOption('accounts.providerOnly', true);

  const { url } = (await command('user-link', { login: 'pia' })) as { url: string };
  await send(pia, 'POST', '/user/change_password', { token: url.split('token=')[1], password: 'a new password' });
  expect(await idOf(pia)).toBe(id);
});

it('disconnects identities only when a revocation asks for it', async () => {
  const claims = { sub: 'ida', email: 'ida@example.org' };
  await signInWithProvider(claims);
  for (const identities of [false, true]) {
    await command('user-revoke', { login: claims.email, identities });
    expect((await (await signInWithProvider(claims)).user.whoAmI()).email).toBe(identities ? undefined : claims.email);
  }
});

it('restricts a file source to its group, also for a dataset that was deferred earlier', async () => {
  const runs = join(scratch.path, 'runs');
  mkdirSync(runs);
  writeFileSync(join(runs, 'a.txt'), 'reads\n');
  await set('uploads.fileSources', [{ id: 'runs', label: 'Runs', folder: runs, groups: ['Sequencing'] }]);
  const { visitor: sam, history } = await signUpTestUser(node.url, 'sam');
  const created = await send(admin, 'POST', '/api/groups', { name: 'Sequencing', user_ids: [await idOf(sam)] });
  const file = { src: 'url', url: 'gxfiles://runs/a.txt', ext: 'txt' };
  const upload = (target: object) =>
    send(sam, 'POST', '/api/tools/fetch', {
      history_id: history,
      targets: [{ destination: { type: 'hdas' }, ...target }],
    });
  const newest = () =>
    eventually('the upload ends', async () => {
      const dataset = (await sam.contents(history)).at(-1);
      return /^(ok|error|deferred)$/.test(dataset?.state ?? '') && dataset;
    });
  await upload({ elements: [{ ...file, deferred: true }] });
  const materialize = `/api/histories/${history}/contents/datasets/${(await newest()).id}/materialize`;
  await send(sam, 'POST', materialize);
  expect((await newest()).state).toBe('ok');
  expect(await sam.api('/api/remote_files?target=gxfiles://runs')).toHaveLength(1);

  await send(admin, 'DELETE', `/api/groups/${created.json<{ id: string }[]>()[0]?.id}/users/${await idOf(sam)}`);
  expect(await sam.api('/api/remote_files/plugins')).toEqual([]);
  expect(await admin.api('/api/remote_files/plugins')).toHaveLength(1);
  const inputs = { 'files_0|url_paste': file.url };
  for (const response of [
    await sam.fetch('/api/remote_files?target=gxfiles://runs'),
    await upload({ elements: [file] }),
    await upload({ elements: [{ ...file, link_data_only: true }] }),
    await upload({ src: 'server_dir', server_dir: 'runs', elements_from: 'directory' }),
    await send(sam, 'POST', '/api/tools', { history_id: history, tool_id: 'upload1', inputs }),
    await send(sam, 'POST', '/api/histories/from_store', { store_content_uri: file.url }),
  ]) {
    expect(response.body.toString()).toContain('no file source');
  }
  await send(sam, 'POST', materialize);
  expect((await newest()).state).toBe('error');
});

it('adds keys on request, replaces them otherwise, and revokes everything by command', async () => {
  const kim = await signUp('kim');
  const addKey = (key: string) => send(anonymous(), 'POST', `/api/users/current/api_key?keep_existing=true&key=${key}`);
  const first = await newKey(kim);
  const second = (await addKey(first)).json<string>();
  expect(await Promise.all([first, second].map(keyStatus))).toEqual([200, 200]);
  const third = await newKey(kim);
  expect(await Promise.all([first, second, third].map(keyStatus))).toEqual([401, 401, 200]);

  const concurrent = Array.from({ length: 20 }, () => addKey(third));
  await command('user-revoke', { login: 'kim' });
  const added = (await Promise.all(concurrent)).filter(({ status }) => status === 200).map((one) => one.json<string>());
  expect(new Set(await Promise.all([third, ...added].map(keyStatus)))).toEqual(new Set([401]));
  expect([await statusOf(kim), await baseauthStatus('kim')]).toEqual([403, 200]);
});

it('records who signed up, signed in, administered and changed permissions', async () => {
  const { visitor: lena, history } = await signUpTestUser(node.url, 'lena');
  const [id, root] = [await idOf(lena), await idOf(admin)];
  await expect(anonymous().signIn('lena', 'wrong')).rejects.toThrow();
  await anonymous().signIn('lena', getTestPassword('lena'));
  await lena.waitForDataset((await lena.paste(history, 'a', { name: 'Patients' })).id);
  await send(lena, 'PUT', `/api/histories/${history}/share_with_users`, { user_ids: [root] });
  await send(anonymous(), 'PUT', `/api/histories/${history}/publish?run_as=${id}&key=${await newKey(admin)}`);
  await admin.fetch(`/api/users/${id}/api_key/detailed`);
  await command('user-passwd', { login: 'lena', password: 'a new password' });
  expect(await events({ user: 'lena' })).toMatchObject([
    { type: 'sign-up', owner: id },
    { type: 'sign-in-failed', owner: id },
    { type: 'sign-in', actor: id, via: 'password' },
    { type: 'permission', actor: id, id: history, details: { granted: [root] } },
    { type: 'permission', actor: root, owner: id, details: { published: true } },
    { type: 'admin', actor: root, owner: id, details: { status: 200, ids: [history] } },
    { type: 'admin', actor: root, action: 'GET /api/users/:id/api_key/detailed' },
    { type: 'admin', via: 'command', action: 'user-passwd' },
    { type: 'account', via: 'command', owner: id },
  ]);
  expect(JSON.stringify(await events({}))).not.toMatch(
    /@|lena|Patients|Sequencing|new password|argon|0123456789abcdef/,
  );
});

it('prints the audit log of a stopped node with addresses', async () => {
  await runProgramToExit('galaxy-node', ['stop', '--data', folder]);
  await node.program.exited;
  const revoked = await runProgramToExit('galaxy-node', ['user', 'revoke', 'root', '--data', folder]);
  expect(revoked.stdout).toContain('sessions of root@example.org');
  const { stdout } = await runProgramToExit('galaxy-node', [
    'audit',
    '--type',
    'admin',
    '--limit',
    '2',
    '--data',
    folder,
  ]);
  expect(stdout).toMatch(/command +- +stop\n.*command +root@example.org +user-revoke\n\nFor older events/);
});
