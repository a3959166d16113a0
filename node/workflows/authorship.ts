/**
 * Decides which of the fixed ids and file source URIs in a workflow (its "selectors") the user wrote. Only those may
 * act with the user's rights. See docs/design/decisions/101-inherited-restrictions.md.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AccountView, WorkflowVersionRecord } from '../../protocol/account/records.js';
import { EventLoopYielder } from '../../protocol/runtime/event-loop-yielder.js';
import { blankPlantedIds, hasItem, listMentionedIds } from '../data/sharing/planted-ids.js';
import { flattenWorkflowSteps, mapWorkflowSteps, toWorkflowUuidKey, type WorkflowDefinition } from './definition.js';
import { hasAllDefinitionParts, loadWorkflowDefinition } from './versions.js';

/** A top-level field, so that the mark survives a download and a new upload. */
const FOREIGN_MARK = 'has_foreign_ids';
const FILE_SOURCE_URI = /gx(?:files|userfiles|ftp|import|userimport):\/\/[^"]*/gi;

/** A workflow's definition with the ids under which it is stored, if it is stored yet. */
export interface AuthoredWorkflow {
  workflow: string;
  version: string;
  definition: WorkflowDefinition;
}

export function listSelectors(value: unknown): string[] {
  const text = JSON.stringify(value);
  return [...listMentionedIds(text), ...(text.match(FILE_SOURCE_URI) ?? [])];
}

const selectorCache = new WeakMap<WorkflowDefinition, ReadonlySet<string>>();

export function getWorkflowSelectors(definition: WorkflowDefinition): ReadonlySet<string> {
  let selectors = selectorCache.get(definition);
  if (selectors === undefined) {
    selectors = new Set(listSelectors([listBehaviour(definition), definition.name, definition.rest.report]));
    selectorCache.set(definition, selectors);
  }
  return selectors;
}

/** Marks a workflow that passes from one author to another. One without selectors needs no mark. */
export function markAsForeign(definition: WorkflowDefinition): WorkflowDefinition {
  if (getWorkflowSelectors(definition).size === 0) return definition;
  return { ...definition, rest: { ...definition.rest, [FOREIGN_MARK]: true } };
}

/**
 * Returns the selectors that the owner of `view` wrote into a workflow. A selector stays foreign through edits, copies
 * and use as a subworkflow, because these preserve the workflow's id or the UUIDs of its steps.
 */
export async function findOwnSelectors(
  view: AccountView,
  { workflow, version, definition }: AuthoredWorkflow,
): Promise<ReadonlySet<string>> {
  const own = new Set(getWorkflowSelectors(definition));
  if (own.size === 0) return own;
  if (view.get('workflowVersion', version) && !view.get('workflow', workflow)) return new Set();
  const uuids = new Set(flattenWorkflowSteps(definition).map(({ uuid }) => uuid));
  const earlier: WorkflowVersionRecord[] = [];
  const seen = new Set<string>();
  const slices = new EventLoopYielder('finding the author of a workflow');
  for (const record of [...view.list('workflowVersion')].filter(hasAllDefinitionParts)) {
    if (slices.isDue()) await slices.pause();
    // A workflow enters the account with its first version, or with any version if it is run from another account.
    if (!seen.has(record.workflow) || !view.get('workflow', record.workflow)) {
      const entered = loadWorkflowDefinition(view, record.id);
      const shared = [...getWorkflowSelectors(entered)].filter((selector) => own.has(selector));
      const isRelated = () =>
        record.workflow === workflow || flattenWorkflowSteps(entered).some(({ uuid }) => uuids.has(uuid));
      if (shared.length > 0 && isRelated() && (await isForeignVersion(view, record, earlier, slices))) {
        for (const selector of shared) own.delete(selector);
      }
    }
    if (record.id === version) break;
    seen.add(record.workflow);
    earlier.push(record);
  }
  return own;
}

async function isForeignVersion(
  view: AccountView,
  record: WorkflowVersionRecord,
  earlier: readonly WorkflowVersionRecord[],
  slices: EventLoopYielder,
): Promise<boolean> {
  const stored = view.get('workflow', record.workflow);
  if (stored === undefined) return true;
  const definition = loadWorkflowDefinition(view, record.id);
  // A copy or a new upload of a version that the account already had is only as foreign as that version.
  const behaviour = listBehaviour(definition);
  for (const { id, uuids } of earlier) {
    if (slices.isDue()) await slices.pause();
    if (
      toWorkflowUuidKey(uuids?.[0] ?? '') === toWorkflowUuidKey(record.uuids?.[0] ?? '') &&
      isDeepStrictEqual(listBehaviour(loadWorkflowDefinition(view, id)), behaviour)
    )
      return false;
  }
  if (definition.rest[FOREIGN_MARK] || stored.source !== undefined) return true;
  // Up to 0.3.0, a copy had only this prefix, and a workflow from an archive only a run that is older than itself.
  let isImported = definition.name.startsWith('imported: ');
  await slices.each(view.list('invocation'), ({ version, createdAt, needs }) => {
    isImported ||= version === record.id && needs === undefined && createdAt <= record.createdAt;
  });
  return isImported;
}

/** Returns the parts of a workflow that decide what it reads and reports. */
function listBehaviour(definition: WorkflowDefinition): unknown[] {
  const steps = flattenWorkflowSteps(definition).map((step) => {
    const { uuid, tool, state, connections, when, rest, subworkflow } = step;
    return [uuid, tool?.id, state, connections, when, rest.in, subworkflow?.report];
  });
  return [definition.report, steps];
}

/**
 * Blanks the ids of the user's items that another author wrote into the steps. Returns the same object if there are
 * none. `isShared` is set if the workflow belongs to another account.
 */
export async function blankForeignStepIds(
  view: AccountView,
  workflow: AuthoredWorkflow,
  isShared: boolean,
): Promise<WorkflowDefinition> {
  const { definition } = workflow;
  const named = [...getWorkflowSelectors(definition)].filter((id) => hasItem(view, id));
  const own = isShared || named.length === 0 ? undefined : await findOwnSelectors(view, workflow);
  const planted = new Set(named.filter((id) => !own?.has(id)));
  if (planted.size === 0) return definition;
  return mapWorkflowSteps(definition, (step) => ({
    ...step,
    state: blankPlantedIds(step.state, (id) => planted.has(id)),
  }));
}
