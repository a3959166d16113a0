/**
 * This folder brings the old server's tools, data tables, job rules, welcome page and settings to this node. This file
 * plans all changes by reading only, and then applies those that are due. A repeated run completes an interrupted one.
 */
import { join } from 'node:path';
import { describeError } from '../../../protocol/runtime/errors.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../toolbox/tool-folders.js';
import { formatToolPanelLayout, TOOL_PANEL_LAYOUT_FILE } from '../../toolbox/wrapper/tool-folder.js';
import type { ImportFinding } from '../context.js';
import { findRehearsalRisk } from '../rehearsal.js';
import { planAuthConf } from './auth-conf.js';
import {
  ABSENT,
  decideSetupChange,
  digestOf,
  planFile,
  planOption,
  readSetupRecord,
  type SetupChange,
  type SetupRecord,
  writeFileDurably,
} from './changes.js';
import { readConfigXml, readEachFile } from './config-files.js';
import { planDataTables } from './data-tables.js';
import { planDatatypes } from './datatypes.js';
import { planFileSources } from './file-sources.js';
import { planJobRules } from './job-rules.js';
import { planLocalTools } from './local-tools.js';
import { buildPanelLayout } from './panel.js';
import { planConda, planContainers } from './programs.js';
import { planRemoteUser } from './remote-user.js';
import { planRepositories } from './repositories.js';
import { describeSettings, type GalaxySettingOutcome, planBrand } from './settings-table.js';
import type { GalaxySetupContext, GalaxySetupDeps, GalaxySetupSource } from './setup-context.js';
import { planSourceTemplates } from './source-templates.js';
import { type ConfiguredTool, readToolConfiguration } from './tool-conf.js';
import { reportUnfoundTools } from './unfound-tools.js';
import { planWelcomePage } from './welcome.js';

export interface GalaxySetupReport {
  /** What comes along, including what an earlier run has brought. */
  counts: Record<
    'repositories' | 'tools' | 'panelSections' | 'dataTables' | 'dataTableRows' | 'condaEnvironments',
    number
  >;
  /** The extensions of the server's own datatypes. */
  datatypes: string[];
  hasJobRules: boolean;
  hasWelcomePage: boolean;
  /** The size of what this run copies. */
  bytes: number;
  /** The options that this run sets. */
  options: string[];
  /** Every setting that is written in galaxy.yml. */
  settings: GalaxySettingOutcome[];
  findings: ImportFinding[];
  /** The changed options and files that a running node uses only after a restart. Empty in a plan. */
  needRestart: string[];
}

export type GalaxySetupPlan = Awaited<ReturnType<typeof plan>>;

const OPTION = 'option ';

/** Returns what `applyGalaxySetup` would do. Changes nothing. */
export async function planGalaxySetup(
  deps: GalaxySetupDeps,
  source: GalaxySetupSource,
  onPlan?: (plan: GalaxySetupPlan) => void,
): Promise<GalaxySetupReport> {
  const planned = await plan(deps, source);
  onPlan?.(planned);
  return planned.report;
}

/** Brings the setup, and loads the new tools. A change that fails is a finding, and does not stop the others. */
export async function applyGalaxySetup(deps: GalaxySetupDeps, source: GalaxySetupSource): Promise<GalaxySetupReport> {
  const { report, context, record, recordFile, due, done, expected } = await plan(deps, source);
  const before = JSON.stringify(record);
  for (const { key, wanted } of done) record[key] = [wanted];
  // A folder is absent for a moment while it is replaced.
  for (const { key, current, wanted } of due) record[key] = [ABSENT, current, wanted];
  const save = () => writeFileDurably(recordFile, JSON.stringify(record));
  if (JSON.stringify(record) !== before) await save();
  let isComplete = true;
  for (const change of due) {
    source.signal.throwIfAborted();
    try {
      if (await change.apply()) report.needRestart.push(change.key.replace(OPTION, ''));
      record[change.key] = [change.wanted];
    } catch (error) {
      source.signal.throwIfAborted();
      isComplete = false;
      context.report('setup-failed', 'setup', `${change.key}: ${describeError(error)}`);
    }
  }
  const listMissing = () => expected.filter(({ id, version }) => deps.toolbox.tool(id, version) === undefined);
  if (due.length > 0) await save();
  if (due.length > 0 || listMissing().length > 0) await deps.toolbox.reload();
  for (const { id } of isComplete ? listMissing() : []) {
    context.report(
      'tool-missing',
      'tool_config_file',
      `${id}: Its copy is gone or does not load. See \`galaxy-node tool list\`.`,
    );
  }
  return report;
}

