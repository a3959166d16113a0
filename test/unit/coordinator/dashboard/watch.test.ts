/** Tests the services behind the operator dashboard, with a manual clock. */
import { PassThrough } from 'node:stream';
import { describe, expect, it } from 'vitest';
import {
  DASHBOARD_CLIENT_BACKLOG_UPDATES_MAX,
  DASHBOARD_CLIENTS_MAX,
  DASHBOARD_UPDATE_INTERVAL_MS,
  DashboardFeed,
} from '../../../../coordinator/dashboard/feed.js';
import {
  type CoordinatorPeerView,
  createInitialPublicUrlCheck,
  createPeerRecord,
  toOperatorNodeListEntry,
} from '../../../../coordinator/members/peer.js';
import { estimateDrainProgress } from '../../../../coordinator/watch/drain-watch.js';
import { NetworkEventLog } from '../../../../coordinator/watch/event-log.js';
import { NodeLoadHistory } from '../../../../coordinator/watch/load-history.js';
import {
  OPERATOR_SESSION_LIFETIME_MS,
  OPERATOR_SESSIONS_MAX,
  OPERATOR_SIGN_IN_LINK_LIFETIME_MS,
  OperatorDashboardSessions,
} from '../../../../coordinator/watch/operator-sessions.js';
import { GeoTrafficFlowCounter } from '../../../../coordinator/watch/traffic-flows.js';
import type { DashboardFeedUpdate, DashboardNodeRow } from '../../../../coordinator/watch/views.js';
import { silentLogger as log } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom as random } from '../../../../protocol/runtime/random.js';
import { ManualClock, MemoryStore } from '../../../fixtures/coordinator/support.js';

describe('the feed', () => {
  function createFixture() {
    const clock = new ManualClock();
    const row = (peerId: string): DashboardNodeRow => {
      const peer = {
        record: createPeerRecord(peerId, 0),
        presence: 'alive',
        presenceReason: 'heard',
        url: createInitialPublicUrlCheck(null),
      };
      return { ...toOperatorNodeListEntry(peer as CoordinatorPeerView), accounts: 0, problem: null };
    };
    const state = { nodes: [row('a'), row('b')], looks: 0 };
    const summary = {
      network: 'n',
      version: '1',
      repository: { bytes: 0, freeBytes: 0 },
      notices: [],
      isGameDay: false,
      lastEvent: 0,
    };
    const look = () => {
      state.looks += 1;
      return { nodes: state.nodes, summary };
    };
    const feed = new DashboardFeed({ look, ways: () => [], clock, logger: log });
    const open = (highWaterMark = 1e6) => {
      const stream = new PassThrough({ highWaterMark });
      feed.add(stream, () => true);
      return stream;
    };
    return { clock, state, row, feed, open };
  }
  const last = (stream: PassThrough): DashboardFeedUpdate =>
    JSON.parse(String(stream.read(stream.readableLength)).trim().split('data: ').at(-1) ?? '');

  it('clears the stop of a node that is back', () => {
    const { clock, state, row, open } = createFixture();
    state.nodes = [{ ...row('a'), stop: { atMs: 1, waitingText: '' } }];
    const stream = open();
    state.nodes = [row('a')];
    clock.advance(DASHBOARD_UPDATE_INTERVAL_MS);
    expect(last(stream).nodes).toEqual([{ peerId: 'a', stop: null }]);
  });

  it('sends everything first, and then only the fields that changed', () => {
    const { clock, state, row, open } = createFixture();
    const stream = open();
    expect(last(stream)).toMatchObject({ isWhole: true, nodes: state.nodes, summary: { network: 'n' } });
    state.nodes = [{ ...row('a'), running: 3, lastHeardMs: 77, isBehind: true }];
    clock.advance(DASHBOARD_UPDATE_INTERVAL_MS);
    expect(last(stream)).toEqual({
      now: clock.now(),
      isWhole: false,
      nodes: [{ peerId: 'a', running: 3, isBehind: true }],
      gone: ['b'],
    });
  });

  it('buffers nothing for a slow client, sends it a full update when it resumes, and drops a stalled client', async () => {
    const { clock, state, open } = createFixture();
    const [slow, stuck] = [open(1), open(1)];
    const held = stuck.writableLength;
    clock.advance(5 * DASHBOARD_UPDATE_INTERVAL_MS);
    expect(stuck.writableLength).toBe(held);
    const drained = new Promise((resolve) => slow.once('drain', resolve));
    slow.read();
    await drained;
    clock.advance(DASHBOARD_UPDATE_INTERVAL_MS);
    expect(last(slow).isWhole).toBe(true);
    clock.advance((DASHBOARD_CLIENT_BACKLOG_UPDATES_MAX + 3) * DASHBOARD_UPDATE_INTERVAL_MS);
    expect(stuck.destroyed).toBe(true);
    slow.destroy();
    clock.advance(DASHBOARD_UPDATE_INTERVAL_MS);
    const { looks } = state;
    clock.advance(10 * DASHBOARD_UPDATE_INTERVAL_MS);
    expect(state.looks).toBe(looks);
  });

  it('limits the number of clients', () => {
    const { feed, open } = createFixture();
    for (let page = 0; page < DASHBOARD_CLIENTS_MAX; page++) open();
    expect(() => feed.assertRoom()).toThrow('open in 64 browser tabs');
  });
});

