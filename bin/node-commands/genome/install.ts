/** Plans a genome's installation, and runs its steps: the sequence first, then each index. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { genomeErrors } from '../../../node/commands/genome/errors.js';
import type { FastaSummary } from '../../../node/commands/genome/fasta.js';
import {
  getBwaValues,
  getIndexValues,
  getSequenceValues,
  getStarValues,
} from '../../../node/commands/genome/manager-inputs.js';
import type { GenomeOffer } from '../../../node/commands/genome/offer.js';
import {
  ASSUMED_BASES,
  checkGenomeNames,
  estimateNeeds,
  estimateUcscBases,
  findGenomeRows,
  findTableReaders,
  type GenomeStep,
  getDefaultGenomeName,
  getUcscUrl,
  isUcscKey,
  parseIndexNames,
  planGenomeSteps,
} from '../../../node/commands/genome/plan.js';
import { formatGenomePlan, type GenomeReport, type GenomeStepReport } from '../../../node/commands/genome/report.js';
import { checkNoLeftoverRows } from '../../../node/commands/genome/rows.js';
import { GenomeSource } from '../../../node/commands/genome/source.js';
import { withGenomeWorkFolder } from '../../../node/commands/genome/work-folder.js';
import { getDataTableLocations } from '../../../node/commands/tool-admin/shed-offline.js';
import { openToolbox } from '../../../node/commands/tool-admin/toolbox-offline.js';
import { createDataTables, type DataTables } from '../../../node/toolbox/data-tables/data-tables.js';
import { SEQUENCE_MANAGER } from '../../../node/toolbox/data-tables/genome-managers.js';
import { asLoadedTool } from '../../../node/toolbox/loaded.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import {
  describeError,
  getErrorMessage,
  isDomainError,
  sanitiseListForDisplay,
} from '../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import { printNotice } from '../../cli/printed-commands.js';
import { createProgressBar } from '../../cli/progress.js';
import { promptOffer } from '../../cli/prompt.js';
import type { GenomeInstallFlags, GenomeSite } from './commands.js';
import { checkSpace, getGenomeFolder, getMemoryBytes, getSpareBytes } from './machine.js';
import { GenomeManagerSupply } from './managers.js';
import { findGenomeOffer, installOfferedBundles } from './member-bundles.js';
import { type ManagerRun, runDataManager } from './work-node.js';

const UCSC = 'UCSC';
const FASTA_FILE = 'genome.fa';

/** Progress goes to standard error, so that the result can be piped. */
const say = (line: string) => printNotice(sanitiseListForDisplay(line));

/** Returns the plan for a dry run, and otherwise the result. A failed step is reported, and does not reject. */
export async function installGenome(site: GenomeSite, key: string, flags: GenomeInstallFlags, signal: AbortSignal) {
  DataFolder.open(site.folder, 'node');
  checkGenomeNames(key, flags.name);
  const installation = new GenomeInstallation(site, key, flags, signal);
  if (flags.dryRun) return (await installation.plan()).report;
  return withGenomeWorkFolder(site.folder, (workFolder) => installation.run(workFolder));
}

class GenomeInstallation {
  private readonly tables: DataTables;
  private readonly managers: GenomeManagerSupply;
  private readonly source: GenomeSource | undefined;
  private readonly folder: string;
  /** The offer that the administrator has accepted, until its sequence turns out to differ. */
  private accepted: GenomeOffer | undefined;
  /** Why the sequence did not come from UCSC by HTTPS. */
  private httpsFailure: string | undefined;

  constructor(
    private readonly site: GenomeSite,
    private readonly key: string,
    private readonly flags: GenomeInstallFlags,
    private readonly signal: AbortSignal,
  ) {
    this.tables = createDataTables(getDataTableLocations(site));
    this.managers = new GenomeManagerSupply(site, flags, signal);
    this.source = flags.from === undefined ? undefined : this.openSource(flags.from);
    this.folder = getGenomeFolder(site, key);
  }

