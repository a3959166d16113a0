/**
 * Connects every route to the audit log. Attributes a request's events to its caller, and records each request by an
 * administrator that can change state or needs admin rights.
 */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { extractEntityIds } from '../../accounts/audit-entries.js';
import type { AuditActor, AuditLog } from '../../accounts/audit-log.js';
import { isStateChangingRequest } from './auth.js';
import { getRouteRules } from './route-rules.js';

/**
 * Names of the request parameters that are searched for ids to audit. Others are not, because a password or a name can
 * look like an id.
 */
const ID_PARAMETER = /(^|_)(ids?|users|groups|roles)$/;
const IDS_MAX = 100;

export function installAuditLogHooks(app: FastifyInstance, audit: AuditLog): void {
  app.addHook('preHandler', (request, { raw }, done) => {
    // Tracking the actor slows every promise (see effects.ts). A destroyed response emits no further `close`.
    if (!isStateChangingRequest(request) || getRouteRules(request).skipsActor || raw.destroyed) return done();
    audit.withActor(actorOf(request), (end) => {
      raw.once('close', end);
      done();
    });
  });

  app.addHook('onSend', (request, reply, _payload, done) => {
    // `caller` is unset if an earlier hook has already sent the response.
    const { caller, method, routeOptions } = request;
    if (caller?.admin !== true && caller?.actingAdmin === undefined) return done();
    const isForAnother = caller.actingAdmin !== undefined;
    const isChange = isStateChangingRequest(request);
    if (routeOptions.url !== undefined && (isChange || isForAnother || request.usesAdminRights)) {
      const event = {
        ...actorOf(request),
        owner: isForAnother ? caller.account : undefined,
        action: `${method} ${routeOptions.url}`,
        details: { status: reply.statusCode, ids: idsNamedBy(request) },
      };
      void audit.record({ type: 'admin', ...event }, { fold: !isChange });
    }
    done();
  });
}

function actorOf({ caller }: FastifyRequest): AuditActor {
  return { actor: (caller.actingAdmin ?? caller).account, via: caller.via };
}

function idsNamedBy({ params, query, body }: FastifyRequest): string[] {
  const named = [query, body].flatMap((fields) => {
    if (typeof fields !== 'object' || fields === null || Symbol.iterator in fields) return [];
    return Object.entries(fields).flatMap(([name, value]) => (ID_PARAMETER.test(name) ? extractEntityIds(value) : []));
  });
  return [...new Set([...extractEntityIds(Object.values(params ?? {})), ...named])].slice(0, IDS_MAX);
}
