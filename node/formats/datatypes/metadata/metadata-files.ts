/** Builds the metadata that Galaxy keeps in files, for datasets that did not get it from their job (decision 106). */
import { open } from 'node:fs/promises';
import { z } from 'zod';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import type { Clock } from '../../../../protocol/runtime/clock.js';
import { parseUserJson } from '../../../../protocol/runtime/input/json.js';
import { buildBamIndex, getBamIndexName } from '../bam-index.js';
import { buildCramIndex } from '../cram-index.js';
import { LineStartSplitter } from '../line-starts.js';
import { getDatatypeLineage, withMetadataDefaults } from '../metadata-names.js';
import { createLimitedFileReader } from '../sniffing/file-window.js';
import {
  buildBcfIndex,
  buildTabixIndex,
  isTabixIndexFit,
  TABIX_GENERIC_FORMAT,
  TABIX_VCF_COLUMNS,
  type TabixColumns,
} from '../tabix-index.js';
import { readHdf5File } from './hdf5-metadata.js';
import { listTiffPageOffsets } from './tiff-metadata.js';

export interface MetadataFileSource {
  path: string;
  clock: Pick<Clock, 'after'>;
  signal?: AbortSignal;
  read(): AsyncIterable<Uint8Array>;
}

export interface MetadataFile {
  /** Galaxy's name of the field. */
  name: string;
  /** Jobs create an `index` for their outputs. Forms read `options`, and only a `job` reads the others. */
  use: 'index' | 'options' | 'job';
  /**
   * Returns undefined if the dataset is malformed or exceeds a limit.
   * @throws `UnindexableFileError` instead, for an index
   */
  build(source: MetadataFileSource): Promise<Buffer | undefined>;
  /** Returns the field for a built file, if that is not always `name`. */
  nameOf?(bytes: Buffer): string;
  /** Set if samtools or bcftools makes an equally good index of a file in this format. */
  programFormat?: 'bam' | 'cram' | 'bcf';
  columns?: TabixColumns;
  /**
   * Whether a stored file of this name is still right. If absent, it always is.
   * @param source The dataset's own file, unless it is a link that cannot be read
   */
  fits?(path: string, source: string | undefined): Promise<boolean>;
}

const MAF_LINE_BYTES_MAX = 4096;
const MAF_NAMES_BYTES_MAX = 16 * 1024 ** 2;
const COLUMN_MAX = 10_000;
const modelParameters = z.array(z.array(z.string()));

const FILES = new Map<string, MetadataFile>([
  [
    'bam',
    {
      name: 'bam_index',
      use: 'index',
      programFormat: 'bam',
      build: ({ read }) => buildBamIndex(read()),
      nameOf: getBamIndexName,
    },
  ],
  ['cram', { name: 'cram_index', use: 'index', programFormat: 'cram', build: buildCramIndex }],
  ['bcf', { name: 'bcf_index', use: 'index', programFormat: 'bcf', build: ({ read }) => buildBcfIndex(read()) }],
  ['vcf_bgzip', describeTabixIndex(TABIX_VCF_COLUMNS)],
  ['maf', { name: 'species_chromosomes', use: 'options', build: listMafChromosomes }],
  ['h5mlm', { name: 'hyper_params', use: 'options', build: listModelParameters }],
  ['tiff', { name: 'offsets', use: 'job', build: listTiffPages }],
]);

export function findMetadataFile(extension: string, getMetadata: () => JsonObject): MetadataFile | undefined {
  const lineage = getDatatypeLineage(extension);
  if (!lineage.includes('interval_tabix.gz')) return lineage.flatMap((type) => FILES.get(type) ?? [])[0];
  const { chromCol, startCol, endCol } = withMetadataDefaults(extension, getMetadata());
  const columns = [Number(chromCol), Number(startCol), Number(endCol)] as const;
  if (!columns.every((column) => Number.isInteger(column) && column > 0 && column <= COLUMN_MAX)) return undefined;
  return describeTabixIndex([TABIX_GENERIC_FORMAT, ...columns]);
}

function describeTabixIndex(columns: TabixColumns): MetadataFile {
  return {
    name: 'tabix_index',
    use: 'index',
    columns,
    build: ({ read }) => buildTabixIndex(read(), columns),
    fits: (path, source) => isTabixIndexFit(path, columns, source),
  };
}

/** Writes a line for each species, with its chromosomes in the order of their first appearance. */
async function listMafChromosomes({ read }: MetadataFileSource): Promise<Buffer | undefined> {
  const splitter = new LineStartSplitter(MAF_LINE_BYTES_MAX);
  const species = new Map<string, Set<string>>();
  let bytes = 0;
  // Copy each name, because a slice keeps its whole line in memory.
  const store = (name: string) => {
    bytes += name.length + 16;
    return Buffer.from(name, 'latin1').toString('latin1');
  };
  const add = (line: string) => {
    const [, name, chromosome] = /^s[ \t]+([^ \t.]+)\.?([^ \t]*)/.exec(line) ?? [];
    if (name === undefined) return;
    if (!species.has(name)) species.set(store(name), new Set());
    if (chromosome && !species.get(name)?.has(chromosome)) species.get(name)?.add(store(chromosome));
  };
  for await (const chunk of read()) {
    for (const [line] of splitter.split(Buffer.from(chunk))) add(line);
    if (bytes > MAF_NAMES_BYTES_MAX) return undefined;
  }
  add(splitter.end());
  const lines = [...species].map(([name, chromosomes]) => `${name}\t${[...chromosomes].join('\t')}\n`);
  return Buffer.from(lines.join(''), 'latin1');
}

async function listModelParameters({ path }: MetadataFileSource): Promise<Buffer | undefined> {
  const { hyper_params: text } = await readHdf5File({ file: path, format: 'h5mlm' });
  const rows = modelParameters.safeParse(typeof text === 'string' && parseUserJson(text, 'The model')).data;
  return rows && Buffer.from([['', 'Parameter', 'Value'], ...rows].map((row) => `${row.join('\t')}\n`).join(''));
}

async function listTiffPages({ path, signal }: MetadataFileSource): Promise<Buffer | undefined> {
  const handle = await open(path);
  try {
    const offsets = await listTiffPageOffsets(() => createLimitedFileReader(handle), signal);
    return offsets && Buffer.from(`[${offsets.join(', ')}]`);
  } finally {
    await handle.close();
  }
}
