/** Serialises jobs for Galaxy's API. */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  getCreationTime,
  getHistoryItemNumber,
  getLastChangeTime,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { findPlaceInParent } from '../../data/collections/traversal.js';
import { redactNodePaths } from '../../data/datasets/command-line.js';
import { getJobRunnerAndHandler } from '../../data/datasets/job-queries.js';
import { getJobState, type InMemoryActiveJobState, isUploadJob, type JobState } from '../../data/datasets/job-state.js';
import { withoutImportSecrets } from '../../data/model-store/import-job.js';
import { findCurrentAttempt, serializeEarlierAttempts } from '../../data/provenance/attempts.js';
import { RUN_AFRESH_ADVICE } from '../../data/provenance/reused-result.js';
import type { JobQueueEstimate } from '../../jobs/job.js';
import type { JobPlaceDescription } from '../../jobs/rules/job-place.js';
import { parseReuseReason } from '../../jobs/rules/reuse-reasons.js';
import { describeUnpinnedPrograms, IMAGE_PROGRAMS } from '../../toolbox/requirements/pinned-versions.js';
import type { Tool, Toolbox, ToolParameter } from '../../toolbox/tool.js';
import { getGalaxyVersionOfJob } from '../../version.js';
import { serializeJobMetrics } from './job-metrics.js';
import { formatGalaxyTime } from './time.js';

export type JobSummary = components['schemas']['JobSummary'];
export type EncodedJobDetails = components['schemas']['EncodedJobDetails'];
export type FullJobResponse = components['schemas']['ShowFullJobResponse'];
type DatasetRef = components['schemas']['EncodedDatasetJobInfo'];

export interface JobWithAccountAndLiveState {
  view: AccountView;
  record: JobRecord;
  local: InMemoryActiveJobState | undefined;
}

/** Returns a job's API state. `waiting` is reported as `new`, as in Galaxy, whose client would draw it as finished. */
export function getApiJobState({ record, local }: Pick<JobWithAccountAndLiveState, 'record' | 'local'>): JobState {
  const state = getJobState(record, local);
  return state === 'waiting' ? 'new' : state;
}

/** Returns the tool version that ran the job, or the newest version if that one is no longer installed. */
export function findToolForJob(
  toolbox: Pick<Toolbox, 'tool'>,
  { tool, toolVersion }: Pick<JobRecord, 'tool' | 'toolVersion'>,
): Tool | undefined {
  return toolbox.tool(tool, toolVersion) ?? toolbox.tool(tool);
}

export function serializeJobSummary(facts: JobWithAccountAndLiveState): JobSummary & { tool_version: string } {
  const { record } = facts;
  return {
    model_class: 'Job',
    id: record.id,
    tool_id: record.tool,
    tool_version: record.toolVersion,
    state: getApiJobState(facts),
    exit_code: record.outcome?.exitCode ?? null,
    create_time: formatGalaxyTime(getCreationTime(record)),
    update_time: formatGalaxyTime(getLastChangeTime(record)),
    history_id: record.history,
    galaxy_version: getGalaxyVersionOfJob(record),
    external_id: null,
  };
}

/** Serialises a job as a row of the administrator's job list. */
export function serializeAdminJobRow(facts: JobWithAccountAndLiveState) {
  const { outcome } = facts.record;
  const { runner, handler } = getJobRunnerAndHandler(facts.record);
  return {
    ...serializeJobSummary(facts),
    command_line: outcome?.commandLine ?? null,
    external_id: String(outcome?.metrics?.external_id ?? facts.record.id),
    handler,
    job_runner_name: runner,
    info: outcome?.message ?? facts.local?.reason ?? null,
    session_id: null,
  };
}

export function serializeJobDetails(
  facts: JobWithAccountAndLiveState,
): EncodedJobDetails & { user_id: string; user_email: string | null } {
  const { record, view } = facts;
  return {
    ...serializeJobSummary(facts),
    command_version: record.outcome?.toolVersion ?? '',
    copied_from_job_id: record.copiedFrom ?? record.outcome?.reusedFrom?.job ?? null,
    command_line: record.outcome ? redactNodePaths(record.outcome.commandLine) : null,
    user_id: view.account,
    user_email: view.get('account', view.account)?.email ?? null,
    params: serializeJobParams(withoutImportSecrets(record)),
    inputs: serializeJobInputs(view, record),
    outputs: Object.fromEntries(Object.entries(record.outputs).map(([name, id]) => [name, datasetRef(view, id)])),
    output_collections: Object.fromEntries(
      Object.entries(record.outputCollections ?? {}).map(([name, id]) => [name, { id, src: 'hdca' as const }]),
    ),
  };
}

