/**
 * Handles a hosted user's request for a tool that only the user's own node has. `failBackIfToolsMissing` runs before
 * the request changes anything, and throws `homes/moved` if the account has returned to that node. The gateway then
 * repeats the request there.
 */
import type { FastifyRequest } from 'fastify';
import type { ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import { adviseOnMissingTools } from '../../toolbox/shed/missing-tools.js';
import { parseShedToolId } from '../../toolbox/tool-address.js';
import type { WorkflowDefinition } from '../../workflows/definition.js';
import type { ApiDeps } from './context.js';

const NAMED_MAX = 5;

interface NamedTool {
  id: string;
  version?: string | null | undefined;
}

export async function failBackIfToolsMissing(
  deps: Pick<ApiDeps, 'toolbox' | 'seekTools'>,
  { caller }: Pick<FastifyRequest, 'caller'>,
  tools: readonly NamedTool[],
): Promise<void> {
  if (caller.account === undefined) return;
  const lacking = tools.flatMap(({ id, version: named }): ToolOrDataRequirement[] => {
    const version = named && named !== 'latest' ? named : undefined;
    const tool = deps.toolbox.tool(id, version);
    if (tool !== undefined && deps.toolbox.lacks?.(tool) === undefined) return [];
    // Also search by short id, because a node that loads the same wrapper from a folder advertises it that way.
    const address = parseShedToolId(id);
    return [{ id, version: version ?? '' }, ...(address ? [address] : [])].map((one) => ({ kind: 'tool', ...one }));
  });
  if (lacking.length > 0) await deps.seekTools?.(caller.account, lacking);
}

export type MissingToolAdviceDeps = Pick<ApiDeps, 'toolbox' | 'options' | 'identity'>;

export function buildMissingToolAdvice({ toolbox, options, identity }: MissingToolAdviceDeps, ids: string[]): string {
  return adviseOnMissingTools(ids, { toolbox, sheds: options['tools.sheds'], nodeName: identity.name });
}

/** A sentence, without its full stop, that tells a user which other nodes have a tool. */
export async function describeNodesThatHaveTool(
  deps: Pick<ApiDeps, 'namesOfNodesWith'>,
  need: ToolOrDataRequirement,
  signal: AbortSignal,
): Promise<string> {
  const names = (await deps.namesOfNodesWith?.([need], signal)) ?? [];
  if (names.length === 0) return 'No other online node is known to have this tool';
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '';
  return `It is installed at ${names.slice(0, NAMED_MAX).join(', ')}${more}`;
}

export function listWorkflowToolRefs({ steps }: WorkflowDefinition): NamedTool[] {
  return steps.flatMap(({ tool, subworkflow }) => {
    if (subworkflow) return listWorkflowToolRefs(subworkflow);
    return tool === undefined || tool.uuid !== undefined ? [] : [tool];
  });
}
