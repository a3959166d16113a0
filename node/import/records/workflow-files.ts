/** Turns the rows of workflow versions into the `.ga` files that Galaxy would export, without needing their tools. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { mapSelectedTexts, removeUrlSecrets } from '../../../protocol/account/url-secrets.js';
import { deriveUuidFromText } from '../../formats/uuid.js';
import { isInputStepType, WORKFLOW_STEPS_MAX } from '../../workflows/check.js';
import { ORDER_ONLY_CONNECTION, type WorkflowStepType } from '../../workflows/definition.js';
import { getFormerInputLabel, parseStepToolState, SUBWORKFLOW_DEPTH_MAX } from '../../workflows/ga.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';
import { type IdTranslator, translateDataReferences } from './document-ids.js';
import { readText, readUserJson, readUuid, sortByOrderIndex } from './document-rows.js';
import type { DocumentReporter, NotesRule } from './document-rules.js';
import { type RowNotes, readTagsAndAnnotations } from './row-notes.js';
import { groupRows, listNumbers } from './row-values.js';

export type WorkflowRows = Awaited<ReturnType<typeof readWorkflowRows>>;

const DOWNLOADED_STEPS_MAX = 10 * WORKFLOW_STEPS_MAX;

const DEFAULT_STEP_NAMES = new Map([
  ['data_input', 'Input dataset'],
  ['data_collection_input', 'Input dataset collection'],
  ['parameter_input', 'Input parameter'],
  ['pause', 'Pause for dataset review'],
  ['pick_value', 'Pick Value'],
]);

/** Reads `workflow` rows with their subworkflows. Notes on steps are personal, so only those of `author` are read. */
export async function readWorkflowRows(database: GalaxyDatabase, versions: readonly number[], author: number) {
  const ids = new Set(versions);
  let steps: GalaxyRow[] = [];
  for (let next = [...ids]; next.length > 0;) {
    const found = await database.select('workflow_step', { workflow_id: next });
    steps = steps.concat(found);
    next = listNumbers(found, 'subworkflow_id').filter((id) => !ids.has(id));
    for (const id of next) ids.add(id);
  }
  const ofSteps = { workflow_step_id: listNumbers(steps, 'id') };
  const readOfSteps = async (table: string) => groupRows(await database.select(table, ofSteps), 'workflow_step_id');
  const inputs = await database.select('workflow_step_input', ofSteps);
  const connections = await database.select('workflow_step_connection', {
    input_step_input_id: listNumbers(inputs, 'id'),
  });
  return {
    workflows: groupRows(await database.select('workflow', { id: [...ids] }), 'id'),
    steps: groupRows(sortByOrderIndex(steps), 'workflow_id'),
    inputs: groupRows(inputs, 'workflow_step_id'),
    connections: groupRows(connections, 'input_step_input_id'),
    outputs: await readOfSteps('workflow_output'),
    actions: await readOfSteps('post_job_action'),
    notes: await readTagsAndAnnotations(database, 'workflow_step', steps, author),
    comments: groupRows(await database.select('workflow_comment', { workflow_id: [...ids] }), 'workflow_id'),
    tools: groupRows(await database.select('dynamic_tool', { id: listNumbers(steps, 'dynamic_tool_id') }), 'id'),
  };
}

/** Returns a distinct UUID for each step of one version, by row. Old steps have none, and copied ones may share one. */
export function assignStepUuids(ids: IdTranslator, steps: readonly GalaxyRow[]): Map<number, string> {
  const used = new Set<string>();
  return new Map(
    sortByOrderIndex(steps).map((step) => {
      const own = readUuid(step.uuid);
      const version = ids.idOf('workflow', Number(step.workflow_id));
      const uuid = own === undefined || used.has(own) ? deriveUuidFromText(`step:${version}:${step.id}`) : own;
      used.add(uuid);
      return [step.id, uuid];
    }),
  );
}

/** Returns the fields of a version that need no parsing. */
export function describeWorkflowVersion(ids: IdTranslator, row: GalaxyRow): { name: string; uuid: string } {
  const uuid = readUuid(row.uuid) ?? deriveUuidFromText(`workflow:${ids.idOf('workflow', row.id)}`);
  return { name: readText(row.name) ?? '', uuid };
}

