/**
 * The pinned tool and reference data of a workflow step, and the notification sent when the step must wait for them.
 */
import { draftOf } from '../../../protocol/account/entries.js';
import type { Draft, JsonObject } from '../../../protocol/account/entry.js';
import { describeNeed, type Need, needKey, type Reference } from '../../../protocol/account/needs.js';
import { derivedId } from '../../../protocol/wire/ids.js';
import { LIFE_MS, preferencesOf } from '../../accounts/notifications/notifications.js';
import { linesByKey, type TableSource, tableNamed } from '../../toolbox/data-tables/line-files.js';
import { linesOfChoice } from '../../toolbox/data-tables/used-lines.js';
import type { LoadedParameter } from '../../toolbox/loaded.js';
import type { Tool } from '../../toolbox/tool.js';
import { parameterFinder } from '../step-parameters.js';
import type { Invocation } from './progress.js';
import { valueAt } from './step-state.js';

export interface PinnedStep {
  /** The step's pinned tool; undefined if it is not installed on this node. */
  tool: Tool | undefined;
  need: Need;
  references: Reference[];
  /**
   * Whether another node accepted the invocation, so a data table entry missing on this node may have existed there.
   */
  hasMoved: boolean;
}

export interface PinnedNeeds {
  ofStep(invocation: Invocation, step: number): PinnedStep;
  /**
   * Returns the pinned data table entries of all steps. A key has the same content throughout the workflow, even if a
   * step computes the key.
   */
  referencesOf(invocation: Invocation): Reference[];
  /** Whether this node's tools are known to be those that the workflow was invoked with. */
  hasSameTools(invocation: Invocation): boolean;
  complete(invocation: Invocation, signal: AbortSignal): Promise<void>;
}

/**
 * Thrown when this node lacks a tool or reference data for planning a step. The scheduler retries once it is available.
 */
export class StepLacks extends Error {
  constructor(readonly need: Need) {
    super(`the step needs ${describeNeed(need)}`);
  }
}

/**
 * Throws `StepLacks` for the first reference whose key is not in its data table. Contents are compared when the jobs
 * run.
 */
export function requireLines(tables: TableSource, lines: readonly Reference[]): void {
  for (const { table: name, key } of lines) {
    const table = tableNamed(tables, name);
    if (!table || !linesByKey(table).has(key)) throw new StepLacks({ kind: 'reference', table: name, key });
  }
}

/**
 * Returns everything that a node needs to plan a blocked step. For planning, a data table key is enough, whatever its
 * content.
 */
export function needsToPlan(need: Need, pinned: PinnedStep | undefined): Need[] {
  if (pinned === undefined) return [need];
  return [need, pinned.need, ...pinned.references.map(({ table, key }): Need => ({ kind: 'reference', table, key }))];
}

/** Returns the data table entries that `state` selects for the parameters that failed validation. */
export function refusedLines(
  tool: Tool,
  state: JsonObject,
  errors: Record<string, string>,
  tables: TableSource,
): Reference[] {
  return Object.keys(errors).flatMap((path) =>
    parameterFinder(
      tool.inputs,
      state,
    )(path).flatMap((parameter) => linesOfChoice(parameter as LoadedParameter, valueAt(state, path) ?? null, tables)),
  );
}

/**
 * Builds one notification per missing requirement, because Galaxy's invocation page cannot show why a step is waiting.
 */
export function waitNotice({ view, record, definition }: Invocation, need: Need, now: number): Draft[] {
  // The runs of a batch share one notification.
  const id = derivedId(record.workflow, 'wait-notice', record.history, needKey(need));
  if (view.get('notification', id) || preferencesOf(view).message?.enabled === false) return [];
  const subject = `The workflow "${view.get('workflow', record.workflow)?.name ?? definition.name}" is waiting`;
  const message = `A step needs ${describeNeed(need)}. Your current node does not have the version with which the workflow was started. The workflow continues automatically when that version is installed, or when your account moves to a node that has it.`;
  return [
    draftOf('notification.received', {
      id,
      source: 'galaxy_workflow_execution',
      variant: 'warning',
      category: 'message',
      content: { category: 'message', subject, message },
      createdAt: now,
      publishedAt: now,
      expiresAt: now + LIFE_MS,
    }),
  ];
}
