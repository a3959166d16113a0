/** Builds the operator dashboard from the monitoring services (watch/) and its HTTP adapter (dashboard/). */

import { injectFaultCall } from '../../protocol/calls/fault.js';
import type { UsageReportRunner } from '../../protocol/ops/usage/report.js';
import type { Cancel } from '../../protocol/runtime/clock.js';
import type { ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { formatBytes } from '../../protocol/runtime/text/amounts.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import { DashboardFeed, type DashboardFeedDeps } from '../dashboard/feed.js';
import { DASHBOARD_PATH, rejectRootServiceWorkers } from '../dashboard/guard.js';
import { addDashboardRoutes, addDashboardUnavailableRoutes, DashboardServer } from '../dashboard/site.js';
import type { CoordinatorHttpServerDeps } from '../http/server.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import { findNodesUnusableByBrowsers } from '../members/redirects.js';
import { DrainHolderQueryClient } from '../peers/holders.js';
import { formatStandbyName, formatStandbyStatus } from '../standby/status.js';
import { DrainProgressMonitor } from '../watch/drain-watch.js';
import { dashboardErrors } from '../watch/errors.js';
import { NetworkEventLog } from '../watch/event-log.js';
import { NetworkEventRecorder } from '../watch/event-recorder.js';
import { GameDayDrillRunner } from '../watch/game-day.js';
import { NodeLoadHistory } from '../watch/load-history.js';
import { OperatorDashboardSessions } from '../watch/operator-sessions.js';
import { DrainReceiptReader } from '../watch/receipt-book.js';
import { RoleEventRecorder, type StandbySnapshot } from '../watch/role-events.js';
import { explainUserRouting } from '../watch/routing-view.js';
import { GeoTrafficFlowCounter } from '../watch/traffic-flows.js';
import type { DashboardCondition } from '../watch/views.js';
import { listNetworkConditions } from './conditions.js';
import type { CoordinatorCore } from './core.js';
import { inviteNode } from './operator.js';
import { getReceiptStanding } from './receipt-standing.js';
import { previewRevocation, revokeNode } from './revocation.js';
import { getStandbyStatusSeenByActive } from './standby-services.js';
import { buildPeerListing, type NetworkUrlAndPeerProblemSource } from './status.js';

/** Extra time that each game day check allows on top of the configured thresholds. */
const SLACK_MS = { notice: 1000, rehome: 10_000, catchUp: 60_000, repair: 5 * 60_000 };
/** Shared by all healthy nodes, so that the feed sees no change without serialising their lists. */
const NO_CONDITIONS: DashboardCondition[] = [];

export interface DashboardSignInControl {
  /**
   * Creates a single-use sign-in link.
   * @throws `dashboard/off`
   */
  link(): { url: string; expiresAt: number };
  /** Signs out all operators and returns the number of sessions closed. */
  signOutAll(): Promise<number>;
}

export interface OperatorDashboard extends DashboardSignInControl {
  /** Adds the dashboard's routes to the network's HTTP server. */
  mount: CoordinatorHttpServerDeps['pages'];
  ways: GeoTrafficFlowCounter;
  feed: DashboardFeed;
  gameDay: GameDayDrillRunner;
}

export interface OperatorDashboardDeps {
  core: CoordinatorCore;
  facts: NetworkUrlAndPeerProblemSource;
  lifecycle: ServiceLifecycleManager;
  /** The usage reports. If undefined, the dashboard shows that no reports are available. */
  reports: UsageReportRunner | undefined;
}

export function createOperatorDashboard({ core, facts, lifecycle, reports }: OperatorDashboardDeps): OperatorDashboard {
  const { options, clock, random, log, registry, invitations } = core;
  const isOn = options['dashboard.enabled'];
  const listen = isOn ? options['dashboard.listen'] : null;
  // No node depends on dashboard data, so its writes do not advance the counter that detects a restore from backup.
  const store = { iterate: core.store.iterate, get: core.store.get, commit: core.lineage.uncounted.commit };
  const events = new NetworkEventLog({ store, clock, log });
  const sessions = new OperatorDashboardSessions({ store, clock, random });
  const ways = new GeoTrafficFlowCounter(clock);
  const loads = new NodeLoadHistory();
  const drains = new DrainProgressMonitor(core);
  const gameDay = createGameDay(core, events);
  const feed = new DashboardFeed({
    look: () => getDashboardSnapshot(core, facts, events),
    ways: () => ways.list(),
    logger: log,
    clock,
  });
  const url = (): string =>
    ownListener === undefined
      ? facts.networkUrl()
      : (options['dashboard.publicUrl']?.replace(/\/$/, '') ?? ownListener.address ?? '');
  const site: Parameters<typeof addDashboardRoutes>[1] = {
    sessions,
    feed,
    events,
    loads,
    drains,
    gameDay,
    reports,
    registry,
    invitations,
    clock,
    log,
    receipts: new DrainReceiptReader({
      store,
      coordinator: core.key.peerId,
      getStanding: (receipt) => getReceiptStanding(core, receipt),
    }),
    invite: (invitation) => inviteNode(core, invitation),
    revoke: (who, reason, acceptsLoss) => revokeNode(core, who, reason, acceptsLoss),
    previewRevocation: (who) => previewRevocation(core, who),
    explain: (address) => explainUserRouting(core, address),
    isSecure: () => url().startsWith('https:'),
    isOwnOrigin: listen !== null,
  };
  const ownListener = listen === null ? undefined : new DashboardServer(site, { listen });

  if (isOn) {
    let release: Cancel | undefined;
    lifecycle.add('events', events);
    lifecycle.add('chronicle', new NetworkEventRecorder({ ...core, events }));
    lifecycle.add('role events', new RoleEventRecorder({ ...core, events, standby: () => describeStandby(core) }));
    lifecycle.add('load history', {
      start: async () => {
        release = registry.onChange(({ record, load, routable }) => {
          if (routable && load !== undefined) loads.add(record.peerId, load, clock.now());
        });
      },
      stop: async () => release?.(),
    });
    lifecycle.add('operator sessions', sessions);
    lifecycle.add('drain watch', drains);
    lifecycle.add('game day', gameDay);
    lifecycle.add('feed', feed);
    if (ownListener !== undefined) lifecycle.add("operator's listener", ownListener);
  }

  return {
    ways,
    feed,
    gameDay,
    mount: (app) => {
      if (!isOn || ownListener !== undefined) return addDashboardUnavailableRoutes(app, isOn ? 'elsewhere' : 'off');
      rejectRootServiceWorkers(app);
      addDashboardRoutes(app, site);
    },
    link: () => {
      if (!isOn) throw dashboardErrors('off');
      const { secret, expiresAt } = sessions.newLink();
      return { url: `${url()}${DASHBOARD_PATH}/#sign-in=${secret}`, expiresAt };
    },
    signOutAll: async () => {
      if (!isOn) throw dashboardErrors('off');
      const count = await sessions.endAll();
      events.add({ kind: 'operator', tone: 'plain', text: 'All operators were signed out', nodes: [] });
      return count;
    },
  };
}

function describeStandby({ seat, feeds }: CoordinatorCore): StandbySnapshot | undefined {
  return seat.partner && { name: formatStandbyName(seat.partner), isConnected: feeds.directory.isFollowed };
}

function getDashboardSnapshot(
  core: CoordinatorCore,
  facts: NetworkUrlAndPeerProblemSource,
  events: NetworkEventLog,
): ReturnType<DashboardFeedDeps['look']> {
  const { network, peers, repository, notice, rebuild } = buildPeerListing(core, facts, 'operator');
  const standby = getStandbyStatusSeenByActive(core);
  const completeness = core.gapFiller.status();
  const { missing } = completeness;
  const notices = [
    notice,
    rebuild &&
      `The repository is fetching ${rebuild.isTakeover ? 'missing' : 'lost'} data from the nodes. It holds ${formatBytes(repository.bytes)}.`,
  ];
  const conditionsByNode = new Map<string | undefined, DashboardCondition[]>();
  for (const { node, sinceMs, ...condition } of listNetworkConditions(core, facts, completeness)) {
    // A time that is derived from the monotonic clock varies by a millisecond, which would cause an update.
    const rounded = { ...condition, sinceMs: sinceMs && Math.round(sinceMs / 1000) * 1000 };
    conditionsByNode.set(node?.peerId, [...(conditionsByNode.get(node?.peerId) ?? []), rounded]);
  }
  return {
    // The feed sends only changed values, so a field that can vanish needs a value that says so.
    nodes: peers.map((row) => ({
      ...row,
      localOnlyBytes: row.localOnlyBytes ?? 0,
      conditions: conditionsByNode.get(row.peerId) ?? NO_CONDITIONS,
      isEntrance: Boolean(core.members.get(row.peerId)?.credential.entrance),
      ...countVolunteers(core.registry.get(row.peerId)),
    })),
    summary: {
      network,
      version: packageVersion(),
      repository: { bytes: repository.bytes, freeBytes: Number(repository.freeBytes.toPrecision(4)), missing },
      notices: notices.filter((text) => typeof text === 'string'),
      conditions: conditionsByNode.get(undefined) ?? [],
      ...(standby && { standby: formatStandbyStatus(standby) }),
      redirects: findNodesUnusableByBrowsers(peers, facts.networkUrl()),
      usesDbIp: core.geoStatus().state === 'ready',
      isGameDay: core.options['dashboard.gameDay'],
      lastEvent: events.lastId,
    },
  };
}

function countVolunteers(peer: CoordinatorPeerView | undefined) {
  // The last reported load is stale once a node stops sending heartbeats.
  const { connected = 0, cores = 0, running = 0 } = (peer?.presence === 'alive' && peer.load?.volunteers) || {};
  return { volunteers: connected, volunteerCores: cores, volunteerJobs: running };
}

function createGameDay(core: CoordinatorCore, events: NetworkEventLog): GameDayDrillRunner {
  const { options, key, host, registry, directory, homes, repository, clock, log } = core;
  return new GameDayDrillRunner(
    {
      registry,
      directory,
      homes,
      events,
      clock,
      log,
      queries: new DrainHolderQueryClient({ host, repository, clock }),
      needed: () => repository.accounts.needs.all(),
      repository: key.peerId,
      inflict: async (node, fault, signal) => (await callPeer(host, node, injectFaultCall, { fault }, signal)).isAgreed,
    },
    core.live.follow(() => ({
      isAllowed: options['dashboard.gameDay'],
      copies: options.copies,
      startGraceMs: options['liveness.startGraceMs'],
      limits: {
        noticeMs: options['liveness.silentMs'] + SLACK_MS.notice,
        rehomeMs: options['liveness.deadMs'] + SLACK_MS.rehome,
        catchUpMs: SLACK_MS.catchUp,
        repairMs: options['liveness.graceMinutes'] * 60_000 + SLACK_MS.repair,
      },
    })),
  );
}
