/**
 * Builds the coordinator's adapters for users (http/, dashboard/) and for nodes (peers/). Part of the composition root
 * (coordinator.ts). The adapters start after the core and stop before it.
 */

import type { Server } from 'node:http';
import { createFastTunnels } from '../../protocol/blobs/fast-channel.js';
import { BlobUseReader } from '../../protocol/log/blob-uses.js';
import { ImportedServerWatcher, listStoredImportedServers } from '../../protocol/log/imported-servers.js';
import type { UsageReportRunner } from '../../protocol/ops/usage/report.js';
import { AccountProxyNodePolicy } from '../../protocol/placement/proxies.js';
import { CHANGE_WAITS_PER_NODE_MAX } from '../../protocol/runtime/http/change-waits.js';
import { enforceProxySecret } from '../../protocol/runtime/http/proxy-secret.js';
import type { LifecycleService, ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import { stripPeerIdsFromAddresses } from '../../protocol/trust/coordinator-list.js';
import { KeyedSemaphore, serveHttpTunnelStream, TunnelAgent } from '../../protocol/wire/http-tunnel.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../../protocol/wire/limits.js';
import { createPublicPageRoutes } from '../dashboard/pages.js';
import { BrowserLatencyProbePlanner } from '../http/first-visit.js';
import { CoordinatorHttpGateway } from '../http/gateway.js';
import {
  CoordinatorHttpServer,
  type CoordinatorHttpServerDeps,
  type CoordinatorHttpServerOptions,
} from '../http/server.js';
import { serveToolCatalogRpc } from '../peers/catalog.js';
import { serveBlobDeletionRpc } from '../peers/deletion.js';
import { serveAccountDirectoryRpc } from '../peers/directory.js';
import { createErasureCallHandlers } from '../peers/erasure.js';
import { relayMembershipChanges } from '../peers/gossip.js';
import { serveCoordinatorNodeDrainRpc } from '../peers/handover.js';
import { serveJoinRequests } from '../peers/lobby.js';
import { UnregisteredNodeDialer } from '../peers/member-search.js';
import { serveMemberListRpc } from '../peers/members.js';
import { createDataPlacementRuleExchange } from '../peers/placement.js';
import { NodeRegistrationServer } from '../peers/registration.js';
import { serveCoordinatorItemSharingRpc } from '../peers/sharing.js';
import { serveStandbyReplicationRpc } from '../peers/standby.js';
import { listNodesWithStrandedChanges } from '../repository/log-gaps.js';
import type { CoordinatorCore } from './core.js';
import { createOperatorDashboard, type OperatorDashboard } from './operator-page.js';
import { attestReceipt } from './receipt-standing.js';
import { createFailoverRegistrationHooks, createStandbySyncService } from './standby-services.js';
import { buildPeerListing, getCoordinatorStatus, type NetworkUrlAndPeerProblemSource } from './status.js';

const WAITING_PER_NODE_MAX = 1024;

export type CreateCoordinatorHttpServer = (
  deps: CoordinatorHttpServerDeps,
  options: CoordinatorHttpServerOptions,
) => LifecycleService & { readonly address: string | undefined; readonly server?: Server };

export interface CoordinatorServersDeps {
  core: CoordinatorCore;
  /** The lifecycle to which the adapters and libp2p hosts are added. */
  lifecycle: ServiceLifecycleManager;
  createDoor?: CreateCoordinatorHttpServer | undefined;
  monitor?: CoordinatorHttpServerDeps['monitor'];
  /** The usage reports shown on the operator dashboard. */
  reports?: UsageReportRunner | undefined;
}

export interface CoordinatorServers extends NetworkUrlAndPeerProblemSource {
  http: ReturnType<CreateCoordinatorHttpServer>;
  registrations: NodeRegistrationServer;
  page: OperatorDashboard;
}

export function createCoordinatorServers(deps: CoordinatorServersDeps): CoordinatorServers {
  const { core, lifecycle, createDoor = (...given) => new CoordinatorHttpServer(...given) } = deps;
  const { options, key, log, clock, random, trustedProxies, host, lobby } = core;
  const { members, directory, registry, homes, sessions, terms, heads, reports, erasures, reachability } = core;
  const network = options.networkName;

  const fastTunnels = createFastTunnels({ host, clock, random, log });
  const agent = new TunnelAgent(
    { host, clock, fastTunnels },
    { streamsPerPeerMax: options['gateway.streamsPerNodeMax'] + CHANGE_WAITS_PER_NODE_MAX },
  );
  const requestSlots = new KeyedSemaphore({
    placesMax: options['gateway.streamsPerNodeMax'],
    waitingMax: WAITING_PER_NODE_MAX,
  });
  const networkUrl = (): string =>
    options.publicUrl?.replace(/\/$/, '') ?? httpServer.address ?? `http://${options.listen}`;
  const statusSource: NetworkUrlAndPeerProblemSource = {
    networkUrl,
    problemOf: (peer, audience) => core.departures.describeDoubt(peer) ?? registrations.problemOf(peer, audience),
    problemSince: (peer) => registrations.problemSince(peer),
  };
  const page = createOperatorDashboard({ core, facts: statusSource, lifecycle, reports: deps.reports });
  const proxies = new AccountProxyNodePolicy(core);
  const usesDbIp = () => core.geoStatus().state === 'ready';
  const firstVisits = new BrowserLatencyProbePlanner(
    { homes, registry, locate: core.locate, usesDbIp },
    { networkUrl },
  );
  const gateway = new CoordinatorHttpGateway(
    {
      agent,
      places: requestSlots,
      clock,
      log,
      sessions,
      directory,
      homes,
      registry,
      proxies,
      locate: core.locationOf,
      firstVisits: options['gateway.timeNodes'] ? firstVisits : undefined,
      ways: page.ways,
      importedServers: () => listStoredImportedServers(core.store),
    },
    core.live.follow(() => ({
      networkUrl,
      trustedProxies,
      streamsPerClientMax: options['gateway.streamsPerClientMax'],
    })),
  );
  const httpServer = createDoor(
    {
      monitor: deps.monitor,
      gateway,
      proxies,
      sessions,
      registry,
      random,
      clock,
      status: () => getCoordinatorStatus(core, statusSource, 'public'),
      attestReceipt: (query) => attestReceipt(core, query),
      pages: createPublicPageRoutes({
        listing: () => buildPeerListing(core, statusSource, 'public'),
        more: page.mount,
      }),
      hosts: { coordinator: host, lobby },
      screenRequests: (server) => enforceProxySecret(server, options, log),
    },
    { listen: options.listen, trustedProxies },
  );
  const imports = lifecycle.add('imports', new ImportedServerWatcher(core.store, () => core.repository.accounts));
  const ruleExchange = createDataPlacementRuleExchange(core);
  const registrations = new NodeRegistrationServer(
    {
      host,
      terms,
      departures: core.departures,
      ruleExchange,
      rosters: createFailoverRegistrationHooks(core),
      registry,
      members,
      directory,
      reachability,
      heads,
      reports,
      erasures,
      releaseGate: core.releaseGate,
      hasImports: () => imports.hasAny,
      signer: key,
      clock,
      log,
    },
    core.live.follow(() => ({
      network,
      requireReachableUrl: options.requireReachableUrl,
      redialMs: options['liveness.redialMs'],
      networkUrl,
    })),
  );

  lifecycle.add('standby', createStandbySyncService(core));
  lifecycle.add('calls', { start: () => serveCalls(core, networkUrl, registrations) });
  lifecycle.add('placement rules', ruleExchange);
  lifecycle.add('registrations', registrations);
  // Start HTTP before the libp2p host, because the welcome message to nodes includes the HTTP port.
  lifecycle.add('http', httpServer);
  lifecycle.add('relayed requests', {
    start: () =>
      host.handle(LIBP2P_PROTOCOLS.http, LIBP2P_PROTOCOL_LIMITS.http, async (stream) => {
        if (httpServer.server === undefined) stream.abort(new Error('this coordinator has no HTTP server'));
        else await serveHttpTunnelStream(httpServer.server, fastTunnels.inbound(stream), { clock });
      }),
  });
  lifecycle.add('fast tunnels', { start: () => fastTunnels.serve() });
  lifecycle.add('release check', core.releaseCheck);
  lifecycle.add('network', host);
  lifecycle.add('gossip', { start: async () => relayMembershipChanges({ host, members, clock }, { network }) });
  lifecycle.add('lobby', lobby);
  const getAddresses = () => ({
    addresses: stripPeerIdsFromAddresses(host.addresses()),
    lobby: stripPeerIdsFromAddresses(lobby.addresses()),
  });
  lifecycle.add('roster', { start: () => core.seat.publish(network, terms.term, getAddresses()) });
  lifecycle.add('release gate', {
    start: async () => core.gateOpener.watch(registrations),
    stop: () => core.gateOpener.stop(),
  });
  lifecycle.add('member search', new UnregisteredNodeDialer(core));
  // Stop the adapters before their hosts, so that the shutdown is not mistaken for a crash.
  lifecycle.add('doors', {
    stop: async () => {
      await httpServer.stop?.();
      agent.destroy();
      await registrations.stop();
    },
  });

  return { ...statusSource, http: httpServer, registrations, page };
}

/** Registers the RPC handlers for members, and for non-members that ask to join. */
async function serveCalls(
  core: CoordinatorCore,
  networkUrl: () => string,
  registrations: NodeRegistrationServer,
): Promise<void> {
  const { seat, authority, secondMachine } = core;
  const { log, clock, host, lobby, members, invitations, reachability, networkKey } = core;
  const { directory, registry, homes, sessions, signIn, reminders, repository, judges, drains } = core;
  const network = core.options.networkName;
  await serveMemberListRpc({ host, members, clock, log });
  const logs = () => repository.accounts;
  await serveAccountDirectoryRpc({
    host,
    members,
    directory,
    registry,
    homes,
    sessions,
    signIn,
    reminders,
    authority,
    secondMachine,
    mayAnswer: (peer) => seat.isActive && (seat.partner === undefined || registrations.isRegistered(peer)),
    waiting: async (account, except) =>
      core.placement.isLocalOnly(account) ? [] : listNodesWithStrandedChanges(core, account, except),
    logs,
    clock,
    log,
  });
  const earlyDeletion = { judges, uses: new BlobUseReader(core.store), reports: core.reports };
  await serveBlobDeletionRpc({ host, judges, earlyDeletion, calls: createErasureCallHandlers(core), clock, log });
  await serveToolCatalogRpc(core);
  await serveCoordinatorItemSharingRpc(core);
  await serveStandbyReplicationRpc(core);
  await serveCoordinatorNodeDrainRpc({
    host,
    authority,
    secondMachine,
    drains,
    departures: core.departures,
    homes,
    moves: core.moves,
    networkUrl,
    directory,
    registry,
    clock,
    log,
  });
  await serveJoinRequests(
    {
      lobby,
      host,
      releaseGate: core.releaseGate,
      openGateIfReady: () => core.gateOpener.openIfReady(),
      standbyAddresses: () => seat.partner?.addresses ?? [],
      invitations,
      members,
      reachability,
      clock,
      log,
    },
    { network, networkKey: () => networkKey.hex, networkUrl },
  );
}