  async plan(): Promise<{ steps: GenomeStep[]; report: GenomeReport }> {
    const { site, key, flags, tables, source, folder } = this;
    const chosen = flags.indexes === undefined ? undefined : parseIndexNames(flags.indexes);
    const readers = findTableReaders(await openToolbox(site.options, site.folder, silentLogger));
    const steps = planGenomeSteps(key, tables, readers, chosen);
    const existing = this.findSequence();
    if (existing === undefined) checkNoLeftoverRows(tables, key, folder);
    const bases = existing?.bytes ?? (source ? await source.estimateBases() : estimateUcscBases(key));
    const { offer, notes } =
      flags.bundles !== false && steps.some(isMissing)
        ? await findGenomeOffer(site.folder, { key, steps, hasOwnSource: source !== undefined }, this.signal)
        : { offer: undefined, notes: [] };
    const offerer = offer?.steps.includes(SEQUENCE_MANAGER.name) ? offer.institution : undefined;
    const origin = existing?.path ?? source?.label ?? (isUcscKey(key) ? UCSC : offerer);
    if (origin === undefined)
      throw genomeErrors('no-source', { key, alternative: notes.map((one) => `${one} `).join('') });
    const reports = steps.map(
      (step): GenomeStepReport => ({
        name: step.manager.name,
        state: isMissing(step) ? 'planned' : 'present',
        tools: step.tools,
        ...estimateNeeds(step.manager, bases ?? ASSUMED_BASES),
      }),
    );
    const planned = reports.filter(({ state }) => state === 'planned');
    if (existing === undefined && planned.length < reports.length)
      notes.push(`The indexes that this node already has for ${key} are kept. They must be of the same sequence.`);
    if (existing && flags.name !== undefined && flags.name !== existing.name)
      notes.push(`The genome keeps its name "${existing.name}". To change it, edit the .loc files in tool-data.`);
    const report: GenomeReport = {
      key,
      name: existing?.name ?? flags.name ?? getDefaultGenomeName(key, tables),
      source: origin,
      folder,
      bases: bases ?? null,
      needs: {
        memoryBytes: Math.max(0, ...planned.map(({ memoryBytes }) => memoryBytes)),
        diskBytes: planned.reduce((sum, { diskBytes }) => sum + diskBytes, 0),
      },
      available: { memoryBytes: getMemoryBytes(), diskBytes: getSpareBytes(site, folder) },
      steps: reports,
      offer: offer ?? null,
      notes,
    };
    return { steps, report };
  }

  async run(workFolder: string): Promise<GenomeReport> {
    const { steps, report } = await this.plan();
    for (const line of formatGenomePlan(report)) say(line);
    await this.prepare(steps, report);
    const fasta = await this.readSource(join(workFolder, FASTA_FILE));
    const count = steps.filter(isMissing).length;
    let started = 0;
    for (const [index, step] of steps.entries()) {
      const result = report.steps[index] as GenomeStepReport;
      const isSequence = step.manager === SEQUENCE_MANAGER;
      if (report.steps[0]?.state === 'failed' && isMissing(step)) result.state = 'skipped';
      else if (isMissing(step)) {
        const title = `[${++started}/${count}] ${result.name}`;
        say(`${title}: started`);
        Object.assign(result, await this.runStep(step, report, { workFolder, fasta }));
        say(`${title}: ${result.state}`);
      }
      if (isSequence && result.state !== 'fetched' && result.state !== 'failed')
        await this.compareOfferedSequence(report);
    }
    return report;
  }

