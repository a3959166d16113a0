/** Tests where a complete coordinator and node report a background task that keeps failing, and to whom. */

import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SimulatedUser } from '../../../../../bin/demo/simulated-user.js';
import { createNode, type GalaxyNode, openCore } from '../../../../../node/node.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../../../../protocol/runtime/control.js';
import { DataFolder } from '../../../../../protocol/runtime/data-folder.js';
import { BackgroundTasks } from '../../../../../protocol/runtime/lifecycle.js';
import { createDefaultLibp2pHost, type P2pHostFactory } from '../../../../../protocol/runtime/p2p/create-host.js';
import { startCoordinator, type TestCoordinator } from '../../../../fixtures/coordinator/support.js';
import {
  JOBLESS_NODE_RUNTIME,
  newNodeOptions,
  parseMetricSeries,
  TOKEN,
} from '../../../../fixtures/protocol/ops/monitor/support.js';
import { HANG_MS } from '../../../../support/deadlines.js';
import { scratchFolder } from '../../../../support/processes.js';
import { eventually } from '../../../../support/stand-alone.js';

const REASON = 'no answer from https://[redacted]@127.0.0.1/files';
const ADMIN = { 'x-api-key': TOKEN };

const scratch = scratchFolder();
const nodeFolder = () => join(scratch.path, 'node');
const started = new Map<string, BackgroundTasks>();
let coordinator: TestCoordinator;
let node: GalaxyNode;
let isBroken = true;

/** Starts a failing task with the logger that the program gives to its services. The test passes no monitor. */
const createHostWithTask =
  (name: string): P2pHostFactory =>
  (deps, options) => {
    if (!started.has(name)) {
      const background = new BackgroundTasks(deps);
      started.set(name, background);
      background.retry(name, {
        clock: systemClock,
        retryMs: () => 20,
        attempt: async () => {
          if (isBroken) throw new Error('no answer from https://ada:hunter2@127.0.0.1/files');
        },
      });
    }
    return createDefaultLibp2pHost(deps, options);
  };

async function get(url: string, headers = {}): Promise<string> {
  const response = await fetch(url, { headers, signal: AbortSignal.timeout(HANG_MS) });
  expect(response.status, url).toBe(200);
  return response.text();
}

const readSeries = async (url: string) =>
  parseMetricSeries(await get(`${url}/metrics`, { authorization: `Bearer ${TOKEN}` }));

beforeAll(async () => {
  const metrics = { 'metrics.token': TOKEN };
  coordinator = await startCoordinator(join(scratch.path, 'coordinator'), metrics, {
    createHost: createHostWithTask('sweep the hall'),
  });
  const options = await newNodeOptions(nodeFolder(), { ...metrics, masterApiKey: TOKEN });
  const core = await openCore(options, DataFolder.open(nodeFolder(), 'node'), JOBLESS_NODE_RUNTIME);
  await core.join((await coordinator.invite({ name: 'Uppsala' })).line, () => {});
  await core.close();
  node = await createNode(options, DataFolder.open(nodeFolder(), 'node'), {
    ...JOBLESS_NODE_RUNTIME,
    createHost: createHostWithTask('sweep the yard'),
  });
  await node.start();
  await eventually('the node reports its task', () => coordinator.status().problems.length > 0);
});

afterAll(async () => {
  for (const background of started.values()) await background.stop();
  await node?.stop();
  await coordinator?.stop();
  scratch.remove();
});

describe('a background task that keeps failing', () => {
  it("is shown in the node's status and on its page, without the password", async () => {
    const line = expect.stringMatching(/^The background task "sweep the yard" has failed \d+ times in a row since /);
    expect(await sendControlCommand(nodeFolder(), 'status', {})).toMatchObject({
      failingTasks: [{ name: 'sweep the yard', reason: REASON }],
      text: expect.arrayContaining([line]),
    });
    const { health } = JSON.parse(await get(`${node.describe().url}/api/node/admin`, ADMIN));
    expect(health.concerns).toContainEqual(expect.objectContaining({ level: 'problem', what: line }));
  });

  it("is shown to the coordinator's operator, who gets only the name of a node's task", () => {
    expect(coordinator.status()).toMatchObject({
      failingTasks: [{ name: 'sweep the hall', reason: REASON }],
      problems: [{ name: 'Uppsala', problem: 'background tasks keep failing: "sweep the yard"' }],
    });
  });

  it("is shown on the coordinator's dashboard", async () => {
    const api = `${coordinator.addresses().http}/operator/api`;
    const signal = AbortSignal.timeout(HANG_MS);
    const session = await fetch(`${api}/session`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'x-operator-key': 'none' },
      body: JSON.stringify({ secret: coordinator.dashboard.link().url.split('#sign-in=')[1] }),
      signal,
    });
    const { key } = (await session.json()) as { key: string };
    const cookie = session.headers.get('set-cookie')?.split(';')[0] ?? '';
    const feed = await fetch(`${api}/feed`, { headers: { cookie, 'x-operator-key': key }, signal });
    // Signing out ends the feed.
    await coordinator.dashboard.signOutAll();
    const { summary, nodes } = JSON.parse(/^data: (.*)$/m.exec(await feed.text())?.[1] ?? '');
    const failing = summary.conditions.filter(({ code }: { code: string }) => code === 'task-failing');
    expect(failing).toMatchObject([{ cause: expect.stringContaining('"sweep the hall" has failed') }]);
    expect(nodes).toMatchObject([{ problem: 'background tasks keep failing: "sweep the yard"' }]);
  });

  it('is counted in the metrics of each program', async () => {
    for (const [url, task] of [
      [node.describe().url, 'sweep the yard'],
      [coordinator.addresses().http, 'sweep the hall'],
    ] as const) {
      const series = await readSeries(url);
      expect(series[`galaxy_task_consecutive_failures{task="${task}"}`]).toBeGreaterThanOrEqual(3);
      expect(series[`galaxy_task_failures_total{task="${task}"}`]).toBeGreaterThanOrEqual(3);
    }
  });

  it('is hidden from users and the public', async () => {
    const { url } = node.describe();
    const admin = new SimulatedUser(url);
    const json = { email: 'ada@example.org', username: 'ada', password: 'the password of ada' };
    const { id } = await admin.api<{ id: string }>('/api/users', { method: 'POST', json, headers: ADMIN });
    const key = await admin.api<string>(`/api/users/${id}/api_key`, { method: 'POST', headers: ADMIN });
    expect(await get(`${url}/api/node/status`, ADMIN)).toContain('sweep the');
    expect(await get(`${url}/api/node/status`, { 'x-api-key': key })).not.toContain('sweep the');
    for (const path of ['status', 'peers.json'])
      expect(await get(`${coordinator.addresses().http}/api/network/${path}`)).not.toContain('sweep the');
  });

  it('is no longer shown once it succeeds, but stays in the total', async () => {
    isBroken = false;
    await eventually('no task is reported', () => {
      const { problems, failingTasks } = coordinator.status();
      return problems.length === 0 && failingTasks?.length === 0;
    });
    expect(Object.keys(await readSeries(node.describe().url)).filter((name) => name.includes('sweep the'))).toEqual([
      'galaxy_task_failures_total{task="sweep the yard"}',
    ]);
  });
});
