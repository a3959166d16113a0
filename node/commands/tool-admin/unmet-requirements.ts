/** Finds the unmet requirements of newly installed tools: missing programs, and missing or empty data tables. */
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import { isGenomeTable, suggestGenomeInstall } from '../../toolbox/data-tables/genome-managers.js';
import type { LoadedToolParameter } from '../../toolbox/loaded.js';
import { asLoadedTool } from '../../toolbox/loaded.js';
import type { ToolDependencyResolver } from '../../toolbox/requirements/requirements.js';
import type { Tool } from '../../toolbox/tool.js';

export interface UnmetToolRequirement {
  kind: 'programs' | 'table';
  /** Ids of the tools that have this requirement. */
  tools: string[];
  /** Describes what is missing and how to provide it. */
  message: string;
}

export function findUnmetRequirements(
  tools: readonly Tool[],
  { programs, tables }: { programs: Pick<ToolDependencyResolver, 'lacks' | 'resolve'>; tables: DataTables },
): UnmetToolRequirement[] {
  const found = new Map<string, UnmetToolRequirement>();
  const note = (kind: UnmetToolRequirement['kind'], what: string, hint: string, tool: string) => {
    const held = found.get(what) ?? { kind, tools: [], message: `${what}. ${hint}`.trim() };
    if (!held.tools.includes(tool)) held.tools.push(tool);
    found.set(what, held);
  };
  for (const tool of tools) {
    const lacks = programs.lacks(tool);
    if (lacks !== undefined) {
      const hint =
        '`galaxy-node tool programs` gets it from conda. Alternatively, put it on PATH, or set tools.environment or tools.container (docs/tools/dependencies.md).';
      const { missing, unaccepted } = programs.resolve(tool);
      // The text about another version has its own remedies.
      note('programs', lacks, unaccepted && missing.length === 0 ? '' : hint, tool.id);
    }
    for (const name of listTablesOfParameters(asLoadedTool(tool).inputs)) {
      const table = tables.table(name);
      if (isGenomeTable(name) && !table?.rows.length) {
        note('table', `The data table ${name} is empty`, `Fill it with: ${suggestGenomeInstall(tables)}`, tool.id);
      } else if (table === undefined) {
        const hint = 'Define it in tool_data_table_conf.xml in the folder tool-data of the data folder.';
        note('table', `There is no data table ${name}`, hint, tool.id);
      } else if (table.rows.length === 0) {
        const columns = [...table.columns.keys()].map((column) => `--column ${column}=…`).join(' ');
        note(
          'table',
          `The data table ${name} is empty`,
          `Add a row with: galaxy-node data add ${name} ${columns}`,
          tool.id,
        );
      }
    }
  }
  return [...found.values()];
}

/** Returns the names of the data tables from which the parameters take their options. */
export function listTablesOfParameters(parameters: readonly LoadedToolParameter[]): Set<string> {
  const names = new Set<string>();
  const visit = (given: readonly LoadedToolParameter[]): void => {
    for (const { dynamic, test, inputs = [], cases = [] } of given) {
      if (dynamic?.source.kind === 'table') names.add(dynamic.source.table);
      visit([...(test ? [test] : []), ...inputs, ...cases.flatMap((one) => one.inputs)]);
    }
  };
  visit(parameters);
  return names;
}
