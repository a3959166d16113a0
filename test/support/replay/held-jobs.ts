/** Submits jobs of the tools in test/data/job-tools, and holds them in one phase until they are released. */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { eventually } from '../stand-alone.js';
import type { JobCase } from './job-cases.js';

type Item = { id: string };
type Submission = Record<'jobs' | 'outputs' | 'output_collections' | 'implicit_collections', Item[]>;
export type JobInput = Record<'history' | 'input', string>;

/** The ids of a job and its items. They are the variables of a case's request. */
export type HeldJob = JobInput & { job: string } & {
  [name in 'output' | 'second' | 'copy' | 'inputList' | 'outputList' | 'workflow' | 'invocation']?: string | undefined;
};

export class HeldJobs {
  constructor(
    private readonly owner: SimulatedUser,
    /** An existing folder in which jobs may write. */
    private readonly folder: string,
  ) {}

  /** Creates a history with an upload. This needs a free slot. */
  async createInput(): Promise<JobInput> {
    const { id: history } = await this.post<Item>('/api/histories', { name: 'held' });
    const { id: input } = await this.owner.paste(history, 'text\n', { ext: 'txt' });
    await eventually('the upload is done', async () => (await this.owner.dataset(input)).state === 'ok');
    return { history, input };
  }

  /** Returns once the job is in its phase. `paused` and `running` need a free slot, and `queued` needs a full node. */
  async hold({ phase, shape }: Pick<JobCase, 'phase' | 'shape'>, source: JobInput): Promise<HeldJob> {
    const upstream = phase === 'waiting' || phase === 'paused' ? await this.run('one_output', source) : undefined;
    const held = await this.submit(shape, { ...source, input: upstream?.output ?? source.input });
    const { marker } = this.getPaths(source);
    if (phase === 'running' || phase === 'paused') await eventually('the tool has started', () => existsSync(marker));
    // The upstream job fails without its marker.
    if (phase === 'paused') rmSync(marker);
    await eventually(`a ${shape} job is ${phase}`, async () => {
      const state = await this.readState(held);
      if (state === phase || (state === 'new' && phase === 'waiting')) return true;
      throw new Error(`it is ${state}`);
    });
    return held;
  }

  release(): void {
    writeFileSync(join(this.folder, 'gate'), '');
  }

  async readState({ job }: HeldJob): Promise<string> {
    return (await this.owner.api<{ state: string }>(`/api/jobs/${job}`)).state;
  }

  private async submit(shape: JobCase['shape'], source: JobInput): Promise<HeldJob> {
    switch (shape) {
      case 'single':
        return this.run('one_output', source);
      case 'double':
        return this.run('two_outputs', source);
      case 'discovered':
        return this.run('list_output', source);
      case 'invoked':
        return this.invoke(source);
      case 'copied': {
        const held = await this.run('one_output', source);
        const original = { source: 'hda', content: held.output };
        return { ...held, copy: (await this.post<Item>(`/api/histories/${source.history}/contents`, original)).id };
      }
      case 'mapped': {
        const { id } = await this.owner.makeList(source.history, [{ name: 'one', id: source.input }]);
        const held = await this.run('one_output', source, { batch: true, values: [{ src: 'hdca', id }] });
        return { ...held, inputList: id };
      }
    }
  }

  private async run(
    tool: string,
    source: JobInput,
    input: object = { src: 'hda', id: source.input },
  ): Promise<HeldJob> {
    const request = { history_id: source.history, tool_id: tool, inputs: { input, ...this.getPaths(source) } };
    const submission = await this.post<Submission>('/api/tools', request);
    const [output, second] = submission.outputs.map(({ id }) => id);
    const [list] = [...submission.output_collections, ...submission.implicit_collections];
    return { ...source, job: (submission.jobs[0] as Item).id, output, second, outputList: list?.id };
  }

  private async invoke(source: JobInput): Promise<HeldJob> {
    const { owner } = this;
    const steps = { held: { tool_id: 'one_output', in: { input: 'text' }, state: this.getPaths(source) } };
    const { id: workflow } = await owner.importWorkflow({ class: 'GalaxyWorkflow', inputs: { text: 'data' }, steps });
    const inputs = { text: { src: 'hda', id: source.input } };
    const { id: invocation } = await owner.runWorkflow(workflow, source.history, inputs);
    await eventually('the step is scheduled', async () => (await owner.invocation(invocation)).state === 'scheduled');
    const [{ id: job }] = await owner.api<[Item]>(`/api/jobs?invocation_id=${invocation}`);
    const { outputs } = await owner.api<{ outputs: { out: Item } }>(`/api/jobs/${job}`);
    return { ...source, job, output: outputs.out.id, workflow, invocation };
  }

  /** A tool creates its marker when it starts, and waits for the gate. */
  private getPaths({ input }: JobInput) {
    return { gate: join(this.folder, 'gate'), marker: join(this.folder, input) };
  }

  private post<T>(path: string, json: object): Promise<T> {
    return this.owner.api<T>(path, { method: 'POST', json });
  }
}