/** Builds the file of one version. */
export class WorkflowFileBuilder {
  private stepCount = 0;

  /** With `isLenient`, the file is only for downloading: it has damaged columns as text, and may have more steps. */
  constructor(
    private readonly deps: { ids: IdTranslator; rows: WorkflowRows; report: DocumentReporter },
    private readonly options = { isLenient: false },
  ) {}

  private readonly readJson = (column: GalaxyRow[string]): JsonValue => {
    try {
      return readUserJson(column);
    } catch (error) {
      if (!this.options.isLenient) throw error;
      return column ?? null;
    }
  };

  /** @throws SyntaxError or RangeError for damaged rows */
  build(version: GalaxyRow, depth = 0): JsonObject {
    const { ids, rows } = this.deps;
    const steps = rows.steps(version.id);
    this.stepCount += steps.length;
    if (
      this.stepCount > (this.options.isLenient ? DOWNLOADED_STEPS_MAX : WORKFLOW_STEPS_MAX) ||
      depth > SUBWORKFLOW_DEPTH_MAX
    )
      throw new RangeError('the workflow has too many steps or levels of subworkflows');
    const uuids = assignStepUuids(ids, steps);
    const positions = new Map(steps.map((step, index) => [step.id, index]));
    const labels = { steps: new Set<string>(), outputs: new Set<string>() };
    const written = steps.map((step, index): JsonObject => {
      const content = this.buildContent(step, depth);
      const type = readText(step.type) ?? 'tool';
      const label = this.claimLabel(labels.steps, readText(step.label) ?? findFormerLabel(type, content.tool_state));
      const defaults = rows.inputs(step.id).filter((input) => input.default_value_set);
      const { tags, annotation, findings } = rows.notes[step.id] as RowNotes;
      for (const { rule, detail } of findings) this.deps.report(rule as NotesRule, `${detail} of step ${index + 1}`);
      const given = defaults.map((one) => [one.name, { default: this.translate(one.default_value) }]);
      return {
        id: index,
        type,
        name: DEFAULT_STEP_NAMES.get(type) ?? null,
        ...content,
        uuid: uuids.get(step.id) ?? null,
        label,
        annotation: annotation ?? '',
        when: this.readJson(step.when_expression),
        position: this.readJson(step.position),
        input_connections: this.buildConnections(version, step, positions),
        workflow_outputs: this.buildOutputs(step, uuids.get(step.id), labels.outputs),
        ...(given.length > 0 ? { in: Object.fromEntries(given) } : {}),
        ...(tags.length > 0 ? { tags } : {}),
      };
    });
    const optional = Object.entries({
      report: this.readJson(version.reports_config),
      creator: this.readJson(version.creator_metadata),
      license: version.license,
      source_metadata: mapSelectedTexts(this.readJson(version.source_metadata), true, removeUrlSecrets),
      readme: version.readme,
      help: version.help,
      logo_url: version.logo_url,
      doi: this.readJson(version.doi),
    }).filter(([, value]) => value && (typeof value !== 'object' || Object.keys(value).length > 0));
    return {
      a_galaxy_workflow: 'true',
      ...describeWorkflowVersion(ids, version),
      ...(Object.fromEntries(optional) as JsonObject),
      comments: buildComments(rows.comments(version.id), steps, this.readJson),
      steps: Object.fromEntries(written.entries()),
    };
  }

  private buildContent(step: GalaxyRow, depth: number): JsonObject {
    const { rows } = this.deps;
    const actions = rows.actions(step.id).map((action) => ({
      action_type: action.action_type ?? '',
      output_name: action.output_name ?? '',
      action_arguments: this.readJson(action.action_arguments),
    }));
    if (step.type === 'subworkflow') {
      const [inner] = rows.workflows(step.subworkflow_id);
      return { name: inner?.name ?? '', subworkflow: inner ? this.build(inner, depth + 1) : null };
    }
    const state = this.translate(step.tool_inputs);
    if (isInputStepType(step.type as WorkflowStepType) || step.type === 'pause') return { tool_state: state };
    if (step.type === 'pick_value') return { tool_state: state, post_job_actions: actions };
    const [tool] = rows.tools(step.dynamic_tool_id);
    return {
      name: step.tool_id ?? '',
      tool_id: step.tool_id ?? null,
      tool_version: step.tool_version ?? null,
      tool_state: state,
      post_job_actions: actions,
      ...(tool && { tool_uuid: readUuid(tool.uuid) ?? null, tool_representation: this.readJson(tool.value) }),
    };
  }

