/** Lets the reports of newly installed tools run scripts, if the administrator consents. */

import type { NodeOptionsAndDataFolder } from '../../node/commands/tool-admin/shed-offline.js';
import { listToolsWithBlockedReports } from '../../node/toolbox/html-reports.js';
import type { Tool, Toolbox } from '../../node/toolbox/tool.js';
import { readConfig } from '../../protocol/runtime/config/config.js';
import { EMPTY_CONFIG_SOURCES } from '../../protocol/runtime/config/live-options.js';
import { sanitiseListForDisplay } from '../../protocol/runtime/errors.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { type CommonCliFlags, resolveOptionsWithProblems } from '../cli/options.js';
import { promptOffer } from '../cli/prompt.js';
import { changeOption, queryEffectiveOptions } from '../shared-commands/config-commands.js';
import { NODE_CONFIG_SPEC } from './node-source.js';

const OPTION = 'tools.htmlScripts';

export const ALLOW_REPORTS_FLAG = [
  '--allow-reports',
  `let the tools' HTML reports run scripts, in a sandbox; extends ${OPTION}`,
] as const;

export interface ReportFlags extends CommonCliFlags {
  allowReports?: boolean;
}

/** The ids of the tools that this command has allowed, and of those whose reports still run no scripts. */
export interface ReportConsent {
  allowed: string[];
  blocked: string[];
  /** Set if the running node takes the option from a flag or the environment, and so ignores the change. */
  overruledBy?: string;
}

/** Adds the chosen tools that write reports to the option. With `asks`, a terminal's answer can replace the flag. */
export async function allowToolReports(
  { place, flags, signal }: { place: NodeOptionsAndDataFolder; flags: ReportFlags; signal: AbortSignal },
  choose: (toolbox: Toolbox) => Tool[],
  { asks }: { asks: boolean },
): Promise<ReportConsent> {
  const { openToolbox } = await import('../../node/commands/tool-admin/toolbox-offline.js');
  const { toolbox } = await openToolbox(place.options, place.folder, silentLogger);
  const running = await queryEffectiveOptions(place.folder);
  const current = (running?.options[OPTION]?.value as string[] | undefined) ?? place.options[OPTION];
  const blocked = listToolsWithBlockedReports(choose(toolbox), current);
  if (blocked.length === 0) return { allowed: [], blocked };
  const question =
    `These tools write HTML reports, which may need scripts to draw their charts: ${formatNames(blocked)}.\n` +
    "The scripts run in a sandbox, and can read only the report's own files. Allow them?";
  if (!flags.allowReports && !(asks && (await promptOffer(question, flags, signal)))) return { allowed: [], blocked };
  // The file's own list is extended, because the running value may come from a flag.
  const { configFile } = resolveOptionsWithProblems(NODE_CONFIG_SPEC, flags);
  const written = readConfig(NODE_CONFIG_SPEC.specs, {
    ...EMPTY_CONFIG_SOURCES,
    ...(configFile && { file: configFile }),
  });
  const extended = [...new Set([...written.values[OPTION], ...blocked])];
  const { overruledBy } = await changeOption(NODE_CONFIG_SPEC, OPTION, extended, flags);
  return overruledBy ? { allowed: [], blocked, overruledBy } : { allowed: blocked, blocked: [] };
}

export function formatReportConsent({ allowed, blocked, overruledBy }: ReportConsent): string[] {
  if (allowed.length > 0) return [`The reports of ${formatNames(allowed)} may now run scripts (${OPTION}).`];
  if (blocked.length === 0) return [];
  const remedy = overruledBy
    ? `The node was started with a flag or environment variable for ${OPTION}. Restart it without that.`
    : 'To allow them, run this command again with --allow-reports.';
  return [`The reports of ${formatNames(blocked)} run no scripts, so charts may be missing. ${remedy}`];
}

function formatNames(ids: readonly string[]): string {
  return ids.map((id) => sanitiseListForDisplay(id.split('/').at(-1) ?? id)).join(', ');
}
