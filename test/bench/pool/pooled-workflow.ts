/**
 * Times a workflow on a home with two slots, alone or with volunteers. Its tools sleep, so that the machine's cores do
 * not limit the result, and each writes a file as large as its input.
 */

import { createHash } from 'node:crypto';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { eventually } from '../../support/stand-alone.js';
import { runWithSponsor, type Visitor } from './sponsor.js';

export interface PooledWorkflowOptions {
  samples: number;
  /** How long each job sleeps. */
  seconds: number;
  volunteers: number;
  /** Whether two volunteers are killed and one is frozen once a quarter of the jobs have finished. */
  hasChurn: boolean;
}

export interface PooledWorkflowResult {
  ms: number;
  /** The input bytes that the volunteers fetched, divided by the size of the samples. Only without churn. */
  fetchedShare: number;
}

const STEPS = 3;
const SLOTS = 2;
const SAMPLE_LINES = 8000;
const POLL_MS = 200;
const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ';

/** Rejects if a job fails or an output is wrong. */
export async function timePooledWorkflow(
  options: PooledWorkflowOptions,
  signal: AbortSignal,
): Promise<PooledWorkflowResult> {
  const setup = {
    slots: SLOTS,
    tools: buildTools(options.seconds),
    lingerMs: options.hasChurn ? options.seconds * 1000 : 0,
  };
  return runWithSponsor(setup, async ({ visitor, history, startVolunteers }) => {
    const samples = Array.from({ length: options.samples }, (_, at) => buildSample(at));
    const list = await uploadSamples(visitor, history, samples);
    const workflow = await visitor.importWorkflow(buildWorkflow());
    const volunteers = await startVolunteers(options.volunteers);

    const began = systemClock.monotonic();
    const { id } = await visitor.runWorkflow(workflow.id, history, { samples: { src: 'hdca', id: list.id } });
    const jobs = STEPS * options.samples;
    const deadline = began + 3 * ((jobs * options.seconds * 1000) / SLOTS) + 60_000;
    if (options.hasChurn) {
      await waitForJobs(visitor, id, { count: jobs / 4, deadline }, signal);
      const [first, second, frozen] = volunteers.map(({ program }) => program);
      await Promise.all([first?.killGroup(), second?.killGroup()]);
      frozen?.child.kill('SIGSTOP');
    }
    await waitForJobs(visitor, id, { count: jobs, deadline }, signal);
    const ms = systemClock.monotonic() - began;

    await checkOutputs(visitor, id, samples);
    let fetchedBytes = 0;
    for (const { folder } of options.hasChurn ? [] : volunteers)
      fetchedBytes += ((await sendControlCommand(folder, 'status', {})) as { fetchedBytes: number }).fetchedBytes;
    return { ms, fetchedShare: fetchedBytes / samples.reduce((sum, text) => sum + text.length, 0) };
  });
}

/** Returns one wrapper per step. Each replaces every letter with the next. */
function buildTools(seconds: number): string[] {
  return Array.from(
    { length: STEPS },
    (_, at) =>
      `<tool id="shift${at + 1}" name="Shift ${at + 1}" version="1">
  <command detect_errors="exit_code">sleep ${seconds}; tr A-Z B-ZA &lt; '$input' > '$output'</command>
  <inputs><param name="input" type="data" format="txt"/></inputs>
  <outputs><data name="output" format="txt"/></outputs>
</tool>\n`,
  );
}

function buildWorkflow(): object {
  const state = JSON.stringify({ input: { __class__: 'ConnectedValue' } });
  const list = { id: 0, type: 'data_collection_input', label: 'samples', tool_state: '{"collection_type": "list"}' };
  const tools = Array.from({ length: STEPS }, (_, at) => ({
    ...{ id: at + 1, type: 'tool', tool_id: `shift${at + 1}`, tool_state: state },
    input_connections: { input: { id: at, output_name: 'output' } },
    workflow_outputs: at + 1 === STEPS ? [{ output_name: 'output', label: 'shifted' }] : [],
  }));
  return { name: 'Three steps', steps: Object.fromEntries([list, ...tools].map((step) => [step.id, step])) };
}

/** Returns about 0.5 MB of text that no other sample has. */
function buildSample(number: number): string {
  const line = (at: number) => createHash('sha256').update(`${number} ${at}`).digest('hex').toUpperCase();
  return Array.from({ length: SAMPLE_LINES }, (_, at) => `${line(at)}\n`).join('');
}

export async function uploadSamples(
  visitor: Visitor,
  history: string,
  samples: readonly string[],
  ext = 'txt',
): Promise<{ id: string }> {
  const elements: { name: string; id: string }[] = [];
  for (const [at, text] of samples.entries())
    elements.push({ name: `sample${at}`, id: (await visitor.paste(history, text, { ext })).id });
  await eventually('the samples are uploaded', async () =>
    (await visitor.contents(history)).every(({ state = 'ok' }) => state === 'ok'),
  );
  return visitor.makeList(history, elements);
}

export async function waitForJobs(
  visitor: Visitor,
  invocation: string,
  { count, deadline }: { count: number; deadline: number },
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    const { states } = await visitor.api<{ states: Record<string, number> }>(
      `/api/invocations/${invocation}/jobs_summary`,
    );
    if ((states.ok ?? 0) >= count) return;
    if (states.error || systemClock.monotonic() > deadline)
      throw new Error(`the workflow did not finish: ${JSON.stringify(states)}`);
    await sleep(systemClock, POLL_MS, signal);
  }
}

async function checkOutputs(visitor: Visitor, invocation: string, samples: readonly string[]): Promise<void> {
  const { output_collections } = await visitor.api<{ output_collections: { shifted: { id: string } } }>(
    `/api/invocations/${invocation}`,
  );
  const { elements } = await visitor.api<{ elements: { object: { id: string } }[] }>(
    `/api/dataset_collections/${output_collections.shifted.id}`,
  );
  for (const [at, text] of samples.entries()) {
    const expected = text.replace(/[A-Z]/g, (letter) =>
      LETTERS.charAt((LETTERS.indexOf(letter) + STEPS) % LETTERS.length),
    );
    const { sha256 } = await visitor.download(elements[at]?.object.id ?? '');
    if (sha256 !== createHash('sha256').update(expected).digest('hex'))
      throw new Error(`the output of sample ${at} is wrong`);
  }
}
