/**
 * A workflow run from the command line: what a person does in the browser, through the same API, as the user that the
 * folder's owner names. The files are uploaded into a new history, where everything can be looked at afterwards.
 */
import { mkdirSync, readdirSync } from 'node:fs';
import { basename } from 'node:path';
import type { CommandSession } from '../../../node/commands/workflows.js';
import { uuidFrom } from '../../../node/formats/uuid.js';
import type { WorkflowDefinition } from '../../../node/workflows/definition.js';
import { writeGa } from '../../../node/workflows/ga.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { callControl } from '../../../protocol/runtime/control.js';
import type { ProgressBar } from '../../cli/progress.js';
import { ApiClient, RequestFailed } from '../api-client.js';
import { workflowCommandErrors } from './errors.js';
import type { PlannedElement, PlannedInput } from './inputs.js';
import { outputsOf, type SavedOutput, saveOutputs } from './outputs.js';
import { type InvocationAnswer, lastMessage, type Progress, progressOf, reasonsOf, type StepJobs } from './progress.js';

export interface WorkflowWish {
  definition: WorkflowDefinition;
  inputs: readonly PlannedInput[];
  user: string | undefined;
  history: string | undefined;
  /** Where outputs are written. */
  output: string | undefined;
}

export interface WorkflowRun {
  ok: boolean;
  invocation: string;
  workflow: string;
  history: string;
  state: string;
  /** Where a person looks at it. */
  url: string;
  outputs: SavedOutput[];
  values: Record<string, unknown>;
  /** Why it is not well: sentences. */
  problems: string[];
}

export interface Telling {
  bar(title: string, unit: 'bytes' | 'steps'): ProgressBar;
  say(line: string): void;
}

const UPLOAD_WAIT_MS = 24 * 3_600_000;
const LOOK_MS = { least: 250, most: 5000 };
const FAILED_SHOWN_MAX = 5;
const NESTING_MAX = 20;

/** Errors: `workflow-command/…`, and those of the control socket. Rejects with the signal's reason, and then has cancelled. */
export async function runWorkflow(
  folder: string,
  wish: WorkflowWish,
  telling: Telling,
  signal: AbortSignal,
): Promise<WorkflowRun> {
  if (wish.output !== undefined) requireEmpty(wish.output);
  const session = (await callControl(folder, 'session', { login: wish.user ?? null })) as CommandSession;
  const client = new ApiClient(session.url);
  client.useSession(session.token);
  try {
    return await new Run(client, wish, telling, signal).run();
  } catch (error) {
    throw signal.aborted ? signal.reason : plain(error);
  } finally {
    await client.fetch(`/user/logout?session_csrf_token=${session.csrf}`).catch(() => {});
  }
}

/** Made at once, so that a place where nothing can be written is known before hours of work. */
function requireEmpty(path: string): void {
  mkdirSync(path, { recursive: true });
  if (readdirSync(path).length > 0) throw workflowCommandErrors('folder-in-use', { path });
}

class Run {
  private readonly aborted: Promise<never>;

