/**
 * This folder implements the commands that list, install and lint tools. This file opens a data folder's toolbox
 * without starting the node, for `tool list`, `show` and `install`.
 */

import { mkdirSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { systemClock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { createDatatypes } from '../../formats/datatypes/datatype-registry.js';
import type { NodeOptions } from '../../options.js';
import { createDataTables } from '../../toolbox/data-tables/data-tables.js';
import { defineDataTablesFromSampleConfigs } from '../../toolbox/data-tables/sample-tables.js';
import type { ToolLoadProblem } from '../../toolbox/problem.js';
import { getJobSearchPath } from '../../toolbox/requirements/job-path.js';
import { createRequirementResolver, type ToolDependencyOptions } from '../../toolbox/requirements/programs.js';
import type { ToolDependencyResolver } from '../../toolbox/requirements/requirements.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../toolbox/tool-folders.js';
import { BUNDLED_TOOLS_FOLDER, createToolbox } from '../../toolbox/toolbox.js';
import { DATA_MANAGERS_SECTION } from '../../toolbox/wrapper/data-manager-conf.js';
import { installLocalToolWrappers, moveToolsToSection } from '../../toolbox/wrapper/install.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import { DEFAULT_PANEL_SECTION, mergePanelSections, readToolPanelSections } from '../../toolbox/wrapper/tool-folder.js';
import { findUnmetRequirements, type UnmetToolRequirement } from './unmet-requirements.js';

export interface ReadOnlyCliToolbox {
  toolbox: Toolbox;
  resolver: ToolDependencyResolver;
  /** Lists the machine's images and environments again. */
  refresh(): Promise<void>;
  /** Classifies a wrapper by its location. A file outside the configured and installed folders is bundled. */
  origin(file: string): 'bundled' | 'configured' | 'installed';
}

/** Opens a data folder's toolbox read-only, since a node may be running on the folder. */
export async function openToolbox(
  options: Pick<NodeOptions, 'tools.folders'> & ToolDependencyOptions,
  folder: string,
  log: Logger,
): Promise<ReadOnlyCliToolbox> {
  const installed = resolve(folder, TOOL_PATHS_IN_DATA_FOLDER.installed);
  const configured = [...options['tools.folders']];
  const { programs: resolver, stock } = await resolverOf(options, log, folder);
  const toolbox = await createToolbox(
    { datatypes: createDatatypes(), log, programs: resolver },
    { folders: configured, installed, cache: join(folder, TOOL_PATHS_IN_DATA_FOLDER.cache), keepsCache: false },
  );
  return {
    toolbox,
    resolver,
    refresh: () => stock.look(),
    origin: (file) => {
      const path = resolve(file);
      if (!isOutsideFolder(installed, path)) return 'installed';
      return configured.some((place) => !isOutsideFolder(resolve(place), path)) ? 'configured' : 'bundled';
    },
  };
}

async function resolverOf(options: ToolDependencyOptions, log: Logger, dataFolder: string) {
  const machine = { path: getJobSearchPath(), environment: process.env, dataFolder };
  const { programs, stock } = createRequirementResolver({ clock: systemClock, log }, options, machine);
  await stock.look();
  return { programs, stock };
}

export interface LocalToolInstallResult {
  folder: string;
  replaced: boolean;
  tools: { id: string; version: string; section: string }[];
  /** Wrappers that were left out, with the reason. */
  refused: ToolLoadProblem[];
  /** Names of the data tables that this installation defined. */
  tables: string[];
  /** Unmet requirements of the installed tools. */
  lacking: UnmetToolRequirement[];
}

/** Settings needed to define data tables and report unmet requirements after an installation. */
export interface LocalToolInstallContext {
  options: ToolDependencyOptions & Partial<Pick<NodeOptions, 'tools.dataTables'>>;
  /** Path of the `tool-data` folder in the data folder. */
  toolData: string;
}

/** Copies the wrappers at `source` into `tools`, the data folder's folder of installed tools. */
export async function installLocalWrappers(
  source: string,
  tools: string,
  section: string | undefined,
  log: Logger,
  context?: LocalToolInstallContext,
): Promise<LocalToolInstallResult> {
  const installed = await installLocalToolWrappers({ datatypes: createDatatypes(), log }, source, tools);
  const { folder, replaced, tools: copied, refused, sampleTables } = installed;
  const ids = [...new Set(copied.map(({ id }) => id))];
  if (section !== undefined) await moveToolsToSection(tools, ids, section);
  // Include the bundled sections, so that a tool with a known id keeps its position in the tool panel.
  const sections = mergePanelSections([
    ...(await readToolPanelSections(BUNDLED_TOOLS_FOLDER)),
    ...(await readToolPanelSections(tools)),
  ]);
  sections.push({ ...DATA_MANAGERS_SECTION, tools: copied.filter((one) => one.dataManager).map(({ id }) => id) });
  const sectionOf = (id: string) => sections.findLast((one) => one.tools.includes(id)) ?? DEFAULT_PANEL_SECTION;
  let tables: string[] = [];
  let lacking: UnmetToolRequirement[] = [];
  if (context !== undefined) {
    const { toolData, options } = context;
    mkdirSync(toolData, { recursive: true, mode: 0o700 });
    const adopted = options['tools.dataTables'];
    tables = defineDataTablesFromSampleConfigs(sampleTables, toolData, basename(folder), adopted);
    const { programs } = await resolverOf(options, log, dirname(toolData));
    await programs.learnVersions(copied);
    lacking = findUnmetRequirements(copied, { programs, tables: createDataTables({ folder: toolData, adopted }) });
  }
  return {
    folder,
    replaced,
    refused,
    tables,
    lacking,
    tools: copied.map(({ id, version }) => ({ id, version, section: sectionOf(id).name })),
  };
}
