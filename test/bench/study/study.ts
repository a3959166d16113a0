/** One study in a user's account: its samples, its workflow and its run, through Galaxy's API. */
import { execFile } from 'node:child_process';
import { createWriteStream } from 'node:fs';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { z } from 'zod';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { BenchAccount, GALAXY_ITEM, GALAXY_ITEMS } from '../server/account.js';
import type { GalaxyClient } from '../server/client.js';
import { countStudyJobs, getSampleText, isPairTool, STUDY_LOG_TEXTS, type StudyPlan } from './tools.js';

const POLL_MS_MIN = 20;
const POLL_MS_MAX = 1000;

const UPLOAD = z.object({ jobs: GALAXY_ITEMS, output_collections: GALAXY_ITEMS });
const SUMMARY = z.object({ states: z.record(z.string(), z.number()), populated_state: z.string() });
const RESULTS = z.object({ output_collections: z.object({ last: GALAXY_ITEM }) });
const ELEMENT = z.object({ element_identifier: z.string(), object: GALAXY_ITEM });
const SAMPLES = z.object({
  elements: z.array(ELEMENT.extend({ object: GALAXY_ITEM.extend({ elements: z.array(ELEMENT).optional() }) })),
});
const LOGS = z.object({ tool_stdout: z.string(), tool_stderr: z.string() });

const toIdentifier = (sample: number) => `ERR${4_000_000 + sample}`;

export class Study {
  invocation = '';

  private constructor(
    private readonly client: GalaxyClient,
    readonly plan: StudyPlan,
    private readonly ids: { history: string; reads: string; workflow: string },
  ) {}

  /** Uploads the samples to a new history, and imports the workflow. */
  static async prepare(client: GalaxyClient, plan: StudyPlan): Promise<Study> {
    const { tool, name } = plan;
    const account = new BenchAccount(client, name);
    const history = await account.createHistory();
    const collection_type = isPairTool(tool) ? 'list:paired' : 'list';
    const elements = Array.from({ length: plan.samples }, (_, sample) => {
      const files = tool.mates.map((mate) => ({
        ...{ src: 'pasted', ext: 'txt', name: mate },
        paste_content: getSampleText(plan, sample, mate, 0),
      }));
      return { ...(isPairTool(tool) ? { elements: files } : files[0]), name: toIdentifier(sample) };
    });
    const targets = [{ destination: { type: 'hdca' }, collection_type, name, elements }];
    const upload = await client.post(UPLOAD, '/api/tools/fetch', { history_id: history, targets });
    await account.waitForJob(upload.jobs[0].id);
    const steps = Array.from({ length: plan.steps }, (_, before) => [
      `s${before + 1}`,
      {
        tool_id: tool.id,
        in: { reads: before === 0 ? 'reads' : `s${before}/out` },
        ...(plan.skipsSteps && { when: '$(false)' }),
      },
    ]);
    const workflow = await client.post(GALAXY_ITEM, '/api/workflows', {
      workflow: {
        class: 'GalaxyWorkflow',
        inputs: { reads: { type: 'collection', collection_type } },
        steps: Object.fromEntries(steps),
        outputs: { last: { outputSource: `s${plan.steps}/out` } },
      },
    });
    return new Study(client, plan, { history, reads: upload.output_collections[0].id, workflow: workflow.id });
  }

  /** Invokes the workflow, and resolves when all jobs have succeeded or were skipped as planned. */
  async run(): Promise<void> {
    const { client, ids } = this;
    const jobs = countStudyJobs(this.plan);
    const start = systemClock.monotonic();
    const request = { history_id: ids.history, inputs_by: 'name', inputs: { reads: { src: 'hdca', id: ids.reads } } };
    this.invocation = (await client.post(GALAXY_ITEM, `/api/workflows/${ids.workflow}/invocations`, request)).id;
    for (let done = 0, progressAt = start; ;) {
      const summary = await client.get(SUMMARY, `/api/invocations/${this.invocation}/jobs_summary`);
      const { [this.plan.skipsSteps ? 'skipped' : 'ok']: ok = 0, error, paused } = summary.states;
      if (ok === jobs) return;
      const now = systemClock.monotonic();
      if (ok > done) [done, progressAt] = [ok, now];
      if (error || paused || summary.populated_state === 'failed' || now - progressAt > client.options.timeoutMs)
        throw new Error(`The study of ${jobs} jobs did not succeed: ${JSON.stringify(summary)}`);
      // Polls become frequent only near the expected end, which limits both the node's load and the measuring error.
      const remainingMs = ((now - start) * (jobs - ok)) / Math.max(ok, 1);
      const pauseMs = Math.min(POLL_MS_MAX, remainingMs / 3, (now - start) / 3);
      await sleep(systemClock, Math.max(POLL_MS_MIN, pauseMs), client.options.signal);
    }
  }

  /** @throws Unless every sample is in the result once, with its own content. */
  async verify(): Promise<void> {
    const { client, plan, invocation } = this;
    const { last } = (await client.get(RESULTS, `/api/invocations/${invocation}`)).output_collections;
    const { elements } = await client.get(SAMPLES, `/api/dataset_collections/${last.id}`);
    if (elements.length !== plan.samples) throw new Error(`The result has ${elements.length} samples.`);
    for (const [sample, element] of elements.entries()) {
      const files = element.object.elements ?? [element];
      for (const [index, mate] of plan.tool.mates.entries()) {
        const content = await client.download(files[index]?.object.id ?? '', 'txt', text);
        const expected = getSampleText(plan, sample, mate, plan.steps);
        if (content !== expected || element.element_identifier !== toIdentifier(sample))
          throw new Error(`The result of sample ${sample} is wrong: ${client.printable(content)}`);
      }
    }
    if (!plan.tool.hasLogs) return;
    const [job] = await client.get(GALAXY_ITEMS, `/api/jobs?invocation_id=${invocation}&limit=1`);
    const logs = await client.get(LOGS, `/api/jobs/${job.id}?full=true`);
    if (logs.tool_stdout.trim() !== STUDY_LOG_TEXTS.stdout || logs.tool_stderr.trim() !== STUDY_LOG_TEXTS.stderr)
      throw new Error(`The logs of job ${job.id} are wrong: ${client.printable(JSON.stringify(logs))}`);
  }

  /** Downloads the run's archive, with the files of all steps. */
  async export(file: string): Promise<void> {
    const { client } = this;
    const { storage_request_id } = await client.post(
      z.object({ storage_request_id: z.string() }),
      `/api/invocations/${this.invocation}/prepare_store_download`,
      { model_store_format: 'tar.gz', include_files: true, include_hidden: true },
    );
    const path = `/api/short_term_storage/${storage_request_id}`;
    await client.poll('The export', () => client.get(z.boolean(), `${path}/ready`));
    await client.read(path, (content) => pipeline(content, createWriteStream(file)));
  }

  /** @throws Unless the archive has the inputs and the outputs of every step. */
  async verifyExport(file: string): Promise<void> {
    const { samples, steps, tool } = this.plan;
    const { stdout } = await promisify(execFile)('tar', ['-tzf', file], { maxBuffer: 2 ** 30 });
    const count = stdout.split('\n').filter((path) => /(^|\/)datasets\/.+\.txt$/.test(path)).length;
    const expected = samples * tool.mates.length * (steps + 1);
    if (count !== expected) throw new Error(`The archive has ${count} datasets instead of ${expected}.`);
  }
}
