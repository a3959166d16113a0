/**
 * Users run chains of jobs and workflows with the tools and genomes of the node that serves them, and read the results.
 */

import { InvariantViolation, requireSingleHomeNode } from '../checks.js';
import { SimUnavailableError } from '../machine.js';
import type { NodeMachine } from '../node-machine.js';
import type { SimRandom } from '../random.js';
import { submitTool } from '../requests.js';
import type { SimResearcher } from '../researcher.js';
import { requireSuccessBody } from '../web.js';
import type { SimCluster } from '../world.js';
import type { SimUserActivity } from './activity.js';
import {
  type AcceptedToolStep,
  canNodeRunStep,
  checkJobResult,
  type ExpectedJobResult,
  getHomeLeaseEpoch,
  getResultBlobId,
  JOB_RESULT_INVARIANTS,
} from './results.js';

interface Invocation {
  id: string;
  history: string;
  steps: AcceptedToolStep[];
  isPaused: boolean;
}

interface ShownInvocation {
  state: string;
  messages: unknown[];
  steps: { id: string; order_index: number; action: boolean | null }[];
  outputs: Record<string, { id: string }>;
}

interface Work {
  /** Expected results, by output dataset id. */
  results: Map<string, ExpectedJobResult>;
  invocations: Invocation[];
}

/** The index of the pause in every workflow. */
const PAUSE = 1;
/** Number of jobs in a batch. It exceeds a node's slots, so that some jobs are offloaded. */
const BATCH_JOBS = 8;

export class AnalysisActivity implements SimUserActivity {
  private readonly work = new Map<SimResearcher, Work>();

  constructor(
    private readonly world: SimCluster,
    private readonly chance: SimRandom,
  ) {}

  async act(user: SimResearcher): Promise<void> {
    const draw = this.chance.float();
    const paused = this.workOf(user).invocations.find(({ isPaused }) => isPaused);
    if (draw < 0.06) await this.runBatch(user);
    else if (draw < 0.3) await this.runChain(user);
    else if (draw < 0.5) await (paused ? this.resume(user, paused) : this.invoke(user));
    await this.readResults(user);
  }

  /** Lets all paused workflows of the user continue. */
  async resumeAll(user: SimResearcher): Promise<void> {
    for (const invocation of this.workOf(user).invocations)
      if (invocation.isPaused) await this.resume(user, invocation);
  }

  async check(user: SimResearcher): Promise<void> {
    const { world } = this;
    const { results, invocations } = this.workOf(user);
    for (const invocation of invocations) await world.watch.checking(this.checkInvocation(user, invocation));
    for (const [dataset, result] of results) await world.watch.checking(checkJobResult(world, user, dataset, result));
    await this.readResults(user);
  }

  /** Records the blob of each successful output that the user can see, at the home node or at the node `at`. */
  readResults(user: SimResearcher, at?: NodeMachine): Promise<void> {
    return user.ask(
      'reads the results',
      async ({ log }, account, node) => {
        const view = await log.view(account);
        for (const [dataset, { step, seen }] of this.workOf(user).results) {
          const blob = getResultBlobId(view, dataset);
          if (blob === undefined || seen.has(blob) || !node.hasBlob(blob)) continue;
          seen.add(blob);
          user.ownBlobs.add(blob);
          this.world.watch.seen(`the output ${dataset} of ${step.tool}`, dataset, blob);
        }
      },
      at,
    );
  }

  /** Submits a chain of jobs, each reading the still unfinished output of the previous one. */
  runChain(user: SimResearcher): Promise<void> {
    return this.runJobs(user, this.chance.int(1, 4), 'chained');
  }

  /** Submits more jobs than a node has slots. */
  runBatch(user: SimResearcher): Promise<void> {
    return this.runJobs(user, BATCH_JOBS, 'parallel');
  }

  private async runJobs(user: SimResearcher, count: number, order: 'chained' | 'parallel'): Promise<void> {
    const start = user.pickInput();
    if (start === undefined) return;
    const { history } = start;
    let input = start.dataset;
    for (let left = count; left > 0; left--) {
      const { step, epoch, job, output } = await user.ask('submits a job', async (_parts, account, node) => {
        const step = this.drawStep(node);
        return {
          step,
          epoch: getHomeLeaseEpoch(node, account),
          ...(await submitTool(node, account, { ...step, history, input })),
        };
      });
      this.world.trace.step(`job ${job} creates ${output} from ${input} with ${JSON.stringify(step)}`);
      this.workOf(user).results.set(output, { history, step, epoch, seen: new Set() });
      if (order === 'chained') input = output;
    }
  }

