/**
 * Routes for data placement rules. Users can read their own and opt out of volunteers; their administrators can also
 * make an account local-only.
 */
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { isAccountPurged } from '../../../protocol/account/records.js';
import { dataPlacementErrors } from '../../../protocol/calls/placement.js';
import type { DataPlacementPolicy } from '../../../protocol/placement/policy.js';
import { createForbiddenProxyError } from '../../../protocol/placement/proxies.js';
import { getProxyingPeers } from '../../../protocol/wire/http-proxy.js';
import { entityIdSchema } from '../../../protocol/wire/ids.js';
import { accountErrors } from '../../accounts/errors.js';
import type { UserDataPlacementService } from '../../commands/user-placement.js';
import { hasApiKeyInUrl } from '../entrance/requests.js';
import { requireAdmin, requireSignedInUser } from '../http/required-caller.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { reads, rules } from '../http/route-rules.js';
import { addCallerHook } from '../http/run-as.js';
import { parseRequestInput } from '../http/validation.js';

const user = z.object({ user_id: entityIdSchema });
const change = z.strictObject({ localOnly: z.boolean(), volunteers: z.boolean().optional() });
const volunteersChange = z.strictObject({ volunteers: z.boolean() });

function isOwnAccount({ caller, params }: FastifyRequest): boolean {
  const { user_id: id } = params as { user_id: string };
  return caller.account !== undefined && (id === 'current' || id === caller.account);
}

export function dataPlacementRoutes(users: UserDataPlacementService): ApiRouteModuleInstaller {
  return (app, { accounts }) => {
    const administered = async (request: FastifyRequest) => {
      requireAdmin(request);
      const id = parseRequestInput(user, request.params).user_id;
      if (isAccountPurged((await accounts.administration.user(id)).view)) throw accountErrors('not-found', { id });
      return id;
    };
    const ownOrAdministered = async (request: FastifyRequest) =>
      isOwnAccount(request) ? requireSignedInUser(request).account : administered(request);
    app.get('/api/node/placement', reads(), async (request, reply) => {
      reply.header('cache-control', 'no-store');
      return users.report(requireSignedInUser(request).account);
    });
    app.get('/api/users/:user_id/placement', reads({ administration: true, revealsUser: false }), async (request) =>
      users.report(await ownOrAdministered(request)),
    );
    app.put('/api/users/:user_id/placement', rules({ administration: true, revealsUser: false }), async (request) => {
      const { body, caller } = request;
      if (typeof body === 'object' && body !== null && 'volunteers' in body && !('localOnly' in body)) {
        const account = await ownOrAdministered(request);
        return users.setVolunteers(account, parseRequestInput(volunteersChange, body).volunteers, caller.account);
      }
      const account = await administered(request);
      const { localOnly, volunteers } = parseRequestInput(change, body);
      const report = await users.set(account, localOnly);
      return volunteers === undefined ? report : users.setVolunteers(account, volunteers, caller.account);
    });
  };
}

/**
 * Enforces placement rules on proxied requests, because a proxy can read the traffic. Users whose rules forbid the
 * proxy are sent to the node's own URL, and their shared data is withheld from readers who use that proxy.
 */
export function enforceDataPlacementOnProxies(policy: DataPlacementPolicy): ApiRouteModuleInstaller {
  return (app, { options }) => {
    addCallerHook(app, (request, reply, done) => {
      const proxies = getProxyingPeers(request.raw).filter((peer) => peer !== policy.self);
      if (proxies.length === 0 || request.caller === undefined || request.routeOptions.config?.public) return done();
      const { caller } = request;
      const own = policy.institutionOfPeer(policy.self);
      if (caller.admin) caller.isProxied = proxies.some((peer) => policy.institutionOfPeer(peer) !== own);
      if (policy.isUnused) return done();
      const forbiddenFor = (owner: string) => proxies.find((peer) => !policy.mayPlace(owner, peer));
      caller.hasForbiddenProxy = (owner) => forbiddenFor(owner) !== undefined;
      const { account } = caller;
      const proxy = account === undefined ? undefined : forbiddenFor(account);
      if (account === undefined || proxy === undefined) return done();
      const url = options.publicUrl?.replace(/\/$/, '');
      if (policy.isLocalOnly(account)) {
        if (url === undefined) return done(dataPlacementErrors('not-proxied'));
        if (!hasApiKeyInUrl(request))
          return void reply.header('cache-control', 'no-store').redirect(url + request.url, 307);
      }
      done(createForbiddenProxyError(policy.institutionOfPeer(proxy), policy.whyNot(account, proxy) ?? '', url));
    });
  };
}