  private translate(column: GalaxyRow[string]): JsonValue {
    const { ids, report } = this.deps;
    const idOf: IdTranslator['idOf'] = (table, row) => {
      report('workflow-fixed-data', `${table} ${row}`);
      return ids.idOf(table, row);
    };
    return translateDataReferences({ idOf, decodeId: (id) => ids.decodeId(id) }, this.readJson(column));
  }

  private buildConnections(version: GalaxyRow, step: GalaxyRow, positions: ReadonlyMap<unknown, number>): JsonObject {
    const { rows, report } = this.deps;
    const own = positions.get(step.id) ?? 0;
    const innerSteps = rows.steps(step.subworkflow_id);
    const named = new Map<string, JsonObject[]>();
    for (const input of rows.inputs(step.id)) {
      const name = String(input.name);
      for (const connection of rows.connections(input.id)) {
        const id = positions.get(connection.output_step_id);
        if (id === undefined || (version.has_cycles && id >= own)) {
          report('workflow-repaired', `the connection to "${name}" of step ${own + 1}`);
          continue;
        }
        const output = readText(connection.output_name) ?? 'output';
        // Galaxy accepts any name for the only output of an input step.
        const isInput = isInputStepType(rows.steps(version.id)[id]?.type as WorkflowStepType);
        const inner = innerSteps.findIndex((one) => one.id === connection.input_subworkflow_step_id);
        const written = {
          id,
          output_name: isInput && output !== ORDER_ONLY_CONNECTION ? 'output' : output,
          ...(inner < 0 ? {} : { input_subworkflow_step_id: inner }),
        };
        named.set(name, [...(named.get(name) ?? []), written]);
      }
    }
    return Object.fromEntries(named);
  }

  /** Old versions mark an output several times. The first mark with a label counts. */
  private buildOutputs(step: GalaxyRow, stepUuid: string | undefined, labels: Set<string>): JsonObject[] {
    const marks = new Map<string, GalaxyRow>();
    for (const mark of this.deps.rows.outputs(step.id)) {
      const name = readText(mark.output_name);
      if (name !== undefined && !marks.get(name)?.label) marks.set(name, mark);
    }
    return Array.from(marks, ([name, mark]) => ({
      output_name: name,
      label: this.claimLabel(labels, readText(mark.label)),
      uuid: readUuid(mark.uuid) ?? deriveUuidFromText(`output:${stepUuid}:${name}`),
    }));
  }

  private claimLabel(used: Set<string>, label: string | undefined): string | null {
    if (label === undefined) return null;
    let free = label;
    for (let number = 2; used.has(free); number += 1) free = `${label} (${number})`;
    if (free !== label) this.deps.report('workflow-repaired', `the label "${label}"`);
    used.add(free);
    return free;
  }
}

/** Before steps had labels, an input had a name in its state, which did not have to be unique. */
function findFormerLabel(type: string, state: JsonValue | undefined): string | undefined {
  return isInputStepType(type as WorkflowStepType) ? getFormerInputLabel(parseStepToolState(state) ?? {}) : undefined;
}

function buildComments(
  comments: readonly GalaxyRow[],
  steps: readonly GalaxyRow[],
  readJson: typeof readUserJson,
): JsonObject[] {
  const innerSteps = groupRows(steps, 'parent_comment_id');
  const innerComments = groupRows(comments, 'parent_comment_id');
  return comments.map((comment) => {
    const childSteps = innerSteps(comment.id).map((step) => steps.indexOf(step));
    const childComments = innerComments(comment.id).map((inner) => inner.order_index ?? null);
    return {
      id: comment.order_index ?? null,
      type: comment.type ?? null,
      color: comment.color ?? null,
      position: readJson(comment.position),
      size: readJson(comment.size),
      data: readJson(comment.data),
      ...(childSteps.length > 0 ? { child_steps: childSteps } : {}),
      ...(childComments.length > 0 ? { child_comments: childComments } : {}),
    };
  });
}
