/** Tests the metrics and health endpoints of a complete in-process coordinator and node. */

import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SimulatedUser } from '../../../../../bin/demo/simulated-user.js';
import { JobHandlerProcessPool } from '../../../../../node/jobs/handler/handler-pool.js';
import { createNode, type GalaxyNode, openCore } from '../../../../../node/node.js';
import { DataFolder } from '../../../../../protocol/runtime/data-folder.js';
import { FAST_CHANNEL_TRANSFER_BYTES_MIN } from '../../../../../protocol/wire/limits.js';
import { compileEntry } from '../../../../fixtures/compile.js';
import { startCoordinator, type TestCoordinator } from '../../../../fixtures/coordinator/support.js';
import { generateTestBytes } from '../../../../fixtures/protocol/blobs/fixture.js';
import {
  JOBLESS_NODE_RUNTIME,
  newNodeOptions,
  parseMetricSeries,
  promtool,
  TOKEN,
} from '../../../../fixtures/protocol/ops/monitor/support.js';
import { HANG_MS } from '../../../../support/deadlines.js';
import { scratchFolder } from '../../../../support/processes.js';
import { itWithPrograms } from '../../../../support/programs.js';
import { eventually } from '../../../../support/stand-alone.js';

const scratch = scratchFolder();
const entry = compileEntry('node/jobs/handler/handler-main.ts');
const BEARER = { authorization: `Bearer ${TOKEN}` };
const TEXT = 'one line\nand another\n';

let coordinator: TestCoordinator;
let node: GalaxyNode;
let paste: (text: string) => Promise<unknown>;
/** The node's responses captured while it was still starting. */
const early: Record<string, unknown> = {};

async function request(url: string, init: RequestInit = {}) {
  const response = await fetch(url, { ...init, signal: AbortSignal.timeout(HANG_MS) });
  return { status: response.status, text: await response.text(), headers: response.headers };
}
const readinessAt = async (url: string) => {
  const { status, text } = await request(new URL('/readyz', url).href);
  return [status, ...(JSON.parse(text) as { reasons: { code: string }[] }).reasons.map(({ code }) => code)];
};
const nodeText = async () => (await request(node.describe().metricsUrl ?? '')).text;
const coordinatorText = async () =>
  (await request(`${coordinator.addresses().http}/metrics`, { headers: BEARER })).text;

beforeAll(async () => {
  coordinator = await startCoordinator(join(scratch.path, 'coordinator'), { 'metrics.token': TOKEN });
  const options = await newNodeOptions(join(scratch.path, 'node'), {
    ...{ 'metrics.listen': '127.0.0.1:0', 'network.heartbeatMs': 100 },
    ...{ masterApiKey: TOKEN, passwordHashing: { memoryKiB: 8, iterations: 1, parallelism: 1 } },
  });
  const core = await openCore(options, DataFolder.open(options.dataFolder, 'node'), JOBLESS_NODE_RUNTIME);
  await core.join((await coordinator.invite({ name: 'Uppsala' })).line, () => {});
  await core.close();
  node = await createNode(options, DataFolder.open(options.dataFolder, 'node'), {
    ...JOBLESS_NODE_RUNTIME,
    createExecutor: (deps, given) => new JobHandlerProcessPool(deps, { ...given, bounds: 'none', entry }),
    // A member creates its host after its HTTP port starts listening but before start-up completes.
    createHost: async (...given) => {
      const { url, metricsUrl = '' } = node.describe();
      early.usual = await readinessAt(url);
      early.own = await readinessAt(metricsUrl);
      early.health = (await request(`${url}/healthz`)).status;
      early.series = parseMetricSeries(await nodeText());
      return (await import('../../../../../protocol/runtime/p2p/libp2p-host.js')).createLibp2pHost(...given);
    },
  });
  await node.start();
  await eventually('the node serves', () => coordinator.status().serving === 1);

  const admin = new SimulatedUser(node.describe().url);
  const headers = { 'x-api-key': TOKEN };
  const json = { email: 'ada@example.org', username: 'ada', password: 'the password of ada' };
  const { id } = await admin.api<{ id: string }>('/api/users', { method: 'POST', json, headers });
  const key = await admin.api<string>(`/api/users/${id}/api_key`, { method: 'POST', headers });
  const ada = new SimulatedUser(coordinator.addresses().http);
  ada.apiKey = key;
  const history = await ada.api<{ id: string }>('/api/histories', { method: 'POST', json: { name: 'Mine' } });
  paste = (text) => ada.paste(history.id, text, { ext: 'txt' });
  await paste(TEXT);
  await ada.contents(history.id);
  await eventually('the upload is at the repository', async () => {
    return parseMetricSeries(await nodeText())['galaxy_replication_sent_bytes_total{purpose="copy"}'] === TEXT.length;
  });
});

