/**
 * Describes a workflow run using the Workflow Run RO-Crate profiles (https://w3id.org/ro/wfrun/provenance/0.5): the
 * plan (workflow, parameters, steps and tools) and its execution (the run and each job). No I/O.
 */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, InvocationInput, JobRecord } from '../../../protocol/account/records.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';
import { redactNodePaths } from '../../data/datasets/command-line.js';
import { addRanSoftware, describeWrapperVersion } from '../../data/model-store/crate-software.js';
import type { ExportArchiveFile } from '../../data/model-store/export.js';
import {
  pathToRoCrateId,
  type RoCrateBuilder,
  type RoCrateEntityRef,
  toRoCrateReferences,
} from '../../data/model-store/ro-crate.js';
import { findCurrentAttempt } from '../../data/provenance/attempts.js';
import { getOwnStartTime } from '../../data/provenance/job-figures.js';
import { describeRepeat, listSuccessfulRepeats } from '../../data/provenance/recomputed.js';
import { getDescribedJob } from '../../data/sharing/reader-view.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { parseShedToolId } from '../../toolbox/tool-address.js';
import { GALAXY_VERSION } from '../../version.js';
import { isInputStepType } from '../check.js';
import {
  ABSENT_TOOL_UUID,
  type WorkflowDefinition,
  type WorkflowStep,
  type WorkflowStepToolRef,
} from '../definition.js';
import { addEarlierAttemptsToRoCrate, addSampleChangesToRoCrate } from './crate-changes.js';
import { getInputConstraints } from './input-rules.js';
import {
  getSubworkflowInvocation,
  iterateAllInvocationJobs,
  iteratePlannedJobs,
  type ResolvedWorkflowInvocation,
  resolveStepOutput,
} from './progress.js';

const PROFILES = [
  ['https://w3id.org/ro/wfrun/process/0.5', 'Process Run Crate'],
  ['https://w3id.org/ro/wfrun/workflow/0.5', 'Workflow Run Crate'],
] as const;
const PROVENANCE_PROFILE = 'https://w3id.org/ro/wfrun/provenance/0.5';
const BIOSCHEMAS = 'https://bioschemas.org/profiles';
const STATUS = 'http://schema.org';
const WORKFLOW = ['SoftwareSourceCode', 'ComputationalWorkflow', 'HowTo'];

const VALUE_TYPES: Readonly<Record<string, string>> = {
  data_input: 'File',
  data_collection_input: 'Collection',
  integer: 'Integer',
  float: 'Float',
  boolean: 'Boolean',
};

export interface WorkflowRunRoCrateOptions {
  /** The archive member that holds the workflow file. */
  workflow: ExportArchiveFile;
  toolbox: Pick<Toolbox, 'tool'>;
}

/** Yields after each job and each element of a collection. */
export function* addInvocationToRoCrate(
  crate: RoCrateBuilder,
  invocation: ResolvedWorkflowInvocation,
  run: WorkflowRunRoCrateOptions,
): Generator<void> {
  for (const [id, name] of PROFILES) crate.conformsTo(id, name, '0.5');
  crate.conformsTo('https://w3id.org/workflowhub/workflow-ro-crate/1.0', 'Workflow RO-Crate', '1.0', { isBase: true });
  const writer = new RunWriter(crate, invocation.view, run.toolbox);
  const main = pathToRoCrateId(run.workflow.path);
  const file = { encodingFormat: 'application/json', contentSize: String(run.workflow.size) };
  const workflow = writer.workflow(invocation.definition, main, ['File', ...WORKFLOW], file);
  crate.say('hasPart', workflow);
  crate.say('mainEntity', workflow);
  const action = yield* writer.run(invocation, main);
  // As in Galaxy, the root mentions only the main run and its collections.
  crate.say('mentions', action, ...writer.collectionsOf(action));
  addSampleChangesToRoCrate(crate, invocation.record, action);
  if (writer.hasFullProvenance()) crate.conformsTo(PROVENANCE_PROFILE, 'Provenance Run Crate', '0.5');
  const engine = crate.add('#engine', 'SoftwareApplication', {
    name: 'Galaxy workflow engine',
    url: 'https://galaxyproject.org/',
    softwareVersion: `${GALAXY_VERSION.major}.${GALAXY_VERSION.minor}`,
  });
  const organized = crate.add('#orchestration', 'OrganizeAction', {
    name: 'Run of the Galaxy workflow engine',
    instrument: engine,
    startTime: timeOf(invocation.record.createdAt),
    result: action,
  });
  crate.link(organized['@id'], 'object', ...writer.controls);
}

