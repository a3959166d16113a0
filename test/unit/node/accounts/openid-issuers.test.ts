/** A user's home verifies an ID token from another node, although its issuer may differ from the configured address. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { OpenIdClient } from '../../../../node/accounts/openid/openid.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import {
  OPENID_TEST_CLIENT,
  type OpenIdProviderServer,
  startOpenIdProvider,
} from '../../../support/openid-provider.js';
import { scratchFolder } from '../../../support/processes.js';

const ENTRA = 'https://login.microsoftonline.com';
const scratch = scratchFolder();
const secretFile = join(scratch.path, 'secret');
let provider: OpenIdProviderServer;

beforeAll(async () => {
  writeFileSync(secretFile, OPENID_TEST_CLIENT.secret);
  provider = await startOpenIdProvider();
  provider.user = { sub: 'ada' };
});
afterAll(async () => {
  await provider.close();
  scratch.remove();
});

function createClient(...entries: { id: string; issuer: string; clientId?: string }[]): OpenIdClient {
  const usual = { label: '', clientId: OPENID_TEST_CLIENT.id, secretFile, scopes: 'openid' };
  return new OpenIdClient(
    { clock: systemClock },
    entries.map((entry) => ({ ...usual, ...entry })),
  );
}

async function signIn(client: OpenIdClient) {
  const { url, flow } = await client.begin('institute', 'http://127.0.0.1/callback');
  const back = (await fetch(url, { redirect: 'manual' })).headers.get('location') ?? '';
  const { issuer, idToken } = await client.finish(flow, new URL(back).search.slice(1));
  return [issuer, idToken, flow.nonce] as const;
}

/** Answers the requests for Entra from the test provider, whose discovery document then has the issuer `announced`. */
function imitateEntra(announced: string): void {
  const loopbackFetch = fetch;
  for (const name of ['NO_PROXY', 'no_proxy']) vi.stubEnv(name, '*');
  vi.stubGlobal('fetch', async (input: string, init: RequestInit) => {
    const { pathname, search } = new URL(input);
    const response = await loopbackFetch(provider.issuer + pathname + search, init);
    if (!pathname.endsWith('openid-configuration')) return response;
    const document = JSON.parse((await response.text()).replaceAll(provider.issuer, ENTRA));
    return Response.json({ ...document, issuer: announced });
  });
  provider.twist = { iss: `${ENTRA}/1234/v2.0`, tid: '1234' };
  onTestFinished(() => {
    vi.unstubAllGlobals().unstubAllEnvs();
    provider.twist = {};
  });
}

it('accepts an issuer that is configured with a final slash, and finds the entry of the right client', async () => {
  const other = { id: 'other', issuer: provider.issuer, clientId: 'another' };
  const client = createClient(other, { id: 'institute', issuer: `${provider.issuer}/` });
  expect(await client.check(...(await signIn(client)))).toMatchObject({ provider: 'institute', subject: 'ada' });
});

it.each([
  ['example.org', '1234'],
  ['organizations', '{tenantid}'],
])('accepts the Entra tenant that is configured as %s', async (configured, announced) => {
  imitateEntra(`${ENTRA}/${announced}/v2.0`);
  const client = createClient({ id: 'institute', issuer: `${ENTRA}/${configured}/v2.0` });
  expect(await client.check(...(await signIn(client)))).toMatchObject({ provider: 'institute', subject: 'ada' });
});

it('rejects the token of another tenant, whichever issuer the other node claims', async () => {
  imitateEntra(`${ENTRA}/1234/v2.0`);
  const [issuer, ...token] = await signIn(createClient({ id: 'institute', issuer: `${ENTRA}/example.org/v2.0` }));
  vi.unstubAllGlobals();
  imitateEntra(`${ENTRA}/5678/v2.0`);
  const home = createClient({ id: 'institute', issuer: `${ENTRA}/example.net/v2.0` });
  await expect(home.check(issuer, ...token)).rejects.toMatchObject({ code: 'openid/no-provider' });
  await expect(home.check(`${ENTRA}/5678/v2.0`, ...token)).rejects.toMatchObject({ code: 'openid/refused' });
});