afterAll(async () => {
  await node?.stop();
  await coordinator?.stop();
  scratch.remove();
});

describe('health', () => {
  it('is served on both ports while the node is starting, before any service is queried', () => {
    expect(early).toMatchObject({ usual: [503, 'starting'], own: [503, 'starting'], health: 200 });
    expect(early.series).toMatchObject({ galaxy_ready: 0, 'galaxy_not_ready{reason="starting"}': 1 });
    expect(early.series).not.toHaveProperty('galaxy_member');
  });

  it('is served by each program for itself, however the path is spelt', async () => {
    const { http } = coordinator.addresses();
    for (const path of ['/healthz', '/readyz', '/readyz/', '/readyz?verbose', '/%72eadyz']) {
      expect(JSON.parse((await request(http + path)).text), path).toMatchObject({ program: 'coordinator' });
    }
    expect(JSON.parse((await request(`${node.describe().url}/readyz`)).text)).toEqual({
      program: 'node',
      ready: true,
      reasons: [],
    });
    expect(await request(`${http}/healthz`, { method: 'HEAD' })).toMatchObject({ status: 200, text: '' });
    const posted = await request(`${http}/metrics`, { method: 'POST', headers: BEARER });
    expect([posted.status, posted.headers.get('x-galaxy-node')]).toEqual([405, 'coordinator']);
  });
});

