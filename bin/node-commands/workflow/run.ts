/**
 * This folder implements the `galaxy-node workflow` commands. This file runs a workflow as a chosen user, through the
 * same API as the browser. Inputs are uploaded to a new history, which remains available afterwards.
 */
import { mkdirSync, readdirSync } from 'node:fs';
import { basename } from 'node:path';
import type { CliUserSession } from '../../../node/commands/workflows.js';
import { deriveUuidFromText } from '../../../node/formats/uuid.js';
import type { WorkflowDefinition } from '../../../node/workflows/definition.js';
import { serializeGaWorkflow } from '../../../node/workflows/ga.js';
import { findLastErrorLine } from '../../../node/workflows/samples/error-line.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import type { ProgressBar } from '../../cli/progress.js';
import { GalaxyApiClient, GalaxyApiRequestError } from '../api-client.js';
import { chooseEmptyFileDatatype, classifyEmptyFile } from './empty-files.js';
import { workflowCommandErrors } from './errors.js';
import type { PlannedWorkflowInput, PlannedWorkflowInputElement, UploadAttributes } from './inputs.js';
import { type DownloadedWorkflowOutput, downloadWorkflowOutputs, selectOutputsToDownload } from './outputs.js';
import {
  computeInvocationProgress,
  formatInvocationMessages,
  type InvocationResponse,
  type StepJobStateCounts,
  type WorkflowRunProgress,
} from './progress.js';

export interface CliWorkflowRunRequest {
  definition: WorkflowDefinition;
  inputs: readonly PlannedWorkflowInput[];
  user: string | undefined;
  history: string | undefined;
  /** The folder in which the workflow's outputs are saved, if any. */
  output: string | undefined;
  /** Whether stored values that a tool does not accept are replaced by its defaults. */
  isCorrected?: boolean | undefined;
}

export interface CliWorkflowRunResult {
  ok: boolean;
  invocation: string;
  workflow: string;
  history: string;
  state: string;
  /** URL of the invocation's page. */
  url: string;
  outputs: DownloadedWorkflowOutput[];
  values: Record<string, unknown>;
  /** Messages that explain why the run failed. */
  problems: string[];
}

export interface CliWorkflowProgressReporter {
  bar(title: string, unit: 'bytes' | 'steps'): ProgressBar;
  say(line: string): void;
}

const UPLOAD_WAIT_MS = 24 * 3_600_000;
const POLL_INTERVAL_MS = { least: 250, most: 5000 };
const FAILED_SHOWN_MAX = 5;
const NESTING_MAX = 20;

/**
 * Uploads the inputs, runs the workflow and saves its outputs. On abort, cancels the invocation and rejects with the
 * signal's reason.
 * @throws `workflow-command/…`, and control socket errors
 */
export async function runWorkflow(
  folder: string,
  wish: CliWorkflowRunRequest,
  telling: CliWorkflowProgressReporter,
  signal: AbortSignal,
): Promise<CliWorkflowRunResult> {
  if (wish.output !== undefined) requireEmpty(wish.output);
  const session = (await sendControlCommand(folder, 'session', { login: wish.user ?? null })) as CliUserSession;
  const client = new GalaxyApiClient(session.url);
  client.useSession(session.token);
  try {
    return await new WorkflowRunner(client, wish, telling, signal).run(session.siteUrl);
  } catch (error) {
    throw signal.aborted ? signal.reason : toCommandError(error);
  } finally {
    await client.fetch(`/user/logout?session_csrf_token=${session.csrf}`).catch(() => {});
  }
}

/** Creates the output folder and checks that it is empty, so that a bad path fails before hours of work. */
function requireEmpty(path: string): void {
  mkdirSync(path, { recursive: true });
  if (readdirSync(path).length > 0) throw workflowCommandErrors('folder-in-use', { path });
}

class WorkflowRunner {
  private readonly aborted: Promise<never>;

