/**
 * Proves to the coordinator that a URL reaches this node, by signing a nonce. The route is unauthenticated, because the
 * coordinator fetches it as a browser would. The signature is valid for no other purpose.
 */
import { z } from 'zod';
import { PUBLIC_URL_PROOF_TOKEN_KIND, REACHABILITY_PATH } from '../../../protocol/calls/join.js';
import { defineErrors } from '../../../protocol/runtime/errors.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import { signToken } from '../../../protocol/trust/signed.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { parseRequestInput } from '../http/validation.js';

const reachabilityErrors = defineErrors('reachability', {
  'too-many': {
    kind: 'too-many',
    say: 'This node has received too many reachability checks.',
    mend: 'Try again in a minute.',
  },
});

const query = z.object({
  nonce: z.string().regex(/^[A-Za-z0-9_-]{8,128}$/, 'must be 8 to 128 letters, digits, "_" or "-"'),
});
const MINUTE_MS = 60_000;
/**
 * Rate limit shared by all callers, since behind a proxy they have one address. It is high so that other callers cannot
 * easily block the coordinator's check.
 */
const SIGNED_PER_MINUTE_MAX = 3000;

export function reachabilityRoutes({ signer }: { signer: Signer }): ApiRouteModuleInstaller {
  return (app, { clock }) => {
    let since = clock.monotonic();
    let signed = 0;
    app.get(REACHABILITY_PATH, { exposeHeadRoute: false, config: { public: true } }, async (request, reply) => {
      const { nonce } = parseRequestInput(query, request.query);
      const now = clock.monotonic();
      if (now - since >= MINUTE_MS) {
        since = now;
        signed = 0;
      }
      if (signed >= SIGNED_PER_MINUTE_MAX) throw reachabilityErrors('too-many');
      signed += 1;
      reply.header('cache-control', 'no-store');
      return { token: signToken(signer, PUBLIC_URL_PROOF_TOKEN_KIND, { nonce }) };
    });
  };
}
