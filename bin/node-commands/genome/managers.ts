/** Finds a data manager among the node's tools, or installs it from the Tool Shed, and gives it its programs. */
import { genomeErrors } from '../../../node/commands/genome/errors.js';
import { createOfflineShedInstaller, installShedRepositories } from '../../../node/commands/tool-admin/shed-offline.js';
import {
  buildReadinessReport,
  formatCondaOutcomes,
  openToolPrograms,
} from '../../../node/commands/tool-admin/tool-programs.js';
import type { GenomeManager } from '../../../node/toolbox/data-tables/genome-managers.js';
import { MAIN_TOOL_SHED_URL, parseShedOrigin } from '../../../node/toolbox/shed/names.js';
import type { Tool, Toolbox } from '../../../node/toolbox/tool.js';
import { shortToolId } from '../../../node/toolbox/tool-address.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { createShedDownloadProgressPrinter, reloadToolsIfRunning } from '../shed-commands.js';
import { ensurePrerequisites } from '../tool-prerequisites.js';
import type { GenomeInstallFlags, GenomeSite } from './commands.js';

export class GenomeManagerSupply {
  private readonly shed: string;

  constructor(
    private readonly site: GenomeSite,
    private readonly flags: GenomeInstallFlags,
    private readonly signal: AbortSignal,
  ) {
    this.shed = parseShedOrigin(flags.shed ?? site.options['tools.sheds'][0] ?? MAIN_TOOL_SHED_URL);
  }

  /** Checks what the managers need from this machine, before anything is downloaded. */
  async prepare(managers: readonly GenomeManager[]): Promise<void> {
    const { toolbox, installer } = await openToolPrograms(systemClock, this.site);
    const installed = managers.flatMap((manager) => findManager(toolbox, manager) ?? []);
    const newCount = managers.length - installed.length;
    const needs = {
      needsMercurial: newCount > 0 && this.shed === MAIN_TOOL_SHED_URL,
      environments: this.flags.programs ? newCount + installer.countMissing(installed) : 0,
      needsPackages: false,
    };
    await ensurePrerequisites(this.site, needs, this.flags, this.signal);
  }

  /** @throws `genome/no-manager` */
  async provide(manager: GenomeManager): Promise<Tool> {
    const { repository } = manager;
    const progress = createShedDownloadProgressPrinter(this.signal);
    let programs = await openToolPrograms(systemClock, this.site);
    if (findManager(programs.toolbox, manager) === undefined) {
      const [owner = '', name = ''] = repository.split('/');
      const wish = { shed: this.shed, owner, name, withDependencies: true };
      const installer = createOfflineShedInstaller(systemClock, this.site);
      const [outcome] = await installShedRepositories(installer, [{ wish }], progress);
      if (outcome?.error) throw genomeErrors('no-manager', { repository, reason: outcome.error.message });
      await reloadToolsIfRunning(this.site.folder);
      programs = await openToolPrograms(systemClock, this.site);
    }
    const tool = findManager(programs.toolbox, manager);
    if (tool === undefined) {
      const reason = `it has no tool ${manager.toolId} that this node can load (see \`galaxy-node tool list\`).`;
      throw genomeErrors('no-manager', { repository, reason });
    }
    const environments = this.flags.programs ? await programs.installer.install([tool], progress) : [];
    const { unchecked } = buildReadinessReport([tool], programs);
    for (const line of formatCondaOutcomes(environments)) progress.say(line);
    for (const one of unchecked) progress.say(`The data manager takes ${one.programs}.`);
    const lacks = programs.resolver.lacks(tool);
    if (lacks === undefined) return tool;
    const reason = `${lacks}. Add --install-conda if conda is missing, or see docs/tools/dependencies.md.`;
    throw genomeErrors('no-manager', { repository, reason });
  }
}

/** Returns the newest installed version, from any Tool Shed or folder. */
function findManager(toolbox: Toolbox, { toolId }: GenomeManager): Tool | undefined {
  return toolbox.tools().find(({ id, dataManager }) => dataManager && shortToolId(id) === toolId);
}
