/** Builds and formats the output of `galaxy-node tool list`, grouped by section. */
import { asLoadedTool } from '../../toolbox/loaded.js';
import type { ToolLoadProblem } from '../../toolbox/problem.js';
import { describeUnacceptedPrograms, type UnpinnedProgram } from '../../toolbox/requirements/pinned-versions.js';
import type { ToolDependencyResolution } from '../../toolbox/requirements/requirements.js';
import { listMissingRequirements } from './tool-show.js';
import type { ReadOnlyCliToolbox } from './toolbox-offline.js';

export interface ToolListRow {
  id: string;
  version: string;
  name: string;
  description: string;
  section: string;
  origin: string;
  hidden: boolean;
  file: string;
  /** Names of the tool's requirements that this node cannot provide. */
  missing: string[];
  /** The programs among `missing` that the node has in another or an unknown version. */
  unaccepted?: UnpinnedProgram[];
  /** Sources of the tool's programs other than PATH, such as `apptainer`, `conda` or `tools.environment`. */
  programsFrom?: string[];
}

export interface ToolListCommandResult {
  tools: ToolListRow[];
  problems: ToolLoadProblem[];
}

export function listTools({ toolbox, resolver, origin }: ReadOnlyCliToolbox): ToolListCommandResult {
  const order = new Map(toolbox.sections().map(({ name }, index) => [name, index]));
  const place = (section: string) => order.get(section) ?? order.size;
  const tools = toolbox.tools().map((tool) => ({
    id: tool.id,
    version: tool.version,
    name: tool.name,
    description: tool.description,
    section: tool.section.name,
    origin: origin(tool.file),
    hidden: tool.hidden,
    file: tool.file,
    ...programsOf(resolver.resolve(asLoadedTool(tool))),
  }));
  tools.sort((a, b) => place(a.section) - place(b.section) || (a.id < b.id ? -1 : 1));
  return { tools, problems: toolbox.problems() };
}

function programsOf(
  resolution: ToolDependencyResolution,
): Pick<ToolListRow, 'missing' | 'programsFrom' | 'unaccepted'> {
  const { container, packages, unaccepted } = resolution;
  const programsFrom = [
    ...(container === undefined ? [] : [container.engine]),
    ...(packages.some(({ by }) => by === 'conda') ? ['conda'] : []),
    ...(packages.some(({ by }) => by === 'environment') ? ['tools.environment'] : []),
  ];
  return { missing: listMissingRequirements(resolution), programsFrom, ...(unaccepted && { unaccepted }) };
}

export function formatToolList({ tools, problems }: ToolListCommandResult): string[] {
  const lines: string[] = [];
  const width = Math.min(36, Math.max(0, ...tools.map(({ id }) => id.length)));
  let section: string | undefined;
  for (const tool of tools) {
    if (tool.section !== section) lines.push(...(section === undefined ? [] : ['']), tool.section);
    section = tool.section;
    const marks = [
      ...(tool.origin === 'bundled' ? [] : [tool.origin]),
      ...(tool.hidden ? ['hidden'] : []),
      ...(tool.programsFrom?.length ? [`by ${tool.programsFrom.join(', ')}`] : []),
      ...(tool.missing.length > 0 ? [`missing: ${tool.missing.join(', ')}`] : []),
    ];
    const title = `${tool.name} ${tool.description}`.trim();
    lines.push(
      `  ${tool.id.padEnd(width)}  ${tool.version.padEnd(10)}  ${title}${marks.length > 0 ? ` [${marks.join('; ')}]` : ''}`,
    );
  }
  const blocked = tools.flatMap(({ id, unaccepted }) =>
    unaccepted ? `  ${id}: ${describeUnacceptedPrograms({ id }, unaccepted)}` : [],
  );
  if (blocked.length > 0) lines.push('', 'Not at the pinned version:', ...new Set(blocked));
  if (problems.length > 0) {
    lines.push('', 'Not loaded:');
    for (const { file, line, message } of problems) {
      lines.push(`  ${file}${line === undefined ? '' : `:${line}`}`, `    ${message}`);
    }
  }
  return lines;
}
