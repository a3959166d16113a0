/** Works in one user's account with Galaxy's standard API, and remembers what it must remove afterwards. */
import { basename } from 'node:path';
import { z } from 'zod';
import { GalaxyClient, GalaxyStatusError } from './client.js';

export const GALAXY_ITEM = z.object({ id: z.string().regex(/^\w+$/) });
export const GALAXY_ITEMS = z.tuple([GALAXY_ITEM], GALAXY_ITEM);
const JOB = GALAXY_ITEM.extend({ state: z.string() });
const SUBMISSION = z.object({ jobs: GALAXY_ITEMS, outputs: GALAXY_ITEMS });
const FAILED_STATES = ['error', 'failed', 'paused', 'deleting', 'deleted', 'stopped'];
const ACTIVE_STATES = ['new', 'upload', 'waiting', 'queued', 'running', 'paused'];
export const BENCH_JOBS_MAX = 1000;

export const asDatasetInput = (id: string) => ({ src: 'hda', id });

export class BenchAccount {
  /** The workflow invocations that may still create jobs. */
  readonly activeInvocations = new Set<string>();
  private readonly histories: string[] = [];
  private readonly workflows: string[] = [];

  /** @param label The name of every history and workflow, by which the user can find leftovers. */
  constructor(
    readonly client: GalaxyClient,
    readonly label: string,
  ) {}

  async createHistory(): Promise<string> {
    const { id } = await this.client.post(GALAXY_ITEM, '/api/histories', { name: this.label });
    this.histories.push(id);
    return id;
  }

  async createWorkflow(steps: object[]): Promise<string> {
    const workflow = {
      a_galaxy_workflow: 'true',
      'format-version': '0.1',
      name: this.label,
      annotation: '',
      steps: { ...steps },
    };
    const { id } = await this.client.post(GALAXY_ITEM, '/api/workflows', { workflow });
    this.workflows.push(id);
    return id;
  }

  /** Uploads a file with the web client's default options, and returns its dataset once that is ready. */
  async upload(history: string, file: string, ext = 'auto'): Promise<string> {
    const element = { src: 'files', name: basename(file), ext, to_posix_lines: true, auto_decompress: true };
    const targets = JSON.stringify([{ destination: { type: 'hdas' }, elements: [element] }]);
    const { jobs, outputs } = await this.client.postFile(
      SUBMISSION,
      '/api/tools/fetch',
      { history_id: history, targets },
      file,
    );
    await this.waitForJob(jobs[0].id);
    return outputs[0].id;
  }

  /** Uploads datasets with the lines "note 0", "note 1" and so on, and returns the first once all are ready. */
  async pasteNotes(history: string, count: number): Promise<string> {
    const elements = Array.from({ length: count }, (_, at) => ({
      src: 'pasted',
      ext: 'txt',
      paste_content: `note ${at}\n`,
    }));
    const targets = [{ destination: { type: 'hdas' }, elements }];
    const { jobs, outputs } = await this.client.post(SUBMISSION, '/api/tools/fetch', { history_id: history, targets });
    await this.waitForJob(jobs[0].id);
    return outputs[0].id;
  }

  /** Runs a tool, and returns its first output once that is ready. */
  async runTool(history: string, tool: string, inputs: object): Promise<string> {
    const { jobs, outputs } = await this.client.post(SUBMISSION, '/api/tools', {
      history_id: history,
      tool_id: tool,
      inputs,
    });
    await this.waitForJob(jobs[0].id);
    return outputs[0].id;
  }

  async waitForJob(id: string): Promise<void> {
    await this.client.poll(
      'A job',
      async () => (await this.countFinished([await this.client.get(JOB, `/api/jobs/${id}`)])) === 1,
    );
  }

  async waitForJobs(history: string, count: number): Promise<void> {
    await this.client.poll(
      `${count} jobs`,
      async () => (await this.countFinished(await listJobs(this.client, history))) >= count,
    );
  }

  /** Stops and removes everything that was created, also after an interrupt. Returns what could not be removed. */
  async cleanUp(): Promise<string[]> {
    const client = new GalaxyClient({ ...this.client.options, signal: undefined });
    const problems: string[] = [];
    const removals = [
      ...[...this.activeInvocations].map((id) => () => client.delete(`/api/invocations/${id}`).catch(ignoreRejection)),
      ...this.histories.splice(0).map((id) => () => removeHistory(client, id)),
      ...this.workflows.splice(0).map((id) => () => client.delete(`/api/workflows/${id}`)),
    ];
    this.activeInvocations.clear();
    for (const remove of removals) {
      try {
        await remove();
      } catch (error) {
        problems.push(`Remove what is named "${this.label}" yourself, because ${(error as Error).message}`);
        // A server that does not respond would use up one deadline for each item.
        if (!(error instanceof GalaxyStatusError)) break;
      }
    }
    return problems;
  }

  /** @throws If one of the jobs has failed. */
  private async countFinished(jobs: z.infer<typeof JOB>[]): Promise<number> {
    const failed = jobs.find(({ state }) => FAILED_STATES.includes(state));
    if (failed === undefined) return jobs.filter(({ state }) => state === 'ok').length;
    const { stderr } = await this.client.get(
      z.object({ stderr: z.string().nullish() }),
      `/api/jobs/${failed.id}?full=true`,
    );
    const reason = failed.state === 'paused' ? 'Check your quota.' : this.client.printable(stderr ?? '');
    throw new Error(`Job ${failed.id} is in the state "${failed.state}". ${reason}`);
  }
}

function listJobs(client: GalaxyClient, history: string) {
  return client.get(z.array(JOB), `/api/jobs?history_id=${history}&limit=${BENCH_JOBS_MAX}`);
}

async function removeHistory(client: GalaxyClient, id: string): Promise<void> {
  for (const job of (await listJobs(client, id).catch(ignoreRejection)) ?? []) {
    if (ACTIVE_STATES.includes(job.state)) await client.delete(`/api/jobs/${job.id}`).catch(ignoreRejection);
  }
  await client.delete(`/api/histories/${id}?purge=true`).catch((error: unknown) => {
    // Some servers let only their administrators purge data.
    if (error instanceof GalaxyStatusError && error.status === 403) return client.delete(`/api/histories/${id}`);
    throw error;
  });
}

/** A server may reject the cancellation of something that has just finished. */
function ignoreRejection(error: unknown): undefined {
  if (!(error instanceof GalaxyStatusError)) throw error;
}
