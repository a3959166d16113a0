/** Connects the steps of a workflow to the caller's user-defined tools, and creates those that a file embeds. */
import { isDeepStrictEqual } from 'node:util';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { Tool } from '../../toolbox/tool.js';
import { loadAccountUserTool, type UserToolCaller } from '../../toolbox/user-tool/user-tools.js';
import {
  flattenWorkflowSteps,
  mapWorkflowSteps,
  type WorkflowDefinition,
  type WorkflowStep,
  type WorkflowStepToolRef,
} from '../../workflows/definition.js';
import type { ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';

type Deps = Pick<ApiDeps, 'toolbox' | 'userTools'>;
type Caller = UserToolCaller & { account: string; view: AccountView };

/**
 * Gives the caller a private copy of each embedded user-defined tool that the caller lacks. A copy from an earlier import
 * is used again, so that repeated imports do not fill the account.
 * @throws `toolbox/user-tools-off`, and the errors of a faulty definition, before any tool is created
 */
export async function copyEmbeddedUserTools(
  deps: Deps,
  caller: Caller,
  definition: WorkflowDefinition,
): Promise<WorkflowDefinition> {
  const { toolbox, userTools } = deps;
  const active = userTools.list(caller.view, true);
  const isPresent = (uuid = '') => active.some((one) => one.uuid === uuid) || toolbox.tool(uuid) !== undefined;
  const findAbsent = ({ tool, rest: { tool_representation: written } }: WorkflowStep): JsonObject | undefined =>
    tool && !isPresent(tool.uuid) && isObject(written) && written.class === 'GalaxyUserTool' ? written : undefined;
  const wanted = new Map<string, JsonObject>();
  for (const written of flattenWorkflowSteps(definition).map(findAbsent))
    if (written) wanted.set(JSON.stringify(written), written);
  if (wanted.size === 0) return definition;
  for (const representation of wanted.values()) await userTools.read(caller, representation);
  const copies = new Map<string, WorkflowStepToolRef>();
  for (const [text, representation] of wanted) {
    const { uuid } =
      active.find(({ record }) => record.hidden && isDeepStrictEqual(record.representation, representation)) ??
      (await userTools.create(caller.account, caller, { representation, active: true, hidden: true }));
    const tool = toolbox.ofUser?.(uuid, representation);
    if (tool) copies.set(text, toStepTool(tool));
  }
  return mapWorkflowSteps(definition, (step) => {
    const tool = copies.get(JSON.stringify(findAbsent(step)));
    return tool ? { ...step, tool } : step;
  });
}

/**
 * Gives each step that runs one of the account's own tools the id and version of that tool.
 * @param before The stored version, whose steps are accepted as they are
 * @throws `api/bad-parameter` if a step names one tool by its id and another by its UUID
 */
export function nameOwnTools(
  { toolbox }: Pick<Deps, 'toolbox'>,
  view: AccountView,
  definition: WorkflowDefinition,
  before?: WorkflowDefinition,
): WorkflowDefinition {
  const stored = new Set((before ? flattenWorkflowSteps(before) : []).map(({ tool }) => JSON.stringify(tool)));
  return mapWorkflowSteps(definition, (step) => {
    const own = step.tool && loadAccountUserTool(toolbox, view, step.tool.uuid ?? step.tool.id);
    if (own === undefined) return step;
    const isVouched = step.rest.tool_representation !== undefined || stored.has(JSON.stringify(step.tool));
    if (!isVouched) assertNamesTool(step.tool?.id, own);
    return { ...step, tool: toStepTool(own) };
  });
}

/** @throws `api/bad-parameter` unless an id that accompanies a user-defined tool's UUID names the same tool */
export function assertNamesTool(id: string | undefined, { id: uuid, declaredId = uuid }: Tool): void {
  if (!id || id === uuid || id === declaredId) return;
  throw apiErrors('bad-parameter', {
    parameter: `The tool_id "${id.slice(0, 200)}"`,
    reason: `contradicts the tool_uuid ${uuid}, which is the tool "${declaredId}". Correct one of them, or leave it out`,
  });
}

function toStepTool({ id: uuid, declaredId = uuid, version }: Tool): WorkflowStepToolRef {
  return { id: declaredId, version, uuid };
}
