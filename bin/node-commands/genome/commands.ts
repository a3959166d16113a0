/** This folder implements `galaxy-node genome`. This file declares its commands. The node may be running or stopped. */
import type { Command } from 'commander';
import type { NodeOptions } from '../../../node/options.js';
import { INDEX_MANAGERS } from '../../../node/toolbox/data-tables/genome-managers.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { withoutControlCharacters } from '../../../protocol/runtime/text/text.js';
import { formatColumns } from '../../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../../cli/options.js';
import { runCommandAndExit, runInterruptible } from '../../cli/run.js';
import { INSTALL_CONDA_FLAG, type PrerequisiteFlags } from '../tool-prerequisites.js';

export interface GenomeInstallFlags extends CommonCliFlags, PrerequisiteFlags {
  from?: string;
  name?: string;
  indexes?: string;
  shed?: string;
  programs: boolean;
  bundles?: boolean;
  dryRun?: boolean;
}

export interface GenomeSite {
  options: NodeOptions;
  folder: string;
  configFile: string | undefined;
}

const INTERRUPTED = 'Interrupted. Finished steps are kept; run the command again to do the rest.';
const INDEX_NAMES = INDEX_MANAGERS.map(({ name }) => name).join(', ');

export function addGenomeCommands(program: Command, siteOf: (flags: CommonCliFlags) => GenomeSite): void {
  const genome = program
    .command('genome')
    .description("Install reference genomes, with the indexes that this node's tools need.")
    .addHelpText('after', '\nExample:\n  $ galaxy-node genome install hg38\n');

  addCommonFlags(genome.command('install'))
    .description(
      "Install a genome with Galaxy's data managers. Run it again to resume, or to add the indexes of new tools.",
    )
    .argument('<key>', 'a name from the UCSC Genome Browser, such as hg38; with --from, a key of your choice')
    .option('--from <file-or-url>', 'a FASTA file, which may be compressed with gzip or bzip2')
    .option('--name <name>', 'the name that users see in the tool form')
    .option('--indexes <names>', `none, or some of ${INDEX_NAMES} (default: those that installed tools read)`)
    .option('--dry-run', 'only show the steps, and the memory and disk space that they need')
    .option('--bundles', "take a member's bundles of the genome without asking")
    .option('--no-bundles', "do not look for members' bundles")
    .option('--shed <url>', 'the Tool Shed with the data managers (default: the first of tools.sheds, or the main one)')
    .option('--no-programs', "do not install the data managers' programs")
    .option(...INSTALL_CONDA_FLAG)
    .addHelpText(
      'after',
      `
Example:
  $ galaxy-node genome install hg38 --dry-run
  $ galaxy-node genome install lambda --from lambda.fa.gz --name "Phage lambda" --indexes bwa,bowtie2
`,
    )
    .action((key: string, flags: GenomeInstallFlags) =>
      runInterruptible(
        async (signal) => {
          const { installGenome } = await import('./install.js');
          const { formatGenomePlan, formatGenomeResult } = await import('../../../node/commands/genome/report.js');
          const report = await installGenome(siteOf(flags), key, flags, signal);
          const lines = (flags.dryRun ? formatGenomePlan : formatGenomeResult)(report);
          printResult(flags, report, () => lines.map(withoutControlCharacters));
          return report.steps.some(({ state }) => state === 'failed') ? 1 : 0;
        },
        { ...flags, interrupted: INTERRUPTED },
      ),
    );

  addCommonFlags(genome.command('list'))
    .description('List the genomes with their indexes, and the indexes that installed tools lack.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node genome list\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const genomes = await listGenomes(siteOf(flags));
        const rows = genomes.map(({ key, name, indexes, missing }) =>
          [key, name, indexes.join(', '), missing.join(', ')].map(withoutControlCharacters),
        );
        printResult(flags, { genomes }, () =>
          rows.length > 0
            ? formatColumns([['KEY', 'NAME', 'INDEXES', 'MISSING'], ...rows])
            : ['There are no genomes. Install one, for example with: galaxy-node genome install hg38'],
        );
        return 0;
      }, flags),
    );
}

async function listGenomes(site: GenomeSite) {
  DataFolder.open(site.folder, 'node');
  const { findGenomeRows, findTableReaders, planGenomeSteps } = await import('../../../node/commands/genome/plan.js');
  const { getDataTableLocations } = await import('../../../node/commands/tool-admin/shed-offline.js');
  const { openToolbox } = await import('../../../node/commands/tool-admin/toolbox-offline.js');
  const { createDataTables } = await import('../../../node/toolbox/data-tables/data-tables.js');
  const { groupRowsByKey } = await import('../../../node/toolbox/data-tables/line-files.js');
  const tables = createDataTables(getDataTableLocations(site));
  const readers = findTableReaders(await openToolbox(site.options, site.folder, silentLogger));
  const sequences = tables.table('all_fasta');
  return [...(sequences ? groupRowsByKey(sequences).keys() : [])].map((key) => {
    const [, ...indexes] = planGenomeSteps(key, tables, readers, undefined);
    const list = (isPresent: boolean) =>
      indexes.filter((step) => (step.missingTables.length === 0) === isPresent).map(({ manager }) => manager.name);
    const name = findGenomeRows(tables, 'all_fasta', key)[0]?.name ?? key;
    return { key, name, indexes: list(true), missing: list(false) };
  });
}