/** A user-defined tool can have the id of an installed tool, or of another user-defined one. */
export function getCrateToolKey({ id, uuid }: WorkflowStepToolRef): string {
  return uuid === ABSENT_TOOL_UUID ? `embedded/${id}` : (uuid ?? id);
}

class RunWriter {
  readonly controls: RoCrateEntityRef[] = [];
  /** Ids of the collections already described. Many jobs can read one collection, which is described only once. */
  private readonly described = new Set<string>();
  /** Ids of the tools and workflows that are the instrument of an action. */
  private readonly executed = new Set<string>();
  private readonly workflows = new Set<string>();

  constructor(
    private readonly crate: RoCrateBuilder,
    private readonly view: AccountView,
    private readonly toolbox: Pick<Toolbox, 'tool'>,
  ) {}

  workflow(definition: WorkflowDefinition, id: string, type: string[], file: JsonObject = {}): RoCrateEntityRef {
    const { crate } = this;
    this.workflows.add(id);
    const { license, creator } = definition.rest;
    const language = crate.add('https://w3id.org/workflowhub/workflow-ro-crate#galaxy', 'ComputerLanguage', {
      name: 'Galaxy',
      identifier: 'https://galaxyproject.org/',
      url: 'https://galaxyproject.org/',
    });
    const reference = crate.add(id, type, {
      name: definition.name,
      description: definition.annotation || undefined,
      keywords: definition.tags.length > 0 ? definition.tags.join(', ') : undefined,
      license: typeof license === 'string' && license !== '' ? crate.license(license) : undefined,
      programmingLanguage: language,
      conformsTo: { '@id': `${BIOSCHEMAS}/ComputationalWorkflow/1.0-RELEASE` },
      ...file,
    });
    for (const [index, one] of (Array.isArray(creator) ? creator : []).entries()) {
      if (isObject(one)) crate.link(id, 'creator', this.creator(one, index));
    }
    for (const [index, step] of definition.steps.entries()) {
      if (isInputStepType(step.type)) crate.link(id, 'input', this.input(id, index, step));
      for (const { output, label } of step.outputs) {
        const parameter = this.parameter(outputId(id, index, output), label ?? output, { additionalType: 'File' });
        crate.link(id, 'output', parameter);
      }
      if (step.type !== 'tool' && step.type !== 'subworkflow') continue;
      const does = step.subworkflow
        ? this.workflow(step.subworkflow, innerWorkflowId(id, index), WORKFLOW)
        : this.tool(step.tool ?? { id: '', version: '' });
      crate.link(id, 'hasPart', does);
      const planned = crate.add(stepId(id, index), 'HowToStep', {
        name: step.label ?? step.subworkflow?.name ?? step.tool?.id ?? '',
        description: step.annotation || undefined,
        position: String(index),
        workExample: does,
      });
      crate.link(id, 'step', planned);
    }
    return reference;
  }

  *run(invocation: ResolvedWorkflowInvocation, workflow: string): Generator<void, RoCrateEntityRef> {
    const { crate } = this;
    const { record, definition } = invocation;
    let isOver = record.ended !== undefined;
    let isFailed = isOver && record.ended?.state !== 'scheduled';
    let ended = record.ended?.endedAt ?? 0;
    for (const job of iterateAllInvocationJobs(invocation)) {
      isOver &&= Boolean(job.outcome || job.cancelled);
      isFailed ||= isFailure(job);
      ended = Math.max(ended, job.outcome?.endedAt ?? 0);
      yield;
    }
    const action = crate.add(`#run-${record.id}`, 'CreateAction', {
      name: `Run of ${definition.name}`,
      instrument: { '@id': workflow },
      agent: crate.owner,
      startTime: timeOf(record.createdAt),
      endTime: isOver ? timeOf(ended) : undefined,
      actionStatus: `${STATUS}/${isFailed ? 'Failed' : isOver ? 'Completed' : 'Active'}ActionStatus`,
    });
    const id = action['@id'];
    this.executed.add(workflow);
    for (const [index, step] of definition.steps.entries()) {
      if (isInputStepType(step.type)) {
        const given = resolveStepOutput(invocation, index, 'output');
        if (given.is === 'known')
          yield* this.linkValue(id, 'object', given.value, inputId(workflow, index), nameOf(step, index));
      }
      for (const { output, label } of step.outputs) {
        const produced = resolveStepOutput(invocation, index, output);
        if (produced.is !== 'known') continue;
        yield* this.linkValue(id, 'result', produced.value, outputId(workflow, index, output), label ?? output);
      }
      const inner = step.type === 'subworkflow' ? getSubworkflowInvocation(invocation, index) : undefined;
      const runs = inner
        ? [yield* this.run(inner, innerWorkflowId(workflow, index))]
        : yield* this.jobs(invocation, index, step);
      if (runs.length === 0) continue;
      const control = crate.add(`#step-${record.id}-${index}`, 'ControlAction', {
        name: `Step ${index + 1}${step.label ? `: ${step.label}` : ''}`,
        instrument: { '@id': stepId(workflow, index) },
      });
      crate.link(control['@id'], 'object', ...runs);
      this.controls.push(control);
    }
    return action;
  }

