/** Notes that a browser came through the network's address, so that the registration form offers other institutions. */
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { NETWORK_VISIT_PATH } from '../../../protocol/wire/network-visit.js';
import { isRelayedRequest } from '../http/administration.js';
import { cookieOptions } from '../http/cookies.js';
import { toSafeRedirectPath } from '../http/moved.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { parseRequestInput } from '../http/validation.js';

const VISIT_COOKIE = 'galaxynetworkvisit';
const query = z.object({ to: z.string().max(4096).optional() });

export const networkVisitRoutes: ApiRouteModuleInstaller = (app, { options }) => {
  app.get(NETWORK_VISIT_PATH, { config: { public: true } }, async (request, reply) => {
    const to = toSafeRedirectPath(parseRequestInput(query, request.query).to);
    reply.setCookie(VISIT_COOKIE, '1', cookieOptions(request, options.publicUrl));
    return reply.header('cache-control', 'no-store').redirect(to, 303);
  });
};

export function isNetworkVisit(request: FastifyRequest): boolean {
  return request.cookies[VISIT_COOKIE] !== undefined || isRelayedRequest(request);
}