describe('metrics', () => {
  it('are not served on the main port without a token, and the metrics port serves nothing else', async () => {
    const { url, metricsUrl = '' } = node.describe();
    expect(await request(`${url}/metrics`)).toMatchObject({
      status: 404,
      text: expect.stringContaining('metrics.listen'),
    });
    expect((await request(new URL('/api/version', metricsUrl).href)).status).toBe(404);
    const refused = await request(`${coordinator.addresses().http}/metrics`);
    expect([refused.status, refused.headers.get('www-authenticate')]).toEqual([401, 'Bearer realm="metrics"']);
    expect(refused.text).not.toContain('galaxy_');
  });

  it('of the node report the upload, and that it is at risk with one copy', async () => {
    // A scrape reuses the latest heartbeat's count, in which an upload that was still ending appears beside its file.
    const series = await eventually('a heartbeat has counted the file, and no longer the upload', async () => {
      const now = parseMetricSeries(await nodeText());
      return now.galaxy_copies_at_risk_bytes === TEXT.length && now.galaxy_copies_at_risk_files === 1 && now;
    });
    expect(series).toMatchObject({
      ...{ galaxy_ready: 1, galaxy_member: 1, galaxy_coordinator_connected: 1, galaxy_p2p_peers: 1 },
      ...{ galaxy_files_bytes: TEXT.length, galaxy_files_added_bytes_total: TEXT.length },
      ...{ galaxy_copies_at_risk_files: 1, galaxy_replication_lag_seconds: 0, galaxy_job_slots_used: 0 },
      'galaxy_jobs{state="ending"}': 0,
      'galaxy_jobs_ended_total{kind="upload",outcome="ok"}': 1,
      'galaxy_job_wait_seconds_count{kind="upload"}': 1,
      'galaxy_job_run_seconds_count{kind="upload"}': 1,
      'galaxy_job_handlers{state="serving"}': 1,
      'galaxy_http_requests_total{route="/api/tools/fetch",method="POST",status="2xx"}': 1,
    });
    const positive = ['galaxy_store_commits_total', 'galaxy_store_size_bytes', 'galaxy_disk_room_bytes'];
    for (const name of [...positive, 'galaxy_copies_at_risk_age_seconds'])
      expect(series[name], name).toBeGreaterThan(0);
    expect(series.galaxy_credential_expiry_timestamp_seconds).toBeGreaterThan(Date.now() / 1000);
  });

  it('of the coordinator cover the node, the gateway, the repository, gossip and the DHT', async () => {
    const series = await eventually('gossip and the DHT know the node', async () => {
      const now = parseMetricSeries(await coordinatorText());
      const subscribers = now['galaxy_gossip_subscribers{topic="/galaxy/testnet/changes/1"}'];
      return subscribers === 1 && now.galaxy_dht_routing_table_peers === 1 && now;
    });
    expect(series).toMatchObject({
      ...{ galaxy_network_accounts: 1, galaxy_repository_accepting: 1, galaxy_files_added_bytes_total: TEXT.length },
      'galaxy_network_nodes{state="serving"}': 1,
      'galaxy_network_node_up{node="Uppsala",number="1"}': 1,
      'galaxy_network_node_slots{node="Uppsala",number="1"}': 2,
      'galaxy_http_requests_total{route="gateway",method="POST",status="2xx"}': 2,
    });
  });

  it('count rejected requests, and never use client input as a label', async () => {
    const { url } = node.describe();
    await request(`${url}/api/histories`, { headers: { 'x-api-key': 'wrong' } });
    for (const word of ['one', 'two']) await request(`${url}/api/made-up-${word}`, { method: 'PROPFIND' });
    const text = await nodeText();
    expect(parseMetricSeries(text)).toMatchObject({
      'galaxy_http_requests_total{route="/api/histories",method="GET",status="4xx"}': 1,
      'galaxy_http_requests_total{route="unrouted",method="other",status="4xx"}': 2,
      galaxy_http_requests_in_flight: 0,
    });
    expect(text).not.toMatch(/made-up|route="[^"]*([0-9a-f]{16}|readyz)/);
  });

  itWithPrograms('promtool')('of both programs follow the Prometheus conventions', async () => {
    for (const text of [await nodeText(), await coordinatorText()]) {
      expect(text).toContain('galaxy_build_info{');
      expect(promtool(['check', 'metrics'], text)).toEqual({ status: 0, said: '' });
    }
  });

  it('show that a large file reached the repository over the fast transfer channel', async () => {
    // A busy machine makes loopback look distant. The file is then compressed, but never below its random bytes.
    const noise = Buffer.from(generateTestBytes(FAST_CHANNEL_TRANSFER_BYTES_MIN));
    await paste(noise.toString('base64').replace(/.{1024}/g, '$&\n'));
    await eventually('the repository has received it there', async () => {
      const bytes = parseMetricSeries(await coordinatorText())['galaxy_fast_lane_bytes_total{direction="received"}'];
      return (bytes ?? 0) > FAST_CHANNEL_TRANSFER_BYTES_MIN;
    });
    expect(parseMetricSeries(await nodeText())['galaxy_fast_lanes_total{result="missed"}']).toBe(0);
  });

  it('show when an absent node is expected back, and the metrics port closes when the node stops', async () => {
    const { metricsUrl = '' } = node.describe();
    await node.parts.neighbours.now.absence?.go(60_000, () => {});
    expect(await readinessAt(metricsUrl)).toEqual([503, 'going-away']);
    await node.stop();
    expect(node.parts.monitor.readiness().reasons[0]?.code).toBe('stopping');
    expect(node.describe().metricsUrl).toBeUndefined();
    const series = await eventually('it is down', async () => {
      const now = parseMetricSeries(await coordinatorText());
      return now['galaxy_network_node_up{node="Uppsala",number="1"}'] === 0 && now;
    });
    expect(series['galaxy_network_node_away_until_timestamp_seconds{node="Uppsala",number="1"}']).toBeGreaterThan(0);
  });
});