export function serializeFullJob(facts: JobWithAccountAndLiveState): FullJobResponse {
  const { outcome } = facts.record;
  const waiting = outcome === undefined ? facts.local?.reason : undefined;
  return {
    ...serializeJobDetails(facts),
    // The output fields are always strings, because scripts search them without checking for null.
    stdout: outcome?.stdout ?? '',
    stderr: getDisplayedStderr(outcome),
    tool_stdout: outcome?.stdout ?? '',
    tool_stderr: outcome?.stderr ?? '',
    job_stdout: '',
    job_stderr: outcome?.message ?? waiting ?? '',
    dependencies: (outcome?.programs ?? []).map(({ name, version, found, by, source, exact }) => ({
      name,
      version: found ?? version ?? null,
      dependency_type: by,
      environment_path: source ?? null,
      exact,
    })),
    job_messages: jobMessages(outcome),
    job_metrics: serializeJobMetrics(facts.record),
    handler: outcome?.executor ?? null,
  };
}

/** Returns the non-Galaxy `waiting` field (reason, queue position, expected start) for a job that has not started. */
export function serializeJobWaitInfo(
  { record, local }: JobWithAccountAndLiveState,
  prospect: JobQueueEstimate | undefined,
) {
  if (record.outcome !== undefined || local === undefined || local.state === 'running') return {};
  const waitMs = prospect?.waitMs;
  const seconds = waitMs === undefined ? null : Math.ceil(waitMs / 1000);
  return { waiting: { reason: local.reason, position: prospect?.position ?? null, expected_start_seconds: seconds } };
}

/**
 * Returns a job's messages for the web client, with the job's place. Its page for a job polls only the job itself, and
 * shows every field of a message under the field's name.
 */
export function addPlaceToJobMessages(
  facts: JobWithAccountAndLiveState,
  place: JobPlaceDescription | undefined,
  warning?: string,
): object[] {
  const { outcome, notReused } = facts.record;
  const messages = [...(warning ? [{ Warning: warning }] : []), ...(jobMessages(outcome) ?? [])];
  if (place === undefined) return messages;
  if (outcome?.reusedFrom) return [...messages, { Origin: `${place.text} ${RUN_AFRESH_ADVICE}` }];
  // The client presents all messages of a failed job as errors. The metrics give the place of every finished job.
  const isShown = outcome === undefined || (outcome.state === 'ok' && (place.isPooled || notReused !== undefined));
  return isShown ? [...messages, { Place: place.text }] : messages;
}

/** Returns a sentence if a job ran with programs whose versions may differ from those that its wrapper names. */
export function describeJobPrograms(toolbox: Pick<Toolbox, 'tool'>, record: JobRecord): string | undefined {
  const unpinned = (record.outcome?.programs ?? []).filter(
    ({ name, version, by, exact }) =>
      (by === 'path' || by === 'conda') && !exact && (version !== undefined || name.startsWith(IMAGE_PROGRAMS)),
  );
  if (unpinned.length === 0 || findToolForJob(toolbox, record)?.bundled) return undefined;
  return `This job took ${describeUnpinnedPrograms(unpinned)}.`;
}

/** Returns the non-Galaxy field `reused_from` for a job that took a published result, or `not_reused` if it found none. */
export function serializeReusedFrom({ outcome, notReused }: JobRecord, historyName: string | undefined) {
  if (outcome?.reusedFrom === undefined) return notReused ? { not_reused: notReused.map(parseReuseReason) } : {};
  const { history, job, institution, endedAt } = outcome.reusedFrom;
  const source = { history_id: history, history_name: historyName ?? null, job_id: job };
  return { reused_from: { ...source, institution, end_time: formatGalaxyTime(endedAt) } };
}

/** Returns the non-Galaxy fields that link a failed job and the job that was run in its place. */
export function serializeAttempts({ view, record }: JobWithAccountAndLiveState) {
  const { id } = findCurrentAttempt(view, record);
  return { ...serializeEarlierAttempts(view, record), ...(id !== record.id && { replaced_by_job_id: id }) };
}