  constructor(
    private readonly client: ApiClient,
    private readonly wish: WorkflowWish,
    private readonly telling: Telling,
    private readonly signal: AbortSignal,
  ) {
    this.aborted = new Promise((_resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason), { once: true });
    });
    this.aborted.catch(() => {});
  }

  async run(): Promise<WorkflowRun> {
    const { definition, output, history: name } = this.wish;
    const workflow = await this.imported();
    const { id: history } = await this.post<{ id: string }>('/api/histories', { name: name ?? definition.name });
    const inputs = await this.uploaded(history);
    this.signal.throwIfAborted();
    const invocation = await this.post<{ id: string }>(`/api/workflows/${workflow}/invocations`, {
      ...{ history_id: history, inputs, inputs_by: 'step_index' },
      // Another version than the one that is named may do; which ones has been said.
      require_exact_tool_versions: false,
    });
    const progress = await this.followed(invocation.id);
    const ended = await this.details(invocation.id);
    return {
      ...{ ok: progress.isWell, invocation: invocation.id, workflow, history, state: ended.state },
      url: new URL(`/workflows/invocations/${invocation.id}`, this.client.base).toString(),
      outputs: output === undefined ? [] : await this.saved(ended, output),
      values: ended.output_values,
      problems: progress.isWell ? [] : [...reasonsOf(ended), ...(await this.failures(invocation.id))],
    };
  }

  /** The same text is one workflow of hers, however often it is run; once she has changed it, the file is another. */
  private async imported(): Promise<string> {
    const { definition } = this.wish;
    const uuid = uuidFrom(`file:${JSON.stringify(writeGa(definition))}`);
    const known = await this.client.fetch(`/api/workflows/${uuid}`);
    if (known.status === 200) {
      const { id, version, deleted } = known.json<{ id: string; version: number; deleted: boolean }>();
      if (version === 0 && !deleted) return id;
    }
    const workflow = writeGa({ ...definition, uuid });
    return (await this.post<{ id: string }>('/api/workflows', { workflow })).id;
  }

  private async uploaded(history: string): Promise<Record<string, unknown>> {
    const inputs: Record<string, unknown> = {};
    for (const input of this.wish.inputs) {
      if (input.kind === 'value') inputs[input.step] = input.value;
      else if (input.kind === 'file')
        inputs[input.step] = { src: 'hda', id: await this.upload(history, input.path, input.datatype) };
      else {
        const made = await this.post<{ id: string }>('/api/dataset_collections', {
          ...{ history_id: history, name: input.name, collection_type: input.type, hide_source_items: true },
          // The files are this history's own: no second set of them.
          copy_elements: false,
          element_identifiers: await this.elements(history, input.elements, input.datatype),
        });
        inputs[input.step] = { src: 'hdca', id: made.id };
      }
    }
    return inputs;
  }

  private async elements(history: string, planned: readonly PlannedElement[], datatype?: string): Promise<object[]> {
    const made: object[] = [];
    for (const { name, of } of planned) {
      if (typeof of === 'string') made.push({ name, src: 'hda', id: await this.upload(history, of, datatype) });
      else {
        const inner = { collection_type: 'paired', element_identifiers: await this.elements(history, of, datatype) };
        made.push({ name, src: 'new_collection', ...inner });
      }
    }
    return made;
  }

  /** Waits until the node knows what it is: the steps are chosen by it. */
  private async upload(history: string, path: string, datatype = 'auto'): Promise<string> {
    const name = basename(path);
    const bar = this.telling.bar(name, 'bytes');
    try {
      const progress = (sent: number, total: number) => {
        this.signal.throwIfAborted();
        bar.update(sent, total);
      };
      const { id } = await this.client.uploadFile(history, path, name, { ext: datatype, progress });
      const { state, misc_info: reason } = await Promise.race([
        this.client.waitForDataset(id, UPLOAD_WAIT_MS),
        this.aborted,
      ]);
      if (state !== 'ok' && state !== 'empty') {
        throw workflowCommandErrors('not-uploaded', { file: path, reason: reason || state });
      }
      return id;
    } finally {
      bar.end();
    }
  }

  private async followed(id: string): Promise<Progress> {
    const bar = this.telling.bar('running', 'steps');
    const said = new Set<string>();
    try {
      for (;;) {
        const startedAt = systemClock.monotonic();
        // In this order: every step that is known has its jobs in the second answer.
        const invocation = await this.details(id);
        const jobs = await this.client.api<StepJobs[]>(`/api/invocations/${id}/step_jobs_summary`);
        const progress = progressOf(this.wish.definition, invocation, jobs);
        bar.update(progress.done, progress.total, progress.at ?? 'all steps');
        if (progress.isOver) return progress;
        for (const step of progress.waiting) {
          if (!said.has(step))
            this.telling.say(`${step} waits for you: ${this.client.base}/workflows/invocations/${id}`);
          said.add(step);
        }
        for (const { reason } of invocation.waiting ?? []) {
          if (!said.has(reason)) this.telling.say(`A step cannot start yet: ${reason}.`);
          said.add(reason);
        }
        // The larger the answer, the rarer the question.
        const tookMs = systemClock.monotonic() - startedAt;
        await sleep(systemClock, Math.min(LOOK_MS.most, Math.max(LOOK_MS.least, 5 * tookMs)), this.signal);
      }
    } catch (error) {
      if (this.signal.aborted) await this.client.api(`/api/invocations/${id}`, { method: 'DELETE' });
      throw error;
    } finally {
      bar.end();
    }
  }

  private async saved(invocation: InvocationAnswer, folder: string): Promise<SavedOutput[]> {
    const bar = this.telling.bar('writing', 'steps');
    const wanted = outputsOf(this.wish.definition, invocation);
    try {
      const saved = await saveOutputs(
        this.client,
        wanted,
        folder,
        (done, total, name) => bar.update(done, total, `writing ${name}`),
        this.signal,
      );
      return saved;
    } finally {
      bar.end();
    }
  }

  /** What the first jobs that went wrong said last. */
  private async failures(id: string, depth = 0): Promise<string[]> {
    const { steps } = await this.details(id, '?step_details=true');
    const found: string[] = [];
    for (const { order_index: index, jobs = [], subworkflow_invocation_id: inner } of steps) {
      if (found.length >= FAILED_SHOWN_MAX) break;
      if (inner && depth < NESTING_MAX) found.push(...(await this.failures(inner, depth + 1)));
      for (const job of jobs.filter(({ state }) => state === 'error').slice(0, FAILED_SHOWN_MAX - found.length)) {
        const { stderr = '' } = await this.client.api<{ stderr?: string }>(`/api/jobs/${job.id}?full=true`);
        const last = lastMessage(stderr);
        found.push(`step ${index + 1}, ${job.tool_id}, failed${last ? `: ${last}` : ''}`);
      }
    }
    return found;
  }

  private details(id: string, query = ''): Promise<InvocationAnswer> {
    return this.client.api<InvocationAnswer>(`/api/invocations/${id}${query}`);
  }

  private post<T>(path: string, json: object): Promise<T> {
    return this.client.api<T>(path, { method: 'POST', json });
  }
}

/** What the API says in its own shape, as one line. */
function plain(error: unknown): unknown {
  if (!(error instanceof RequestFailed)) return error;
  let reason = error.message;
  try {
    reason = error.answer.json<{ err_msg?: string }>().err_msg ?? reason;
  } catch {
    // No answer of the API.
  }
  return workflowCommandErrors('refused', { reason }, { cause: error });
}