  constructor(
    private readonly client: GalaxyApiClient,
    private readonly request: CliWorkflowRunRequest,
    private readonly reporter: CliWorkflowProgressReporter,
    private readonly signal: AbortSignal,
  ) {
    this.aborted = new Promise((_resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason), { once: true });
    });
    this.aborted.catch(() => {});
  }

  async run(siteUrl: string): Promise<CliWorkflowRunResult> {
    const { definition, output, history: name } = this.request;
    const workflow = await this.importWorkflow();
    const { id: history } = await this.post<{ id: string }>('/api/histories', { name: name ?? definition.name });
    const inputs = await this.uploadInputs(history);
    this.signal.throwIfAborted();
    const invocation = await this.post<{ id: string }>(`/api/workflows/${workflow}/invocations`, {
      history_id: history,
      inputs,
      inputs_by: 'step_index',
      // Allow other tool versions. The substitutions were already reported to the user.
      require_exact_tool_versions: false,
      allow_tool_state_corrections: this.request.isCorrected ?? false,
    });
    const progress = await this.waitForInvocation(invocation.id);
    const ended = await this.details(invocation.id);
    return {
      ok: progress.isWell,
      invocation: invocation.id,
      workflow,
      history,
      state: ended.state,
      url: new URL(`/workflows/invocations/${invocation.id}`, siteUrl).toString(),
      outputs: output === undefined ? [] : await this.downloadOutputs(ended, output),
      values: ended.output_values,
      problems: progress.isWell ? [] : [...formatInvocationMessages(ended), ...(await this.failures(invocation.id))],
    };
  }

  /**
   * Imports the workflow and returns its id. Reuses an earlier import of the same file unless the user has edited it.
   */
  private async importWorkflow(): Promise<string> {
    const { definition } = this.request;
    const uuid = deriveUuidFromText(`file:${JSON.stringify(serializeGaWorkflow(definition))}`);
    const known = await this.client.fetch(`/api/workflows/${uuid}`);
    if (known.status === 200) {
      const { id, version, deleted } = known.json<{ id: string; version: number; deleted: boolean }>();
      if (version === 0 && !deleted) return id;
    }
    const workflow = serializeGaWorkflow({ ...definition, uuid });
    return (await this.post<{ id: string }>('/api/workflows', { workflow })).id;
  }

  private async uploadInputs(history: string): Promise<Record<string, unknown>> {
    const inputs: Record<string, unknown> = {};
    for (const input of this.request.inputs) {
      if (input.kind === 'value') inputs[input.step] = input.value;
      else if (input.kind === 'file')
        inputs[input.step] = { src: 'hda', id: (await this.upload(history, input.path, input)).id };
      else {
        const created = await this.post<{ id: string }>('/api/dataset_collections', {
          history_id: history,
          name: input.name,
          collection_type: input.type,
          hide_source_items: true,
          // The datasets are already in this history, so copying them would create duplicates.
          copy_elements: false,
          element_identifiers: await this.elements(history, input.elements, input),
        });
        inputs[input.step] = { src: 'hdca', id: created.id };
      }
    }
    return inputs;
  }

  /** Uploads a collection's files. Empty ones come last, because they take the datatype of the others. */
  private async elements(
    history: string,
    planned: readonly PlannedWorkflowInputElement[],
    attributes: UploadAttributes,
  ): Promise<object[]> {
    const files: { path: string; element: { id?: string } }[] = [];
    const describe = ({ name, of }: PlannedWorkflowInputElement): object => {
      if (typeof of !== 'string')
        return { name, src: 'new_collection', collection_type: 'paired', element_identifiers: of.map(describe) };
      const element: { name: string; src: string; id?: string } = { name, src: 'hda' };
      files.push({ path: of, element });
      return element;
    };
    const created = planned.map(describe);
    const found = files.map((one) => ({
      ...one,
      empty: attributes.datatype ? undefined : classifyEmptyFile(one.path),
    }));
    const detected: string[] = [];
    for (const { path, element, empty } of found.sort((a, b) => Number(!!a.empty) - Number(!!b.empty))) {
      const datatype = empty && chooseEmptyFileDatatype(empty, detected);
      if (datatype) this.reporter.say(`${path} is empty, and gets the datatype ${datatype} from the other files.`);
      const { id, extension } = await this.upload(history, path, { ...attributes, ...(datatype && { datatype }) });
      element.id = id;
      if (!empty) detected.push(extension);
    }
    return created;
  }

  /** Uploads a file and waits for the dataset, because scheduling the steps depends on its datatype. */
  private async upload(
    history: string,
    path: string,
    { datatype = 'auto', dbkey }: UploadAttributes,
  ): Promise<{ id: string; extension: string }> {
    const name = basename(path);
    const bar = this.reporter.bar(name, 'bytes');
    try {
      const progress = (sent: number, total: number) => {
        this.signal.throwIfAborted();
        bar.update(sent, total);
      };
      const { id } = await this.client.uploadFile(history, path, name, { ext: datatype, dbkey, progress });
      const {
        state,
        extension,
        misc_info: reason,
      } = await Promise.race([this.client.waitForDataset(id, UPLOAD_WAIT_MS), this.aborted]);
      if (state !== 'ok' && state !== 'empty') {
        throw workflowCommandErrors('not-uploaded', { file: path, reason: reason || state });
      }
      return { id, extension };
    } finally {
      bar.end();
    }
  }

  private async waitForInvocation(id: string): Promise<WorkflowRunProgress> {
    const bar = this.reporter.bar('running', 'steps');
    const reported = new Set<string>();
    try {
      for (;;) {
        const startedAt = systemClock.monotonic();
        // Fetch the invocation first, so that the job summary covers every step that it lists.
        const invocation = await this.details(id);
        const jobs = await this.client.api<StepJobStateCounts[]>(`/api/invocations/${id}/step_jobs_summary`);
        const progress = computeInvocationProgress(this.request.definition, invocation, jobs);
        bar.update(progress.done, progress.total, progress.at ?? 'all steps');
        if (progress.isOver) return progress;
        for (const step of progress.waiting) {
          if (!reported.has(step))
            this.reporter.say(`${step} is waiting for your review: ${this.client.base}/workflows/invocations/${id}`);
          reported.add(step);
        }
        for (const { reason } of invocation.waiting ?? []) {
          if (!reported.has(reason)) this.reporter.say(`A step cannot start yet: ${reason}.`);
          reported.add(reason);
        }
        // Poll less often when responses are slow.
        const tookMs = systemClock.monotonic() - startedAt;
        await sleep(
          systemClock,
          Math.min(POLL_INTERVAL_MS.most, Math.max(POLL_INTERVAL_MS.least, 5 * tookMs)),
          this.signal,
        );
      }
    } catch (error) {
      if (this.signal.aborted) await this.client.api(`/api/invocations/${id}`, { method: 'DELETE' });
      throw error;
    } finally {
      bar.end();
    }
  }

  private async downloadOutputs(invocation: InvocationResponse, folder: string): Promise<DownloadedWorkflowOutput[]> {
    const bar = this.reporter.bar('writing', 'steps');
    const wanted = selectOutputsToDownload(this.request.definition, invocation);
    try {
      const saved = await downloadWorkflowOutputs(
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

  /** Returns the last error line of each of the first few failed jobs, including those of subworkflows. */
  private async failures(id: string, depth = 0): Promise<string[]> {
    const { steps } = await this.details(id, '?step_details=true');
    const found: string[] = [];
    for (const { order_index: index, jobs = [], subworkflow_invocation_id: inner } of steps) {
      if (found.length >= FAILED_SHOWN_MAX) break;
      if (inner && depth < NESTING_MAX) found.push(...(await this.failures(inner, depth + 1)));
      for (const job of jobs.filter(({ state }) => state === 'error').slice(0, FAILED_SHOWN_MAX - found.length)) {
        const { stderr = '' } = await this.client.api<{ stderr?: string }>(`/api/jobs/${job.id}?full=true`);
        const last = findLastErrorLine(stderr);
        found.push(`step ${index + 1}, ${job.tool_id}, failed${last ? `: ${last}` : ''}`);
      }
    }
    return found;
  }

  private details(id: string, query = ''): Promise<InvocationResponse> {
    return this.client.api<InvocationResponse>(`/api/invocations/${id}${query}`);
  }

  private post<T>(path: string, json: object): Promise<T> {
    return this.client.api<T>(path, { method: 'POST', json });
  }
}

/** Converts a failed API request into a one-line command error. Other errors are returned unchanged. */
function toCommandError(error: unknown): unknown {
  if (!(error instanceof GalaxyApiRequestError)) return error;
  let reason = error.message;
  try {
    reason = error.answer.json<{ err_msg?: string }>().err_msg ?? reason;
  } catch {
    // The body is not JSON, so the generic message is used.
  }
  return workflowCommandErrors('refused', { reason }, { cause: error });
}