/** Returns the messages for the web client's page of a job that has replaced another, or was replaced. */
export function describeAttempts({
  earlier_attempts: earlier,
  replaced_by_job_id: later,
}: ReturnType<typeof serializeAttempts>) {
  return [
    ...(earlier
      ? [{ 'Earlier attempts': `This job has replaced ${earlier.map(({ id }) => id).join(', ')}, which failed.` }]
      : []),
    ...(later ? [{ Replaced: `The job ${later} has taken this job's place.` }] : []),
  ];
}

/** Returns stderr as Galaxy displays it: the node's message about the job, followed by the tool's stderr. */
export function getDisplayedStderr(outcome: JobRecord['outcome']): string {
  return [outcome?.message ?? '', outcome?.stderr ?? ''].filter((text) => text !== '').join('\n');
}

/** Encodes each job parameter as a JSON string, as Galaxy does. */
export function serializeJobParams(state: JsonObject): Record<string, string> {
  return Object.fromEntries(Object.entries(state).map(([name, value]) => [name, JSON.stringify(value)]));
}

/** Serialises a job's inputs. As in Galaxy, an input with several datasets appears as `input1`, `input2`, … */
export function serializeJobInputs(view: AccountView, record: JobRecord): Record<string, DatasetRef> {
  const inputs: Record<string, DatasetRef> = {};
  for (const { name, ref } of listJobInputs(view, record)) inputs[name] = ref;
  return inputs;
}

export function listJobInputs(view: AccountView, record: JobRecord): { name: string; ref: DatasetRef }[] {
  return Object.entries(record.inputs).flatMap(([name, list]) =>
    list.map(({ kind, id }, index) => ({
      name: list.length > 1 ? `${name}${index + 1}` : name,
      ref: kind === 'dataset' ? datasetRef(view, id) : { id, src: 'hdca' as const, uuid: null },
    })),
  );
}

function datasetRef(view: AccountView, id: string): DatasetRef {
  return { id, src: 'hda', uuid: view.get('dataset', id)?.uuid ?? null };
}

type ParametersDisplay = components['schemas']['JobDisplayParametersSummary'];

/** The parameters with their labels, as the details page shows them. */
export function buildJobParametersDisplay(
  view: Pick<AccountView, 'get'>,
  record: JobRecord | undefined,
  toolbox: Pick<Toolbox, 'tool'>,
  outputLabels: ReadonlyMap<string, string>,
): ParametersDisplay {
  if (record === undefined) return { parameters: [], has_parameter_errors: false, outputs: {} };
  const tool = findToolForJob(toolbox, record);
  const parameters: ParametersDisplay['parameters'] = [];
  describeState(
    (reference) => describeDataReference(view, record, reference),
    record.params,
    tool?.inputs ?? (isUploadJob(record) ? [] : groupsOf(record.params)),
    1,
    parameters,
  );
  const outputs = Object.fromEntries([
    ...Object.entries(record.outputs).map(([name, id]) => [
      name,
      [{ label: outputLabels.get(name) ?? null, value: { id, src: 'hda' } }],
    ]),
    ...Object.entries(record.outputCollections ?? {})
      .filter(([, id]) => view.get('collection', id)?.parent === undefined)
      .map(([name, id]) => [name, [{ label: outputLabels.get(name) ?? null, value: { id, src: 'hdca' } }]]),
  ]);
  return { parameters, has_parameter_errors: false, outputs };
}

const DEPTH_MAX = 20;

type ShownParameter = Pick<ToolParameter, 'name' | 'type'> &
  Partial<Pick<ToolParameter, 'label' | 'test' | 'cases' | 'options'>> & {
    inputs?: readonly ShownParameter[] | undefined;
  };

/** Infers sections and repeats from the structure of a tool state, for when the tool is not installed. */
function groupsOf(state: JsonObject): ShownParameter[] {
  return Object.entries(state).flatMap(([name, value]) => {
    const groups = [value]
      .flat()
      .filter(isObject)
      .filter((one) => !('src' in one || 'values' in one));
    const type = Array.isArray(value) ? 'repeat' : 'section';
    return groups.length === 0 ? [] : [{ name, type, inputs: groups.flatMap(groupsOf) }];
  });
}

