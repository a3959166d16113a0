/**
 * Provides a tool's programs on a volunteer. Results are compared with the sponsor's, so the first of these that works
 * is used:
 * 1. the sponsor's container image, if the owner has configured an engine;
 * 2. the sponsor's versions, and then those that the wrapper names, each from PATH if it has them or else from conda;
 * 3. the wrapper's image;
 * 4. PATH, unless it is known to differ from the sponsor.
 *
 * Unless the tool is bundled, a job is then accepted only if the versions are the sponsor's (lending/same-programs.ts).
 */
import { basename } from 'node:path';
import type { SponsorPrograms } from '../../../protocol/calls/volunteer-supply.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { digestOfJson } from '../../toolbox/data-tables/line-files.js';
import type { RequiredToolPackage } from '../../toolbox/requirements/image-names.js';
import { findPackageOnPath, type PackageOnPath } from '../../toolbox/requirements/installed-versions.js';
import { isVersionAccepted } from '../../toolbox/requirements/pinned-versions.js';
import {
  getCondaPackageExecutables,
  getImageForEngine,
  getRequiredPackages,
  getRequirementsKey,
  getToolContainers,
  listCondaPrefixes,
  type ToolDependencyResolver,
  type ToolWithRequirements,
} from '../../toolbox/requirements/requirements.js';

type Requirements = ToolWithRequirements['requirements'];

/** How the tools with one set of requirements run. */
interface ProgramChoice {
  environments: string[];
  /** A digest of the versions at the sponsor and on PATH, from which the choice was made. */
  basis: string;
  /** On the monotonic clock. */
  checkedAt: number;
  /** Set if a better source failed: how often in a row, and when it is tried again, on the monotonic clock. */
  retry: { failures: number; at: number } | undefined;
}

export interface ProgramSupplyDeps {
  programs: Pick<ToolDependencyResolver, 'substitute' | 'resolve' | 'lacks'>;
  /** Creates the conda environments for the packages, from the given channels unless the owner has chosen others. */
  createEnvironments(packages: Requirements, channels: readonly string[], signal: AbortSignal): Promise<void>;
  /** Downloads an image. Absent if the owner has configured no container engine. */
  pullImage?: ((image: string, signal: AbortSignal) => Promise<void>) | undefined;
  clock: Clock;
  say(line: string): void;
}

/** After this time, the sponsor's versions and those on PATH are compared again. */
export const PROGRAM_RECHECK_MS = 10 * 60_000;
const RETRY_BACKOFF = { firstMs: PROGRAM_RECHECK_MS, mostMs: 24 * 3_600_000 };

export class ProgramSupply {
  private readonly choices = new Map<string, ProgramChoice>();

  constructor(
    private readonly deps: ProgramSupplyDeps,
    private readonly options: { path: string },
  ) {}

  /** Returns whether the tool's programs are there. `stale` ones are, but `install` should be called again. */
  stateOf(tool: ToolWithRequirements): 'ready' | 'stale' | 'missing' {
    if (getRequiredPackages(tool).length + getToolContainers(tool).length === 0) return 'ready';
    const choice = this.choices.get(getRequirementsKey(tool));
    if (choice === undefined || this.deps.programs.lacks(tool) !== undefined) return 'missing';
    // Without its environment, the tool would fall back to the other version on PATH.
    const present = this.listEnvironments(tool);
    if (!choice.environments.every((name) => present.includes(name))) return 'missing';
    return this.deps.clock.monotonic() - choice.checkedAt > PROGRAM_RECHECK_MS ? 'stale' : 'ready';
  }

  listEnvironments(tool: ToolWithRequirements): string[] {
    return listCondaPrefixes(this.deps.programs.resolve(tool).packages).map((prefix) => basename(prefix));
  }

