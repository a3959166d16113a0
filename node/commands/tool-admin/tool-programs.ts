/** Installs the programs of a data folder's tools, and reports which tools run with the programs that they name. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import type { CondaEnvironmentResult } from '../../toolbox/requirements/conda-create.js';
import { getJobSearchPath } from '../../toolbox/requirements/job-path.js';
import { describeUnpinnedPrograms, listUnpinnedPrograms } from '../../toolbox/requirements/pinned-versions.js';
import { createProgramInstaller } from '../../toolbox/requirements/program-installer.js';
import { getVersionlessToolId } from '../../toolbox/shed-tools.js';
import type { Tool } from '../../toolbox/tool.js';
import type { NodeOptionsAndDataFolder } from './shed-offline.js';
import { openToolbox, type ReadOnlyCliToolbox } from './toolbox-offline.js';

export interface ToolReadinessReport {
  /** The tools that run, but with accepted programs in place of the pinned ones. */
  unchecked: { tool: string; programs: string }[];
  /** The newest versions that are not the default yet, with the version that is. */
  heldBack: { tool: string; default: string }[];
}

export async function openToolPrograms(clock: Clock, { options, folder }: NodeOptionsAndDataFolder) {
  const offline = await openToolbox(options, folder, silentLogger);
  const { peerId } = DataFolder.open(folder, 'node').info;
  const site = { options, dataFolder: folder, peerId, path: getJobSearchPath(), environment: process.env };
  return { ...offline, ...createProgramInstaller({ ...offline, clock, random: systemRandom }, site) };
}

export function buildReadinessReport(
  tools: readonly Tool[],
  { toolbox, resolver }: Pick<ReadOnlyCliToolbox, 'toolbox' | 'resolver'>,
): ToolReadinessReport {
  const newest = new Map(
    toolbox
      .tools()
      .toReversed()
      .map((tool) => [getVersionlessToolId(tool), tool]),
  );
  return {
    unchecked: tools.flatMap((tool) => {
      const programs = resolver.lacks(tool) ? [] : listUnpinnedPrograms(tool, resolver.resolve(tool));
      return programs.length === 0 ? [] : { tool: tool.id, programs: describeUnpinnedPrograms(programs) };
    }),
    heldBack: tools.flatMap((tool) => {
      const lineage = getVersionlessToolId(tool);
      const usual = tool.repository && newest.get(lineage) === tool ? toolbox.tool(lineage) : undefined;
      return usual === undefined || usual === tool ? [] : { tool: tool.id, default: usual.version };
    }),
  };
}

export function formatReadinessReport({ unchecked = [], heldBack = [] }: Partial<ToolReadinessReport>): string[] {
  return [
    ...unchecked.map(({ tool, programs }) => `${tool} takes ${programs}.`),
    ...heldBack.map((one) => `Version ${one.default} stays the default until ${one.tool} has its programs.`),
    ...(unchecked.length + heldBack.length > 0
      ? ['`galaxy-node tool programs` installs the packages that wrappers name; an image needs tools.container.']
      : []),
  ];
}

export function formatCondaOutcomes(environments: readonly CondaEnvironmentResult[]): string[] {
  return environments.flatMap(({ name, state, packages, error, warning, isImage }) => {
    const subject = `the environment for ${packages.join(', ')}`;
    const lines = {
      present: warning ? `Kept ${subject}.` : undefined,
      created: isImage ? `Downloaded the image ${name}.` : `Created ${subject}.`,
      failed: `Could not create ${subject}: ${error}`,
      skipped: `Some inputs cannot be converted, because ${subject} could not be created: ${error}`,
    };
    return lines[state] === undefined ? [] : [lines[state], warning].filter(Boolean).join(' ');
  });
}
