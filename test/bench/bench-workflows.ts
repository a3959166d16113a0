/**
 * Measures how a large workflow affects other users: every step maps over a list while a second user requests a
 * history. The job lock is on, so jobs are queued but not run, and only scheduling is measured.
 */
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { scratchFolder } from '../support/processes.js';
import { signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';
import { type BenchResultRow, BenchResults, percentile } from './rows.js';

export interface WorkflowsBenchOptions {
  steps: number;
  elements: number;
  /** Maximum time to wait for all jobs to be scheduled. */
  seconds: number;
  runs: number;
}

const ADDRESS = '127.0.1.95';
const KEY = 'a-key-for-this-measurement-only';
const IDLE_MS = 5_000;
/** Pause between the second user's requests. */
const PAUSE_MS = 20;

type Visitor = Awaited<ReturnType<typeof signUpTestUser>>['visitor'];

export async function benchWorkflows(options: WorkflowsBenchOptions, signal: AbortSignal): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  for (let run = 0; run < options.runs; run++) await measure(options, figures, signal);
  return figures.medians();
}

async function measure(
  { steps, elements, seconds }: WorkflowsBenchOptions,
  figures: BenchResults,
  signal: AbortSignal,
): Promise<void> {
  const folder = scratchFolder('galaxy-bench-workflows-');
  const environment = { GALAXY_NODE_MASTER_API_KEY: KEY };
  const { program, url } = await startStandaloneTestNode({ folder: folder.path, listen: ADDRESS, environment });
  try {
    const locked = await fetch(`${url}/api/job_lock`, {
      method: 'PUT',
      headers: { 'x-api-key': KEY, 'content-type': 'application/json' },
      body: JSON.stringify({ active: true }),
    });
    if (!locked.ok) throw new Error(`the jobs could not be locked: ${await locked.text()}`);
    const { visitor: anna, history } = await signUpTestUser(url, 'anna');
    const { visitor: ben, history: other } = await signUpTestUser(url, 'ben');
    const { id: dataset } = await anna.paste(history, 'a line\n');
    const list = await anna.makeList(
      history,
      Array.from({ length: elements }, (_, at) => ({ name: `e${at}`, id: dataset })),
    );
    const workflow = await anna.importWorkflow(buildChainWorkflow(steps));
    const note = (name: string, latencies: readonly number[]) => {
      figures.add({ case: name, metric: 'p50', value: percentile(latencies, 0.5), unit: 'ms' });
      figures.add({ case: name, metric: 'p99', value: percentile(latencies, 0.99), unit: 'ms' });
      figures.add({ case: name, metric: 'longest', value: percentile(latencies, 1), unit: 'ms' });
    };
    note('idle', await latencies(ben, other, IDLE_MS, signal));
    const from = systemClock.monotonic();
    const { id } = await anna.runWorkflow(workflow.id, history, { all: { src: 'hdca', id: list.id } });
    const accepted = async () => {
      const { states } = await anna.api<{ states: Record<string, number> }>(`/api/invocations/${id}/jobs_summary`);
      return Object.values(states).reduce((sum, count) => sum + count, 0);
    };
    const seen: number[] = [];
    let jobs = 0;
    while (jobs < steps * elements && systemClock.monotonic() - from < seconds * 1000) {
      seen.push(...(await latencies(ben, other, 2_000, signal)));
      jobs = await accepted();
    }
    note('scheduling', seen);
    figures.add({ case: 'scheduling', metric: 'jobs', value: jobs, unit: 'jobs' });
    const rate = jobs / ((systemClock.monotonic() - from) / 1000);
    figures.add({ case: 'scheduling', metric: 'rate', value: rate, unit: '1/s' });
  } finally {
    await program.killGroup();
    folder.remove();
  }
}

async function latencies(user: Visitor, history: string, forMs: number, signal: AbortSignal): Promise<number[]> {
  const found: number[] = [];
  const until = systemClock.monotonic() + forMs;
  while (systemClock.monotonic() < until) {
    signal.throwIfAborted();
    const from = systemClock.monotonic();
    await user.api(`/api/histories/${history}/contents?v=dev`);
    found.push(systemClock.monotonic() - from);
    await sleep(systemClock, PAUSE_MS);
  }
  return found;
}

/** Builds a linear workflow in which each step reads the previous step's output. */
function buildChainWorkflow(steps: number): object {
  const state = JSON.stringify({ input: { __class__: 'ConnectedValue' }, lineNum: 1 });
  const list = { id: 0, type: 'data_collection_input', label: 'all', tool_state: '{"collection_type": "list"}' };
  const tools = Array.from({ length: steps }, (_, at) => ({
    ...{ id: at + 1, type: 'tool', tool_id: 'Show beginning1', tool_state: state },
    input_connections: { input: { id: at, output_name: at === 0 ? 'output' : 'out_file1' } },
  }));
  return { name: 'A long chain', steps: Object.fromEntries([list, ...tools].map((step) => [step.id, step])) };
}