it('links and sessions expire, the oldest session is evicted, and the store holds no secret', async () => {
  const [clock, store] = [new ManualClock(), new MemoryStore()];
  const sessions = new OperatorDashboardSessions({ store, clock, random });
  const late = sessions.newLink();
  clock.advance(OPERATOR_SIGN_IN_LINK_LIFETIME_MS);
  await expect(sessions.signIn(late.secret)).rejects.toMatchObject({ code: 'dashboard/bad-link' });
  const created: { cookie: string; key: string }[] = [];
  for (let count = 0; count <= OPERATOR_SESSIONS_MAX; count++)
    created.push(await sessions.signIn(sessions.newLink().secret));
  const again = new OperatorDashboardSessions({ store: store.restart(), clock, random });
  await again.start();
  const valid = () => created.map(({ cookie, key }) => again.find(cookie, key) !== undefined);
  expect(valid()).toEqual([false, ...Array(OPERATOR_SESSIONS_MAX).fill(true)]);
  expect([...store.data].join()).not.toMatch(new RegExp(created.flatMap(Object.values).join('|')));
  clock.advance(OPERATOR_SESSION_LIFETIME_MS);
  expect(valid()).not.toContain(true);
});

it('the event log retains the newest events across a restart, and pages through those of a node', async () => {
  const [clock, store] = [new ManualClock(), new MemoryStore()];
  const events = new NetworkEventLog({ store, clock, log }, { eventsMax: 10 });
  for (let at = 1; at <= 25; at++)
    events.add({ kind: 'node', tone: 'plain', text: `Event ${at}`, nodes: [`n${at % 2}`] });
  await events.stop();
  expect(store.data.size).toBe(10);
  const again = new NetworkEventLog({ store, clock, log });
  await again.start();
  expect(again.lastId).toBe(25);
  expect(again.find({ limit: 2, node: 'n0', before: 22 })).toMatchObject({
    events: [{ id: 20 }, { id: 18 }],
    hasMore: true,
  });
  expect(again.find({ limit: 2, text: 'event 1', before: 17 })).toMatchObject({ events: [{ id: 16 }], hasMore: false });
});

it('the load history records the maximum per interval, leaves gaps, and drops old values', () => {
  const loads = new NodeLoadHistory();
  const start = 1_800_000_000_000;
  for (const [ms, running] of [
    [0, 5],
    [1000, 2],
    [20_000, 0],
  ] as const)
    loads.add('a', { running, queued: 0, atRiskBytes: 0 }, start + ms);
  expect(loads.of('a', 'hour', start + 20_000).running.slice(-4)).toEqual([null, 5, null, 0]);
  expect(loads.of('a', 'hour', start + 3_600_000).running.filter((value) => value !== null)).toEqual([0]);
  expect(loads.of('a', 'day', start + 3_600_000).running).toContain(5);
});

it('traffic flows count distinct clients by coarse location, and expire', () => {
  const clock = new ManualClock();
  const flows = new GeoTrafficFlowCounter(clock);
  for (let request = 0; request < 2000; request++)
    flows.add(`192.0.2.${request % 200}`, { lat: 59.33, lon: 18.07 }, 'a');
  const [flow, ...others] = flows.list();
  expect([flow, others]).toEqual([{ from: { lat: 57.5, lon: 17.5 }, to: 'a', visitors: expect.any(Number) }, []]);
  expect(Math.abs((flow?.visitors ?? 0) - 200)).toBeLessThan(20);
  clock.advance(3_600_000);
  expect(flows.list()).toEqual([]);
});

it("a drain's remaining time is that of its slowest step, and unknown while a step is stalled", () => {
  const looks = [
    { atMs: 0, accounts: 10, bytes: 0, jobs: 0 },
    { atMs: 10_000, accounts: 8, bytes: 1000, jobs: 0 },
    { atMs: 20_000, accounts: 5, bytes: 900, jobs: 0 },
  ];
  const view = estimateDrainProgress({ since: 0, most: {}, looks });
  expect([view.leftMs, view.steps.map(({ state }) => state)]).toEqual([90_000, ['going', 'done', 'going', 'waiting']]);
  expect(estimateDrainProgress({ since: 0, most: {}, looks: looks.slice(0, 2) }).leftMs).toBeNull();
  const waiting = estimateDrainProgress({ since: 0, most: { accounts: 10 }, looks: looks.slice(0, 1) });
  expect(waiting.say).toContain('finished its uploads');
});