  /** Asks about an offer, and checks the machine for what remains to be built. */
  private async prepare(steps: readonly GenomeStep[], report: GenomeReport): Promise<void> {
    const { key, flags, signal } = this;
    const { offer, bases } = report;
    if (offer && (flags.bundles ?? (await promptOffer('Install these bundles?', flags, signal)))) this.accepted = offer;
    const built = steps.filter((step) => isMissing(step) && !this.accepted?.steps.includes(step.manager.name));
    const managers = built.map(({ manager }) => manager);
    if (managers.includes(SEQUENCE_MANAGER))
      this.checkHasSource(offer && `Add --bundles to take ${key} from ${offer.institution}. `);
    if (bases !== null && managers.length > 0) {
      const sizes = managers
        .map((manager) => estimateNeeds(manager, bases))
        .flatMap(({ memoryBytes, diskBytes }) => (this.fitsMemory(memoryBytes) ? diskBytes : []));
      checkSpace(this.site, this.folder, sizes, this.source || managers.includes(SEQUENCE_MANAGER) ? bases : 0);
    }
    if (managers.length > 0) await this.managers.prepare(managers);
  }

  /** Checks and tidies the source, and compares it with the sequence that the node has. Returns the tidy file. */
  private async readSource(target: string): Promise<string | undefined> {
    if (this.source === undefined) return undefined;
    const { digest } = await copyWithProgress(this.source, target);
    if (this.findSequence() === undefined) return target;
    if ((await this.summariseSequence()).digest !== digest) throw genomeErrors('other-content', { key: this.key });
    return undefined;
  }

  /** Drops the accepted offer unless its sequence is this node's, because its indexes would give wrong results. */
  private async compareOfferedSequence({ notes }: GenomeReport): Promise<void> {
    const { accepted, site, signal } = this;
    const failure = accepted && (await installOfferedBundles(site.folder, accepted, ['all_fasta'], signal));
    if (failure === undefined) return;
    notes.push(`The indexes of ${accepted?.institution} are not used, and are built instead. ${failure}`);
    say(notes.at(-1) ?? '');
    this.accepted = undefined;
  }

  private async runStep(
    step: GenomeStep,
    report: GenomeReport,
    files: { workFolder: string; fasta: string | undefined },
  ): Promise<Pick<GenomeStepReport, 'state' | 'error'>> {
    const { site, tables, signal } = this;
    try {
      if (await this.fetchBundles(step, report)) return { state: 'fetched' };
      const run = await (step.manager === SEQUENCE_MANAGER
        ? this.planSequenceRun(report.name, files)
        : this.planIndexRun(step));
      const context = { site, tables, signal, say, workFolder: files.workFolder };
      await runDataManager({ ...run, key: this.key, expectedTables: step.missingTables }, context);
      return { state: 'built' };
    } catch (error) {
      signal.throwIfAborted();
      const isFromUcsc = step.manager === SEQUENCE_MANAGER && isDomainError(error, 'genome/manager-failed');
      const hint =
        isFromUcsc && this.httpsFailure
          ? ` It was asked to use UCSC's FTP server, because HTTPS had failed. ${this.httpsFailure} Give the genome's file or URL with --from.`
          : '';
      const code = isDomainError(error) ? error.code : 'internal';
      return { state: 'failed', error: { code, message: describeError(error) + hint } };
    }
  }

  private async fetchBundles({ manager, missingTables }: GenomeStep, { notes }: GenomeReport): Promise<boolean> {
    const { accepted, tables, key } = this;
    if (!accepted?.steps.includes(manager.name)) return false;
    const lacks = (table: string) => findGenomeRows(tables, table, key).length === 0;
    const failure = await installOfferedBundles(this.site.folder, accepted, manager.tables.filter(lacks), this.signal);
    if (failure !== undefined) {
      notes.push(`A bundle for ${manager.name} could not be installed. ${failure}`);
      say(notes.at(-1) ?? '');
    }
    return !missingTables.some(lacks);
  }