  /** Whether every workflow has tools and every tool has a run, as the Provenance Run Crate profile requires. */
  hasFullProvenance(): boolean {
    return [...this.workflows].every((workflow) => {
      const tools = this.crate.linked(workflow, 'hasPart');
      return tools.length > 0 && tools.every((tool) => this.executed.has(tool['@id']));
    });
  }

  /** Returns the collections among an action's inputs and outputs. */
  collectionsOf(action: RoCrateEntityRef): RoCrateEntityRef[] {
    const values = ['object', 'result'].flatMap((property) => this.crate.linked(action['@id'], property));
    return values.filter((value) => this.described.has(value['@id']));
  }

  private *jobs(
    invocation: ResolvedWorkflowInvocation,
    index: number,
    step: WorkflowStep,
  ): Generator<void, RoCrateEntityRef[]> {
    const actions: RoCrateEntityRef[] = [];
    for (const first of iteratePlannedJobs(invocation, index)) {
      const current = findCurrentAttempt(this.view, first);
      for (const { id } of [current, ...listSuccessfulRepeats(this.view, current)]) {
        const job = getDescribedJob(this.view, id);
        if (job === undefined) continue;
        // The user may have rerun a failed job with another version of its tool.
        const planned = job.toolVersion === first.toolVersion ? step.tool : undefined;
        const action = yield* this.job(job, this.tool(planned ?? { id: job.tool, version: job.toolVersion }));
        if (id === current.id) addEarlierAttemptsToRoCrate(this.crate, this.view, { first, job }, action);
        actions.push(action);
        yield;
      }
    }
    return actions;
  }

  private *job(job: JobRecord, instrument: RoCrateEntityRef): Generator<void, RoCrateEntityRef> {
    const { crate } = this;
    const { outcome } = job;
    this.executed.add(instrument['@id']);
    const objects = yield* this.items(Object.values(job.inputs).flat());
    const results = yield* this.items([
      ...Object.values(job.outputs).map((id) => ({ kind: 'dataset' as const, id })),
      ...Object.values(job.outputCollections ?? {}).map((id) => ({ kind: 'collection' as const, id })),
    ]);
    const action = crate.add(`#job-${job.id}`, 'CreateAction', {
      name: `Run of ${job.tool} ${job.toolVersion}`,
      description: redactNodePaths(outcome?.commandLine ?? '') || undefined,
      instrument,
      agent: crate.owner,
      startTime: timeOf(getOwnStartTime(job) ?? job.createdAt),
      endTime: outcome && timeOf(outcome.endedAt),
      actionStatus: `${STATUS}/${isFailure(job) ? 'Failed' : outcome ? 'Completed' : 'Active'}ActionStatus`,
      error: isFailure(job) ? outcome?.message || undefined : undefined,
      object: objects,
      result: results,
    });
    addRanSoftware(crate, job, { tool: instrument, action, note: describeRepeat(this.view, job) });
    return action;
  }

  private *items(
    items: readonly { kind: 'dataset' | 'collection'; id: string }[],
  ): Generator<void, JsonValue | undefined> {
    const ids = new Set<string>();
    for (const { kind, id } of items) {
      ids.add((kind === 'dataset' ? this.dataset(id) : yield* this.collection(id))['@id']);
      yield;
    }
    return ids.size > 0 ? toRoCrateReferences(ids) : undefined;
  }

  private tool(reference: WorkflowStepToolRef): RoCrateEntityRef {
    const { id: named, version } = reference;
    const isAddress = parseShedToolId(named) !== undefined;
    const key = isAddress ? named : getCrateToolKey(reference);
    const tool = this.toolbox.tool(key, version) ?? this.toolbox.tool(key);
    return this.crate.add(
      isAddress ? `https://${named}` : `#tool-${pathToRoCrateId(`${key}/${version}`)}`,
      'SoftwareApplication',
      {
        name: tool?.name ?? named,
        description: tool?.description || undefined,
        identifier: named,
        ...describeWrapperVersion(version),
        url: isAddress ? `https://${named}` : undefined,
      },
    );
  }

