/** Builds the bootstrap data for Galaxy's web client: the user, the configuration and the CSRF token. */

import type { FastifyReply, FastifyRequest } from 'fastify';
import type { SignInSite } from '../../accounts/vouching/password-rules.js';
import { describeOtherNode } from '../../network/node-names.js';
import { isRelayedRequest } from '../http/administration.js';
import type { ApiDeps } from '../http/context.js';
import { getCsrfToken } from '../http/cross-site.js';
import type { ApiServerOptions } from '../http/route-file.js';
import { serializeCurrentUser } from '../serializers/user.js';
import { hasAdmittingLink } from '../users/invitations.js';
import { buildClientConfiguration } from './configuration.js';
import { isNetworkVisit } from './network-visit.js';

export interface ClientBootstrapData {
  /** Whether the caller may see only the sign-in page. */
  mustSignIn: boolean;
  /** Whether the caller has no account, and gets the page only to read a shared item. */
  isReadOnly?: boolean;
  /** Whether the caller may add tools of her own. */
  hasCustomTools: boolean;
  /** The answer to `GET /context`, from which the client starts. */
  context: { config: object; user: object; session_csrf_token: string };
  /** Network details for follow.js, which moves open pages to the user's home. Absent on a standalone node. */
  network?: {
    url: string;
    account: string | null;
    /** The PeerId of the node that served the page. */
    node: string;
    entrances?: string[] | undefined;
    notice?: string | undefined;
    /** Whether banner.js should ask what data the user is missing. */
    mayMissData?: true | undefined;
    /** The institutions whose users sign in at another address, for sign-in-sites.js. */
    signInSites?: SignInSite[] | undefined;
    /** This node's institution, for institutions.js. Set only for a visitor who came through the network's address. */
    institution?: string | undefined;
    /** The user is at this node only to administer it. */
    adminOnly?: true | undefined;
  };
}

export type ClientBootstrapProvider = (request: FastifyRequest, reply: FastifyReply) => ClientBootstrapData;

export function createClientBootstrap(
  deps: Pick<
    ApiDeps,
    'options' | 'identity' | 'accounts' | 'clock' | 'random' | 'fileSourceCatalog' | 'userTools' | 'userCopies'
  >,
  server: Pick<ApiServerOptions, 'networkUrl' | 'detour'> = {},
): ClientBootstrapProvider {
  const startedAt = deps.clock.now();
  return (request, reply) => {
    const { account, view, via } = request.caller;
    const url = server.networkUrl?.();
    const detour = server.detour?.();
    const home = account && detour?.standsInFor(account);
    const isNewcomer = via === 'anonymous' || Boolean(request.session?.visitor);
    const mayChoose = isNewcomer && isNetworkVisit(request) && !hasAdmittingLink(deps, request);
    const page = {
      account: via === 'session' ? (account ?? null) : null,
      node: deps.identity.peerId,
      adminOnly: request.caller.isAway,
      mayMissData: (account !== undefined && deps.userCopies?.mayMissData(account)) || undefined,
      entrances: detour?.entrances(),
      signInSites: listOtherSites(request, deps),
      institution: mayChoose ? deps.identity.name : undefined,
      notice:
        home &&
        `${describeOtherNode(home, deps.identity.name, 'The')} is unavailable, so ${deps.identity.name} is serving you temporarily. Your work here is saved. Earlier jobs, and possibly your latest changes, are on hold until ${describeOtherNode(home, deps.identity.name)} or the network's coordinator is back.`,
    };
    return {
      mustSignIn: hasNoAccount(request),
      hasCustomTools: deps.userTools.mayUse(request.caller),
      ...(url === undefined ? {} : { network: { url, ...page } }),
      context: {
        user: serializeCurrentUser(view, deps.accounts),
        config: {
          ...buildClientConfiguration({ ...deps, server }, request, startedAt),
          // Chooses the page for history exports: the wizard with its records, or the simpler one with a lasting link.
          enable_celery_tasks: !hasNoAccount(request) && deps.fileSourceCatalog.hasWritableFor(account),
        },
        session_csrf_token: getCsrfToken(request, reply, deps.random, deps.options.publicUrl),
      },
    };
  };
}

/** Whether the caller has neither a registered account nor the session of an anonymous one. */
export function hasNoAccount({ caller, session }: Pick<FastifyRequest, 'caller' | 'session'>): boolean {
  return caller.via === 'anonymous' && !session?.visitor;
}

function listOtherSites(request: FastifyRequest, { accounts, identity }: Pick<ApiDeps, 'accounts' | 'identity'>) {
  const isSite = accounts.vouched.isOffered && !isRelayedRequest(request);
  const sites = accounts.passwordRules.sites().filter(({ institution }) => !isSite || institution !== identity.name);
  return sites.length === 0 ? undefined : sites;
}
