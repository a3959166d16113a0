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

export interface EmbeddedUserTools {
  /** Whether the step's tool is one of those to be copied. */
  has(step: WorkflowStep): boolean;
  /**
   * Gives the caller a private copy of each, and returns the workflow that names the copies. A copy from an earlier import
   * is used again, so that repeated imports do not fill the account.
   */
  copy(): Promise<WorkflowDefinition>;
}

/**
 * Checks the embedded user-defined tools that the caller lacks, and creates nothing.
 * @param before The stored version, whose steps are accepted as they are
 * @throws `toolbox/user-tools-off`, and the errors of a faulty definition
 */
export async function findEmbeddedUserTools(
  { toolbox, userTools }: Deps,
  caller: Caller,
  definition: WorkflowDefinition,
  before?: WorkflowDefinition,
): Promise<EmbeddedUserTools> {
  const active = userTools.list(caller.view, true);
  const own = new Set([...active, ...userTools.list(caller.view, false)].map(({ uuid }) => uuid));
  const isPresent = (uuid = '') => own.has(uuid) || toolbox.tool(uuid) !== undefined;
  const keyOf = ({ tool, rest }: WorkflowStep) => JSON.stringify([tool, rest.tool_representation]);
  // A user who may not add tools must still be able to save a workflow that already lacks one.
  const kept = new Set(before && !userTools.mayUse(caller) ? flattenWorkflowSteps(before).map(keyOf) : []);
  const findAbsent = (step: WorkflowStep): JsonObject | undefined => {
    const written = step.rest.tool_representation;
    if (!step.tool || !isObject(written) || written.class !== 'GalaxyUserTool') return undefined;
    return isPresent(step.tool.uuid) || kept.has(keyOf(step)) ? undefined : written;
  };
  const wanted = new Map<string, JsonObject>();
  for (const written of flattenWorkflowSteps(definition).map(findAbsent))
    if (written) wanted.set(JSON.stringify(written), written);
  for (const representation of wanted.values()) await userTools.read(caller, representation);
  const copy = async () => {
    if (wanted.size === 0) return definition;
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
  };
  return { has: (step) => findAbsent(step) !== undefined, copy };
}

export async function copyEmbeddedUserTools(
  deps: Deps,
  caller: Caller,
  definition: WorkflowDefinition,
): Promise<WorkflowDefinition> {
  return (await findEmbeddedUserTools(deps, caller, definition)).copy();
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