  private creator(given: JsonObject, index: number): RoCrateEntityRef {
    const text = (field: string) =>
      typeof given[field] === 'string' && given[field] !== '' ? given[field] : undefined;
    const orcid = /\d{4}-\d{4}-\d{4}-\d{3}[\dX]$/.exec(text('identifier') ?? '')?.[0];
    const url = text('url');
    const address = orcid ? `https://orcid.org/${orcid}` : /^https?:\/\/\S+$/.test(url ?? '') ? url : undefined;
    return this.crate.add(
      address ?? `#creator-${index + 1}`,
      given.class === 'Organization' ? 'Organization' : 'Person',
      {
        name: text('name') ?? text('email') ?? address ?? '',
        identifier: text('identifier'),
        email: text('email'),
        url,
      },
    );
  }

  private input(workflow: string, index: number, step: WorkflowStep): RoCrateEntityRef {
    const { optional, default: otherwise, type } = getInputConstraints(step);
    return this.parameter(inputId(workflow, index), nameOf(step, index), {
      additionalType: VALUE_TYPES[type] ?? 'Text',
      description: step.annotation || undefined,
      valueRequired: optional || otherwise !== undefined ? 'False' : 'True',
      defaultValue: otherwise === undefined ? undefined : toText(otherwise),
    });
  }

  private parameter(id: string, name: string, fields: Record<string, JsonValue | undefined>): RoCrateEntityRef {
    const conformsTo = { '@id': `${BIOSCHEMAS}/FormalParameter/1.0-RELEASE` };
    return this.crate.add(id, 'FormalParameter', { name, conformsTo, ...fields });
  }

  /** Links a run's actual input or output to the action and to its formal parameter. */
  private *linkValue(
    action: string,
    property: string,
    given: InvocationInput,
    parameter: string,
    name: string,
  ): Generator<void> {
    const { crate } = this;
    if (given.kind === 'value' && given.value === null) return;
    const reference = yield* this.entity(given, `${action}-${parameter.split('#').at(-1)}`, name);
    crate.link(reference['@id'], 'exampleOfWork', { '@id': parameter });
    crate.link(action, property, reference);
    // Only the run shows whether a step was mapped over a collection.
    if (given.kind === 'collection') crate.set(parameter, 'additionalType', 'Collection');
  }

  private *entity(given: InvocationInput, id: string, name: string): Generator<void, RoCrateEntityRef> {
    if (given.kind === 'value') return this.crate.add(id, 'PropertyValue', { name, value: toText(given.value) });
    return given.kind === 'dataset' ? this.dataset(given.id) : yield* this.collection(given.id);
  }

  /** Returns a reference to a dataset's file, or to a placeholder entity if its content is not in the archive. */
  private dataset(id: string): RoCrateEntityRef {
    const { name = id, recomputes, copiedFrom } = this.view.get('dataset', id) ?? {};
    const reference = this.crate.fileOf(id) ?? this.crate.add(`#dataset-${id}`, 'CreativeWork', { name });
    // No job has this stand-in as its result, so only the link says which run made its bytes.
    if (recomputes && copiedFrom) this.crate.link(reference['@id'], 'isBasedOn', this.dataset(copiedFrom));
    return reference;
  }

  private *collection(id: string): Generator<void, RoCrateEntityRef> {
    const { crate, view } = this;
    const record = view.isListed?.('collection', id) === false ? undefined : view.get('collection', id);
    const reference = crate.add(`#collection-${id}`, 'Collection', { name: record?.name ?? id });
    if (this.described.has(reference['@id'])) return reference;
    this.described.add(reference['@id']);
    for (const one of record ? iterateCollectionDatasets(view, record) : [])
      yield crate.link(reference['@id'], 'hasPart', this.dataset(one.id));
    return reference;
  }
}

const inputId = (workflow: string, index: number) => `${fragment(workflow)}input-${index}`;
const outputId = (workflow: string, index: number, output: string) =>
  `${fragment(workflow)}output-${index}-${encodeURIComponent(output)}`;
const stepId = (workflow: string, index: number) => `${fragment(workflow)}step-${index}`;
const innerWorkflowId = (workflow: string, index: number) => `${fragment(workflow)}workflow-${index}`;

/** Returns the id prefix for a workflow's parts. For a subworkflow, it extends the existing URI fragment. */
function fragment(workflow: string): string {
  return workflow.includes('#') ? `${workflow}-` : `${workflow}#`;
}

function nameOf({ label, type }: WorkflowStep, index: number): string {
  return label ?? `${type} ${index + 1}`;
}

function toText(value: JsonValue): string {
  return typeof value === 'string' ? value : JSON.stringify(value);
}

function timeOf(milliseconds: number): string {
  return new Date(milliseconds).toISOString();
}

function isFailure({ outcome, cancelled }: JobRecord): boolean {
  return cancelled === true || (outcome !== undefined && outcome.state !== 'ok' && outcome.state !== 'skipped');
}