function describeState(
  describe: (reference: ItemReference) => ReturnType<typeof describeDataReference>,
  state: JsonObject,
  inputs: readonly ShownParameter[],
  depth: number,
  into: ParametersDisplay['parameters'],
): void {
  if (depth > DEPTH_MAX) return;
  const known = new Map(inputs.map((input) => [input.name, input]));
  for (const [name, value] of Object.entries(state)) {
    if (name.startsWith('__')) continue;
    const input = known.get(name);
    const text = input?.label || name;
    if (input?.type === 'repeat' && Array.isArray(value)) {
      for (const [index, instance] of value.entries()) {
        into.push({ text: `${text} ${index + 1}`, depth, value: null });
        if (isObject(instance)) describeState(describe, instance, input.inputs ?? [], depth + 1, into);
      }
      continue;
    }
    if (isObject(value) && (input?.type === 'conditional' || input?.type === 'section')) {
      const chosen = input.test && value[input.test.name];
      const inner = input.cases?.find((one) => one.value === String(chosen))?.inputs ?? input.inputs ?? [];
      // A conditional has no title, so the row of its test parameter heads it.
      const { [input.test?.name ?? '']: _, ...rest } = value;
      if (input.test) describeState(describe, { [input.test.name]: chosen ?? null }, [input.test], depth, into);
      else into.push({ text, depth, value: null });
      describeState(describe, rest, inner, depth + 1, into);
      continue;
    }
    const datasets = datasetsIn(value);
    into.push(
      datasets.length > 0
        ? { text, depth, value: datasets.map(describe) }
        : { text, depth, value: shownValue(value, input) },
    );
  }
}

function shownValue(value: JsonValue, input: ShownParameter | undefined): string | null {
  const label = (one: JsonValue) =>
    typeof one === 'object' && one !== null
      ? JSON.stringify(one)
      : (input?.options?.find((choice) => choice.value === String(one))?.label ?? String(one));
  if (value === null) return null;
  return Array.isArray(value) ? value.map(label).join(', ') : label(value);
}

type ItemReference = { src: 'hda' | 'hdca' | 'dce'; id: string; identifier?: JsonValue | undefined };

function describeDataReference(view: Pick<AccountView, 'get'>, job: JobRecord, { src, id, identifier }: ItemReference) {
  if (src === 'dce') {
    // A mapped job names the nested collection itself, but the client looks the item up by its element id.
    const inputs = Object.values(job.inputs)
      .flat()
      .filter(({ kind }) => kind === 'collection');
    const place =
      findPlaceInParent(view, id) ?? inputs.map((one) => findPlaceInParent(view, one.id)).find((one) => one?.id === id);
    const name = place?.identifier ?? (typeof identifier === 'string' ? identifier : '(not available)');
    return { src, id: place?.id ?? id, hid: null, name };
  }
  const dataset = view.get(src === 'hda' ? 'dataset' : 'collection', id);
  return {
    src,
    id,
    hid: dataset ? getHistoryItemNumber(dataset) : null,
    name: dataset?.name ?? '(not available)',
  };
}

/** Extracts datasets and collections from a parameter value: `{src, id}`, `{values: […]}` or a list of these. */
function datasetsIn(value: JsonValue): ItemReference[] {
  if (Array.isArray(value)) return value.flatMap(datasetsIn);
  if (!isObject(value)) return [];
  if (Array.isArray(value.values)) return value.values.flatMap(datasetsIn);
  const { src, id, element_identifier: identifier } = value;
  return (src === 'hda' || src === 'hdca' || src === 'dce') && typeof id === 'string' ? [{ src, id, identifier }] : [];
}

function isObject(value: JsonValue | undefined): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Galaxy's numbers for the levels of `<stdio>` rules. */
const ERROR_LEVELS: Record<string, number> = { log: 1, qc: 1.1, warning: 2, fatal: 3, fatal_oom: 4 };

/** Lists the wrapper's rules that matched, followed by whatever else the node reported about the job. */
function jobMessages(outcome: JobRecord['outcome']): FullJobResponse['job_messages'] {
  if (!outcome?.message) return [];
  const { matchedRules = [], message, state, exitCode } = outcome;
  const rest = matchedRules.reduce((left, { text }) => left.replace(text, ''), message).trim();
  const own: typeof matchedRules = rest
    ? [{ level: state === 'ok' ? 'warning' : 'fatal', text: rest, description: '' }]
    : [];
  return [...matchedRules, ...own].map(({ level, text, description, stream, match = null }) => ({
    desc: text,
    code_desc: description || null,
    error_level: ERROR_LEVELS[level] ?? 0,
    // Galaxy's types require a number, also for a job that has no exit code.
    exit_code: exitCode ?? 1,
    ...(stream === undefined ? { type: 'exit_code' as const } : { type: 'regex' as const, stream, match }),
  }));
}
