/**
 * Signing in by OpenID Connect or a password reset link, at the network's address and at a node other than the home
 * node. Data created anonymously moves to the home node on sign-in.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { OPENID_TEST_CLIENT, type OpenIdProviderServer, startOpenIdProvider } from '../support/openid-provider.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { openSmtpServer, type SmtpServer } from '../support/smtp-server.js';
import { eventually } from '../support/stand-alone.js';

const NODES = ['uppsala', 'freiburg'] as const;
const scratch = scratchFolder('galaxy-ways-in-');
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'info', port: 0, publicUrls: false });
/** Anonymous users who created data on each node before it joined, by node URL. */
const anonymousUsers = new Map<string, SimulatedUser>();
let provider: OpenIdProviderServer;
let smtp: SmtpServer;

beforeAll(async () => {
  [provider, smtp] = await Promise.all([startOpenIdProvider(), openSmtpServer()]);
  provider.user = { sub: 'n-1', email: 'nora@example.org', preferred_username: 'nora' };
  const secretFile = join(scratch.path, 'secret');
  writeFileSync(secretFile, OPENID_TEST_CLIENT.secret);
  const providers = [{ id: 'institute', issuer: provider.issuer, clientId: OPENID_TEST_CLIENT.id, secretFile }];
  const options = {
    'openid.providers': JSON.stringify(providers),
    'mail.server': smtp.address,
    'mail.security': 'none',
    'mail.from': 'galaxy@institute.example',
  };
  const set = Object.entries(options).flatMap(([name, value]) => ['--set', `${name}=${value}`]);
  await network.startCoordinator();
  for (const id of NODES) {
    const { ready, place } = await network.startNode(id, DEMO_INSTITUTIONS[id], set);
    const visitor = new SimulatedUser(ready.url);
    await visitor.open('/');
    const history = await visitor.currentHistory();
    await visitor.waitForDataset((await visitor.paste(history.id, `made at ${place.name}\n`)).id);
    await visitor.rename(history.id, 'As a visitor');
    anonymousUsers.set(ready.url, visitor);
    await network.join(id);
  }
  await eventually('both nodes serve', async () => {
    const peers = await network.peers();
    return peers.length === 2 && peers.every(({ state }) => state === 'serving');
  });
});
afterAll(async () => {
  await killAllPrograms();
  await Promise.all([provider.close(), smtp.close()]);
  scratch.remove();
});

const getUsername = async (visitor: SimulatedUser) =>
  (await visitor.api<{ username: string } | null>('/api/whoami'))?.username ?? null;
/** Signs in through the OpenID provider, which redirects back immediately, and follows all redirects. */
const signInWithProvider = async (visitor: SimulatedUser) => {
  const headers = { origin: new URL(visitor.base).origin };
  const { redirect_uri } = await visitor.api<{ redirect_uri: string }>('/authnz/institute/login', {
    method: 'POST',
    headers,
  });
  return visitor.open(redirect_uri);
};
/** Returns the node that serves the user's requests, from the `x-galaxy-node` header. */
const homeOf = async (visitor: SimulatedUser) => String((await visitor.fetch('/api/version')).headers['x-galaxy-node']);

it('a user created by OpenID at the network’s address can sign in and reset the password at the other node', async () => {
  const nora = new SimulatedUser(network.networkUrl);
  await nora.open('/login/start');
  const query = new URL((await signInWithProvider(nora)).url).searchParams;
  const { redirect_uri } = await nora.api<{ redirect_uri: string }>('/authnz/institute/create_user', {
    method: 'POST',
    json: { confirmation_id: query.get('confirmation_id') },
    headers: { origin: new URL(nora.base).origin },
  });
  await nora.open(redirect_uri);
  expect([nora.base, await getUsername(nora)]).toEqual([network.networkUrl, 'nora']);

  const home = await homeOf(nora);
  const other = [...network.nodes.values()].find(
    ({ place }) => !home.includes(place.name.replace(/[^\x20-\x7e]/g, '?')),
  );
  const viaOtherNode = new SimulatedUser(other?.ready.url ?? '');
  await viaOtherNode.open('/login/start');
  await signInWithProvider(viaOtherNode);
  expect([viaOtherNode.base, await getUsername(viaOtherNode)]).toEqual([network.networkUrl, 'nora']);
  expect(await homeOf(viaOtherNode)).toBe(home);

  const forgetful = new SimulatedUser(other?.ready.url ?? '');
  const headers = { origin: forgetful.base };
  await forgetful.api('/user/reset_password', { method: 'POST', headers, json: { email: 'nora' } });
  await smtp.received(1);
  const text = smtp.letters[0]?.text.replaceAll('=\n', '').replaceAll('=3D', '=') ?? '';
  const [link, token] = /(?<=\n)http\S+\/login\/start\?token=(\S+)/.exec(text) ?? [];
  expect(link).toContain(network.networkUrl);
  const choice = { token, password: 'a new password', confirm: 'a new password' };
  await forgetful.api('/user/change_password', { method: 'POST', headers, json: choice });
  await forgetful.open('/');
  expect([forgetful.base, await getUsername(forgetful)]).toEqual([network.networkUrl, 'nora']);

  const early = anonymousUsers.get(other?.ready.url ?? '') as SimulatedUser;
  await early.signIn('nora', 'a new password');
  expect([early.base, await getUsername(early)]).toEqual([network.networkUrl, 'nora']);
  const { id, name } = await early.currentHistory();
  expect(name).toBe('As a visitor');
  const [dataset] = await early.contents(id);
  const { body } = await early.fetch(`/api/datasets/${dataset?.id}/display`);
  expect(body.toString()).toBe(`made at ${other?.place.name}\n`);
});
