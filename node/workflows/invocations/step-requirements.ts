/**
 * The pinned tool and reference data of a workflow step, and the notification sent when the step must wait for them.
 */

import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import {
  describeToolOrDataRequirement,
  getToolOrDataRequirementKey,
  type RequiredDataTableRow,
  type ToolOrDataRequirement,
} from '../../../protocol/account/needs.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { getNotificationPreferences } from '../../accounts/notifications/notifications.js';
import { NOTIFICATION_LIFETIME_MS } from '../../data/notice.js';
import { type DataTableLookup, findDataTable, groupRowsByKey } from '../../toolbox/data-tables/line-files.js';
import { getRowsForSelectValue } from '../../toolbox/data-tables/used-lines.js';
import type { LoadedToolParameter } from '../../toolbox/loaded.js';
import { createParameterFinder } from '../../toolbox/parameters/finder.js';
import type { Tool } from '../../toolbox/tool.js';
import type { ResolvedWorkflowInvocation } from './progress.js';
import { readToolStateValue } from './step-state.js';

export interface PinnedStepRequirements {
  /** The step's pinned tool; undefined if it is not installed on this node. */
  tool: Tool | undefined;
  need: ToolOrDataRequirement;
  references: RequiredDataTableRow[];
  /**
   * Whether another node accepted the invocation, so a data table entry missing on this node may have existed there.
   */
  hasMoved: boolean;
}

export interface PinnedWorkflowRequirements {
  ofStep(invocation: ResolvedWorkflowInvocation, step: number): PinnedStepRequirements;
  /**
   * Returns the data table entries pinned for all steps of the invocation. A data table key refers to the same
   * reference data throughout the workflow, even if a step computes the key.
   */
  referencesOf(invocation: ResolvedWorkflowInvocation): RequiredDataTableRow[];
  /** Whether this node's tools are known to be those that the workflow was invoked with. */
  hasSameTools(invocation: ResolvedWorkflowInvocation): boolean;
  complete(invocation: ResolvedWorkflowInvocation, signal: AbortSignal): Promise<void>;
}

/**
 * Thrown when this node lacks a tool or reference data for planning a step. The scheduler retries once it is available.
 */
export class StepToolOrDataMissingError extends Error {
  constructor(readonly need: ToolOrDataRequirement) {
    super(`the step needs ${describeToolOrDataRequirement(need)}`);
  }
}

/**
 * Throws `StepToolOrDataMissingError` for the first reference whose key is not in its data table. Contents are compared
 * when the jobs run.
 */
export function requireDataTableEntries(tables: DataTableLookup, lines: readonly RequiredDataTableRow[]): void {
  for (const { table: name, key } of lines) {
    const table = findDataTable(tables, name);
    if (!table || !groupRowsByKey(table).has(key))
      throw new StepToolOrDataMissingError({ kind: 'reference', table: name, key });
  }
}

/**
 * Returns everything that a node needs to plan a blocked step. For planning, a data table key is enough, whatever its
 * content.
 */
export function getStepPlanningRequirements(
  need: ToolOrDataRequirement,
  pinned: PinnedStepRequirements | undefined,
): ToolOrDataRequirement[] {
  if (pinned === undefined) return [need];
  return [
    need,
    pinned.need,
    ...pinned.references.map(({ table, key }): ToolOrDataRequirement => ({ kind: 'reference', table, key })),
  ];
}

/** Returns the data table entries that `state` selects for the parameters that failed validation. */
export function getDataTableRowsOfInvalidInputs(
  tool: Tool,
  state: JsonObject,
  errors: Record<string, string>,
  tables: DataTableLookup,
): RequiredDataTableRow[] {
  return Object.keys(errors).flatMap((path) =>
    createParameterFinder(
      tool.inputs,
      state,
    )(path).flatMap((parameter) =>
      getRowsForSelectValue(parameter as LoadedToolParameter, readToolStateValue(state, path) ?? null, tables),
    ),
  );
}

/**
 * Builds one notification per missing requirement, because Galaxy's invocation page cannot show why a step is waiting.
 */
export function buildMissingRequirementNotification(
  { view, record, definition }: ResolvedWorkflowInvocation,
  need: ToolOrDataRequirement,
  now: number,
): DraftLogEntry[] {
  // The runs of a batch share one notification.
  const id = deriveEntityId(record.workflow, 'wait-notice', record.history, getToolOrDataRequirementKey(need));
  if (view.get('notification', id) || getNotificationPreferences(view).message?.enabled === false) return [];
  const subject = `The workflow "${view.get('workflow', record.workflow)?.name ?? definition.name}" is waiting`;
  const message = `A step needs ${describeToolOrDataRequirement(need)}. Your current node does not have the version with which the workflow was started. The workflow continues automatically when that version is installed, or when your account moves to a node that has it.`;
  return [
    createDraftEntry('notification.received', {
      id,
      source: 'galaxy_workflow_execution',
      variant: 'warning',
      category: 'message',
      content: { category: 'message', subject, message },
      createdAt: now,
      publishedAt: now,
      expiresAt: now + NOTIFICATION_LIFETIME_MS,
    }),
  ];
}
