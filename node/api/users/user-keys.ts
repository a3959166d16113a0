/** API keys: /api/users/{id}/api_key, and how a script gets one with a password. */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { UNCOMPRESSED } from '../../../protocol/runtime/http/response-compression.js';
import { runAdminActionOnUser, sendAdminActionToHome } from '../../accounts/administration/user-actions.js';
import { hashApiKey } from '../../accounts/auth/api-keys.js';
import { accountErrors } from '../../accounts/errors.js';
import { accountHomeErrors } from '../../network/homes/home-errors.js';
import { isDirectClientRequest, isRelayedRequest } from '../http/administration.js';
import { getRequestApiKey, recheckCredentials } from '../http/auth.js';
import type { ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { sendTextAsQuotedJson } from '../http/text.js';
import { booleanParam, entityIdParam, parseRequestInput } from '../http/validation.js';
import { formatGalaxyTime } from '../serializers/time.js';
import { requireAllowedProxy } from './proxy-guard.js';
import { getAdministeredUserView, requireSelfOrAdmin, requireSelfOrInstitutionAdmin } from './users.js';

type Key = components['schemas']['APIKeyModel'];

const creation = z.object({ keep_existing: booleanParam.optional() });

const SHOWS_KEY = { ...UNCOMPRESSED, revealsUser: true };

export function userApiKeyRoutes(parent: FastifyInstance, deps: Pick<ApiDeps, 'accounts' | 'options'>): void {
  const app = withRules(parent, { administration: true });
  const { accounts } = deps;
  const create = async (request: FastifyRequest, replaces = !wantsToKeepKeys(request)) => {
    const account = await requireSelfOrInstitutionAdmin(request, accounts);
    await getAdministeredUserView(accounts, account);
    const authorize = () => recheckCredentials(request, deps);
    if (await accounts.remote.has(account)) {
      // Users create their own API keys only on their home node: no other node can stop a key that is being revoked
      // from creating a new one.
      if (account === request.caller.account) throw accountHomeErrors('moved');
      await authorize();
      return (await sendAdminActionToHome(accounts.remote, account, { type: 'create-key', replaces })).key;
    }
    return replaces ? accounts.keys.replace(account, authorize) : accounts.keys.create(account, authorize);
  };
  const newestKey = async (request: FastifyRequest) => {
    const account = await requireSelfOrInstitutionAdmin(request, accounts);
    if (await accounts.remote.has(account)) await accounts.remote.view(account);
    return accounts.keys.newest(account);
  };

  app.get('/api/users/:id/api_key', reads(SHOWS_KEY), async (request, reply) => {
    await getAdministeredUserView(accounts, requireSelfOrAdmin(request));
    // Reading a key revokes nothing, not even the keys that this node cannot decrypt.
    return sendTextAsQuotedJson(reply, (await newestKey(request))?.key ?? (await create(request, false)));
  });
  app.get('/api/users/:id/api_key/detailed', reads(SHOWS_KEY), async (request, reply) => {
    const key = await newestKey(request);
    if (!key) return reply.code(204).send();
    return { key: key.key, create_time: formatGalaxyTime(key.createdAt) } satisfies Key;
  });
  app.get('/api/users/:id/api_key/inputs', reads(SHOWS_KEY), async (request) =>
    inputs((await newestKey(request))?.key, 'The API key is unchanged.'),
  );
  app.post('/api/users/:id/api_key', rules(SHOWS_KEY), async (request, reply) =>
    sendTextAsQuotedJson(reply, await create(request)),
  );
  app.put('/api/users/:id/api_key', rules(SHOWS_KEY), async (request, reply) =>
    sendTextAsQuotedJson(reply, await create(request)),
  );
  app.put('/api/users/:id/api_key/inputs', rules(SHOWS_KEY), async (request) =>
    inputs(await create(request), 'Generated a new web API key.'),
  );
  app.delete('/api/users/:id/api_key', rules({ revealsUser: false }), async (request, reply) => {
    await runAdminActionOnUser(deps, requireSelfOrAdmin(request), { type: 'revoke-keys' });
    return reply.code(204).send();
  });

  app.get('/api/users/:id/api_keys', reads(SHOWS_KEY), async (request) => {
    const account = await requireSelfOrInstitutionAdmin(request, accounts);
    await getAdministeredUserView(accounts, account);
    if (await accounts.remote.has(account)) await accounts.remote.view(account);
    const used = hashApiKey(getRequestApiKey(request) ?? '');
    return (await accounts.keys.list(account)).map(({ id, hash, ending = null, createdAt }) => ({
      id,
      ends_with: ending,
      create_time: formatGalaxyTime(createdAt),
      current: hash === used,
    }));
  });
  app.delete('/api/users/:id/api_keys/:key_id', rules({ revealsUser: false }), async (request, reply) => {
    const account = requireSelfOrAdmin(request);
    await runAdminActionOnUser(deps, account, { type: 'revoke-key', key: entityIdParam(request.params, 'key_id') });
    return reply.code(204).send();
  });

  app.get('/api/authenticate/baseauth', reads({ ...UNCOMPRESSED, administration: false }), async (request) => {
    const { login, password } = parseBasicAuth(request);
    const isRelayed = isRelayedRequest(request);
    const { account, here } = await accounts.signIn({ login, password, from: request.clientAddress, isRelayed });
    // A request with a name from the directory is never passed on to the home, so this node fetches the key.
    const isServed = accounts.isAdmin(account) || (accounts.vouched.isOffered && (await accounts.remote.has(account)));
    if (!here && !(isServed && isDirectClientRequest(request))) throw accountErrors('elsewhere');
    requireAllowedProxy(request, account);
    const { record } = await accounts.administration.user(account);
    if (record.deleted) throw accountErrors('deleted');
    const newest = await accounts.keys.newest(account);
    const step = accounts.admission.pendingStep(record);
    // Return an existing key even if new terms of use are pending, so that existing scripts keep working.
    if (step !== undefined && (step !== 'accept-terms' || newest === undefined)) throw accountErrors(step);
    return {
      api_key: (newest ?? (await runAdminActionOnUser(deps, account, { type: 'create-key', replaces: false }, account)))
        .key,
    };
  });
}

/** Whether the request asks for an additional key. Otherwise only the new one stays valid, as in Galaxy. */
function wantsToKeepKeys({ query, body }: FastifyRequest): boolean {
  const fields = { ...parseRequestInput(creation, query), ...parseRequestInput(creation, body) };
  return fields.keep_existing ?? false;
}

/** Builds Galaxy's API key form. BioBlend reads the key from `inputs[0].value`. */
function inputs(key: string | undefined, message: string) {
  return {
    message: key === undefined ? null : message,
    inputs: [
      { name: 'api-key', type: 'text', label: 'Current API key:', value: key ?? 'Not available.', readonly: true },
    ],
  };
}

export function parseBasicAuth(request: FastifyRequest): { login: string; password: string } {
  const header = request.headers.authorization ?? '';
  // BioBlend sends the credentials without naming the scheme; Galaxy reads them all the same.
  const encoded = /^(?:basic )?([A-Za-z0-9+/=]{1,4096})$/i.exec(header)?.[1];
  if (encoded === undefined) throw apiErrors('basic-needed');
  const text = Buffer.from(encoded, 'base64').toString('utf8');
  const at = text.indexOf(':');
  if (at < 1) throw apiErrors('basic-needed');
  return { login: text.slice(0, at), password: text.slice(at + 1) };
}
