/**
 * Builds a running node's HTTP server (web client and API) from the domain services, and adds the node-level routes.
 * Called by node.ts.
 */

import { PEER_SOCKET_PATHS } from '../../protocol/calls/peer-sockets.js';
import { VOLUNTEER_SOCKET_PATH } from '../../protocol/calls/volunteer.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { refuseUpgrade } from '../../protocol/runtime/http/web-sockets.js';
import { outgoingFetch } from '../../protocol/runtime/outgoing/client.js';
import { listUserStorageSummaries } from '../accounts/user-summary.js';
import { type RequestStartListener, trackActiveRequests } from '../api/http/active-requests.js';
import { isRelayedRequest } from '../api/http/administration.js';
import { HttpRequestSideEffectTracker } from '../api/http/effects.js';
import { noteForwardedRequests } from '../api/http/forwarded-requests.js';
import { isAnonymousCaller } from '../api/http/required-caller.js';
import { type PeerSocketAcceptor, peerSocketRoute } from '../api/http/upgrades.js';
import { type ApiServer, createApiServer } from '../api/server.js';
import { ticketSignInRoutes } from '../api/site/enter.js';
import { networkVisitRoutes } from '../api/site/network-visit.js';
import { nodeAdminRoutes } from '../api/site/node-admin.js';
import { nodeStatusRoutes } from '../api/site/node-status.js';
import { pagePassRoutes } from '../api/site/page-passes.js';
import { dataPlacementRoutes, enforceDataPlacementOnProxies } from '../api/site/placement.js';
import { preferredNodeRoutes } from '../api/site/preferred-node.js';
import { reachabilityRoutes } from '../api/site/reachability.js';
import { isRegistrationOffered } from '../api/users/invitations.js';
import { listMissingWorkflowTools } from '../commands/workflows.js';
import { createNetworkUrlDownCheck } from '../network/address-check.js';
import { toNodeDeparture } from '../network/own-state.js';
import type { WriteReplicationWaiter } from '../network/replication/second-holder.js';
import type { NodeStatusReporter } from '../status/node-status.js';
import type { NodeAdminOverviewService } from '../status/overview.js';
import { isRequestFromMachine, listSetupAdvice } from '../status/setup-advice.js';
import type { UserDataLocationDescriber } from '../status/user-copies.js';
import { describeMissingTutorialTools } from '../toolbox/shed/missing-tools.js';
import { createWebFrontend, type WebFrontendDeps } from '../web/web.js';
import type { NodeCore } from './core.js';
import { createImportedIdResolver } from './data-services.js';
import type { NodeFeatureServices } from './services.js';

export interface NodeHttpServerDeps {
  core: NodeCore;
  domain: NodeFeatureServices;
  /** The node's name and PeerId. The name changes when the node joins a network. */
  identity: { name: string; peerId: string };
  status: NodeStatusReporter;
  overview: NodeAdminOverviewService;
  userCopies?: UserDataLocationDescriber;
  canStop: ControlCommandHandler;
  secondHolder: WriteReplicationWaiter;
  siteUrl: () => string;
  /** Resolves when the node has started. Incoming requests wait until then. */
  opening: Promise<void>;
  onRequest: RequestStartListener;
  /** Takes volunteers' WebSockets once the node has started. The requests are not authenticated. */
  acceptVolunteer?: PeerSocketAcceptor;
}

