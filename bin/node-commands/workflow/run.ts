/**
 * This folder implements the `galaxy-node workflow` commands. This file runs a workflow as a chosen user, through the
 * same API as the browser. Inputs are uploaded to a new history, which remains available afterwards.
 */

import { deriveUuidFromText } from '../../../node/formats/uuid.js';
import type { WorkflowDefinition } from '../../../node/workflows/definition.js';
import { serializeGaWorkflow } from '../../../node/workflows/ga.js';
import { hasMarkedOutputs } from '../../../node/workflows/intermediates/kept-outputs.js';
import { invocationErrors } from '../../../node/workflows/invocations/errors.js';
import { RunFollower, requireEmptyFolder } from './follow.js';
import type { PlannedWorkflowInput } from './inputs.js';
import type { CliWorkflowProgressReporter, CliWorkflowRunResult } from './reporter.js';
import { type UserConnection, withUserSession } from './session.js';
import { WorkflowInputUploader } from './upload.js';

export interface CliWorkflowRunRequest {
  definition: WorkflowDefinition;
  inputs: readonly PlannedWorkflowInput[];
  user: string | undefined;
  history: string | undefined;
  /** The folder in which the workflow's outputs are saved, if any. */
  output: string | undefined;
  /** Whether stored values that a tool does not accept are replaced by its defaults. */
  isCorrected?: boolean | undefined;
  keepOnlyMarked?: boolean | undefined;
}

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
  // The node would refuse only after the uploads.
  if (wish.keepOnlyMarked && !hasMarkedOutputs(wish.definition)) throw invocationErrors('no-marked-outputs');
  if (wish.output !== undefined) requireEmptyFolder(wish.output);
  return withUserSession(folder, wish.user, signal, (user) => new WorkflowRunner(user, wish, telling, signal).run());
}

class WorkflowRunner {
  constructor(
    private readonly connection: UserConnection,
    private readonly request: CliWorkflowRunRequest,
    private readonly reporter: CliWorkflowProgressReporter,
    private readonly signal: AbortSignal,
  ) {}

  async run(): Promise<CliWorkflowRunResult> {
    const { definition, output, history: name } = this.request;
    const workflow = await this.importWorkflow();
    const { id: history } = await this.post<{ id: string }>('/api/histories', { name: name ?? definition.name });
    const inputs = await new WorkflowInputUploader(this.connection.client, this.reporter, this.signal).uploadAll(
      history,
      this.request.inputs,
    );
    this.signal.throwIfAborted();
    const invocation = await this.post<{ id: string }>(`/api/workflows/${workflow}/invocations`, {
      history_id: history,
      inputs,
      inputs_by: 'step_index',
      // Allow other tool versions. The substitutions were already reported to the user.
      require_exact_tool_versions: false,
      allow_tool_state_corrections: this.request.isCorrected ?? false,
      ...(this.request.keepOnlyMarked && { keep_only_marked_outputs: true }),
    });
    if (this.request.keepOnlyMarked) await this.warnIfAllIsKept(invocation.id);
    const follower = new RunFollower(this.connection, definition, this.reporter, this.signal);
    return follower.follow(invocation.id, workflow, output).catch(async (error: unknown) => {
      // An interruption during the download leaves the finished run as it is.
      if (this.signal.aborted && !follower.isOver)
        await this.connection.client.api(`/api/invocations/${invocation.id}`, { method: 'DELETE' });
      throw error;
    });
  }

  /** A node that still runs 0.6.0 ignores the choice. */
  private async warnIfAllIsKept(invocation: string): Promise<void> {
    const path = `/api/invocations/${invocation}/request`;
    const request = await this.connection.client.api<{ keep_only_marked_outputs?: true }>(path);
    if (!request.keep_only_marked_outputs)
      this.reporter.say('The running node is too old for --keep-only-marked, so this run keeps all its outputs.');
  }

  /**
   * Imports the workflow and returns its id. Reuses an earlier import of the same file unless the user has edited it.
   */
  private async importWorkflow(): Promise<string> {
    const { definition } = this.request;
    const uuid = deriveUuidFromText(`file:${JSON.stringify(serializeGaWorkflow(definition))}`);
    const known = await this.connection.client.fetch(`/api/workflows/${uuid}`);
    if (known.status === 200) {
      const { id, version, deleted } = known.json<{ id: string; version: number; deleted: boolean }>();
      if (version === 0 && !deleted) return id;
    }
    const workflow = serializeGaWorkflow({ ...definition, uuid });
    return (await this.post<{ id: string }>('/api/workflows', { workflow })).id;
  }

  private post<T>(path: string, json: object): Promise<T> {
    return this.connection.client.api<T>(path, { method: 'POST', json });
  }
}
