/** Tests sign-in against oidc-provider, an independent implementation of OpenID Connect. */
import { writeFileSync } from 'node:fs';
import type { RequestListener } from 'node:http';
import { join } from 'node:path';
import Provider, { type ClientAuthMethod } from 'oidc-provider';
import { afterEach, expect, it } from 'vitest';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';
import { createTestFolder } from '../../../fixtures/node/remote/campus.js';
import { startTestWebServer } from '../../../fixtures/node/remote/servers.js';
import { InProcessBrowser } from '../../../support/browser.js';

const SECRET = 'a secret: with +, % and /';
const [BASIC, POST] = ['client_secret_basic', 'client_secret_post'] as const;
const ADA = { email: 'ada@example.org', email_verified: true, preferred_username: 'ada' };

afterEach(closeTestApis);

/** Starts a provider, and a node that allows no other way to sign up. */
async function start(clientAuthMethods: ClientAuthMethod[] = [BASIC], secret = SECRET) {
  /** Listeners that replace the provider's, by path. */
  const replaced: Record<string, RequestListener> = {};
  const site = await startTestWebServer((request, response) =>
    (replaced[request.url ?? ''] ?? provider.callback())(request, response),
  );
  const secretFile = join(createTestFolder(), 'secret');
  writeFileSync(secretFile, secret);
  const entry = { id: 'cilogon', issuer: site.url, clientId: 'galaxy', secretFile, scopes: 'openid email profile' };
  const publicUrl = 'http://localhost';
  const api = await openTestApi({ 'openid.providers': [entry], 'accounts.providerOnly': true, publicUrl });
  const client = {
    client_id: 'galaxy',
    client_secret: SECRET,
    redirect_uris: [`${publicUrl}/authnz/cilogon/callback`],
  };
  let profile = {};
  const provider: Provider = new Provider(site.url, {
    clients: [{ ...client, token_endpoint_auth_method: clientAuthMethods[0] }],
    clientAuthMethods,
    claims: { email: ['email', 'email_verified'], profile: ['preferred_username'] },
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...profile }) }),
  });
  const openBrowser = () => new InProcessBrowser((sent) => api.server.app.inject(sent));

  /** Signs in and confirms a new account. Returns the signed-in user, or the error page. */
  async function signIn(claims: object | 'cancel') {
    profile = claims;
    const browser = openBrowser();
    const { redirect_uri } = (await browser.send({ method: 'POST', url: '/authnz/cilogon/login' })).json();
    const back = await browser.send({ url: await visitProvider(new URL(redirect_uri), claims === 'cancel') });
    if (back.statusCode !== 303) return back.body;
    const id = new URL(back.headers.location ?? '', publicUrl).searchParams.get('confirmation_id');
    if (id)
      await browser.send({ method: 'POST', url: '/authnz/cilogon/create_user', payload: { confirmation_id: id } });
    return (await browser.send({ url: '/api/whoami' })).json();
  }
  return { provider, replaced, signIn, openBrowser, requests: site.requests };
}

/** Submits or cancels the provider's own forms, and returns the path of the callback. */
async function visitProvider(first: URL, cancels: boolean): Promise<string> {
  const cookies = new Map<string | undefined, string>();
  const prompts = ['login', 'consent'];
  let url = first;
  while (url.origin === first.origin) {
    const isForm = url.pathname.startsWith('/interaction/');
    const response = await fetch(isForm && cancels ? `${url}/abort` : url, {
      redirect: 'manual',
      headers: { cookie: [...cookies.values()].join('; ') },
      ...(isForm && !cancels && { method: 'POST', body: new URLSearchParams(`login=1&prompt=${prompts.shift()}`) }),
    });
    expect(response.status, await response.text()).toBe(303);
    for (const line of response.headers.getSetCookie()) cookies.set(line.split('=')[0], line.replace(/;.*/, ''));
    url = new URL(response.headers.get('location') ?? '', url);
  }
  return url.pathname + url.search;
}

it.each([BASIC, POST])('creates an account from UserInfo at a provider that takes only %s', async (method) => {
  const { signIn, requests } = await start([method]);
  expect(await signIn(ADA)).toMatchObject({ username: 'ada', email: ADA.email });
  expect(requests.filter(({ url }) => url === '/token')).toHaveLength(1);
});

it('tries Basic if the provider offers both methods and rejects the form for this client', async () => {
  const { provider, replaced, signIn } = await start([BASIC, POST]);
  replaced['/token'] = (request, response) =>
    request.headers.authorization
      ? provider.callback()(request, response)
      : response.writeHead(400, { 'content-type': 'application/json' }).end('{"error":"invalid_client"}');
  expect(await signIn(ADA)).toMatchObject({ username: 'ada' });
});

it.each([BASIC, POST])('shows the provider’s own error, with %s', async (method) => {
  const { signIn } = await start([method], 'a wrong secret');
  expect(await signIn('cancel')).toContain('access_denied (End-User aborted interaction)');
  expect(await signIn(ADA)).toMatch(/invalid_client \(client authentication failed\).*secretFile/s);
});

it('tells a newcomer why there is no usable address, and needs none from a known user', async () => {
  const { replaced, signIn } = await start();
  expect(await signIn({})).toContain('did not supply yours');
  for (const email_verified of [false, 'false'])
    expect(await signIn({ ...ADA, email_verified })).toContain('is not verified');
  replaced['/me'] = (_, response) =>
    response.setHeader('content-type', 'application/json').end(JSON.stringify({ ...ADA, sub: 'another' }));
  expect(await signIn(ADA)).toMatch(/request for your profile failed.*sub/);
  delete replaced['/me'];
  await signIn(ADA);
  replaced['/me'] = (_, response) => response.writeHead(503).end();
  expect(await signIn({})).toMatchObject({ username: 'ada' });
});

it('fetches CILogon’s institutions once, and passes the chosen one to the provider', async () => {
  const { replaced, openBrowser } = await start();
  const list = [{ EntityID: 'urn:example', DisplayName: 'Example University', RandS: true }];
  replaced['/idplist/'] = (_, response) => response.end(JSON.stringify(list));
  const getList = async () => (await openBrowser().send({ url: '/authnz/get_cilogon_idps' })).json();
  expect(await getList()).toEqual(list);
  delete replaced['/idplist/'];
  expect(await getList()).toEqual(list);
  const begun = await openBrowser().send({ method: 'POST', url: '/authnz/cilogon/login/?idphint=urn%3Aexample' });
  expect(new URL(begun.json().redirect_uri).searchParams.get('idphint')).toBe('urn:example');
});
