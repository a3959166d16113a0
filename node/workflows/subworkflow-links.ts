/** Subworkflows that a file names by an address instead of embedding them. The workflow stores a copy of each. No I/O. */
import type { JsonObject } from '../../protocol/account/entry.js';
import { isObject } from '../toolbox/parameters/data-reference.js';
import { mapWorkflowSteps, type WorkflowDefinition, type WorkflowStep } from './definition.js';

/** The fields with which a step gives an address. Galaxy rejects them beside an embedded workflow. */
const LINK_FIELDS = new Set(['content_source', 'trs_server', 'trs_tool_id', 'trs_version_id']);

export function isSubworkflowUrl(id: string): boolean {
  return /^(?:https?|base64):\/\//i.test(id);
}

/** Returns the address of a step that names a version in a registry, in the form of a workflow's stored `source`. */
export function getRegistryAddress({
  trs_server,
  trs_tool_id,
  trs_version_id,
}: Record<string, unknown>): string | undefined {
  return trs_tool_id && trs_version_id ? `trs:${trs_server ?? ''}:${trs_tool_id}:${trs_version_id}` : undefined;
}

/**
 * Completes the steps whose subworkflow is in `fetched`. A subworkflow that the file embedded loses its origin, because
 * it may have been changed since. Those in `stored` are left as they are.
 */
export function settleSubworkflowLinks(
  definition: WorkflowDefinition,
  known: Record<'fetched' | 'stored', ReadonlySet<WorkflowDefinition>>,
): WorkflowDefinition {
  const steps = definition.steps.map((step) => {
    const { subworkflow } = step;
    if (subworkflow === undefined || known.stored.has(subworkflow)) return step;
    const rest = Object.fromEntries(Object.entries(step.rest).filter(([name]) => !LINK_FIELDS.has(name)));
    if (known.fetched.has(subworkflow)) return { ...step, rest, connections: connectByLabel(step) };
    const { source_metadata: _, ...others } = subworkflow.rest;
    return { ...step, rest, subworkflow: settleSubworkflowLinks({ ...subworkflow, rest: others }, known) };
  });
  return { ...definition, steps };
}

/** Replaces each subworkflow that came from a URL by that URL, for `preserve_external_subworkflow_links`. */
export function restoreSubworkflowLinks(definition: WorkflowDefinition): WorkflowDefinition {
  return mapWorkflowSteps(definition, (step) => {
    const { subworkflow, ...others } = step;
    const origin = subworkflow?.rest.source_metadata;
    if (subworkflow === undefined || !isObject(origin) || typeof origin.url !== 'string') return step;
    const link: JsonObject = { content_source: origin.trs_url ? 'trs_url' : 'url', content_id: origin.url };
    const connections = step.connections.map(({ input, from, inner = -1 }) => ({
      input: subworkflow.steps[inner]?.label ?? input,
      from,
    }));
    return { ...others, connections, rest: { ...step.rest, ...link } };
  });
}

/** The steps at an address may have been renumbered since the connections were written, so a label goes first. */
function connectByLabel({ connections, subworkflow }: WorkflowStep): WorkflowStep['connections'] {
  const indices = new Map(subworkflow?.steps.map(({ label }, index) => [label, index]));
  return connections.map((one) =>
    one.inner === undefined ? one : { ...one, inner: indices.get(one.input) ?? one.inner },
  );
}
