/** Builds the options, tools and data tables that this node would have after the import, without installing any. */
import { join } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { createDataTables, type DataTables } from '../../toolbox/data-tables/data-tables.js';
import { getJobSearchPath } from '../../toolbox/requirements/job-path.js';
import { createRequirementResolver, type ToolDependencyOptions } from '../../toolbox/requirements/programs.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { stripToolIdVersion } from '../../toolbox/tool-address.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../toolbox/tool-folders.js';
import { createToolbox } from '../../toolbox/toolbox.js';
import type { SetupChange } from '../setup/changes.js';
import { planDataTables } from '../setup/data-tables.js';
import type { GalaxySetupPlan } from '../setup/galaxy-setup.js';
import { IMPORT_SCRATCH_FOLDER } from '../state.js';

/** The node's options that the forecast reads. */
export interface PlannedOptions extends ToolDependencyOptions {
  requireLogin: boolean | null;
  'sharing.visitors': boolean;
  'accounts.providerOnly': boolean;
  'accounts.authConf': string | null;
  'accounts.proxySignIn': object | null;
  'openid.providers': { issuer: string }[];
  'tools.folders': string[];
  'tools.dataTables': string[];
  'tools.userTools': string;
}

export interface PlannedTools {
  toolbox: Toolbox;
  tables: Pick<DataTables, 'table' | 'file'>;
  /** The ids of the wrappers that are copied. One with distant macros loads only as a copy, so `toolbox` lacks it. */
  copied: ReadonlySet<string>;
  hasDatatype(extension: string): boolean;
}

export function getPlannedOptions({ context, due }: GalaxySetupPlan): PlannedOptions {
  return Object.fromEntries([
    ...Object.entries(context.config.inForce().options).map(([name, known]) => [name, (known.next ?? known).value]),
    ...due.flatMap(({ option }) => (option ? [[option.name, option.value]] : [])),
  ]);
}

export async function loadPlannedTools(
  clock: Clock,
  plan: GalaxySetupPlan,
  options: PlannedOptions,
): Promise<PlannedTools> {
  const { dataFolder, datatypes, wrappers } = plan.context;
  const machine = { path: getJobSearchPath(), environment: process.env, dataFolder };
  const { programs, stock } = createRequirementResolver({ clock, log: silentLogger }, options, machine);
  await stock.look();
  const all = await createToolbox(
    { datatypes, programs, log: silentLogger },
    {
      folders: [...options['tools.folders'], ...wrappers.files],
      repositories: wrappers.repositories,
      installed: join(dataFolder, TOOL_PATHS_IN_DATA_FOLDER.installed),
      cache: join(dataFolder, TOOL_PATHS_IN_DATA_FOLDER.cache),
      keepsCache: false,
    },
  );
  const offered = all.tools().filter(({ file }) => !wrappers.leftOut.has(file));
  const newest = new Map(offered.reverse().map((one) => [stripToolIdVersion(one.id), one]));
  const tool: Toolbox['tool'] = (id, version) => {
    const found = all.tool(id, version);
    if (found === undefined || !wrappers.leftOut.has(found.file)) return found;
    return version === undefined ? newest.get(stripToolIdVersion(found.id)) : undefined;
  };
  const added = new Set(plan.report.datatypes);
  return {
    toolbox: { ...all, tool },
    tables: await loadPlannedTables(plan, options['tools.dataTables']),
    copied: new Set(plan.expected.map(({ id }) => id)),
    hasDatatype: (extension) => added.has(extension) || datatypes.get(extension) !== undefined,
  };
}

/** Copies the old server's tables into the run's scratch folder, and joins them with the node's. */
async function loadPlannedTables({ context }: GalaxySetupPlan, adopted: string[]): Promise<PlannedTools['tables']> {
  const dataFolder = join(context.dataFolder, IMPORT_SCRATCH_FOLDER);
  const changes: SetupChange[] = [];
  await planDataTables({
    ...context,
    dataFolder,
    propose: (one) => changes.push(one),
    wasImported: () => false,
    report() {},
  });
  for (const change of changes) await change.apply();
  const own = createDataTables({ folder: join(context.dataFolder, TOOL_PATHS_IN_DATA_FOLDER.tables), adopted });
  const old = createDataTables({ folder: join(dataFolder, TOOL_PATHS_IN_DATA_FOLDER.tables) });
  const joined = new Map<string, ReturnType<DataTables['table']>>();
  return {
    file: (name, separator) => own.file(name, separator) ?? old.file(name, separator),
    table(name) {
      if (!joined.has(name)) {
        const [ours, theirs] = [own.table(name), old.table(name)];
        joined.set(
          name,
          ours?.rows.length ? { ...ours, rows: ours.rows.concat(theirs?.rows ?? []) } : (theirs ?? ours),
        );
      }
      return joined.get(name);
    },
  };
}
