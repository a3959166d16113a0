/**
 * Turns an invocation's rows into log entries. Its jobs and outputs keep the ids that their histories' import gave them,
 * so each step names them. No I/O.
 */
import { createDraftEntry, type LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { type InvocationStepProgress, STEP_JOB_IDS_PER_PART } from '../../../protocol/account/kinds/invocation.js';
import { toVersion4Uuid } from '../../formats/uuid.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { isInputStepType } from '../../workflows/check.js';
import type { WorkflowDefinition } from '../../workflows/definition.js';
import { getImportedEndState, readInvocationChoices } from '../../workflows/invocations/import.js';
import type { GalaxyRow } from '../source/database.js';
import { COLLECTION_TABLE, DATASET_TABLE, type IdTranslator, translateDataReferences } from './document-ids.js';
import { readText, readUserJson, readUuid, sortByOrderIndex } from './document-rows.js';
import { createRowReporter, type DocumentReporter, type FindingReporter } from './document-rules.js';
import type { InvocationRows } from './invocation-rows.js';
import { getTime, groupRows, splitIntoPages } from './row-values.js';
import { assignStepUuids } from './workflow-files.js';

type RowLookup = ReturnType<typeof groupRows>;
type Created = LogEntryPayload<'invocation.created'>;
type Advanced = LogEntryPayload<'invocation.advanced'>;

/** An invocation's row, with what it takes to find its steps. */
interface Run {
  row: GalaxyRow;
  id: string;
  definition: WorkflowDefinition;
  /** The index of each step in the definition, by its `workflow_step` row. */
  indexes: ReadonlyMap<unknown, number>;
  report: DocumentReporter;
}

const FINAL_STATES = new Set(['scheduled', 'completed', 'failed', 'cancelled', 'cancelling']);
const UNFINISHED_MESSAGE = {
  reason: 'unexpected_failure',
  details: 'The workflow had not started all its steps when it was imported from the previous Galaxy server.',
};
const MESSAGES_MAX = 100;
/** Leaves space in an entry of 64 KiB for its other fields, and for the placeholders of secrets. */
const FIELDS_BYTES_MAX = 56 * 1024;

const measure = (value: unknown) => Buffer.byteLength(JSON.stringify(value));

export class InvocationDraftBuilder {
  private readonly find: Record<Exclude<keyof InvocationRows, 'versions' | 'storedWorkflows'>, RowLookup>;

  constructor(private readonly deps: { ids: IdTranslator; rows: InvocationRows; report: FindingReporter }) {
    const { rows } = deps;
    const byInvocation = (list: readonly GalaxyRow[]) => groupRows(list, 'workflow_invocation_id');
    this.find = {
      invocations: groupRows(rows.invocations, 'id'),
      workflowSteps: groupRows(rows.workflowSteps, 'workflow_id'),
      groupJobs: groupRows(sortByOrderIndex(rows.groupJobs), 'implicit_collection_jobs_id'),
      stepDatasets: groupRows(rows.stepDatasets, 'workflow_invocation_step_id'),
      stepCollections: groupRows(rows.stepCollections, 'workflow_invocation_step_id'),
      children: byInvocation(rows.children),
      steps: byInvocation(rows.steps),
      parameters: byInvocation(rows.parameters),
      inputDatasets: byInvocation(rows.inputDatasets),
      inputCollections: byInvocation(rows.inputCollections),
      inputValues: byInvocation(rows.inputValues),
      outputValues: byInvocation(rows.outputValues),
      messages: byInvocation(rows.messages),
    };
  }

  /**
   * Builds an invocation, followed by those of its subworkflows.
   * @throws SyntaxError for a damaged row
   */
  build(
    row: GalaxyRow,
    { workflow, version, definition }: Pick<Created, 'workflow' | 'version'> & { definition: WorkflowDefinition },
    parent?: Created['parent'],
  ): DraftLogEntry[] {
    const run = this.resolve(row, definition);
    const { id } = run;
    const children = this.listChildren(run);
    const { reviews, ...choices } = this.readChoices(run);
    const uuid = readUuid(row.uuid);
    const created: Created = {
      id,
      createdAt: getTime(row.create_time),
      finalUpdateTime: getTime(row.update_time, row.create_time),
      workflow,
      version,
      history: this.deps.ids.idOf('history', Number(row.history_id)),
      ...choices,
      ...(uuid && { uuid }),
      ...(parent && { parent }),
    };
    return [
      // A record is hidden until its creation, so the scheduler never sees one without its end, even after a crash.
      this.buildEnd(run, parent === undefined),
      ...this.buildSteps(run, children),
      ...(reviews ? [createDraftEntry('invocation.reviewed', { id, reviews })] : []),
      createDraftEntry('invocation.created', this.addParameters(run, created)),
      ...[...children].flatMap(([step, child]) =>
        this.build(child.row, { workflow, version, definition: child.definition }, { invocation: id, step }),
      ),
    ];
  }

  private resolve(row: GalaxyRow, definition: WorkflowDefinition): Run {
    const { ids, report } = this.deps;
    const positions = new Map(definition.steps.map(({ uuid }, index) => [uuid, index]));
    const indexes = new Map<unknown, number>();
    for (const [step, uuid] of assignStepUuids(ids, this.find.workflowSteps(row.workflow_id))) {
      const index = positions.get(toVersion4Uuid(uuid));
      if (index !== undefined) indexes.set(step, index);
    }
    const id = ids.idOf('workflow_invocation', row.id);
    return { row, id, definition, indexes, report: createRowReporter(report, 'workflow_invocation', row.id) };
  }

  /** Returns the invocation of each subworkflow step, by the step's index. */
  private listChildren({ row, definition, indexes, report }: Run): Map<number, Run> {
    const children = new Map<number, Run>();
    for (const link of this.find.children(row.id)) {
      const index = indexes.get(link.workflow_step_id) ?? -1;
      const inner = definition.steps[index]?.subworkflow;
      const [child] = this.find.invocations(link.subworkflow_invocation_id);
      if (inner && child && !children.has(index)) children.set(index, this.resolve(child, inner));
      else report('document-damaged', `the subworkflow invocation ${link.subworkflow_invocation_id} has no step`);
    }
    return children;
  }

  /** Brings the inputs and decisions into the shape of an archive. Of two values for a step, the later one counts. */
  private readChoices({ row, definition, indexes }: Run): ReturnType<typeof readInvocationChoices> {
    const { find } = this;
    const { ids } = this.deps;
    const place = <T>(rows: readonly GalaxyRow[], map: (one: GalaxyRow) => T) =>
      rows.flatMap((one) => {
        const index = indexes.get(one.workflow_step_id);
        return index === undefined ? [] : [{ order_index: index, ...map(one) }];
      });
    const isInput = (one: GalaxyRow) =>
      isInputStepType(definition.steps[indexes.get(one.workflow_step_id) ?? -1]?.type ?? 'tool');
    // Some releases record what a subworkflow received only as the output of its input step.
    const passedOn = (outputs: RowLookup) =>
      find
        .steps(row.id)
        .filter(isInput)
        .flatMap((step) => outputs(step.id).map((one) => ({ ...one, workflow_step_id: step.workflow_step_id })));
    const link = (key: GalaxyRow[string]) => ({ encoded_id: typeof key === 'number' ? key : null });
    const values = [...find.outputValues(row.id).filter(isInput), ...find.inputValues(row.id)];
    const attributes = {
      input_step_parameters: place(values, (one) => ({
        parameter_value: translateDataReferences(ids, readUserJson(one.parameter_value ?? one.value)),
      })).filter(({ parameter_value: value }) => !isObject(value) || value.__class__ !== 'NoReplacement'),
      input_datasets: place([...passedOn(find.stepDatasets), ...find.inputDatasets(row.id)], (one) => ({
        dataset: link(one.dataset_id),
      })),
      input_dataset_collections: place(
        [...passedOn(find.stepCollections), ...find.inputCollections(row.id)],
        (one) => ({
          dataset_collection: link(one.dataset_collection_id),
        }),
      ),
      input_parameters: find
        .parameters(row.id)
        .map(({ name, value, type }) => ({ name: readText(name), value: String(value ?? ''), type: readText(type) })),
      steps: place(find.steps(row.id), (one) => ({ action: readUserJson(one.action) })),
    };
    return readInvocationChoices(attributes, (kind, key) =>
      typeof key === 'number' ? ids.idOf(kind === 'dataset' ? DATASET_TABLE : COLLECTION_TABLE, key) : undefined,
    );
  }

  private addParameters(run: Run, created: Created): Created {
    const given = this.find.parameters(run.row.id);
    const byStep = given.flatMap(({ type, name, value }) => (type === 'step' ? [[name, readUserJson(value)]] : []));
    const parameters = this.indexParameters(run, Object.fromEntries(byStep));
    const isCached = given.some(
      ({ name, value, type }) => type === 'meta' && name === 'use_cached_job' && value === 'true',
    );
    if (given.some(({ type }) => type === 'resource')) run.report('invocation-details', 'its resource parameters');
    if (
      given.some(
        ({ type, name, value }) =>
          type === 'replacements' && created.replacements?.[String(name)] !== String(value ?? ''),
      )
    )
      run.report('invocation-details', 'a replacement for the names of outputs');
    const base = isCached ? { ...created, useCached: true } : created;
    if (Object.keys(parameters).length === 0) return base;
    if (measure([base, parameters]) <= FIELDS_BYTES_MAX) return { ...base, parameters };
    run.report('invocation-details', 'the parameters of its steps');
    return base;
  }

  /** Keys parameters by step index instead of row. Those of a subworkflow's step become `INDEX|NAME`. */
  private indexParameters(run: Run, byRow: JsonObject): Record<string, JsonObject> {
    const children = this.listChildren({ ...run, report: () => {} });
    const byIndex: Record<string, JsonObject> = {};
    for (const [step, values] of Object.entries(byRow)) {
      const index = run.indexes.get(Number(step)) ?? -1;
      const type = run.definition.steps[index]?.type;
      // The values of input steps are among the invocation's inputs.
      if (!isObject(values) || type === undefined || isInputStepType(type)) continue;
      const child = children.get(index);
      const named: [string, JsonValue][] = child
        ? Object.entries(this.indexParameters(child, values)).flatMap(([inner, own]) =>
            Object.entries(own).map(([name, value]): [string, JsonValue] => [`${inner}|${name}`, value]),
          )
        : Object.entries(values).map(([name, value]) => [name, translateDataReferences(this.deps.ids, value)]);
      if (named.length > 0) byIndex[index] = Object.fromEntries(named);
    }
    return byIndex;
  }

  private buildSteps(run: Run, children: ReadonlyMap<number, Run>): DraftLogEntry[] {
    const { ids } = this.deps;
    const rowsOf = groupRows(this.find.steps(run.row.id), 'workflow_step_id');
    const entries: Advanced[] = [];
    let bytes = FIELDS_BYTES_MAX;
    const claim = (value: unknown): Advanced => {
      const size = measure(value) + 20;
      if (bytes + size > FIELDS_BYTES_MAX) {
        entries.push({ id: run.id, steps: {} });
        bytes = 0;
      }
      bytes += size;
      return entries.at(-1) as Advanced;
    };
    for (const [step, index] of run.indexes) {
      // Releases before 18.01 wrote one row for each job of a mapped step.
      const rows = rowsOf(Number(step));
      const [first] = rows;
      const child = children.get(index);
      const jobs = rows
        .flatMap((one) => (one.job_id ? [one] : this.find.groupJobs(one.implicit_collection_jobs_id)))
        .flatMap(({ job_id: job }) => (typeof job === 'number' ? ids.idOf('job', job) : []));
      for (const [part, chunk] of splitIntoPages(jobs, STEP_JOB_IDS_PER_PART).entries()) {
        const entry = claim(chunk);
        entry.jobIds = { ...entry.jobIds, [`${index}.${part}`]: chunk };
      }
      const type = run.definition.steps[index]?.type;
      if (type === 'pick_value' && first?.state !== 'scheduled') continue;
      const progress: InvocationStepProgress = {
        ...(first && { id: ids.idOf('workflow_invocation_step', first.id) }),
        ...(child && { invocation: child.id }),
        ...(first && type === 'tool' && this.describeResults(first, jobs.length)),
        ...(first && type === 'pick_value' && this.describePick(first)),
      };
      if (first || child) claim(progress).steps[index] = progress;
    }
    return entries.map((payload) => createDraftEntry('invocation.advanced', payload));
  }

  /** A step that picked a plain value has no output. */
  private describePick(step: GalaxyRow): InvocationStepProgress {
    const { outputs } = this.describeResults(step, 0);
    return outputs?.output ? { jobs: 0, outputs } : {};
  }

  /** Since Galaxy 26.0, a message can name a step of a subworkflow. `path` has the subworkflow steps that lead to it. */
  private findRunOfStep(run: Run, step: unknown, path: number[] = []): (Run & { path: number[] }) | undefined {
    if (step == null || run.indexes.has(step)) return { ...run, path };
    for (const [index, child] of this.listChildren({ ...run, report: () => {} })) {
      const found = this.findRunOfStep(child, step, [...path, index]);
      if (found) return found;
    }
    return undefined;
  }

  private describeResults(step: GalaxyRow, jobs: number): InvocationStepProgress {
    const { ids } = this.deps;
    const list = (rows: readonly GalaxyRow[], kind: 'dataset' | 'collection', column: string) =>
      rows.flatMap(({ output_name: name, [column]: item }) => {
        const table = kind === 'dataset' ? DATASET_TABLE : COLLECTION_TABLE;
        return typeof item === 'number' ? [[String(name), { kind, id: ids.idOf(table, item) }] as const] : [];
      });
    const collections = list(this.find.stepCollections(step.id), 'collection', 'dataset_collection_id');
    const outputs = [...list(this.find.stepDatasets(step.id), 'dataset', 'dataset_id'), ...collections];
    const isMapped = !step.job_id;
    if (outputs.length === 0 && jobs === 0 && step.state !== 'scheduled') return {};
    return {
      jobs,
      ...(isMapped && { implicit: collections.map(([name]) => name) }),
      // A single job names its outputs itself, which old releases rely on.
      ...((outputs.length > 0 || jobs !== 1) && { outputs: Object.fromEntries(outputs) }),
    };
  }

  private buildEnd(run: Run, isOutermost: boolean): DraftLogEntry {
    const { row, id, report } = run;
    const { ids } = this.deps;
    // Invocations had no state while Galaxy scheduled them within the request.
    const state = readText(row.state) ?? 'scheduled';
    const isFinal = FINAL_STATES.has(state);
    const messages = this.find.messages(row.id).map((message): JsonObject => {
      const translate = (column: string, table: Parameters<IdTranslator['idOf']>[0]) =>
        typeof message[column] === 'number' ? ids.idOf(table, message[column]) : undefined;
      const { indexes, path } = this.findRunOfStep(run, message.workflow_step_id) ?? { ...run, path: [] };
      const fields = {
        reason: readText(message.reason) ?? 'unexpected_failure',
        details: readText(message.details),
        output_name: readText(message.output_name),
        workflow_step_id: indexes.get(message.workflow_step_id),
        workflow_step_index_path: path.length > 0 ? path : undefined,
        dependent_workflow_step_id: indexes.get(message.dependent_workflow_step_id),
        job_id: translate('job_id', 'job'),
        hda_id: translate('hda_id', DATASET_TABLE),
        hdca_id: translate('hdca_id', COLLECTION_TABLE),
        history_id: message.reason === 'history_deleted' ? ids.idOf('history', Number(row.history_id)) : undefined,
      };
      return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as JsonObject;
    });
    if (!isFinal && isOutermost) {
      report('invocation-unfinished', state);
      messages.unshift(UNFINISHED_MESSAGE);
    }
    const kept = messages.slice(0, MESSAGES_MAX);
    while (measure(kept) > FIELDS_BYTES_MAX) kept.pop();
    if (kept.length < messages.length) report('invocation-details', `${messages.length - kept.length} messages`);
    return createDraftEntry('invocation.ended', {
      id,
      state: getImportedEndState(state),
      endedAt: Math.max(getTime(row.create_time), getTime(row.update_time)),
      ...(kept.length > 0 && { messages: kept }),
      ...(!isFinal && { yields: true }),
    });
  }
}