  /** Resolves once the tool can run. Rejects with the reasons for which each source failed. */
  async install(tool: ToolWithRequirements, sponsor: SponsorPrograms, signal: AbortSignal): Promise<void> {
    const { programs, clock } = this.deps;
    const key = getRequirementsKey(tool);
    const onPath = getRequiredPackages(tool).map((one) => findPackageOnPath(one, this.options.path));
    const basis = digestOfJson([sponsor.packages, sponsor.container, onPath]);
    const known = this.choices.get(key);
    const usable = known?.basis === basis && this.stateOf(tool) !== 'missing' ? known : undefined;
    // A substitute stays in use while the better sources are tried again.
    if (usable === undefined) this.choices.delete(key);
    else {
      usable.checkedAt = clock.monotonic();
      if (usable.retry === undefined || usable.checkedAt < usable.retry.at) return;
    }
    const earlier = usable?.retry?.failures ?? 0;
    const failures = new Set<string>();
    for (const provide of this.listSources(tool, sponsor, onPath, signal)) {
      try {
        const requirements = await provide();
        programs.substitute(key, requirements);
        const lack = programs.lacks(tool);
        if (lack !== undefined) throw new Error(`${lack}.`);
        const checkedAt = clock.monotonic();
        const at = checkedAt + getExponentialDelayMs(earlier, RETRY_BACKOFF);
        const retry = failures.size > 0 ? { failures: earlier + 1, at } : undefined;
        this.choices.set(key, { environments: this.listEnvironments(tool), basis, checkedAt, retry });
        if (failures.size > 0) {
          const used = requirements.map(({ name, version }) => `${name} ${version ?? ''}`.trim()).join(', ');
          this.deps.say(`Using ${used}, whose results may differ from the sponsor's. ${[...failures].join(' ')}`);
        }
        return;
      } catch (error) {
        signal.throwIfAborted();
        failures.add(getErrorMessage(error));
      }
    }
    this.choices.delete(key);
    throw new Error(
      [...failures].join(' ') ||
        (this.deps.pullImage
          ? 'The tool needs a container image that is in no registry, and it names no packages.'
          : 'The tool needs a container, and it names no packages. Install podman, and set tools.container.'),
    );
  }

  /** Lists the ways to get the programs, best first. Each returns the requirements that then resolve to them. */
  private listSources(
    tool: ToolWithRequirements,
    sponsor: SponsorPrograms,
    onPath: readonly PackageOnPath[],
    signal: AbortSignal,
  ): (() => Promise<Requirements>)[] {
    const { createEnvironments, pullImage } = this.deps;
    const named = getRequiredPackages(tool);
    const used = named.map(({ name }) => sponsor.packages.find((one) => one.name === name));
    const asRequirements = (packages: readonly RequiredToolPackage[]) =>
      packages.map(({ name, version }) => ({ type: 'package', name, version }));
    const isOnPath = (versions: readonly (string | undefined)[]) =>
      onPath.every(({ isPresent, version: own }, index) => {
        const wanted = versions[index];
        if (!isPresent || wanted === undefined) return isPresent;
        if (own !== undefined) return isVersionAccepted(own, wanted);
        // For a bundled tool, an unknown version is as good as the one on the sponsor's PATH.
        return (
          (tool.bundled && !used[index]?.isPinned) || getCondaPackageExecutables(named[index]?.name ?? '').length === 0
        );
      });
    const fromImage = (image: string | undefined) =>
      pullImage && image !== undefined
        ? [() => pullImage(image, signal).then(() => [{ type: 'docker', name: image, version: undefined }])]
        : [];
    const fromPackages = (packages: readonly RequiredToolPackage[]) => async () => {
      const requirements = asRequirements(packages);
      if (!isOnPath(packages.map(({ version }) => version)))
        await createEnvironments(requirements, sponsor.channels, signal);
      return requirements;
    };
    const sponsors = named.map(({ name, version }, index) => ({ name, version: used[index]?.version ?? version }));
    const isSame = sponsors.every(({ version }, index) => version === named[index]?.version);
    const mayUsePath = named.length > 0 ? isOnPath(used.map((one) => one?.version)) : sponsor.container === undefined;
    const ownImage = getImageForEngine('docker', getToolContainers(tool));
    return [
      ...fromImage(sponsor.container?.image),
      ...(named.length === 0 ? [] : isSame ? [named] : [sponsors, named]).map(fromPackages),
      ...fromImage(ownImage === sponsor.container?.image ? undefined : ownImage),
      ...(mayUsePath
        ? [async () => asRequirements(named.map(({ name }, index) => ({ name, version: onPath[index]?.version })))]
        : []),
    ];
  }
}
