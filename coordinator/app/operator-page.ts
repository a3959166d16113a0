/** Builds the operator dashboard from the monitoring services (watch/) and its HTTP adapter (dashboard/). */

import { faultCall } from '../../protocol/calls/fault.js';
import type { Reports } from '../../protocol/ops/usage/report.js';
import type { Cancel } from '../../protocol/runtime/clock.js';
import type { Lifecycle } from '../../protocol/runtime/lifecycle.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { inBytes } from '../../protocol/runtime/text/amounts.js';
import { call } from '../../protocol/wire/rpc.js';
import { Feed, type FeedDeps } from '../dashboard/feed.js';
import { PAGE_PATH, refuseRootWorkers } from '../dashboard/guard.js';
import { addRefusal, addSite, OwnListener } from '../dashboard/site.js';
import type { HttpDeps } from '../http/server.js';
import { redirectProblems } from '../members/redirects.js';
import { NetworkHolders } from '../peers/holders.js';
import { standbyText, standbyWarnings } from '../standby/status.js';
import { Chronicle } from '../watch/chronicle.js';
import { DrainWatch } from '../watch/drain-watch.js';
import { dashboardErrors } from '../watch/errors.js';
import { EventLog } from '../watch/event-log.js';
import { GameDay } from '../watch/game-day.js';
import { LoadHistory } from '../watch/load-history.js';
import { OperatorSessions } from '../watch/operator-sessions.js';
import { ReceiptBook } from '../watch/receipt-book.js';
import { explainRouting } from '../watch/routing-view.js';
import { Ways } from '../watch/ways.js';
import type { CoordinatorCore } from './core.js';
import { invite, revoke } from './operator.js';
import { standbyStatusOf } from './standby-services.js';
import { type DoorFacts, peerListing } from './status.js';

/** Extra time that each game day check allows on top of the configured thresholds. */
const SLACK_MS = { notice: 1000, rehome: 10_000, catchUp: 60_000, repair: 5 * 60_000 };

export interface OperatorAccess {
  /**
   * Creates a single-use sign-in link.
   * @throws `dashboard/off`
   */
  link(): { url: string; expiresAt: number };
  /** Signs out all operators and returns the number of sessions closed. */
  signOutAll(): Promise<number>;
}

export interface OperatorPage extends OperatorAccess {
  /** Adds the dashboard's routes to the network's HTTP server. */
  mount: HttpDeps['pages'];
  ways: Ways;
  feed: Feed;
  gameDay: GameDay;
}

export interface OperatorPageDeps {
  core: CoordinatorCore;
  facts: DoorFacts;
  lifecycle: Lifecycle;
  /** The usage reports. If undefined, the dashboard shows that no reports are available. */
  reports: Reports | undefined;
}

export function createOperatorPage({ core, facts, lifecycle, reports }: OperatorPageDeps): OperatorPage {
  const { options, clock, random, log, registry, invitations } = core;
  const isOn = options['dashboard.enabled'];
  const listen = isOn ? options['dashboard.listen'] : null;
  // No node depends on dashboard data, so its writes are excluded from restore detection.
  const store = { iterate: core.store.iterate, get: core.store.get, commit: core.lineage.uncounted.commit };
  const events = new EventLog({ store, clock, log });
  const sessions = new OperatorSessions({ store, clock, random });
  const ways = new Ways(clock);
  const loads = new LoadHistory();
  const drains = new DrainWatch(core);
  const gameDay = createGameDay(core, events);
  const feed = new Feed({ look: () => getDashboardSnapshot(core, facts, events), ways: () => ways.list(), clock });
  const url = (): string =>
    ownListener === undefined
      ? facts.networkUrl()
      : (options['dashboard.publicUrl']?.replace(/\/$/, '') ?? ownListener.address ?? '');
  const site: Parameters<typeof addSite>[1] = {
    ...{ sessions, feed, events, loads, drains, gameDay, reports, registry, invitations, clock, log },
    receipts: new ReceiptBook({ store, coordinator: core.key.peerId }),
    invite: (invitation) => invite(core, invitation),
    revoke: (who, reason) => revoke(core, who, reason),
    explain: (address) => explainRouting(core, address),
    isSecure: () => url().startsWith('https:'),
    isOwnOrigin: listen !== null,
  };
  const ownListener = listen === null ? undefined : new OwnListener(site, { listen });

  if (isOn) {
    let release: Cancel | undefined;
    lifecycle.add('events', events);
    lifecycle.add('chronicle', new Chronicle({ ...core, events }));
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
      if (!isOn || ownListener !== undefined) return addRefusal(app, isOn ? 'elsewhere' : 'off');
      refuseRootWorkers(app);
      addSite(app, site);
    },
    link: () => {
      if (!isOn) throw dashboardErrors('off');
      const { secret, expiresAt } = sessions.newLink();
      return { url: `${url()}${PAGE_PATH}/#sign-in=${secret}`, expiresAt };
    },
    signOutAll: async () => {
      if (!isOn) throw dashboardErrors('off');
      const count = await sessions.endAll();
      events.add({ kind: 'operator', tone: 'plain', text: 'All operators were signed out', nodes: [] });
      return count;
    },
  };
}

function getDashboardSnapshot(core: CoordinatorCore, facts: DoorFacts, events: EventLog): ReturnType<FeedDeps['look']> {
  const { network, peers, repository, notice, rebuild } = peerListing(core, facts, 'operator');
  const standby = standbyStatusOf(core);
  const notices = [
    notice,
    core.geoStatus().problem,
    ...(standby === null ? [] : standbyWarnings(standby)).map(({ problem, remedy }) => `${problem} ${remedy}`),
    repository.problem && `The repository is not accepting new data: ${repository.problem}`,
    rebuild &&
      `The repository is fetching ${rebuild.isTakeover ? 'missing' : 'lost'} data from the nodes. It holds ${inBytes(repository.bytes)}.`,
  ];
  return {
    nodes: peers,
    summary: {
      network,
      version: packageVersion(),
      repository: { bytes: repository.bytes, freeBytes: Number(repository.freeBytes.toPrecision(4)) },
      notices: notices.filter((text) => typeof text === 'string'),
      ...(standby && { standby: standbyText(standby) }),
      redirects: redirectProblems(peers, facts.networkUrl()),
      usesDbIp: core.geoStatus().state === 'ready',
      isGameDay: core.options['dashboard.gameDay'],
      lastEvent: events.lastId,
    },
  };
}

function createGameDay(core: CoordinatorCore, events: EventLog): GameDay {
  const { options, key, host, registry, directory, homes, repository, clock, log } = core;
  return new GameDay(
    {
      ...{ registry, directory, homes, events, clock, log },
      queries: new NetworkHolders({ host, repository, clock }),
      needed: () => repository.accounts.needs.all(),
      repository: key.peerId,
      inflict: async (node, fault, signal) => (await call(host, node, faultCall, { fault }, signal)).isAgreed,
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
