/**
 * Times a workflow on a home with two slots, alone or with volunteers. Its tools sleep, so that the machine's cores do
 * not limit the result, and each writes a file as large as its input.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { PoolInvitation } from '../../../node/commands/pool.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { type SpawnedProgram, scratchFolder, spawnProgram } from '../../support/processes.js';
import { eventually, signUpTestUser, startStandaloneTestNode } from '../../support/stand-alone.js';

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

const ADDRESS = '127.0.1.94';
const STEPS = 3;
const SLOTS = 2;
const SAMPLE_LINES = 8000;
const POLL_MS = 200;
const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ';

type Visitor = Awaited<ReturnType<typeof signUpTestUser>>['visitor'];

/** Rejects if a job fails or an output is wrong. */
export async function timePooledWorkflow(
  options: PooledWorkflowOptions,
  signal: AbortSignal,
): Promise<PooledWorkflowResult> {
  const scratch = scratchFolder('galaxy-bench-pool-');
  const [folder, tools] = [join(scratch.path, 'home'), join(scratch.path, 'tools')];
  const programs: SpawnedProgram[] = [];
  try {
    writeTools(tools, options.seconds);
    const more = ['--set', `jobs.slots=${SLOTS}`, '--set', `tools.folders=${JSON.stringify([tools])}`];
    const { program, url } = await startStandaloneTestNode({ folder, listen: ADDRESS, more });
    programs.push(program);
    const { visitor, history } = await signUpTestUser(url, 'anna');
    const samples = Array.from({ length: options.samples }, (_, at) => buildSample(at));
    const list = await uploadSamples(visitor, history, samples);
    const workflow = await visitor.importWorkflow(buildWorkflow());
    const folders = Array.from({ length: options.volunteers }, (_, at) => join(scratch.path, `volunteer-${at}`));
    for (const [at, data] of folders.entries()) {
      const { invitation } = (await sendControlCommand(folder, 'pool-invite', {
        machines: 1,
        validMs: 600_000,
      })) as PoolInvitation;
      const flags = [
        '--data',
        data,
        '--name',
        `pc-${at}`,
        '--cores',
        String(SLOTS),
        '--no-only-on-mains',
        '--yes',
        '--json',
      ];
      programs.push(spawnProgram('galaxy-node', ['volunteer', ...flags], { input: `${invitation}\n` }));
    }
    await Promise.all(programs.map(({ ready }) => ready));

    const began = systemClock.monotonic();
    const { id } = await visitor.runWorkflow(workflow.id, history, { samples: { src: 'hdca', id: list.id } });
    const jobs = STEPS * options.samples;
    const deadline = began + 3 * ((jobs * options.seconds * 1000) / SLOTS) + 60_000;
    if (options.hasChurn) {
      await waitForJobs(visitor, id, { count: jobs / 4, deadline }, signal);
      const [, first, second, frozen] = programs;
      await Promise.all([first?.killGroup(), second?.killGroup()]);
      frozen?.child.kill('SIGSTOP');
    }
    await waitForJobs(visitor, id, { count: jobs, deadline }, signal);
    const ms = systemClock.monotonic() - began;

    await checkOutputs(visitor, id, samples);
    let fetchedBytes = 0;
    for (const data of options.hasChurn ? [] : folders)
      fetchedBytes += ((await sendControlCommand(data, 'status', {})) as { fetchedBytes: number }).fetchedBytes;
    return { ms, fetchedShare: fetchedBytes / samples.reduce((sum, text) => sum + text.length, 0) };
  } finally {
    await Promise.all(programs.map((program) => program.killGroup()));
    // The runs of killed volunteers end by themselves, and write to the folder until then.
    if (options.hasChurn) await sleep(systemClock, options.seconds * 1000);
    scratch.remove();
  }
}

/** Writes one wrapper per step. Each replaces every letter with the next. */
function writeTools(folder: string, seconds: number): void {
  mkdirSync(folder);
  for (let step = 1; step <= STEPS; step++) {
    writeFileSync(
      join(folder, `shift${step}.xml`),
      `<tool id="shift${step}" name="Shift ${step}" version="1">
  <command detect_errors="exit_code">sleep ${seconds}; tr A-Z B-ZA &lt; '$input' > '$output'</command>
  <inputs><param name="input" type="data" format="txt"/></inputs>
  <outputs><data name="output" format="txt"/></outputs>
</tool>\n`,
    );
  }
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

async function uploadSamples(visitor: Visitor, history: string, samples: readonly string[]): Promise<{ id: string }> {
  const elements: { name: string; id: string }[] = [];
  for (const [at, text] of samples.entries())
    elements.push({ name: `sample${at}`, id: (await visitor.paste(history, text, { ext: 'txt' })).id });
  await eventually('the samples are uploaded', async () =>
    (await visitor.contents(history)).every(({ state }) => state === 'ok'),
  );
  return visitor.makeList(history, elements);
}

async function waitForJobs(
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