  private async planSequenceRun(
    name: string,
    files: { workFolder: string; fasta: string | undefined },
  ): Promise<Pick<ManagerRun, 'tool' | 'getValues'>> {
    this.checkHasSource();
    const tool = await this.managers.provide(SEQUENCE_MANAGER);
    const fasta = files.fasta ?? (await this.downloadFromUcsc(join(files.workFolder, FASTA_FILE)));
    return {
      tool,
      getValues: async (upload) => getSequenceValues(this.key, name, fasta && (await upload(fasta))),
    };
  }

  /**
   * Returns the tidy file, or undefined if the data manager must fetch the genome. That is the second choice, because
   * the manager knows only FTP, and ignores proxies.
   */
  private async downloadFromUcsc(target: string): Promise<string | undefined> {
    const source = this.openSource(getUcscUrl(this.key));
    say(`Downloading ${source.label}`);
    try {
      await copyWithProgress(source, target);
      return target;
    } catch (error) {
      if (!isDomainError(error, 'genome/unreadable-source') && !isDomainError(error, 'genome/bad-fasta')) throw error;
      this.httpsFailure = getErrorMessage(error);
      say(`${this.httpsFailure} The data manager tries UCSC's FTP server instead.`);
      return undefined;
    }
  }

  private async planIndexRun({ manager }: GenomeStep): Promise<Pick<ManagerRun, 'tool' | 'getValues'>> {
    // The file's size is slightly above its number of bases.
    const bases = this.findSequence()?.bytes ?? 0;
    const { memoryBytes, diskBytes } = estimateNeeds(manager, bases);
    if (!this.fitsMemory(memoryBytes)) {
      const [needed, available] = [memoryBytes, getMemoryBytes()].map(formatBytes);
      throw genomeErrors('no-memory', { needed, available, index: manager.name });
    }
    checkSpace(this.site, this.folder, [diskBytes], 0);
    const tool = await this.managers.provide(manager);
    const wrapper = asLoadedTool(tool);
    const values = {
      ...getIndexValues(wrapper, this.key),
      ...(manager.name === 'bwa' && getBwaValues(wrapper, bases)),
      ...(manager.name === 'star' && getStarValues(wrapper, await this.summariseSequence())),
    };
    return { tool, getValues: async () => values };
  }

  /** The needs are estimates, so an index that the administrator names is attempted in any case. */
  private fitsMemory(bytes: number): boolean {
    return this.flags.indexes !== undefined || bytes <= getMemoryBytes();
  }

  private checkHasSource(alternative?: string | null): void {
    const { key } = this;
    if (!this.source && !isUcscKey(key)) throw genomeErrors('no-source', { key, alternative: alternative ?? '' });
  }

  private findSequence(): { name: string; path: string; bytes: number } | undefined {
    const { key } = this;
    const [row] = findGenomeRows(this.tables, 'all_fasta', key);
    if (row === undefined) return undefined;
    const { name = key, path = '' } = row;
    const stats = statSync(path, { throwIfNoEntry: false });
    if (!stats?.isFile()) throw genomeErrors('missing-sequence', { key, path });
    return { name, path, bytes: stats.size };
  }

  private summariseSequence(): Promise<FastaSummary> {
    return this.openSource(this.findSequence()?.path ?? '', Number.POSITIVE_INFINITY).summarise();
  }

  private openSource(given: string, bytesMax = getSpareBytes(this.site, this.site.folder)): GenomeSource {
    const privateHosts = this.site.options['uploads.privateHosts'];
    return new GenomeSource({ clock: systemClock }, given, { privateHosts, bytesMax, signal: this.signal });
  }
}

function copyWithProgress(source: GenomeSource, target: string): Promise<FastaSummary> {
  const bars = { download: createProgressBar('Downloading'), check: createProgressBar('Checking the sequences') };
  return source
    .copyTo(target, (phase, done, total) => {
      if (phase === 'check') bars.download.end();
      bars[phase].update(done, total);
    })
    .finally(() => {
      for (const bar of Object.values(bars)) bar.end();
    });
}

function isMissing({ missingTables }: GenomeStep): boolean {
  return missingTables.length > 0;
}
