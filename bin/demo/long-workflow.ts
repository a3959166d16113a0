/**
 * The workflow that runs throughout the demo: a chain of jobs with one long job and a pause step. Every job except the
 * long one appends a column to the previous output, so the result shows whether each job had the right input.
 */
import type { DemoContext } from './context.js';
import { assertEqual } from './waits.js';

export const DEMO_WORKFLOW_JOB_COUNT = 14;
export const DEMO_LONG_JOB_SECONDS = 20;
/** Index of the long-running step. The input is step 0. */
const LONG_JOB_STEP = 8;
const PAUSE_STEP = 11;
export const DEMO_JOBS_BEFORE_LONG_JOB = LONG_JOB_STEP - 1;
export const DEMO_JOBS_BEFORE_PAUSE_STEP = PAUSE_STEP - 1;

const LINES = 'a\n';
const RESULT = `${Array.from({ length: DEMO_WORKFLOW_JOB_COUNT }, () => 'a').join('\t')}\n`;

function definition(): object {
  const steps: object[] = [{ id: 0, type: 'data_input', label: 'lines', tool_state: '{}', input_connections: {} }];
  let before = { id: 0, output_name: 'output' };
  for (let id = 1; id <= DEMO_WORKFLOW_JOB_COUNT + 1; id += 1) {
    if (id === PAUSE_STEP) steps.push({ id, type: 'pause', tool_state: '{}', input_connections: { input: before } });
    else if (id === LONG_JOB_STEP) {
      const tool = { tool_id: 'cat_data_and_sleep', tool_version: '0.1.0' };
      const tool_state = JSON.stringify({ sleep_time: DEMO_LONG_JOB_SECONDS });
      steps.push({ id, type: 'tool', ...tool, tool_state, input_connections: { input1: before } });
    } else {
      const tool = { tool_id: 'Paste1', tool_version: '1.0.0', tool_state: JSON.stringify({ delimiter: 'T' }) };
      const input_connections = { input1: before, input2: { id: 0, output_name: 'output' } };
      steps.push({ id, type: 'tool', ...tool, input_connections });
    }
    before = { id, output_name: id === PAUSE_STEP ? 'output' : 'out_file1' };
  }
  return {
    a_galaxy_workflow: 'true',
    'format-version': '0.1',
    name: 'Columns',
    steps: Object.fromEntries(steps.map((step, id) => [id, step])),
  };
}

export async function startDemoWorkflow({ visitor, history }: DemoContext): Promise<string> {
  const { id } = await visitor.importWorkflow(definition());
  const lines = await visitor.paste(history, LINES, { name: 'lines', ext: 'tabular' });
  return (await visitor.runWorkflow(id, history, { lines: { src: 'hda', id: lines.id } })).id;
}

/** Returns the state and output of each job of the invocation, using the request that the web client polls. */
export async function listDemoWorkflowJobs({
  visitor,
  invocation,
}: DemoContext): Promise<{ state: string; output: string }[]> {
  const { steps } = await visitor.invocation(invocation);
  return steps.flatMap(({ jobs, outputs }) =>
    jobs.map(({ state }) => ({ state, output: outputs.out_file1?.id ?? '' })),
  );
}

/** Counts the workflow's successful jobs. Throws if a job failed, was deleted or is paused. */
export async function countSuccessfulJobs(scene: DemoContext): Promise<number> {
  const jobs = await listDemoWorkflowJobs(scene);
  const wrong = jobs.find(({ state }) => state === 'error' || state === 'deleted' || state === 'paused');
  if (wrong) throw new Error(`a job of the workflow is in the state "${wrong.state}"`);
  return jobs.filter(({ state }) => state === 'ok').length;
}

/** Resumes the invocation at its pause step. */
export async function resumeDemoWorkflow({ visitor, invocation }: DemoContext): Promise<void> {
  const { steps } = await visitor.invocation(invocation);
  const pause = steps.find(({ order_index }) => order_index === PAUSE_STEP);
  if (pause === undefined) throw new Error('the workflow has not reached its pause step');
  await visitor.answerPause(invocation, pause.id);
}

/** Asserts that each tool step ran exactly one successful job with one output, and that the final output is correct. */
export async function assertDemoWorkflowResult(scene: DemoContext): Promise<void> {
  const { visitor, history, invocation } = scene;
  const { state, steps } = await visitor.invocation(invocation);
  assertEqual(state, 'completed', 'the state of the workflow');
  const counts = steps.map(({ order_index, jobs }) => `${order_index}:${jobs.map((job) => job.state)}`);
  const wanted = steps.map(({ order_index }) => `${order_index}:${[0, PAUSE_STEP].includes(order_index) ? '' : 'ok'}`);
  assertEqual(counts.join(' '), wanted.join(' '), 'the jobs of the workflow steps');
  const jobs = await visitor.api<{ id: string; tool_id: string }[]>(`/api/jobs?history_id=${history}&limit=1000`);
  const pasted = jobs.filter(({ tool_id }) => tool_id === 'Paste1');
  assertEqual(pasted.length, DEMO_WORKFLOW_JOB_COUNT - 1, 'the number of Paste jobs in the history');
  const outputs = (await listDemoWorkflowJobs(scene)).map(({ output }) => output);
  assertEqual(new Set(outputs).size, DEMO_WORKFLOW_JOB_COUNT, 'the number of workflow outputs');
  const last = await visitor.fetch(`/api/datasets/${outputs.at(-1)}/display?to_ext=data`);
  assertEqual(last.body.toString('utf8'), RESULT, 'the final output of the workflow');
}
