/** Formats the result of installing a tool set. Failures come last, so that they stay on the screen. No I/O. */
import { formatRepositoryLabel } from '../../toolbox/shed/names.js';
import { shortToolId } from '../../toolbox/tool-address.js';
import { formatCondaOutcomes, formatReadinessReport } from './tool-programs.js';
import type { ToolSetInstallResult, ToolSetToolOutcome } from './tool-set-install.js';

export function hasToolSetFailure({ set, outcomes, environments }: ToolSetInstallResult): boolean {
  return [...set.tools, ...outcomes, ...environments].some(({ state }) => state === 'failed');
}

export function formatToolSetReport(result: ToolSetInstallResult): string[] {
  const { name, tools } = result.set;
  const failed = tools.filter(({ state }) => state === 'failed');
  const [total, failures] = [countTools(tools), countTools(failed)];
  return [
    ...formatRemarks(result),
    ...formatCondaOutcomes(result.environments.filter(({ state, warning }) => state === 'skipped' || warning)),
    ...formatReadinessReport(result),
    ...formatOtherFailures(result, failed),
    ...failed.map((one) => `Failed: ${formatTool(one)} (${one.repository}): ${one.cause}`),
    failures === 0
      ? `All ${total} tools of the set ${name} are installed.`
      : `${total - failures} of the ${total} tools of the set ${name} are installed, and ${failures} failed.`,
    ...(hasToolSetFailure(result) ? ['Run the command again to retry what failed.'] : []),
  ];
}

function formatRemarks({ set, outcomes, environments, lacking }: ToolSetInstallResult): string[] {
  const listLacking = (wanted: string) => [
    ...new Set(lacking.flatMap(({ kind, tools }) => (kind === wanted ? tools.map(shortToolId) : []))),
  ];
  const formatList = (text: string, items: string[]) => (items.length > 0 ? [`${text}: ${items.join(', ')}.`] : []);
  return [
    ...outcomes
      .flatMap(({ added }) => added)
      .flatMap((revision) => revision.notes.map((note) => `${formatRepositoryLabel(revision)}: ${note}`)),
    ...formatList(
      'The Tool Shed does not have these versions, so workflows get the newest',
      set.tools.filter(({ state }) => state === 'not-offered').map(formatTool),
    ),
    ...formatList(
      'These tools have no built-in reference data yet (`galaxy-node genome install hg38` adds a genome, `galaxy-node data add` other data)',
      listLacking('table'),
    ),
    ...formatList(
      'These tools cannot run until their programs are installed',
      environments.length === 0 ? listLacking('programs') : [],
    ),
  ];
}

/** Formats the failed revisions and environments that are not the cause of a failed tool. */
function formatOtherFailures(
  { outcomes, environments }: ToolSetInstallResult,
  failedTools: readonly ToolSetToolOutcome[],
): string[] {
  const causes = new Set(failedTools.map(({ cause }) => cause));
  const unbuilt = environments
    .filter(({ state }) => state === 'failed')
    .map(({ packages, error }) => `Could not create the environment for ${packages.join(', ')}: ${error}`)
    .filter((line) => !causes.has(line));
  return [
    ...outcomes.flatMap(({ repository, error }) =>
      error && !causes.has(error.message) ? `Could not get the newest revision of ${repository}: ${error.message}` : [],
    ),
    ...unbuilt,
    ...(unbuilt.length > 0
      ? ["Tools that need these environments use this machine's programs instead, if it has them."]
      : []),
  ];
}

function formatTool({ tool, version }: ToolSetToolOutcome): string {
  return version === null ? tool : `${tool} ${version}`;
}

function countTools(outcomes: readonly ToolSetToolOutcome[]): number {
  return new Set(outcomes.map(({ repository, tool }) => `${repository}/${tool}`)).size;
}
