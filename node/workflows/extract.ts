/** Extracts a workflow from a history: jobs become steps, and the data that they started from becomes inputs. */

import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import type { AccountView } from '../../protocol/account/records.js';
import { isUploadJob } from '../data/datasets/job-state.js';
import {
  findDataReferencePaths,
  getReusableJobParams,
  UNAVAILABLE_INPUT_REF,
} from '../data/provenance/job-references.js';
import { findHistoryItem, getCopiedFromChain, type HistoryItemRecord } from '../data/provenance/lineage.js';
import { createParameterFinder } from '../toolbox/parameters/finder.js';
import type { Toolbox, ToolParameter } from '../toolbox/tool.js';
import { type ExtractedWorkflowToolStep, groupJobsIntoSteps, StepOutputsByHistoryItem } from './extract-steps.js';
import { isDataParameter } from './invocations/step-state.js';

export interface WorkflowExtractionRequest {
  name: string;
  jobs: readonly string[];
  inputs: readonly WorkflowExtractionInput[];
}

/** A dataset or collection selected as a workflow input. `name` is the input's label, by default the item's name. */
export interface WorkflowExtractionInput {
  id: string;
  name?: string | undefined;
}

interface Source {
  id: number;
  output_name: string;
}

/** Distances in the editor, in pixels. A step is 200 wide, and grows with each input and output. */
const COLUMN_WIDTH = 320;
const STEP_HEIGHT = 90;
const TERMINAL_HEIGHT = 50;

/** Builds a workflow, in .ga format, from the selected jobs and inputs. `toolbox` improves the layout. */
export function extractWorkflowFromJobs(
  view: AccountView,
  request: WorkflowExtractionRequest,
  toolbox?: Pick<Toolbox, 'tool'>,
): object {
  const sources = new StepOutputsByHistoryItem(view);
  const { steps, add } = canvas();
  /** Step numbers assigned so far; undefined while a step's sources are still being placed. */
  const numbers = new Map<ExtractedWorkflowToolStep | HistoryItemRecord, number | undefined>();
  const labels = new Set<string>();
  const jobs = request.jobs.flatMap((id) => view.get('job', id) ?? []).sort((a, b) => a.createdAt - b.createdAt);
  const uploaded = jobs
    .filter(isUploadJob)
    .flatMap((job) => Object.values({ ...job.outputs, ...job.outputCollections }));
  const inputs = new Map(request.inputs.map(({ id, name }) => [id, name]));
  const chosen = new Set([...inputs.keys()].flatMap((id) => getCopiedFromChain(view, id)));
  for (const id of uploaded) if (!chosen.has(id)) inputs.set(id, undefined);
  for (const [id, given] of inputs) {
    const item = findHistoryItem(view, id);
    if (item === undefined) continue;
    const name = given || item.name;
    let label = name;
    for (let n = 2; labels.has(label); n += 1) label = `${name} (${n})`;
    labels.add(label);
    numbers.set(item, add({ label, ...inputStep(item) }));
    sources.add(id, { step: item, output: 'output' });
  }
  const tools = groupJobsIntoSteps(
    view,
    jobs.filter((job) => !isUploadJob(job)),
  );
  for (const step of tools) for (const [output, id] of step.outputs) sources.add(id, { step, output });
  // Ids and times do not order imported, copied or rerun jobs reliably, so each step places its sources first.
  const place = (step: ExtractedWorkflowToolStep | HistoryItemRecord): number | undefined => {
    if (numbers.has(step) || !('jobs' in step)) return numbers.get(step);
    numbers.set(step, undefined);
    const [job] = step.jobs;
    const connections: { [input: string]: Source[] } = Object.create(null);
    // A parameter with an unavailable input stays unconnected, so that the user sets it at run time.
    const incomplete = findDataReferencePaths(job.params, ({ id }) => id === UNAVAILABLE_INPUT_REF.id);
    for (const input of Object.keys(job.inputs)) {
      for (const source of incomplete.has(input) ? [] : sources.feeding(step, input)) {
        const id = place(source.step);
        if (id !== undefined) connections[input] = [...(connections[input] ?? []), { id, output_name: source.output }];
      }
    }
    const fields = {
      type: 'tool',
      tool_id: job.tool,
      tool_version: job.toolVersion,
      tool_state: withoutData(toolState(getReusableJobParams(view, job)), '', connections),
      input_connections: { ...connections },
    };
    const empty = countEmptyDataInputs(toolbox?.tool(job.tool, job.toolVersion)?.inputs ?? [], job.params);
    const terminals = Object.keys(job.inputs).length + empty + [...step.outputs].length;
    numbers.set(step, add(fields, Object.values(connections).flat(), terminals));
    return numbers.get(step);
  };
  for (const step of tools) place(step);
  return { name: request.name, steps };
}

