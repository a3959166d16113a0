/** Finds the workflows that would not run, with the checks that the node makes when one is invoked. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { createParameterFinder } from '../../toolbox/parameters/finder.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { isInputStepType } from '../../workflows/check.js';
import { flattenWorkflowSteps, type WorkflowDefinition, type WorkflowStep } from '../../workflows/definition.js';
import { generateWorkflowObstacles } from '../../workflows/invocations/obstacles.js';
import { isDataParameter } from '../../workflows/invocations/step-state.js';
import { findStepTool } from '../../workflows/invocations/step-tool.js';
import { UNREADABLE_WORKFLOW_TOOL_ID } from '../../workflows/unsupported.js';
import type { GalaxyImportContext, ImportFinding } from '../context.js';
import { readUuid } from '../records/document-rows.js';
import { listNumbers } from '../records/row-values.js';
import { readWorkflowRows } from '../records/workflow-files.js';
import { buildImportedVersion } from '../records/workflows.js';
import type { PlannedOptions, PlannedTools } from './planned-node.js';

const WORKFLOWS_PER_PAGE = 20;
const CAUSE_CHARS_MAX = 2000;
/** Names that stand for a way to choose a datatype. */
const PSEUDO_DATATYPES = new Set(['', 'auto', 'input', '_sniff_']);

/** Checks the current version of each workflow in a user's list. `loadTools` is called only if there is one. */
export async function* findBlockedWorkflows(
  context: GalaxyImportContext,
  options: Pick<PlannedOptions, 'tools.userTools'>,
  loadTools: () => Promise<PlannedTools>,
): AsyncIterable<ImportFinding & { user: number }> {
  const { database, idOf } = context;
  const slices = new EventLoopYielder('checking the imported workflows');
  let tools: PlannedTools | undefined;
  for await (const page of database.scan('stored_workflow', {}, WORKFLOWS_PER_PAGE)) {
    const listed = page.filter((one) => !one.deleted && !one.hidden && context.accountOf(Number(one.user_id)));
    // No author is given, because notes do not affect a run.
    const rows = await readWorkflowRows(database, listNumbers(listed, 'latest_workflow_id'), 0);
    for (const { id, name, user_id: owner, latest_workflow_id: current } of listed) {
      context.signal.throwIfAborted();
      const [version] = rows.workflows(current);
      if (version === undefined) continue;
      tools ??= await loadTools();
      const causes: string[] = [];
      const place = { id: idOf('workflow', version.id), workflow: idOf('stored_workflow', id) };
      const { definition } = buildImportedVersion(context, rows, version, place, (rule, detail) => {
        if (rule === 'workflow-fixed-data') causes.push('a step names data that must be selected again');
        if (rule === 'workflow-lost') causes.push(`its definition is lost: ${detail}`);
      });
      const steps = flattenWorkflowSteps(definition);
      const ownTools = steps.some(({ tool }) => tool?.uuid) ? await readOwnTools(context, Number(owner)) : [];
      for (const step of steps) {
        if (!step.tool?.uuid || !ownTools.includes(step.tool.uuid)) causes.push(...listMissingParts(tools, step));
        else if (!(await mayUseOwnTools(context, options['tools.userTools'], Number(owner))))
          causes.push('tools.userTools forbids its user-defined tool');
      }
      causes.push(...(await slices.run(generateObstacles(tools, definition))));
      if (causes.length === 0) continue;
      const detail = `"${String(name ?? '').slice(0, 200)}": ${[...new Set(causes)].join('; ').slice(0, CAUSE_CHARS_MAX)}`;
      yield { rule: 'workflow-blocked', table: 'stored_workflow', row: id, user: Number(owner), detail };
    }
  }
}

async function readOwnTools({ database }: GalaxyImportContext, user: number) {
  const links = await database.select('user_dynamic_tool_association', { user_id: user });
  const tools = await database.select('dynamic_tool', { id: listNumbers(links, 'dynamic_tool_id') }, ['uuid']);
  return tools.map(({ uuid }) => readUuid(uuid));
}

/** No imported user is an administrator, so under `admins` only a role counts, held directly or through a group. */
async function mayUseOwnTools({ database }: GalaxyImportContext, who: string, user: number): Promise<boolean> {
  if (who !== 'admins') return who === 'everyone';
  const roles = await database.query(
    `SELECT r.id AS id FROM role r WHERE r.type = 'user_tool_execute' AND r.deleted IS NOT TRUE AND r.id IN (
      SELECT role_id FROM user_role_association WHERE user_id = ?
      UNION SELECT a.role_id FROM group_role_association a JOIN galaxy_group g ON g.id = a.group_id
        JOIN user_group_association m ON m.group_id = g.id WHERE m.user_id = ? AND g.deleted IS NOT TRUE)`,
    [user, user],
  );
  return roles.length > 0;
}

function listMissingParts(
  { toolbox, copied, hasDatatype }: PlannedTools,
  { type, tool, state, actions }: WorkflowStep,
) {
  const isNamed = (one: unknown): one is string => typeof one === 'string' && !PSEUDO_DATATYPES.has(one);
  const accepted = isInputStepType(type) ? [state.format].flat().filter(isNamed) : [];
  const assigned = actions.map((one) => one.type === 'ChangeDatatypeAction' && one.arguments.newtype).filter(isNamed);
  const needed = accepted.some(hasDatatype) ? assigned : [...accepted, ...assigned];
  const missing = needed.filter((one) => !hasDatatype(one)).map((one) => `the datatype ${one} is missing`);
  if (
    tool &&
    tool.id !== UNREADABLE_WORKFLOW_TOOL_ID &&
    !copied.has(tool.id) &&
    !findStepTool(toolbox, undefined, tool)
  )
    missing.push(`the tool ${tool.id || tool.uuid} is missing`);
  return missing;
}

/** Leaves out the errors of parameters that the user fills in the run form, or that can name a custom build. */
function* generateObstacles(
  { toolbox, tables }: PlannedTools,
  definition: WorkflowDefinition,
): Generator<void, string[]> {
  const asked = new Set(
    flattenWorkflowSteps(definition).flatMap(({ tool, state }) =>
      listRuntimePaths(state, `${tool && findStepTool(toolbox, undefined, tool)?.id}`),
    ),
  );
  const expand: Toolbox['expand'] = (tool, state, ...rest) => {
    const expansion = toolbox.expand(tool, state, ...rest);
    const find = createParameterFinder(tool.inputs, state);
    const isAsked = (path: string) =>
      asked.has(`${tool.id}|${path}`) || find(path).some((one) => isDataParameter(one) || one.type === 'genomebuild');
    return {
      ...expansion,
      errors: Object.fromEntries(Object.entries(expansion.errors).filter(([path]) => !isAsked(path))),
    };
  };
  const context = { dataset: () => undefined, collection: () => undefined, choices: () => [], historyId: '', tables };
  try {
    return yield* generateWorkflowObstacles(
      { toolbox: { ...toolbox, expand }, view: undefined, context },
      definition,
      {},
    );
  } catch (error) {
    // An invocation would fail in the same way, and the other workflows must still be checked.
    return [describeError(error)];
  }
}

function listRuntimePaths(value: JsonValue | undefined, path: string): string[] {
  if (Array.isArray(value)) return value.flatMap((one, index) => listRuntimePaths(one, `${path}_${index}`));
  if (!isObject(value)) return [];
  if (value.__class__ === 'RuntimeValue') return [path];
  return Object.entries(value).flatMap(([name, one]) => listRuntimePaths(one, `${path}|${name}`));
}