async function plan(deps: GalaxySetupDeps, source: GalaxySetupSource) {
  const label = `galaxy-${digestOf(source.server).slice(0, 6)}`;
  const recordFile = join(deps.dataFolder, 'imported-setup', `${label}.json`);
  const record = await readSetupRecord(recordFile);
  const changes = new Map<string, SetupChange>();
  const findings: ImportFinding[] = [];
  const reported = new Set<string>();
  const context: GalaxySetupContext = {
    ...deps,
    ...source,
    label,
    wrappers: { files: [], repositories: [], leftOut: new Set() },
    propose: (change) => void changes.set(change.key, change),
    wasImported: (key) => record[key] !== undefined,
    report(rule, table, detail, row = 0) {
      if (reported.size < reported.add(`${rule} ${detail}`).size) findings.push({ rule, table, row, detail });
    },
  };
  const datatypes = await planDatatypes(context);
  // Tables come first, so that a repository's sample defines only those that the old server lacks.
  const { tables, rows } = await planDataTables(context);
  const configuration = await readToolConfiguration(context);
  const shed = await planRepositories(context, configuration);
  const local = await planLocalTools(context, configuration.tools);
  const idOf = ({ guid, file }: ConfiguredTool) => (guid && shed.tools.has(guid) ? guid : local.ids.get(file));
  const [integrated] = await readEachFile(context, 'integrated_tool_panel_config', readConfigXml);
  await reportUnfoundTools(context, integrated, { planned: new Set([...shed.tools, ...local.ids.values()]), findings });
  const layout = buildPanelLayout(configuration.items, idOf, integrated);
  if (layout.sections.length > 0) {
    const path = join(TOOL_PATHS_IN_DATA_FOLDER.installed, TOOL_PANEL_LAYOUT_FILE);
    // A tool that the layout no longer names is still offered.
    context.propose({ ...(await planFile(deps.dataFolder, path, formatToolPanelLayout(layout))), isLossy: false });
  }
  const condaEnvironments = await planConda(context);
  const site = source.isLimitedToTools ? { hasJobRules: false, hasWelcomePage: false } : await planSite(context);
  if (deps.config.inForce().options.rehearsal?.value) limitToRehearsal(context, changes);
  if (source.isLimitedToTools) limitToAdditions(context, changes, record);

  const inState = (state: string) => [...changes.values()].filter((one) => decideSetupChange(one, record) === state);
  for (const { key, remedy } of inState('kept')) {
    context.report('setup-kept', 'setup', remedy ? `${key}. For the old server's value: ${remedy}` : key);
  }
  const settings = await describeSettings(context, (option) => {
    const change = changes.get(OPTION + option);
    return change && { isKept: decideSetupChange(change, record) === 'kept', remedy: change.remedy };
  });
  const due = inState('due');
  const report: GalaxySetupReport = {
    counts: {
      repositories: shed.repositories,
      tools: shed.tools.size + local.ids.size,
      panelSections: layout.sections.length,
      dataTables: tables,
      dataTableRows: rows,
      condaEnvironments,
    },
    datatypes,
    ...site,
    bytes: due.reduce((sum, { bytes }) => sum + bytes, 0),
    options: due.flatMap(({ key }) => (key.startsWith(OPTION) ? key.slice(OPTION.length) : [])),
    settings,
    findings,
    needRestart: [],
  };
  return { report, context, record, recordFile, due, done: inState('done'), expected: local.copied };
}

async function planSite(context: GalaxySetupContext) {
  const rules = await planJobRules(context);
  await planContainers(context, rules?.environments ?? []);
  await planSourceTemplates(context);
  await planFileSources(context);
  const hasWelcomePage = await planWelcomePage(context);
  await planAuthConf(context);
  await planRemoteUser(context);
  planBrand(context);
  return { hasJobRules: rules !== undefined, hasWelcomePage };
}

/** Long after the switch, the old server may have lost files, or the run may lack a --path. Jobs rely on the copies. */
function limitToAdditions(
  { report }: GalaxySetupContext,
  changes: Map<string, SetupChange>,
  record: SetupRecord,
): void {
  for (const change of changes.values()) {
    if (!change.isLossy || decideSetupChange(change, record) !== 'due') continue;
    changes.delete(change.key);
    report('missed-setup-differs', 'setup', change.key);
  }
}

function limitToRehearsal({ config, propose, report }: GalaxySetupContext, changes: Map<string, SetupChange>): void {
  propose(planOption(config, 'brand', 'Rehearsal: your work here will be deleted'));
  for (const { key, option } of changes.values()) {
    const risk = option && findRehearsalRisk(option.name, option.value);
    if (risk === undefined) continue;
    changes.delete(key);
    report('setup-not-rehearsed', 'setup', `With the ${key}, the rehearsal could ${risk}.`);
  }
}
