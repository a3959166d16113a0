/** Adds, replaces or leaves out samples of a run. Whatever can be checked is checked before anything is uploaded. */
import { basename } from 'node:path';
import { sampleSheetToListType } from '../../../node/toolbox/parameters/collection-type.js';
import { readWorkflow } from '../../../node/workflows/read.js';
import type { SampleTableAnswer } from '../../../node/workflows/samples/answer.js';
import { createSampleNameMatcher } from '../../../node/workflows/samples/sample-names.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { GalaxyApiRequestError } from '../api-client.js';
import { workflowCommandErrors } from './errors.js';
import type { FileFlags } from './flags.js';
import { RunFollower } from './follow.js';
import {
  listPlannedPairs,
  localInputFileSystem,
  type PlannedWorkflowInput,
  type PlannedWorkflowInputElement,
  planInputs,
} from './inputs.js';
import { removeExtensions } from './mates.js';
import type { InvocationResponse } from './progress.js';
import { type CliWorkflowRunResult, reportPairs, TERMINAL_REPORTER } from './reporter.js';
import { describeRequestError, type UserConnection } from './session.js';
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
    return client
      .api(path, { method, json: { ...body, reason: change.reason }, timeoutMs: CHANGE_WAIT_MS })
      .catch((error: unknown) => {
        if (!(error instanceof GalaxyApiRequestError)) throw error;
        throw workflowCommandErrors('change-refused', { reason: describeRequestError(error) }, { cause: error });
      });
  };
  if (table.state === 'cancelled') throw rejectChange('it was cancelled');
  if (table.inputs.length === 0) throw rejectChange('none of its inputs is a list of samples');
  if (change.action === 'leave-out') {
    const failed = table.samples.flatMap(({ name, state }) =>
      change.includesFailed && state === 'failed' ? name : [],
    );
    const samples = [...new Set([...findSamples(table, change.samples), ...failed])];
    if (samples.length === 0) throw rejectChange('no sample has failed');
    await send('DELETE', { samples });
    return samples;
  }
  const [sample] =
    change.action === 'replace' && change.sample !== undefined ? findSamples(table, [change.sample]) : [];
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

/** Returns the names as the run spells them, and rejects those that it does not have. */
function findSamples({ samples }: SampleTableAnswer, given: readonly string[]): string[] {
  const known = samples.map(({ name }) => name);
  const names = given.map(createSampleNameMatcher(known));
  const unknown = new Set(names).difference(new Set(known));
  if (unknown.size > 0) throw rejectChange(`it has no sample ${formatNames([...unknown])}`);
  return names;
}

function planSampleLists(table: SampleTableAnswer, files: FileFlags) {
  const steps = table.inputs.map(({ step: index, label, collection_type: type }) => {
    const state = { collection_type: sampleSheetToListType(type), optional: true };
    return { index, name: label, step: { type: 'data_collection_input' as const, label, state } };
  });
  try {
    return planInputs(steps, files.input, localInputFileSystem, files.datatype, files.dbkey)
      .filter((input) => input.kind === 'collection')
      .sort((a, b) => a.step - b.step);
  } catch (error) {
    if (!isDomainError(error, 'workflow-command/unknown-input')) throw error;
    throw rejectChange(`"${error.data.name}" is not among its inputs with samples: ${error.data.names}`);
  }
}

function planSampleFiles(table: SampleTableAnswer, action: 'add' | 'replace', files: FileFlags, sample?: string) {
  const known = new Map(table.samples.map((one) => [one.name, one]));
  const match = createSampleNameMatcher([...known.keys()]);
  // Whether a sample's name has kept its file's ending depends on the other files that came with it.
  const nameOf = ({ name, of }: PlannedWorkflowInputElement) => {
    const forms = typeof of === 'string' ? [basename(of), removeExtensions(basename(of))] : [name];
    return sample ?? forms.map(match).find((one) => known.has(one)) ?? name;
  };
  const lists = planSampleLists(table, files);
  for (const { name, step, elements } of lists) {
    if (action === 'add' && table.inputs.some((input) => input.step === step && input.columns.length > 0))
      throw rejectChange(`"${name}" is a sample sheet, whose rows this command cannot give. Use the run's page`);
    if (sample !== undefined && elements.length > 1)
      throw rejectChange(`the files for "${name}" are those of ${elements.length} samples, and not only of ${sample}`);
  }
  const planned: PlannedWorkflowInput[] = lists.map((list) => ({
    ...list,
    name: `${list.name} (${action === 'add' ? 'added' : 'replaced'} samples)`,
    elements: list.elements.map((element) => ({ ...element, name: nameOf(element) })),
  }));
  // A further list may be matched with the first by position, and so have other names. The node checks those.
  const names = sample === undefined ? (lists[0]?.elements.map(nameOf) ?? []) : [sample];
  const existing = names.filter((name) => known.get(name)?.inputs.includes(lists[0]?.step ?? -1));
  if (action === 'add' && existing.length > 0) throw rejectChange(`it already has ${formatNames(existing)}`);
  const unknown = names.filter((name) => !known.has(name));
  if (action === 'replace' && unknown.length > 0) {
    const advice = "If the files' names differ from the sample's, name it after the run";
    throw rejectChange(`it has no sample ${formatNames(unknown)}. ${advice}`);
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
