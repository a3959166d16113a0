/**
 * Resolves where a job's tool runs (host, sandbox or container) and its set-up code. A tool that must be confined but
 * cannot be is rejected again at this point, because programs may have been removed since submission.
 */

import { basename, dirname } from 'node:path';
import type { JobOutcome } from '../../../protocol/account/entries.js';
import { toolErrors } from '../../toolbox/errors.js';
import {
  getProvidedVersion,
  isVersionAccepted,
  listUnpinnedPrograms,
} from '../../toolbox/requirements/pinned-versions.js';
import { hasImageStore } from '../../toolbox/requirements/requirement-engine.js';
import { ORIGINAL_NAMES_BY_PROGRAM } from '../../toolbox/requirements/requirement-programs.js';
import { listCondaPrefixes, type ToolDependencyResolver } from '../../toolbox/requirements/requirements.js';
import type { RenderedJobCommand, ResolvedToolRequirement, Tool } from '../../toolbox/tool.js';
import type { JobDestination } from '../destination.js';
import type { DataTableRowList } from '../isolation/reference-files.js';
import { splitShellWords } from '../routing/native-specification.js';
import type { SandboxOrContainer } from '../run-spec.js';

export type ToolProgramResolver = Pick<ToolDependencyResolver, 'refuse'> &
  Partial<Pick<ToolDependencyResolver, 'searchPath' | 'findCondaVersion'>>;

export interface ConfinedJobNeeds {
  tool: Tool;
  command: RenderedJobCommand;
  inputs: readonly string[];
  /** The data tables that the command's templates asked for. */
  tables: readonly DataTableRowList[];
  packages: readonly ResolvedToolRequirement[];
  /** Where the tool would run on a node. */
  place: SandboxOrContainer | undefined;
}

/** Confines every job, whatever its tool declares. Only a volunteer has one. */
export interface JobConfinement {
  enclose(job: ConfinedJobNeeds): Promise<SandboxOrContainer>;
}

/** Maximum number of packages recorded in a job's outcome. Each takes up to about 150 bytes. */
const RECORDED_MAX = 40;

/**
 * Describes where a job's programs come from, for its outcome. Includes no local paths. With `hasOwnPath`, as on a
 * cluster, the versions on this node's PATH do not show what the job gets.
 */
export function describeProgramsUsed(
  programs: ToolProgramResolver | undefined,
  tool: Tool,
  hasOwnPath = false,
): JobOutcome['programs'] {
  if (programs === undefined || !tool.requirements?.length) return undefined;
  const resolution = programs.refuse(tool);
  const { packages, container } = resolution;
  const image = container && (container.image.startsWith('/') ? basename(container.image) : container.image);
  if (packages.length === 0) {
    if (image) return [{ name: tool.name, by: 'container', source: image, exact: true }];
    const [unchecked] = listUnpinnedPrograms(tool, resolution);
    return unchecked && [{ name: unchecked.name, by: 'path', exact: false }];
  }
  return packages.slice(0, RECORDED_MAX).map((one) => {
    const { name, by, prefix } = one;
    // A volunteer resolves its sponsor's versions in place of the wrapper's.
    const { version } = tool.requirements.find((written) => written.name === name) ?? one;
    const ran = by === 'path' && hasOwnPath ? undefined : (programs.findCondaVersion?.(one) ?? getProvidedVersion(one));
    const exact = ran && version ? isVersionAccepted(ran, version) : (one.exact ?? false);
    const source = image ?? (prefix && basename(prefix));
    return {
      name,
      by,
      exact,
      ...(version && { version }),
      ...(ran && ran !== version && { found: ran }),
      ...(source && { source }),
    };
  });
}

/**
 * Chooses the tool's sandbox or container and set-up code. `reads` lists the local files that the command uses.
 * @throws `toolbox/programs`, `toolbox/unconfined`
 */
export function resolveRunEnvironment(
  programs: ToolProgramResolver | undefined,
  tool: Tool,
  command: Pick<RenderedJobCommand, 'confine'>,
  reads: readonly string[],
): { place?: SandboxOrContainer; setUp?: string; renamedPrograms?: Record<string, string> } {
  const confine = tool.confine ?? command.confine;
  if (programs === undefined) {
    if (confine !== undefined) throw toolErrors('unconfined', { tool: tool.id });
    return {};
  }
  const { id, requirements = [], entryPoints, bundled } = tool;
  const needs = {
    id,
    requirements,
    ...(bundled && { bundled }),
    ...(entryPoints ? { entryPoints } : {}),
    ...(confine ? { confine } : {}),
  };
  const { place, container, setUp, packages } = programs.refuse(needs);
  const renamed = packages
    .flatMap((one) => (one.by === 'path' ? one.programs : []))
    .flatMap((program) =>
      ORIGINAL_NAMES_BY_PROGRAM.has(program) ? [[ORIGINAL_NAMES_BY_PROGRAM.get(program), program]] : [],
    );
  const before = {
    ...(setUp && { setUp }),
    ...(renamed.length > 0 && { renamedPrograms: Object.fromEntries(renamed) }),
  };
  if (place === 'here') return before;
  if (place === 'sandbox')
    return { ...before, place: { kind: 'sandbox', reads: [...reads, ...listCondaPrefixes(packages)] } };
  if (place === 'nowhere' || container === undefined) throw toolErrors('unconfined', { tool: tool.id });
  const { readable, engineEnvironment, ...use } = container;
  // Do not mount the folder of a user-defined tool, because it also contains other users' tools.
  const toolFolders = confine === undefined ? [dirname(tool.file)] : [];
  return {
    ...before,
    place: {
      kind: 'container',
      ...use,
      reads: [...reads, ...toolFolders, ...readable],
      confined: confine !== undefined,
      engineEnvironment: { ...engineEnvironment },
    },
  };
}

/** Adds a destination's arguments for the container engine. Untrusted tools get none, as they could lift the confinement. */
export function addEngineArguments(
  place: SandboxOrContainer,
  written: JobDestination['engineArguments'],
): SandboxOrContainer {
  if (written === undefined || place.kind !== 'container' || place.confined) return place;
  const family = hasImageStore(place.engine) ? 'docker' : 'singularity';
  const words = /[$`]/.test(written[family]) ? undefined : splitShellWords(written[family]);
  if (words === undefined) {
    throw new Error(
      `The job's destination has an open quote or a shell expansion in ${family}_run_extra_arguments. Ask the administrator to write the arguments out.`,
    );
  }
  return { ...place, arguments: [...(place.arguments ?? []), ...words] };
}
