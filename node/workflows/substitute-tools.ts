/**
 * Up to 0.2.0, a bundled tool was substituted for a Tool Shed tool with the same short id. Steps stored at that time
 * keep the substitute if it accepts all their values and connections; no other step gets one (decision 064). No I/O.
 */

import { createParameterFinder } from '../toolbox/parameters/finder.js';
import type { Tool, Toolbox } from '../toolbox/tool.js';
import { parseShedToolId, shortToolId } from '../toolbox/tool-address.js';
import { flattenWorkflowSteps, type WorkflowDefinition, type WorkflowStepToolRef } from './definition.js';
import { findUnmatchedConnections, findValuesWithoutToolParameter } from './step-parameters.js';

/**
 * Matches the bundled wrappers of external programs. They share ids with Tool Shed tools, but have different
 * parameters.
 */
const OWN_WRAPPER = /^(?:(?:bcftools|bedtools|bwa|datamash|samtools|seqtk)_\w+|bowtie2|fastp|fastqc|minimap2)$/;
/** Ids of the text tools bundled with 0.2.0 that also exist in Tool Sheds. */
const TEXT_TOOLS = new Set([
  'addValue',
  'cat1',
  'ChangeCase',
  'Convert characters1',
  'Count1',
  'Cut1',
  'Filter1',
  'Grep1',
  'Grouping1',
  'join1',
  'comp1',
  'mergeCols1',
  'Paste1',
  'random_lines1',
  'Remove beginning1',
  'Show beginning1',
  'Show tail1',
  'sort1',
  'Summary_Statistics1',
  'trimmer',
  'wc_gnu',
]);

export function isBundledWrapperOfExternalTool({ id, bundled }: Tool): boolean {
  return bundled === true && OWN_WRAPPER.test(id);
}

/**
 * Marks the steps that may use a bundled substitute tool, by their positions in `flattenWorkflowSteps`. A version
 * stored by 0.2.0 has no positions, so all its steps qualify.
 */
export function markStepsAllowingSubstituteTools(
  definition: WorkflowDefinition,
  positions: readonly number[] | undefined,
): void {
  const listed = positions && new Set(positions);
  for (const [position, { tool, state, connections, when }] of flattenWorkflowSteps(definition).entries()) {
    if (tool === undefined || !tool.id.includes('/repos/') || listed?.has(position) === false) continue;
    const short = bundledId(tool);
    if (OWN_WRAPPER.test(short) || TEXT_TOOLS.has(short)) tool.standInFor = { state, connections, when };
  }
}

/**
 * Returns the positions of the steps that may use a substitute tool. They are stored with a new version, so that
 * copying or editing the workflow preserves the substitutions.
 */
export function listStepsAllowingSubstituteTools(definition: WorkflowDefinition, previous = definition): number[] {
  const marked = new Map(
    flattenWorkflowSteps(previous).flatMap(({ uuid, tool }) => (tool?.standInFor ? [[uuid, tool.id]] : [])),
  );
  return flattenWorkflowSteps(definition).flatMap(({ uuid, tool }, position) =>
    tool && (tool.standInFor || marked.get(uuid) === tool.id) ? [position] : [],
  );
}

/**
 * Returns the bundled tool to substitute in a marked step. An installed tool takes precedence, unless it would drop a
 * value.
 */
export function findSubstituteTool(
  named: WorkflowStepToolRef,
  installed: Tool | undefined,
  toolbox: Pick<Toolbox, 'tool'>,
): Tool | undefined {
  const step = named.standInFor;
  if (step === undefined) return undefined;
  const fits = (tool: Tool) => {
    const finder = createParameterFinder(tool.inputs, step.state);
    return (
      findValuesWithoutToolParameter(step.state, finder).length === 0 &&
      findUnmatchedConnections(step, finder).length === 0
    );
  };
  if (installed && fits(installed)) return undefined;
  const candidates = [toolbox.tool(bundledId(named), named.version), toolbox.tool(bundledId(named))];
  return candidates.find((tool) => tool?.bundled && fits(tool));
}

function bundledId({ id }: WorkflowStepToolRef): string {
  return parseShedToolId(id) ? shortToolId(id) : id.slice(id.lastIndexOf('/') + 1);
}
