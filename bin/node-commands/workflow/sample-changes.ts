/** Adds, replaces or leaves out samples of a run. Whatever can be checked is checked before anything is uploaded. */
import { sampleSheetToListType } from '../../../node/toolbox/parameters/collection-type.js';
import { readWorkflow } from '../../../node/workflows/read.js';
import type { SampleTableAnswer } from '../../../node/workflows/samples/answer.js';
import { workflowCommandErrors } from './errors.js';
import type { FileFlags } from './flags.js';
import { RunFollower } from './follow.js';
import { listPlannedPairs, localInputFileSystem, type PlannedWorkflowInput, planInputs } from './inputs.js';
import type { InvocationResponse } from './progress.js';
import { type CliWorkflowRunResult, reportPairs, TERMINAL_REPORTER } from './reporter.js';
import type { UserConnection } from './session.js';
import { WorkflowInputUploader } from './upload.js';

export type SampleChange =
  | { action: 'add'; files: FileFlags }
  /** Without a `sample`, the files' names say whose they are. */
  | { action: 'replace'; files: FileFlags; sample: string | undefined }
  | { action: 'leave-out'; samples: string[]; includesFailed: boolean };

const CHANGE_WAIT_MS = 600_000;
const NAMES_SHOWN_MAX = 20;

const rejectChange = (reason: string) => workflowCommandErrors('bad-samples', { reason });
const formatNames = (names: readonly string[]) =>
  `${names.slice(0, NAMES_SHOWN_MAX).join(', ')}${names.length > NAMES_SHOWN_MAX ? ', …' : ''}`;

/**
 * Resolves with the names of the changed samples, once the node has recorded the change.
 * @throws `workflow-command/…`
 */
export async function changeSamples(
  { client }: UserConnection,
  table: SampleTableAnswer,
  change: SampleChange & { reason: string | undefined },
  signal: AbortSignal,
): Promise<string[]> {
  const send = (method: string, body: object) => {
    signal.throwIfAborted();
    const path = `/api/invocations/${table.id}/samples`;
    return client.api(path, { method, json: { ...body, reason: change.reason }, timeoutMs: CHANGE_WAIT_MS });
  };
  if (table.state === 'cancelled') throw rejectChange('it was cancelled');
  if (table.inputs.length === 0) throw rejectChange('none of its inputs is a list of samples');
  if (change.action === 'leave-out') {
    const failed = table.samples.flatMap(({ name, state }) =>
      change.includesFailed && state === 'failed' ? name : [],
    );
    const samples = [...new Set([...change.samples, ...failed])];
    if (samples.length === 0) throw rejectChange('no sample has failed');
    await send('DELETE', { samples });
    return samples;
  }
  const sample = change.action === 'replace' ? change.sample : undefined;
  if (change.files.input.length === 0) {
    if (!table.samples.some(({ name, state }) => name === sample && state === 'left_out'))
      throw rejectChange(`give the files with --input, such as --input "${table.inputs[0]?.label}=FOLDER"`);
    await send('PUT', { name: sample });
    return [sample as string];
  }
  const { planned, names } = planSampleFiles(table, change.action, change.files, sample);
  reportPairs(listPlannedPairs(planned));
  const inputs = await new WorkflowInputUploader(client, TERMINAL_REPORTER, signal).uploadAll(
    table.history_id,
    planned,
  );
  await send(change.action === 'add' ? 'POST' : 'PUT', { inputs });
  return names;
}

function planSampleFiles(table: SampleTableAnswer, action: 'add' | 'replace', files: FileFlags, sample?: string) {
  const steps = table.inputs.map(({ step: index, label, collection_type: type }) => {
    const state = { collection_type: sampleSheetToListType(type), optional: true };
    return { index, name: label, step: { type: 'data_collection_input' as const, label, state } };
  });
  const lists = planInputs(steps, files.input, localInputFileSystem, files.datatype, files.dbkey)
    .filter((input) => input.kind === 'collection')
    .sort((a, b) => a.step - b.step);
  for (const { name, step, elements } of lists) {
    if (action === 'add' && table.inputs.some((input) => input.step === step && input.columns.length > 0))
      throw rejectChange(`"${name}" is a sample sheet, whose rows this command cannot give. Use the run's page`);
    if (sample !== undefined && elements.length > 1)
      throw rejectChange(`the files for "${name}" are those of ${elements.length} samples, and not only of ${sample}`);
  }
  const planned: PlannedWorkflowInput[] = lists.map((list) => ({
    ...list,
    name: `${list.name} (${action === 'add' ? 'added' : 'replaced'} samples)`,
    elements: list.elements.map((element) => ({ ...element, name: sample ?? element.name })),
  }));
  // A further list may be matched with the first by position, and so have other names. The node checks those.
  const names = sample === undefined ? (lists[0]?.elements.map(({ name }) => name) ?? []) : [sample];
  const known = new Map(table.samples.map((one) => [one.name, one]));
  const existing = names.filter((name) => known.get(name)?.inputs.includes(lists[0]?.step ?? -1));
  if (action === 'add' && existing.length > 0) throw rejectChange(`it already has ${formatNames(existing)}`);
  const unknown = names.filter((name) => !known.has(name));
  if (action === 'replace' && unknown.length > 0) {
    const advice = sample === undefined ? ". If the files' names differ from the sample's, name it after the run" : '';
    throw rejectChange(`it has no sample ${formatNames(unknown)}${advice}`);
  }
  return { planned, names };
}

/** Waits for a changed run as `workflow run` does. */
export async function followChangedRun(
  connection: UserConnection,
  run: string,
  output: string | undefined,
  signal: AbortSignal,
): Promise<CliWorkflowRunResult> {
  const { client } = connection;
  const { workflow_id: workflow } = await client.api<InvocationResponse>(`/api/invocations/${run}?view=collection`);
  const definition = readWorkflow(
    JSON.stringify(await client.api(`/api/workflows/${workflow}/download?instance=true`)),
  );
  return new RunFollower(connection, definition, TERMINAL_REPORTER, signal).follow(run, workflow, output);
}
