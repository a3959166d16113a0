import { join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import {
  declareNetworkNodeMetrics,
  NODES_WITH_OWN_METRIC_SERIES_MAX,
} from '../../../../../coordinator/app/node-metrics.js';
import { type CoordinatorPeerView, createPeerRecord } from '../../../../../coordinator/members/peer.js';
import type { JobStateChange } from '../../../../../node/jobs/dispatch/tracker.js';
import {
  createTrackedJob,
  type JobPhase,
  phaseToJobState,
  type TrackedJob,
} from '../../../../../node/jobs/queue/tracked.js';
import { registerJobMetrics } from '../../../../../node/status/job-metrics.js';
import { getMetricsDenialReason } from '../../../../../protocol/ops/monitor/access.js';
import { registerP2pMetrics } from '../../../../../protocol/ops/monitor/host-metrics.js';
import { Metrics } from '../../../../../protocol/ops/monitor/metrics.js';
import { HealthAndMetricsService } from '../../../../../protocol/ops/monitor/monitor.js';
import { METRICS_OPTIONS, type MetricsOptions } from '../../../../../protocol/ops/monitor/options.js';
import {
  DATABASE_WRITE_STALL_THRESHOLD_MS,
  type DatabaseWriteHealth,
  decideReadiness,
  type NodeReadinessInputs,
} from '../../../../../protocol/ops/monitor/readiness.js';
import { loadConfig } from '../../../../../protocol/runtime/config/config.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { type LevelDatabase, openLevel, openStore } from '../../../../../protocol/runtime/store/store.js';
import { Listeners } from '../../../../../protocol/runtime/waiting/listeners.js';
import { eventually } from '../../../../fixtures/coordinator/support.js';
import { parseMetricSeries, TOKEN } from '../../../../fixtures/protocol/ops/monitor/support.js';
import {
  connect,
  GossipCollector,
  hangTimeoutSignal,
  TestHostPool,
} from '../../../../fixtures/protocol/runtime/p2p/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { scratchFolder } from '../../../../support/processes.js';

const scratch = scratchFolder();
afterAll(() => scratch.remove());

const OFF: MetricsOptions = { 'metrics.listen': null, 'metrics.token': null };
const scraped = async (metrics: Metrics | undefined) => parseMetricSeries((await metrics?.scrape())?.text ?? '');

async function started(change: Partial<MetricsOptions> = {}) {
  const clock = new ManualClock();
  const monitor = await HealthAndMetricsService.create(
    { program: 'node', clock, log: silentLogger },
    { ...OFF, ...change },
  );
  onTestFinished(() => monitor.stop());
  await monitor.start();
  await monitor.running.start?.();
  return { clock, monitor, reasons: () => monitor.readiness().reasons.map(({ code }) => code) };
}

describe('readiness', () => {
  const store: DatabaseWriteHealth = { lastWrite: 'saved', writingMs: DATABASE_WRITE_STALL_THRESHOLD_MS - 1 };
  const node: NodeReadinessInputs = { drain: 'serving', isGoingAway: false, roomBytes: 1 };

  it.each<[string[], Parameters<typeof decideReadiness>]>([
    [[], ['running', store, node]],
    [[], ['running', store]],
    [['starting'], ['starting', store]],
    [['stopping'], ['stopping', store, node]],
    [['draining'], ['running', store, { ...node, drain: 'draining' }]],
    [['drained'], ['running', store, { ...node, drain: 'drained' }]],
    [['going-away'], ['running', store, { ...node, isGoingAway: true }]],
    [['disk-full'], ['running', store, { ...node, roomBytes: 0 }]],
    [['disk-unreadable'], ['running', store, { ...node, roomBytes: undefined }]],
    [['store-not-writable'], ['running', { ...store, lastWrite: 'failed' }]],
    [
      ['disk-full', 'store-not-writable'],
      ['running', { ...store, lastWrite: 'no-space' }],
    ],
    [['store-stalled'], ['running', { ...store, writingMs: DATABASE_WRITE_STALL_THRESHOLD_MS }]],
  ])('has the reasons %j', (codes, inputs) => {
    const { ready, reasons } = decideReadiness(...inputs);
    expect([ready, reasons.map(({ code }) => code)]).toEqual([codes.length === 0, codes]);
  });

  it('tracks a store that stalls, fails and recovers, even without further writes', async () => {
    const { monitor, clock, reasons } = await started({ 'metrics.token': TOKEN });
    let before = async () => {};
    const openDb = async (folder: string) => {
      const db = await openLevel(folder);
      const batch = db.batch.bind(db) as (...given: unknown[]) => Promise<void>;
      return Object.assign(db, {
        batch: (...given: unknown[]) => before().then(() => batch(...given)),
      }) as LevelDatabase;
    };
    const folder = join(scratch.path, 'store');
    const store = await openStore(folder, { openDb, tryDisk: async () => {} });
    onTestFinished(() => store.close());
    monitor.watchStore(store, folder);

    let fail = (_error: Error) => {};
    before = () => new Promise((_resolve, reject) => (fail = reject));
    const written = store.commit([{ ns: 'a', key: 'k', value: 'v' }]);
    clock.advance(DATABASE_WRITE_STALL_THRESHOLD_MS);
    expect(reasons()).toEqual(['store-stalled']);
    fail(new Error('No space left on device'));
    await expect(written).rejects.toMatchObject({ code: 'store/full' });

    let attempts = 0;
    before = async () => void attempts++;
    expect([reasons(), attempts]).toEqual([['disk-full', 'store-not-writable'], 0]);
    clock.advance(5000);
    await eventually(() => reasons().length === 0);
    expect(attempts).toBe(1);
    expect(await scraped(monitor.metrics)).toMatchObject({
      galaxy_ready: 1,
      galaxy_store_commits_total: 1,
      galaxy_store_write_failures_total: 1,
      galaxy_store_write_duration_seconds_sum: DATABASE_WRITE_STALL_THRESHOLD_MS / 1000,
    });
  });
});

describe('access to metrics', () => {
  const listen = { 'metrics.listen': '127.0.0.1:9480' };
  const token = { 'metrics.token': TOKEN };
  it.each<[Partial<MetricsOptions>, 'own' | 'usual', string | undefined, string | undefined]>([
    [{}, 'usual', 'Bearer null', 'off'],
    [listen, 'own', undefined, undefined],
    [listen, 'usual', undefined, 'other-port'],
    [token, 'usual', `Bearer ${TOKEN}`, undefined],
    [token, 'usual', `bearer ${TOKEN}`, undefined],
    [token, 'usual', undefined, 'bad-token'],
    [token, 'usual', TOKEN, 'bad-token'],
    [token, 'usual', `Bearer ${TOKEN}x`, 'bad-token'],
    [token, 'usual', `Bearer ${TOKEN.slice(0, -1)}`, 'bad-token'],
    [{ ...listen, ...token }, 'own', undefined, 'bad-token'],
  ])('with %j on the %s port and the header %s, the denial reason is %s', (options, port, header, why) => {
    expect(getMetricsDenialReason({ ...OFF, ...options }, port, header)).toBe(why);
  });
});

describe('the monitor', () => {
  it('explains why a bare port is invalid, and does not echo an invalid token', () => {
    const load = (flags: Record<string, unknown>) => () =>
      loadConfig(METRICS_OPTIONS, { environment: {}, environmentPrefix: 'NOTHING_', flags });
    expect(load({ 'metrics.listen': 9480 })).toThrow('must be HOST:PORT');
    expect(load({ 'metrics.token': 'too-short' })).toThrow(/^(?!.*too-short).*16 to 200/);
  });

  it('has no registry and no timer while metrics are off, and says how to turn them on', async () => {
    const { monitor, clock } = await started();
    expect([monitor.metrics, monitor.countRequest, clock.timersLeft]).toEqual([undefined, undefined, 0]);
    const { status, body } = await monitor.answer('/metrics', { method: 'GET', headers: {} });
    expect([status, body]).toEqual([404, expect.stringMatching(/metrics\.listen.*metrics\.token/)]);
  });

  it('times the event loop with the injected clock, and leaves no timer behind', async () => {
    const { monitor, clock } = await started({ 'metrics.token': TOKEN });
    clock.advance(300);
    expect(await scraped(monitor.metrics)).toMatchObject({
      galaxy_event_loop_delay_seconds_count: 3,
      galaxy_event_loop_delay_seconds_sum: 0,
    });
    await monitor.stop();
    expect(clock.timersLeft).toBe(0);
  });

  it('names the option when its port is in use', async () => {
    const { monitor } = await started({ 'metrics.listen': '127.0.0.1:0' });
    await expect(started({ 'metrics.listen': new URL(monitor.metricsUrl ?? '').host })).rejects.toMatchObject({
      code: 'monitor/cannot-listen',
      message: expect.stringContaining('another program uses it'),
    });
  });

  it('omits unknown or unreadable values, and reads a shared source once per scrape', async () => {
    const metrics = Metrics.create(silentLogger);
    let reads = 0;
    const shared = metrics.once(() => ++reads);
    metrics.gauge('first', 'A.', shared);
    metrics.gauge('unknown', 'B.', () => undefined);
    metrics.gauge('broken', 'C.', () => {
      throw new Error('the disk is gone');
    });
    metrics.gauge('zero', 'D.', () => 0);
    metrics.total('second_total', 'E.', shared);
    metrics.when(() => reads > 1).gauge('later', 'F.', () => 7);
    expect(await scraped(metrics)).toEqual({ first: 1, zero: 0, second_total: 1 });
    expect(await scraped(metrics)).toEqual({ first: 2, zero: 0, second_total: 2, later: 7 });
  });
});

it("measures a job's wait from queueing to start, and counts it once", async () => {
  const [metrics, clock, changes] = [Metrics.create(silentLogger), new ManualClock(), new Listeners<JobStateChange>()];
  const jobs = new Map<string, TrackedJob>();
  registerJobMetrics(metrics, {
    keeper: {
      get: (job) => jobs.get(job),
      all: () => jobs.values(),
      onChange: (listener) => changes.add(listener),
      countSlotless: () => ({ paused: 0, transfers: { running: 2, queued: 1, limit: 16 } }),
    },
    ...{ executor: { slots: () => 2 }, log: { onApplied: () => () => {} } },
    ...{ isLocked: () => false, queueMax: () => 10, clock },
  });
  const move = (job: string, phase: JobPhase, thenMs: number) => {
    const note = { account: 'a', job, order: 1, epoch: 1, forgiven: 0 };
    const item = jobs.get(job) ?? createTrackedJob(note, { attempt: 0, crashes: 0 });
    jobs.set(job, Object.assign(item, { phase, lane: 'batch' }));
    changes.tell({ account: 'a', job, state: phaseToJobState(phase) });
    clock.advance(thenMs);
  };
  move('first', 'waiting', 100_000);
  move('first', 'queued', 5000);
  move('second', 'queued', 2000);
  move('first', 'starting', 1000);
  expect(await scraped(metrics)).toMatchObject({ galaxy_job_oldest_wait_seconds: 8, 'galaxy_jobs{state="queued"}': 1 });
  move('first', 'running', 0);
  move('first', 'running', 0);
  expect(await scraped(metrics)).toMatchObject({
    galaxy_job_oldest_wait_seconds: 3,
    'galaxy_job_wait_seconds_sum{kind="tool"}': 8,
    'galaxy_job_wait_seconds_count{kind="tool"}': 1,
    'galaxy_job_runs{runner="batch"}': 1,
    'galaxy_transfers{state="running"}': 2,
  });
});

it('counts gossip messages and DHT operations by result', async () => {
  const hosts = new TestHostPool();
  onTestFinished(() => hosts.stop());
  const [local, other] = await hosts.members(2, { gossip: true, dht: true });
  if (local === undefined || other === undefined) throw new Error('two hosts');
  const metrics = Metrics.create(silentLogger);
  registerP2pMetrics(metrics, () => local.figures?.());
  const collector = new GossipCollector(local, 'news', (text) => (text === 'old' ? 'ignore' : 'accept'));
  new GossipCollector(other, 'news');
  await connect(local, other);
  await eventually(() => [local, other].every((host) => host.figures?.()?.dht?.peers === 1));
  await eventually(() => other.figures?.()?.topics.news?.subscribers === 1);
  await eventually(async () => {
    for (const text of ['old', 'new']) await other.publish('news', Buffer.from(text));
    return collector.texts.length > 0 && local.figures?.()?.topics.news?.received.ignore !== 0;
  });
  await local.publish('news', Buffer.from('mine'));
  await local.provide('a key', hangTimeoutSignal());
  for (const key of ['a key', 'another key'])
    for await (const _found of local.findProviders(key, hangTimeoutSignal())) break;
  const series = await scraped(metrics);
  expect(series).toMatchObject({
    'galaxy_gossip_published_total{topic="news"}': 1,
    'galaxy_gossip_received_total{topic="news",verdict="reject"}': 0,
    'galaxy_dht_provides_total{result="ok"}': 1,
    'galaxy_dht_lookups_total{result="found"}': 1,
    'galaxy_dht_lookups_total{result="none"}': 1,
  });
  expect(series['galaxy_gossip_received_total{topic="news",verdict="accept"}']).toBeGreaterThan(0);
});

it('limits the number of per-node series, giving priority to nodes that are down', async () => {
  const peerOf = (nodeNumber: number, presence: CoordinatorPeerView['presence']): CoordinatorPeerView => ({
    record: { ...createPeerRecord(`peer-${nodeNumber}`, 0), name: 'The "same"\\name', nodeNumber, state: 'serving' },
    ...{ presence, presenceReason: '', location: undefined, routable: true, logPartners: [], assigned: 0 },
    ...{ lostAtMs: undefined, wellSinceMs: undefined, lastHeardAt: undefined },
    url: { verified: false, reason: '', atMs: 0 },
    load: { state: 'serving', slots: 2, queued: 0, running: 0, freeBytes: 1, atRiskBytes: 0, sequence: 1 },
  });
  const alive = Array.from({ length: 1200 }, (_, number) => peerOf(number, 'alive'));
  const metrics = Metrics.create(silentLogger);
  const list = () => [...alive, peerOf(2000, 'dead'), peerOf(2001, 'left')];
  declareNetworkNodeMetrics(metrics, { registry: { list }, directory: { homes: () => 3 } });
  const series = await scraped(metrics);
  const labels = '{node="The \\"same\\"\\\\name",number="2000"}';
  expect(Object.keys(series).filter((one) => one.startsWith('galaxy_network_node_up'))).toHaveLength(
    NODES_WITH_OWN_METRIC_SERIES_MAX,
  );
  expect(series).toMatchObject({
    [`galaxy_network_node_up${labels}`]: 0,
    'galaxy_network_presence{presence="alive"}': 1200,
    galaxy_network_nodes_omitted: 201,
    galaxy_network_accounts: 3606,
  });
  expect(series[`galaxy_network_node_slots${labels}`]).toBeUndefined();
});