/** Counts the optional data inputs that a job left empty. The editor shows them too. */
function countEmptyDataInputs(inputs: readonly ToolParameter[], params: JsonObject): number {
  const find = createParameterFinder(inputs, params);
  const count = (value: JsonValue | undefined, path: string): number => {
    if (value === null) return find(path).some(isDataParameter) ? 1 : 0;
    if (typeof value !== 'object') return 0;
    const separator = Array.isArray(value) ? '_' : path && '|';
    return Object.entries(value).reduce((sum, [name, one]) => sum + count(one, path + separator + name), 0);
  };
  return count(params, '');
}

function inputStep(item: HistoryItemRecord): object {
  if (!('elements' in item)) return { type: 'data_input', tool_state: {} };
  const columns = item.sheet?.columns.length ? { column_definitions: item.sheet.columns } : {};
  return { type: 'data_collection_input', tool_state: { collection_type: item.collectionType, ...columns } };
}

/** Removes the bookkeeping fields that Galaxy stores among a job's parameters. */
function toolState(params: JsonObject): JsonObject {
  const added = [
    'chromInfo',
    '__input_ext',
    '__workflow_invocation_uuid__',
    ...('chromInfo' in params ? ['dbkey'] : []),
  ];
  return Object.fromEntries(Object.entries(params).filter(([name]) => !added.includes(name)));
}

/** Creates a step list that positions each step to the right of its sources in the editor. */
function canvas() {
  const steps: object[] = [];
  const levels: number[] = [];
  const heights: number[] = [];
  const add = (fields: object, from: readonly Source[] = [], terminals = 1): number => {
    const level = Math.max(-1, ...from.map(({ id }) => levels[id] as number)) + 1;
    const top = heights[level] ?? 10;
    heights[level] = top + STEP_HEIGHT + TERMINAL_HEIGHT * terminals;
    levels.push(level);
    const id = steps.length;
    steps.push({ ...fields, id, position: { left: 10 + COLUMN_WIDTH * level, top } });
    return id;
  };
  return { steps, add };
}

function withoutData(value: JsonValue, path: string, connections: { [input: string]: Source[] }): JsonValue {
  if (connections[path]) return { __class__: 'ConnectedValue' };
  if (Array.isArray(value)) {
    if (value.some(isReference)) return { __class__: 'RuntimeValue' };
    return value.map((one, index) => withoutData(one, `${path}_${index}`, connections));
  }
  if (typeof value !== 'object' || value === null) return value;
  if (isReference(value) || (Array.isArray(value.values) && value.values.some(isReference)))
    return { __class__: 'RuntimeValue' };
  const inner = path === '' ? '' : `${path}|`;
  const fields = Object.entries(value).filter(([name]) => name !== 'rerun_remap_job_id');
  return Object.fromEntries(fields.map(([name, one]) => [name, withoutData(one, `${inner}${name}`, connections)]));
}

function isReference(value: JsonValue): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && 'src' in value && 'id' in value;
}
