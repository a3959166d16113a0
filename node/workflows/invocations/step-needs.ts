/** The needs of a step of an accepted workflow, and the notice that it has to wait. */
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
  /** Undefined if this node lacks the tool that `need` names. */
  tool: Tool | undefined;
  need: Need;
  references: Reference[];
  /** Another node accepted the workflow, so a line that is missing here may have existed there. */
  hasMoved: boolean;
}

export interface PinnedNeeds {
  ofStep(invocation: Invocation, step: number): PinnedStep;
  /** The lines of all steps. A key means the same content in the whole workflow, also where a step computes it. */
  referencesOf(invocation: Invocation): Reference[];
  /** Whether this node's tools are known to be those that the workflow was invoked with. */
  hasSameTools(invocation: Invocation): boolean;
  complete(invocation: Invocation, signal: AbortSignal): Promise<void>;
}

/** The step's jobs cannot be planned at this node. The scheduler tries again when the need is met. */
export class StepLacks extends Error {
  constructor(readonly need: Need) {
    super(`the step needs ${describeNeed(need)}`);
  }
}

/** Throws `StepLacks` for the first line whose key is not in its table. Contents are compared when the jobs run. */
export function requireLines(tables: TableSource, lines: readonly Reference[]): void {
  for (const { table: name, key } of lines) {
    const table = tableNamed(tables, name);
    if (!table || !linesByKey(table).has(key)) throw new StepLacks({ kind: 'reference', table: name, key });
  }
}

/** All that a node must have to plan a step that lacks `need` here. Planning takes any content under a line's key. */
export function needsToPlan(need: Need, pinned: PinnedStep | undefined): Need[] {
  if (pinned === undefined) return [need];
  return [need, pinned.need, ...pinned.references.map(({ table, key }): Need => ({ kind: 'reference', table, key }))];
}

/** The lines that `state` names for the parameters that have errors. */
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

/** Galaxy's page of an invocation has no place for a reason to wait, so the owner gets one notification for each need. */
export function waitNotice({ view, record, definition }: Invocation, need: Need, now: number): Draft[] {
  // The runs of a batch share one notification.
  const id = derivedId(record.workflow, 'wait-notice', record.history, needKey(need));
  if (view.get('notification', id) || preferencesOf(view).message?.enabled === false) return [];
  const subject = `The workflow "${view.get('workflow', record.workflow)?.name ?? definition.name}" waits`;
  const message = `A step needs ${describeNeed(need)}, which the node that serves you does not have in the form that the workflow was invoked with. The workflow continues by itself when that is installed, or when your account moves to a node that has it.`;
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
