/** The public data managers that `galaxy-node genome install` runs, with the tables that they fill and their needs. */
import type { DataTables } from './data-tables.js';
import { getTableRowKey } from './line-files.js';

export interface GenomeManager {
  /** The name on the command line and in reports. */
  name: string;
  /** The Tool Shed repository, as `OWNER/NAME`. */
  repository: string;
  toolId: string;
  /** The tables that tools read. The first is the main one. */
  tables: readonly [string, ...string[]];
  /** Estimates the peak memory in bytes for a genome of this size, without the program's fixed needs. */
  memory(bases: number): number;
  diskBytesPerBase: number;
}

export const GENOME_KEY_PATTERN = /^[A-Za-z0-9][\w.-]{0,99}$/;
/** Above this size, BWA is asked for `bwtsw`, which needs a third of the memory of its linear algorithm `is`. */
export const BWA_LINEAR_BASES_MAX = 50e6;

export const SEQUENCE_MANAGER: GenomeManager = {
  name: 'sequence',
  repository: 'devteam/data_manager_fetch_genome_dbkeys_all_fasta',
  toolId: 'data_manager_fetch_genome_all_fasta_dbkey',
  tables: ['all_fasta', '__dbkeys__'],
  memory: () => 0,
  diskBytesPerBase: 1.02,
};

/** In the order in which they run, the cheapest first. */
export const INDEX_MANAGERS: readonly GenomeManager[] = [
  {
    name: 'samtools',
    repository: 'devteam/data_manager_sam_fasta_index_builder',
    toolId: 'sam_fasta_index_builder',
    tables: ['fasta_indexes'],
    memory: () => 0,
    diskBytesPerBase: 0.001,
  },
  {
    name: 'picard',
    repository: 'devteam/data_manager_picard_index_builder',
    toolId: 'picard_index_builder_data_manager',
    tables: ['picard_indexes'],
    memory: (bases) => 0.5 * bases,
    diskBytesPerBase: 0.001,
  },
  {
    name: 'twobit',
    repository: 'devteam/data_manager_twobit_builder',
    toolId: 'twobit_builder_data_manager',
    tables: ['twobit', 'lastz_seqs'],
    memory: (bases) => 0.5 * bases,
    diskBytesPerBase: 0.3,
  },
  {
    name: 'bwa',
    repository: 'devteam/data_manager_bwa_mem_index_builder',
    toolId: 'bwa_mem_index_builder_data_manager',
    tables: ['bwa_mem_indexes'],
    memory: (bases) => Math.max(5.4 * Math.min(bases, BWA_LINEAR_BASES_MAX), 1.7 * bases),
    diskBytesPerBase: 1.8,
  },
  {
    name: 'bowtie',
    repository: 'iuc/data_manager_bowtie_index_builder',
    toolId: 'bowtie_index_builder_data_manager',
    tables: ['bowtie_indexes'],
    memory: (bases) => 2.5 * bases,
    diskBytesPerBase: 1.2,
  },
  {
    name: 'bowtie2',
    repository: 'devteam/data_manager_bowtie2_index_builder',
    toolId: 'bowtie2_index_builder_data_manager',
    tables: ['bowtie2_indexes', 'tophat2_indexes'],
    memory: (bases) => 2.5 * bases,
    diskBytesPerBase: 1.5,
  },
  {
    name: 'hisat2',
    repository: 'iuc/data_manager_hisat2_index_builder',
    toolId: 'hisat2_index_builder_data_manager',
    tables: ['hisat2_indexes'],
    memory: (bases) => 2.6 * bases,
    diskBytesPerBase: 1.6,
  },
  {
    name: 'star',
    repository: 'iuc/data_manager_star_index_builder',
    toolId: 'rna_star_index_builder_data_manager',
    tables: ['rnastar_index2x_versioned'],
    // The table of prefixes has 4^14 entries of up to 6 bytes for any genome above 1 Gb.
    memory: (bases) => 10 * bases + Math.min(1.6e9, 2 * bases),
    diskBytesPerBase: 10,
  },
  {
    name: 'bwa-mem2',
    repository: 'iuc/data_manager_bwa_mem2_index_builder',
    toolId: 'bwa_mem2_index_builder_data_manager',
    tables: ['bwa_mem2_indexes'],
    memory: (bases) => 28 * bases,
    diskBytesPerBase: 5.5,
  },
];

export const GENOME_MANAGERS = [SEQUENCE_MANAGER, ...INDEX_MANAGERS];

/** Whether `galaxy-node genome install` can fill the table. */
export function isGenomeTable(table: string): boolean {
  return GENOME_MANAGERS.some(({ tables }) => tables.includes(table));
}

/** Formats the command that installs a genome. A key that is not safe to paste into a shell becomes an example. */
export function formatGenomeInstall(key = ''): string {
  return `galaxy-node genome install ${GENOME_KEY_PATTERN.test(key) ? key : 'hg38'}`;
}

/** Formats the command that fills an empty genome table, for a genome whose sequence the node has if there is one. */
export function suggestGenomeInstall(tables: Pick<DataTables, 'table'> | undefined): string {
  const sequences = tables?.table('all_fasta');
  const row = sequences?.rows[0];
  return formatGenomeInstall(sequences && row && getTableRowKey(sequences, row));
}