  async invoke(user: SimResearcher): Promise<void> {
    const start = user.pickInput();
    if (start === undefined) return;
    const { history, dataset } = start;
    const invocation = await user.ask('invokes a workflow', async (_parts, _account, node) => {
      const steps = [this.drawStep(node), this.drawStep(node)];
      // A workflow may name a version that no node has. It is then accepted with the node's newest.
      const isNewest = ({ tool, version }: AcceptedToolStep) =>
        node.setup.tools?.findLast(({ id }) => id === tool)?.version === version;
      const named = steps.map((step) => (isNewest(step) && this.chance.is(0.3) ? { ...step, version: '0.9' } : step));
      const workflow = requireSuccessBody(
        await user.callAt(node, 'POST', '/api/workflows', { workflow: buildWorkflow(named) }),
      );
      const request = { history_id: history, inputs: { 0: { src: 'hda', id: dataset } }, inputs_by: 'step_index' };
      const { id } = requireSuccessBody(
        await user.callAt(node, 'POST', `/api/workflows/${workflow.id}/invocations`, request),
      );
      return { id, history, steps, isPaused: true };
    });
    this.world.trace.step(`invocation ${invocation.id} has the steps ${JSON.stringify(invocation.steps)}`);
    this.workOf(user).invocations.push(invocation);
  }

  private async resume(user: SimResearcher, invocation: Invocation): Promise<void> {
    const path = `/api/invocations/${invocation.id}`;
    const { state, steps } = requireSuccessBody<ShownInvocation>(await user.call('GET', path));
    const pause = steps.find(({ order_index }) => order_index === PAUSE);
    if (pause === undefined || state === 'failed') return;
    if (!pause.action) requireSuccessBody(await user.call('PUT', `${path}/steps/${pause.id}`, { action: true }));
    invocation.isPaused = false;
  }

  /** Checks a workflow invocation, and adds its outputs to the results that are checked for the user. */
  private async checkInvocation(user: SimResearcher, { id, history, steps, isPaused }: Invocation): Promise<void> {
    const home = await requireSingleHomeNode(this.world, user);
    const broken = (promise: string, what: string) =>
      new InvariantViolation(promise, `invocation ${id} of ${user.name} ${what}`, [home.name]);
    const response = await user.callAt(home, 'GET', `/api/invocations/${id}`);
    if (response.status !== 200) throw broken(JOB_RESULT_INVARIANTS.kept, `gets status ${response.status}`);
    const { state, messages, outputs } = requireSuccessBody<ShownInvocation>(response);
    if (state === 'failed') throw broken(JOB_RESULT_INVARIANTS.lack, `has failed: ${JSON.stringify(messages)}`);
    const { results } = this.workOf(user);
    for (const [index, step] of steps.entries()) {
      const output = outputs[`result ${index}`]?.id;
      if (output === undefined) {
        if (!isPaused && steps.every((one) => canNodeRunStep(home, one)))
          throw broken(JOB_RESULT_INVARIANTS.runs, `is ${state}`);
      } else if (!results.has(output)) results.set(output, { history, step, seen: new Set() });
    }
  }

  private drawStep({ name, setup: { tools = [], genomes = {} } }: NodeMachine): AcceptedToolStep {
    const [ref, genome] = this.chance.pick(Object.entries(genomes)) ?? [];
    const tool = this.chance.pick(tools.filter(({ readsGenome }) => !readsGenome || ref !== undefined));
    if (tool === undefined) throw new SimUnavailableError(`${name} has no tool to run`);
    return { tool: tool.id, version: tool.version ?? '1.0', ...(tool.readsGenome && { ref, genome }) };
  }

  private workOf(user: SimResearcher): Work {
    const work = this.work.get(user) ?? { results: new Map(), invocations: [] };
    this.work.set(user, work);
    return work;
  }
}

/** Builds a linear workflow: an input, a pause, and then the given steps. */
function buildWorkflow(steps: readonly AcceptedToolStep[]): object {
  const all = [
    { type: 'data_input', label: 'reads', tool_state: '{}', input_connections: {} },
    { type: 'pause', tool_state: '{}', input_connections: { input: { id: 0, output_name: 'output' } } },
    ...steps.map(({ tool, version, ref }, index) => ({
      type: 'tool',
      tool_id: tool,
      tool_version: version,
      tool_state: JSON.stringify({ ref }),
      input_connections: { input1: { id: PAUSE + index, output_name: index === 0 ? 'output' : 'out_file1' } },
      workflow_outputs: [{ output_name: 'out_file1', label: `result ${index}` }],
    })),
  ];
  const numbered = Object.fromEntries(all.map((step, id) => [id, { id, ...step }]));
  return { a_galaxy_workflow: 'true', 'format-version': '0.1', name: 'analysis', steps: numbered };
}
