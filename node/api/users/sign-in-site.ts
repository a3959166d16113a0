/** Tells the sign-in page where the user with a login must type the password, before it is typed. */
import { z } from 'zod';
import { getClientIpOrSubnet } from '../../../protocol/runtime/addresses.js';
import { PeerRateLimiter } from '../../../protocol/wire/quota.js';
import { accountErrors } from '../../accounts/errors.js';
import { isRelayedRequest } from '../http/administration.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { parseRequestInput } from '../http/validation.js';
import { beforeAdmission } from './admission.js';

const query = z.object({ login: z.string().min(1).max(2048) });
/** Enough for a course behind one address. */
const LOOKUPS_PER_CLIENT_MINUTE = 200;

export const signInSiteRoutes: ApiRouteModuleInstaller = (app, { accounts, clock, server }) => {
  const quota = new PeerRateLimiter({ perMinute: LOOKUPS_PER_CLIENT_MINUTE });

  app.get('/user/sign_in_site', beforeAdmission({ changesState: false }), async (request, reply) => {
    const { login } = parseRequestInput(query, request.query);
    const { passwordRules, vouched } = accounts;
    reply.header('cache-control', 'no-store');
    if (passwordRules.sites().length === 0) return { url: null, is_unknown: false };
    if (!quota.take(getClientIpOrSubnet(request.clientAddress), clock.monotonic())) throw accountErrors('busy');
    const owner = await passwordRules.searchOwner(login, async () =>
      server.detour?.()?.routes?.searchOwner({ login }, request.clientAddress),
    );
    const isSite = vouched.isOffered && !isRelayedRequest(request);
    // Another institution's public name may also be a login of this one.
    const staysHere = isSite && (owner?.isOwn || !login.includes('@'));
    return {
      url: (staysHere ? undefined : owner?.site?.url) ?? null,
      // Where anybody may register, that form reveals the same.
      is_unknown: owner === undefined && !isSite && accounts.admission.registration === 'open',
    };
  });
};
