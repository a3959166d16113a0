/** The parts of the node's toolbox and data tables that publishing and installing use. */
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import type { ToolAndDataRequirementChecker } from '../../toolbox/capabilities.js';
import type { DataTables, DataTablesOptions } from '../../toolbox/data-tables/data-tables.js';
import type { CondaEnvironmentResult } from '../../toolbox/requirements/conda-create.js';
import type { ProgramRequest } from '../../toolbox/requirements/program-installer.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { createToolbox, type ToolboxDeps, type ToolboxOptions } from '../../toolbox/toolbox.js';

export interface NodeToolboxAndDataTables {
  datatypes: ToolboxDeps['datatypes'];
  toolbox: Pick<Toolbox, 'tool' | 'tools' | 'lacks' | 'packages' | 'reload'>;
  tables: DataTables;
  capabilities: Pick<ToolAndDataRequirementChecker, 'references' | 'refresh'>;
  /** The folder of installed tools. */
  toolsFolder: string;
  /** Returns the configured tool folders (`tools.folders`). */
  toolFolders(): readonly string[];
  tablesPlace: Pick<DataTablesOptions, 'folder' | 'adopted'>;
  createPrograms(
    tools: readonly Tool[],
    signal: AbortSignal,
    request?: ProgramRequest,
  ): Promise<CondaEnvironmentResult[]>;
}

/** Loads wrappers without adding them to the node's toolbox. */
export function loadTemporaryToolbox(
  { datatypes }: Pick<NodeToolboxAndDataTables, 'datatypes'>,
  places: Pick<ToolboxOptions, 'folders' | 'repositories'>,
): Promise<Toolbox> {
  return createToolbox({ datatypes, log: silentLogger }, { ...places, bundled: false });
}
