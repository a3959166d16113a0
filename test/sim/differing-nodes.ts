/** A scripted network of three nodes whose tools and genomes differ, with a user at the first. */
import { expect, onTestFinished, vi } from 'vitest';
import { getFirstHistoryId, runSimScenario, type SimScenario, type SimScenarioDriver } from './mutations/scenario.js';
import { referenceDisk } from './reference-disk.js';
import { parseSimToolOutput } from './tools.js';

export const MAPPER_TOOL = { id: 'mapper', readsGenome: true };
export const COMPLETE_NODE_SETUP = {
  tools: [MAPPER_TOOL, { id: 'caller' }, { id: 'special' }],
  genomes: { hg38: 'ACGT', mm10: 'CCCC' },
};
export const MISMATCHED_NODE_SETUP = {
  tools: [MAPPER_TOOL, { id: 'caller', version: '2.0' }],
  genomes: { dm6: 'GGGG', hg38: 'TTTT' },
};
export const OFFLOADING_NODE_OPTIONS = { 'jobs.offload': true };
export const LENDING_NODE_OPTIONS = { 'jobs.lend': true };

interface ResponseBody {
  id: string;
  state: string;
  outputs: { id: string }[];
  steps: { id: string; order_index: number }[];
}

async function annaAtUppsala(scene: SimScenarioDriver) {
  const { world, web } = scene;
  const [uppsala, freiburg] = [scene.node('Uppsala'), scene.node('Freiburg')];
  const anna = await scene.user('anna', uppsala);
  const account = anna.account ?? '';
  const input = await scene.dataset(anna, 'reads\n');
  const key = await world.until(anna.ask('creates an API key', ({ accounts }) => accounts.keys.create(account)));
  const api = async (method: string, path: string, body?: object, status = 200) => {
    const response = web && (await world.until(web.call(method, path, { key, ...(body && { body }) })));
    expect(response?.status, JSON.stringify(response?.body)).toBe(status);
    return response?.body as ResponseBody;
  };
  const view = () => world.until(anna.ask('reads the account log', ({ log }) => log.view(account)));
  return {
    scene,
    anna,
    uppsala,
    freiburg,
    input,
    api,
    view,
    hold: (isHeld = true) => uppsala.services.domain.jobs.lock(isHeld),
    run: (tool: string, ref?: string) => scene.run(anna, tool, input, ref ? { ref } : {}),
    output: async ({ output }: { output: string }) => parseSimToolOutput((await scene.result(anna, output)).text),
    /** Invokes a workflow with `steps` after a step named `pause`. Returns a function that resumes it. */
    async invokePaused(steps: object) {
      const pause = { type: 'pause', in: { input: 'reads' } };
      const workflow = await api('POST', '/api/workflows', {
        workflow: { class: 'GalaxyWorkflow', name: 'paused', inputs: { reads: 'data' }, steps: { pause, ...steps } },
      });
      const { id } = await api('POST', `/api/workflows/${workflow.id}/invocations`, {
        history_id: getFirstHistoryId(anna),
        inputs: { 0: { src: 'hda', id: input } },
      });
      return async () => {
        const step = (await api('GET', `/api/invocations/${id}`)).steps.find((one) => one.order_index === 1);
        await api('PUT', `/api/invocations/${id}/steps/${step?.id}`, { action: true });
      };
    },
    jobOf: async (tool: string) => [...(await view()).list('job')].find((job) => job.tool === tool),
    statesOf: async (tool: string) =>
      [...(await view()).list('job')].flatMap((job) => (job.tool === tool ? (job.outcome?.state ?? 'open') : [])),
    /** Moves Anna to Freiburg and kills Uppsala, so that she cannot fail back. */
    async move() {
      await world.pass(3000);
      await scene.rehome(anna, freiburg);
      uppsala.kill();
      await world.pass(10_000);
    },
  };
}

export function runWithDifferingNodes(
  setups: NonNullable<SimScenario['setups']>,
  scenario: (at: Awaited<ReturnType<typeof annaAtUppsala>>) => Promise<void>,
) {
  return runSimScenario({
    nodes: 3,
    hasWeb: true,
    setups,
    play: async (scene) => scenario(await annaAtUppsala(scene)),
  });
}

/** Blocks the hashing of a reference file until the returned function is called. */
export function delayHash(path: string): () => void {
  const { hash } = referenceDisk;
  let finish = () => {};
  const finished = new Promise<void>((resolve) => {
    finish = resolve;
  });
  const slow = vi.spyOn(referenceDisk, 'hash').mockImplementation(async (file, signal) => {
    if (file === path) await finished;
    return hash(file, signal);
  });
  onTestFinished(() => slow.mockRestore());
  return finish;
}
