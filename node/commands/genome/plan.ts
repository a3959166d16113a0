/**
 * This folder holds the logic of `galaxy-node genome`. This file decides which steps an installation has, and what they
 * need. The data tables are its only record, so a repeated command does what is still missing.
 */
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import {
  GENOME_KEY_PATTERN,
  type GenomeManager,
  INDEX_MANAGERS,
  SEQUENCE_MANAGER,
} from '../../toolbox/data-tables/genome-managers.js';
import { listKnownGenomeBuilds } from '../../toolbox/data-tables/known-builds.js';
import { groupRowsByKey } from '../../toolbox/data-tables/line-files.js';
import { asLoadedTool } from '../../toolbox/loaded.js';
import { shortToolId } from '../../toolbox/tool-address.js';
import type { ReadOnlyCliToolbox } from '../tool-admin/toolbox-offline.js';
import { listTablesOfParameters } from '../tool-admin/unmet-requirements.js';
import { genomeErrors } from './errors.js';

export interface GenomeStep {
  manager: GenomeManager;
  /** The tables that are needed and lack the genome. If there are none, the step is done. */
  missingTables: string[];
  /** The ids of the installed tools that read the step's tables. */
  tools: string[];
}

/** The ids of the tools that read each table. */
export type TableReaders = ReadonlyMap<string, readonly string[]>;

const NAME_PATTERN = /^[A-Za-z0-9][\w .,:+/()-]{0,199}$/;
/** Such as hg38 and danRer11. Galaxy's list of builds lacks the newest assemblies. */
const UCSC_KEY_PATTERN = /^(?:[a-z]{2}|[a-z]{3}[A-Z][a-z]{2})\d+$/;
const PROGRAM_MEMORY_BYTES = 250e6;
/** Rounded sizes of the usual species' assemblies, by the letters of their UCSC names. */
const UCSC_BASES = new Map(
  Object.entries({
    hg: 3.2e9,
    hs: 3.1e9,
    mm: 2.7e9,
    rn: 2.8e9,
    galGal: 1.1e9,
    xenTro: 1.5e9,
    danRer: 1.7e9,
    dm: 1.5e8,
    ce: 1e8,
    sacCer: 1.2e7,
  }),
);
/** The size for which needs are stated while the real one is unknown: that of a human genome. */
export const ASSUMED_BASES = 3.2e9;

/** @throws `genome/bad-key`, `genome/bad-name` */
export function checkGenomeNames(key: string, name: string | undefined): void {
  if (!GENOME_KEY_PATTERN.test(key)) throw genomeErrors('bad-key', { key });
  if (name !== undefined && !NAME_PATTERN.test(name)) throw genomeErrors('bad-name', { name });
}

export function isUcscKey(key: string): boolean {
  return UCSC_KEY_PATTERN.test(key) || listKnownGenomeBuilds(undefined).has(key);
}

/** Returns the address of an assembly as one file. Some older assemblies have only an archive of their chromosomes. */
export function getUcscUrl(key: string): string {
  return `https://hgdownload.soe.ucsc.edu/goldenPath/${key}/bigZips/${key}.fa.gz`;
}

export function estimateUcscBases(key: string): number | undefined {
  return UCSC_BASES.get(key.replace(/\d+$/, ''));
}

export function getDefaultGenomeName(key: string, tables: DataTables): string {
  const known = listKnownGenomeBuilds(tables).get(key);
  return known !== undefined && NAME_PATTERN.test(known) ? known : key;
}

/**
 * Parses the value of `--indexes`.
 * @throws `genome/unknown-index`
 */
export function parseIndexNames(text: string): GenomeManager[] {
  if (text === 'none') return [];
  return text.split(',').map((given) => {
    const index = given.trim().toLowerCase();
    const found = INDEX_MANAGERS.find(({ name }) => name === index);
    if (found) return found;
    throw genomeErrors('unknown-index', { index, known: INDEX_MANAGERS.map(({ name }) => name).join(', ') });
  });
}

/** Finds the tables that users' tools read. A bundled tool counts only if this machine has its programs. */
export function findTableReaders({ toolbox, resolver }: Pick<ReadOnlyCliToolbox, 'toolbox' | 'resolver'>) {
  const readers = new Map<string, string[]>();
  for (const tool of toolbox.tools()) {
    if (tool.dataManager || (tool.bundled && resolver.lacks(tool) !== undefined)) continue;
    for (const table of listTablesOfParameters(asLoadedTool(tool).inputs))
      readers.set(table, [...(readers.get(table) ?? []), shortToolId(tool.id)]);
  }
  return readers;
}

/** Returns the rows of a genome, as fields by column name. */
export function findGenomeRows(tables: Pick<DataTables, 'table'>, name: string, key: string): Record<string, string>[] {
  const table = tables.table(name);
  if (table === undefined) return [];
  return (groupRowsByKey(table).get(key) ?? []).map((row) =>
    Object.fromEntries(Array.from(table.columns, ([column, index]) => [column, row[index] ?? ''])),
  );
}

/** Lists the sequence, and then the `chosen` indexes, or by default those that tools read or that exist. */
export function planGenomeSteps(
  key: string,
  tables: Pick<DataTables, 'table'>,
  readers: TableReaders,
  chosen: readonly GenomeManager[] | undefined,
): [GenomeStep, ...GenomeStep[]] {
  const lacks = (table: string) => findGenomeRows(tables, table, key).length === 0;
  const toStep = (manager: GenomeManager, needed: readonly string[]): GenomeStep => ({
    manager,
    missingTables: needed.filter(lacks),
    tools: [...new Set(manager.tables.flatMap((table) => readers.get(table) ?? []))],
  });
  const indexes = INDEX_MANAGERS.flatMap((manager) => {
    const [main] = manager.tables;
    const read = manager.tables.filter((table) => readers.has(table));
    const isWanted = chosen ? chosen.includes(manager) : read.length > 0 || !lacks(main);
    return isWanted ? toStep(manager, read.length > 0 ? read : [main]) : [];
  });
  return [toStep(SEQUENCE_MANAGER, ['all_fasta']), ...indexes];
}

export function estimateNeeds(manager: GenomeManager, bases: number): { memoryBytes: number; diskBytes: number } {
  return {
    memoryBytes: Math.round(PROGRAM_MEMORY_BYTES + manager.memory(bases)),
    diskBytes: Math.round(manager.diskBytesPerBase * bases),
  };
}