/** Creates the HTTP server, which the caller must start and stop. The web adapter is added to the core's lifecycle. */
export async function createNodeHttpServer(deps: NodeHttpServerDeps): Promise<ApiServer> {
  const { core, domain, identity, siteUrl, userCopies } = deps;
  const { options, accounts, blobs, log, key: signer, lifecycle } = core;
  const { clock, random, logger } = core.runtime;
  const { homes, tickets, visualizations } = domain;
  const networkUrl = () => core.neighbours.now.networkUrl;
  const web = lifecycle.add(
    'web',
    createWebFrontend({
      clock,
      log: logger,
      identity,
      options,
      visualizations,
      networkUrl,
      describeData: async ({ caller }, page) => userCopies?.status(caller.view, page),
      mayRegister: (request) => isRegistrationOffered(core, request),
      adviseOnSetup: createSetupAdviser(deps),
      describeHome: async ({ caller, session, clientAddress }) => {
        const account = session?.visitor ? undefined : caller.account;
        if (account === undefined || networkUrl() === undefined) return undefined;
        const offer = await core.neighbours.now.findHomeOffer(account, clientAddress);
        return { institution: core.placement.factsOf(account).institution, ...offer };
      },
    }),
  );
  const effects = new HttpRequestSideEffectTracker(() => networkUrl() !== undefined);
  log.onApplied(({ own }) => own && effects.note());
  core.neighbours.directory.beforeChange(() => effects.note());
  const importedIds = createImportedIdResolver(core);
  return createApiServer(
    {
      ...domain,
      importedIds,
      accounts,
      blobs,
      options,
      clock,
      random,
      log: logger,
      identity,
      siteUrl,
      web,
      effects,
      userCopies,
    },
    {
      listen: options.listen,
      opening: deps.opening,
      monitor: core.monitor,
      secondHolder: deps.secondHolder,
      listAdmitting: (domain) => core.neighbours.now.listAdmitting(domain),
      findInstitutionUrl: (log, path) => core.neighbours.now.findInstitutionUrl(log, path),
      networkUrl,
      findDeparture: () => toNodeDeparture(deps.status.getState()),
      isNetworkUrlDown: createNetworkUrlDownCheck({
        facts: () => core.neighbours.now.facts(),
        fetch: core.runtime.fetch ?? outgoingFetch,
        clock,
        logger,
      }),
      detour: () => core.neighbours.now.detour,
      coordinator: () => core.neighbours.now.detour?.routes?.coordinator,
      waitingIds: () => core.neighbours.now.waitingIds,
      signer,
      origins: () => {
        const network = networkUrl();
        return network === undefined ? [] : [new URL(network).origin];
      },
      whenHere: async (account) => {
        await homes.whenHere(account);
        core.accounts.requireCurrent(account);
      },
      routes: [
        noteForwardedRequests(core.reachability),
        ticketSignInRoutes({ tickets, homes }),
        networkVisitRoutes,
        pagePassRoutes,
        reachabilityRoutes({ signer }),
        nodeStatusRoutes({ status: deps.status }),
        nodeAdminRoutes({
          overview: deps.overview,
          canStop: (signal) => deps.canStop({}, () => {}, signal),
          users: () => listUserStorageSummaries(accounts),
          missingTools: () => listMissingWorkflowTools(accounts, core.log, domain.toolbox),
          isHome: (account) => accounts.isHome(account),
          setOptions: (values, by) => core.live.setAll(values, by),
          clock,
        }),
        preferredNodeRoutes({ prefer: (...choice) => core.neighbours.now.prefer(...choice) }),
        dataPlacementRoutes(domain.userPlacement),
        enforceDataPlacementOnProxies(core.placement),
        trackActiveRequests(deps.onRequest),
        // Members do not wait for the end of the start, which may need them.
        peerSocketRoute(PEER_SOCKET_PATHS.member, async (request, socket, head) => {
          const host = core.neighbours.now.peerSockets;
          if (host?.acceptWebSocket === undefined) refuseUpgrade(socket, 404);
          else host.acceptWebSocket(request, socket, head);
        }),
        peerSocketRoute(VOLUNTEER_SOCKET_PATH, async (request, socket, head) => {
          await deps.opening;
          if (deps.acceptVolunteer === undefined) refuseUpgrade(socket, 404);
          else await deps.acceptVolunteer(request, socket, head);
        }),
      ],
    },
  );
}

function createSetupAdviser({ core, domain }: NodeHttpServerDeps): WebFrontendDeps['adviseOnSetup'] {
  return (request) => {
    const { caller, headers } = request;
    const state = {
      hasAdmin: core.accounts.admins.list().length > 0,
      missingTools: describeMissingTutorialTools(domain.toolbox),
    };
    const isAtMachine = isRequestFromMachine({ headers, isRelayed: isRelayedRequest(request) }, core.options);
    const reader = { isAdmin: caller.admin, isSignedIn: !isAnonymousCaller(caller), isAtMachine };
    return listSetupAdvice(state, reader).map((text) => core.runtime.formatCommands(text));
  };
}
