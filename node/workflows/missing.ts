/** Finds the tools of a workflow that are not installed on this node, or are substituted by another version. No I/O. */
import type { Toolbox } from '../toolbox/tool.js';
import { parseShedToolId, stripToolIdVersion } from '../toolbox/tool-address.js';
import type { WorkflowDefinition, WorkflowStep } from './definition.js';
import { resolveStepTool, type WorkflowEditorStepModelDeps } from './step-model.js';
import { UNREADABLE_WORKFLOW_TOOL_ID } from './unsupported.js';

type Deps = Pick<WorkflowEditorStepModelDeps, 'toolbox' | 'ownTool'>;

/** Returns a warning for each tool version that is substituted for the requested one, including in subworkflows. */
export function getVersionSubstitutions({ steps }: WorkflowDefinition, deps: Deps): string[] {
  const changes = steps.flatMap((step) => {
    if (step.subworkflow) return getVersionSubstitutions(step.subworkflow, deps);
    return resolveStepTool(step, deps).change ?? [];
  });
  return [...new Set(changes)];
}

/** The id of a step's tool if the node lacks it, or if it is from a Tool Shed and the node lacks that version. */
export function getStepToolIdIfNotInstalled(
  { tool: named }: Pick<WorkflowStep, 'tool'>,
  toolbox: Pick<Toolbox, 'tool'>,
): string | undefined {
  if (named === undefined || named.uuid !== undefined || named.id === UNREADABLE_WORKFLOW_TOOL_ID) return undefined;
  const { tool, change } = resolveStepTool({ tool: named }, { toolbox, ownTool: () => undefined });
  const isOfShed = named.id.includes('/repos/');
  if (tool !== undefined && (!isOfShed || change === undefined || tool.bundled)) return undefined;
  return isOfShed && named.version ? `${stripToolIdVersion(named.id)}/${named.version}` : named.id;
}

/** A Tool Shed repository that must be installed, in the form in which Galaxy reports it to administrators. */
export interface MissingShedRepository {
  shed: string;
  repository: string;
  owner: string;
  tools: string[];
  /** Names of the workflows that need these tools. */
  workflows: string[];
}

/** Groups missing tools by Tool Shed repository. Tools without a Tool Shed id are omitted. */
export function findMissingShedRepositories(
  given: readonly { name: string; missing: readonly string[] }[],
): MissingShedRepository[] {
  const found = new Map<
    string,
    { shed: string; repository: string; owner: string; tools: Set<string>; workflows: Set<string> }
  >();
  for (const { name, missing } of given) {
    for (const tool of missing) {
      if (parseShedToolId(tool) === undefined) continue;
      const [shed = '', , owner = '', repository = ''] = tool.split('/');
      const key = `${shed}/${owner}/${repository}`;
      const one = found.get(key) ?? {
        shed: `https://${shed}`,
        repository,
        owner,
        tools: new Set<string>(),
        workflows: new Set<string>(),
      };
      found.set(key, one);
      one.tools.add(tool);
      one.workflows.add(name);
    }
  }
  return Array.from(found.values(), (one) => ({ ...one, tools: [...one.tools], workflows: [...one.workflows] }));
}
