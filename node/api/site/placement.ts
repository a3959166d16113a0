/** Where a user's data may be. She can read it; an administrator of her institution makes her account local-only. */
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { isPurged } from '../../../protocol/account/records.js';
import { placementErrors } from '../../../protocol/calls/placement.js';
import type { PlacementPolicy } from '../../../protocol/placement/policy.js';
import { entityIdSchema } from '../../../protocol/wire/ids.js';
import { accountErrors } from '../../accounts/errors.js';
import type { UserPlacement } from '../../commands/user-placement.js';
import { requireAccount, requireAdmin } from '../http/auth.js';
import type { RouteFile } from '../http/route-file.js';
import { parse } from '../http/validation.js';

const user = z.object({ user_id: entityIdSchema });
const change = z.strictObject({ localOnly: z.boolean() });

export function placementRoutes(users: UserPlacement): RouteFile {
  return (app, { accounts }) => {
    const administered = async (request: FastifyRequest) => {
      requireAdmin(request);
      const id = parse(user, request.params).user_id;
      if (isPurged((await accounts.administration.user(id)).view)) throw accountErrors('not-found', { id });
      return id;
    };
    app.get('/api/node/placement', async (request, reply) => {
      reply.header('cache-control', 'no-store');
      return users.report(requireAccount(request).account);
    });
    app.get('/api/users/:user_id/placement', async (request) => users.report(await administered(request)));
    app.put('/api/users/:user_id/placement', async (request) =>
      users.set(await administered(request), parse(change, request.body).localOnly),
    );
  };
}

/** The coordinator and other members can read what they proxy, so a local-only user is sent to the node's own address. */
export function refuseOutsideProxies(policy: PlacementPolicy): RouteFile {
  return (app, { options }) => {
    app.addHook('onRequest', (request, reply, done) => {
      const { remotePeer } = request.raw.socket as { remotePeer?: string };
      const account = request.caller?.account;
      if (remotePeer === undefined) return done();
      if (request.caller?.admin) {
        request.caller.isProxied = policy.institutionOfPeer(remotePeer) !== policy.institutionOfPeer(policy.self);
      }
      if (account === undefined) return done();
      if (!policy.isLocalOnly(account) || policy.mayPlace(account, remotePeer)) return done();
      if (options.publicUrl === null) return done(placementErrors('not-proxied'));
      reply.header('cache-control', 'no-store').redirect(options.publicUrl.replace(/\/$/, '') + request.url, 307);
    });
  };
}
