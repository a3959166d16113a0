/** A workflow run on a real node that is killed midway. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import {
  eventually,
  type StandaloneTestNode,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';

const STEPS = 12;

let folder: string;
let node: StandaloneTestNode;
let anna: SimulatedUser;
let history: string;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'galaxy-workflows-'));
  node = await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 30) });
  ({ visitor: anna, history } = await signUpTestUser(node.url, 'anna'));
});

afterAll(async () => {
  await node?.program.killGroup();
  await rm(folder, { recursive: true, force: true });
});

interface Step {
  order_index: number;
  job_id: string | null;
  jobs: { id: string; state: string }[];
  outputs: Record<string, { id: string }>;
}

/** Returns a linear workflow in which each step appends the input as a new column to the previous step's output. */
function chain() {
  const steps = Array.from({ length: STEPS }, (_, n) => ({
    id: n + 1,
    type: 'tool',
    tool_id: 'Paste1',
    tool_version: '1.0.0',
    tool_state: JSON.stringify({ delimiter: 'T' }),
    input_connections: {
      input1: { id: n, output_name: n === 0 ? 'output' : 'out_file1' },
      input2: { id: 0, output_name: 'output' },
    },
  }));
  const input = { id: 0, type: 'data_input', label: 'lines', tool_state: '{}', input_connections: {} };
  return {
    a_galaxy_workflow: 'true',
    'format-version': '0.1',
    name: 'a chain',
    steps: Object.fromEntries([input, ...steps].map((step) => [step.id, step])),
  };
}

it('a workflow completes after its node is killed midway, with exactly one job per step', async () => {
  const { id } = await anna.api<{ id: string }>('/api/workflows', { method: 'POST', json: { workflow: chain() } });
  const dataset = await anna.paste(history, 'a\n', { ext: 'tabular' });
  const sent = { history_id: history, inputs_by: 'name', inputs: { lines: { src: 'hda', id: dataset.id } } };
  const invoked = await anna.api<{ id: string }>(`/api/workflows/${id}/invocations`, { method: 'POST', json: sent });
  const states = async () => {
    const { states } = await anna.api<{ states: Record<string, number> }>(
      `/api/invocations/${invoked.id}/jobs_summary`,
    );
    return states;
  };
  await eventually('some of its jobs have ended', async () => ((await states()).ok ?? 0) >= 2);
  await node.program.killGroup();
  node = await startStandaloneTestNode({ folder, listen: new URL(node.url).host });
  await eventually('all of its jobs have ended', async () => (await states()).ok === STEPS);
  const { steps, state } = await anna.api<{ steps: Step[]; state: string }>(
    `/api/invocations/${invoked.id}?step_details=true`,
  );
  expect(state).toBe('completed');
  expect(steps.map(({ jobs }) => jobs.length)).toEqual([0, ...Array.from({ length: STEPS }, () => 1)]);
  const last = steps.at(-1)?.outputs.out_file1?.id ?? '';
  const { body } = await anna.fetch(`/api/datasets/${last}/display?to_ext=data`);
  expect(body.toString()).toBe(`${Array.from({ length: STEPS + 1 }, () => 'a').join('\t')}\n`);
  const contents = await anna.contents(history);
  expect(contents).toHaveLength(STEPS + 1);
});
