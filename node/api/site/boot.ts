/** What Galaxy's page gives its client to start with: the user, the configuration, the token of forms. */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { csrfTokenFor } from '../http/auth.js';
import type { ApiDeps } from '../http/context.js';
import type { ApiServerOptions } from '../http/route-file.js';
import { currentUser } from '../serializers/user.js';
import { configurationOf } from './configuration.js';

export interface ClientBoot {
  /** She gets the sign-in page and nothing else. */
  mustSignIn: boolean;
  /** The `options` of the client's `config.set`. */
  options: object;
  /** For follow.js; absent on a node that is alone. */
  network?: {
    url: string;
    account: string | null;
    entrances?: string[] | undefined;
    notice?: string | undefined;
    /** The user is at this node only to administer it. */
    adminOnly?: true | undefined;
  };
}

export type BootClient = (request: FastifyRequest, reply: FastifyReply) => ClientBoot;

export function createClientBoot(
  deps: Pick<ApiDeps, 'options' | 'identity' | 'accounts' | 'clock' | 'random'>,
  server: Pick<ApiServerOptions, 'networkUrl' | 'detour'> = {},
): BootClient {
  const startedAt = deps.clock.now();
  return (request, reply) => {
    const { account, view, via } = request.caller;
    const url = server.networkUrl?.();
    const detour = server.detour?.();
    const home = account && detour?.standsInFor(account);
    const page = {
      account: via === 'session' ? (account ?? null) : null,
      adminOnly: request.caller.isAway,
      entrances: detour?.entrances(),
      notice:
        home &&
        `${deps.identity.name} stands in for ${home}, which does not answer. What you do here is kept. Earlier jobs, and perhaps your last changes, wait until ${home} or the network's coordinator is back.`,
    };
    return {
      mustSignIn: via === 'anonymous' && !request.session?.visitor,
      ...(url === undefined ? {} : { network: { url, ...page } }),
      options: {
        root: '/',
        user: currentUser(view, deps.accounts),
        config: {
          ...configurationOf({ ...deps, server }, request.caller, startedAt),
          active_view: 'analysis',
          show_inactivity_warning: false,
          tool_dynamic_configs: [],
          stored_workflow_menu_entries: [],
        },
        params: request.query,
        session_csrf_token: csrfTokenFor(request, reply, deps.random, deps.options.publicUrl),
      },
    };
  };
}
