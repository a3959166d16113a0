/** Builds the services for proxying and fallback routing (network/failover/). Part of the composition root. */

import { createFastTunnels } from '../../protocol/blobs/fast-channel.js';
import { isBusy } from '../../protocol/membership/heartbeats.js';
import { AccountProxyNodePolicy } from '../../protocol/placement/proxies.js';
import { rankFallbackEntrances } from '../network/failover/choose-route.js';
import { CoordinatorOutageUserRouter, type NodeToNodeHttpProxyServices } from '../network/failover/fallback-router.js';
import { AccountProxyTargetSelector } from '../network/failover/proxy-routes.js';
import type { AccountHomeManager } from '../network/homes/homes.js';
import type { JoinedNetworkRecord } from '../network/network-record.js';
import { FallbackUserRoutingRpcEndpoint } from '../peers/fallback-calls.js';
import type { NodePeerNetwork } from '../peers/network.js';
import { lacksHeartbeats } from '../peers/previous-release.js';
import type { NodeCore } from './core.js';
import type { NodeFeatureServices } from './services.js';

export interface ProxyAndFallbackRoutingDeps {
  core: NodeCore;
  domain: NodeFeatureServices;
  record: JoinedNetworkRecord;
  network: NodePeerNetwork;
  homes: AccountHomeManager;
  /** Returns the PeerId of the member with the given node number. */
  member: (node: number) => string | undefined;
  logPartners: () => string[];
  isLeaving: () => boolean;
  digest: () => { state: string };
}

export interface ProxyAndFallbackRoutingServices extends NodeToNodeHttpProxyServices {
  guide: CoordinatorOutageUserRouter;
  calls: FallbackUserRoutingRpcEndpoint;
}

const ENTRANCES_MAX = 3;

export function createProxyAndFallbackRouting(deps: ProxyAndFallbackRoutingDeps): ProxyAndFallbackRoutingServices {
  const { core, homes, member, isLeaving } = deps;
  const { key, log, leases, guests } = core;
  const { clock, random, logger } = core.runtime;
  const { jobs, scheduler, uploads } = deps.domain;
  const { coordinator, credential } = deps.record;
  const { host, peers, lanes, registration, directory, detection } = deps.network;
  const isMemberBusy = (peer: string) => isBusy(detection.getHeartbeat(peer));
  const calls = new FallbackUserRoutingRpcEndpoint({
    host,
    fastTunnels: createFastTunnels({ host, clock, random, log: logger }),
    member,
    whereabouts: (query) => guide.whereabouts(query),
    clock,
    log: logger,
  });
  const guide: CoordinatorOutageUserRouter = new CoordinatorOutageUserRouter({
    self: key.peerId,
    signer: key,
    coordinator,
    credential,
    registration,
    holders: peers,
    courier: lanes,
    log,
    leases,
    guests,
    homes,
    uploads,
    isLeaving,
    clock,
    logger,
    ask: (...args) => calls.ask(...args),
    hints: (...args) => calls.hints(...args),
    accountNamed: (login) => core.accounts.heldByLogin(login),
    locate: (account) => directory.locate(account),
    livenessOf: (peer) => peers.liveness(peer),
    // A member that ignores the load would choose another temporary home than the others.
    isBusy: () =>
      isMemberBusy(key.peerId) &&
      !peers
        .statuses()
        .some(({ peerId, routable }) => routable && lacksHeartbeats(detection.get(peerId)?.announcement)),
    whyNotHosted: async (account) => {
      await core.placement.learn(account);
      return core.placement.whyNotHome(account, key.peerId);
    },
    fetchMissingRights: async (account) => {
      const id = core.institutions.idOf(account);
      if (id !== undefined && Object.keys(await log.vector(id)).length === 0) await core.institutions.refresh(id, 0);
    },
    work: {
      resume: (account) => {
        deps.domain.archiveExports.adopt(account);
        return jobs.across.adopt(account);
      },
      release: (account) => {
        scheduler.release(account);
        void deps.domain.archiveExports.release(account);
        return jobs.across.release(account);
      },
    },
  });
  const routes = new AccountProxyTargetSelector({
    self: key.peerId,
    coordinator,
    rules: new AccountProxyNodePolicy({ members: deps.network.members, placement: core.placement }),
    guide,
    directory,
    registration,
    accountNamed: (login) => core.accounts.heldByLogin(login),
    statusOf: (peer) => peers.status(peer),
    isConnected: (peer) => host.isConnected(peer),
    isDrained: () => deps.digest().state === 'drained',
    lastingUrl: () => (deps.network.reachable?.ok && !isLeaving() ? (core.options.publicUrl ?? undefined) : undefined),
    clock,
  });
  return {
    guide,
    routes,
    calls,
    tunnel: calls.tunnel,
    nameOf: (peer) => peers.nameOf(peer),
    entrances: () => {
      const partners = deps.logPartners();
      const nodes = peers
        .statuses()
        .flatMap(({ peerId, routable, publicUrl: url }) =>
          routable && url ? { url, isLogPartner: partners.includes(peerId), isBusy: isMemberBusy(peerId) } : [],
        );
      const urls = rankFallbackEntrances(nodes).map(({ url }) => url);
      return [...new Set(urls)].slice(0, ENTRANCES_MAX).map((url) => url.replace(/\/$/, ''));
    },
    standsInFor: (account) => {
      const home = guests.isOpen(account) ? guests.owed.get(account) : undefined;
      return home && peers.nameOf(home);
    },
  };
}
