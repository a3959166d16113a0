/** Waits for a workflow run to end, saves its outputs, and says what has failed. */
import { mkdirSync, readdirSync } from 'node:fs';
import type { WorkflowDefinition } from '../../../node/workflows/definition.js';
import { findErrorLine } from '../../../node/workflows/samples/error-line.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import type { GalaxyApiClient } from '../api-client.js';
import { workflowCommandErrors } from './errors.js';
import { type DownloadedWorkflowOutput, downloadWorkflowOutputs, selectOutputsToDownload } from './outputs.js';
import {
  computeInvocationProgress,
  formatInvocationMessages,
  hasActiveJobs,
  type InvocationResponse,
  type StepJobStateCounts,
  type WorkflowRunProgress,
} from './progress.js';
import type { CliWorkflowProgressReporter, CliWorkflowRunResult } from './reporter.js';
import { fetchSampleTable, formatFailures } from './sample-table.js';
import type { UserConnection } from './session.js';

const POLL_INTERVAL_MS = { least: 250, most: 5000 };
const BLOCKED_POLLS = 20;
const FAILED_SHOWN_MAX = 5;
const NESTING_MAX = 20;

/** Creates the output folder and checks that it is empty, so that a bad path fails before hours of work. */
export function requireEmptyFolder(path: string): void {
  mkdirSync(path, { recursive: true });
  if (readdirSync(path).length > 0) throw workflowCommandErrors('folder-in-use', { path });
}

export class RunFollower {
  /** Whether the run has ended, or can go no further. */
  isOver = false;
  private readonly client: GalaxyApiClient;

  constructor(
    private readonly connection: UserConnection,
    private readonly definition: WorkflowDefinition,
    private readonly reporter: CliWorkflowProgressReporter,
    private readonly signal: AbortSignal,
  ) {
    this.client = connection.client;
  }

  /** `output` is the folder in which the workflow's outputs are saved, if any. */
  async follow(id: string, workflow: string, output: string | undefined): Promise<CliWorkflowRunResult> {
    const { isWell, isOver } = await this.waitForInvocation(id);
    this.isOver = true;
    const ended = await this.details(id);
    return {
      ok: isWell,
      invocation: id,
      workflow,
      history: ended.history_id,
      state: isOver ? ended.state : 'blocked',
      url: new URL(`/workflows/invocations/${id}`, this.connection.siteUrl).toString(),
      outputs: output === undefined ? [] : await this.downloadOutputs(ended, output),
      values: ended.output_values,
      ...(isWell ? { problems: [] } : await this.explain(ended)),
    };
  }

  private async explain(
    ended: InvocationResponse,
  ): Promise<Pick<CliWorkflowRunResult, 'problems' | 'failedSamples' | 'isBlocked'>> {
    const messages = formatInvocationMessages(ended);
    const table = await fetchSampleTable(this.client, ended.id, { state: 'failed' });
    const blocked = table?.state === 'blocked' && { isBlocked: true as const };
    if (!table?.samples.length) return { ...blocked, problems: [...messages, ...(await this.failures(ended.id))] };
    const failedSamples = table.samples.map(({ name }) => name);
    return { ...blocked, problems: [...messages, ...formatFailures(table)], failedSamples };
  }

  private async waitForInvocation(id: string): Promise<WorkflowRunProgress> {
    const bar = this.reporter.bar('running', 'steps');
    const reported = new Set<string>();
    try {
      for (let blockedPolls = 0; ;) {
        const startedAt = systemClock.monotonic();
        // Fetch the invocation first, so that the job summary covers every step that it lists.
        const invocation = await this.details(id);
        const jobs = await this.client.api<StepJobStateCounts[]>(`/api/invocations/${id}/step_jobs_summary`);
        const progress = computeInvocationProgress(this.definition, invocation, jobs);
        bar.update(progress.done, progress.total, progress.at ?? 'all steps');
        if (progress.isOver) return progress;
        // A step that waits for a paused job is never scheduled. A run also looks so for a moment between two jobs.
        const isPaused = jobs.some(({ states }) => states.paused) && !jobs.some(hasActiveJobs);
        blockedPolls = isPaused && progress.waiting.length === 0 && !invocation.waiting ? blockedPolls + 1 : 0;
        if (blockedPolls >= BLOCKED_POLLS) return progress;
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
    } finally {
      bar.end();
    }
  }

  private async downloadOutputs(invocation: InvocationResponse, folder: string): Promise<DownloadedWorkflowOutput[]> {
    const bar = this.reporter.bar('writing', 'steps');
    const wanted = selectOutputsToDownload(this.definition, invocation);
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
        const last = findErrorLine(stderr);
        found.push(`step ${index + 1}, ${job.tool_id}, failed${last ? `: ${last}` : ''}`);
      }
    }
    return found;
  }

  private details(id: string, query = ''): Promise<InvocationResponse> {
    return this.client.api<InvocationResponse>(`/api/invocations/${id}${query}`);
  }
}
