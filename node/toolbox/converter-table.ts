/** The implicit datatype conversions, and the bundled tools that make them. */
import type { ToolParameter } from './tool.js';

export const DECOMPRESS_GZIP = 'CONVERTER_gz_to_uncompressed';
export const DECOMPRESS_BZIP2 = 'CONVERTER_bz2_to_uncompressed';
export const COMPRESS_GZIP = 'CONVERTER_uncompressed_to_gz';
export const CLEAN_TABLE = 'CONVERTER_clean_table';
export const ALIGNED_TABLE = 'CONVERTER_aligned_table';
export const CSV_TO_TABULAR = 'csv_to_tabular';
export const TABULAR_TO_CSV = 'tabular_to_csv';
const SORT = 'CONVERTER_to_coordinate_sorted_bam';
const SORT_BY_NAME = 'CONVERTER_to_qname_sorted_bam';
const VCF_TO_BGZIP = 'CONVERTER_vcf_to_vcf_bgzip_0';
const READ_COVERAGE = 'CONVERTER_bam_to_bigwig_0';
const BCF = 'CONVERTER_bcf_uncompressed_to_bcf';
const BIOM = 'CONVERTER_biom';
const MOLECULES = 'CONVERTER_molecules';

export const COMPRESSED_EXTENSION = /^(?:gz|bz2|xz|zip|tgz|bgzip)$|.[._](?:gz|bz2|xz|zip|tgz|bgzip)$/;

/** The converters with several results, which must be told the one that is wanted. */
export const CONVERTERS_WITH_TARGET: ReadonlySet<string> = new Set([BCF, BIOM, MOLECULES]);

/** The datatypes that each molecule format converts to, in Galaxy's order of preference. */
const MOLECULE_TARGETS = {
  smi: 'sdf inchi cml mol mol2',
  sdf: 'smi inchi mol2 cml',
  inchi: 'smi sdf mol mol2 cml',
  mol: 'smi sdf inchi mol2 cml',
  mol2: 'smi sdf inchi mol cml',
  cml: 'smi inchi sdf mol2',
};

type Conversion = readonly [from: string, to: string, tool: string, when?: 'asked'];

/**
 * The available conversions, which also apply to subtypes of `from`. Those marked `asked` apply only if the tool
 * requests exactly the target datatype: SAM is tabular, but a tool that wants a table does not want alignments.
 */
export const CONVERTERS: readonly Conversion[] = [
  ['csv', 'tabular', CSV_TO_TABULAR],
  ['tabular', 'csv', TABULAR_TO_CSV, 'asked'],
  ['fasta', 'tabular', 'CONVERTER_fasta_to_tabular'],
  ['fasta', 'len', 'CONVERTER_fasta_to_len'],
  ['fasta', 'bowtie_base_index', 'CONVERTER_fasta_to_bowtie_base_index', 'asked'],
  ['fasta', 'bowtie_color_index', 'CONVERTER_fasta_to_bowtie_color_index', 'asked'],
  ['fasta', 'fai', 'CONVERTER_fasta_to_fai'],
  ['interval', 'bed', 'CONVERTER_interval_to_bed_0'],
  ['interval', 'bedstrict', 'CONVERTER_interval_to_bedstrict_0'],
  ['interval', 'bed6', 'CONVERTER_interval_to_bed6_0'],
  ['interval', 'bed12', 'CONVERTER_interval_to_bed12_0'],
  ['bed', 'gff', 'CONVERTER_bed_to_gff_0'],
  ['gff', 'bed', 'CONVERTER_gff_to_bed_0'],
  ['wig', 'bigwig', 'CONVERTER_wig_to_bigwig', 'asked'],
  ['bedgraph', 'bigwig', 'CONVERTER_bedgraph_to_bigwig', 'asked'],
  ['sam', 'unsorted.bam', 'CONVERTER_sam_to_unsorted_bam'],
  ['sam', 'bam', SORT],
  ['unsorted.bam', 'bam', SORT],
  ['qname_sorted.bam', 'bam', SORT],
  ['cram', 'bam', SORT],
  ['sam', 'qname_sorted.bam', SORT_BY_NAME],
  ['bam', 'qname_sorted.bam', SORT_BY_NAME],
  ['unsorted.bam', 'qname_sorted.bam', SORT_BY_NAME],
  ['bam', 'sam', 'CONVERTER_bam_to_sam', 'asked'],
  ['unsorted.bam', 'sam', 'CONVERTER_bam_to_sam', 'asked'],
  ['qname_sorted.bam', 'sam', 'CONVERTER_bam_to_sam', 'asked'],
  ['bam', 'bai', 'CONVERTER_Bam_Bai_0'],
  ['vcf', 'vcf_bgzip', VCF_TO_BGZIP],
  ['vcf.gz', 'vcf_bgzip', COMPRESS_GZIP],
  ['vcf_bgzip', 'vcf', DECOMPRESS_GZIP],
  ['interval', 'bgzip', 'CONVERTER_interval_to_bgzip_0', 'asked'],
  ['gff', 'bgzip', 'CONVERTER_interval_to_bgzip_0', 'asked'],
  ['vcf', 'bgzip', 'CONVERTER_interval_to_bgzip_0', 'asked'],
  ['interval', 'tabix', 'CONVERTER_interval_to_tabix_0', 'asked'],
  ['gff', 'tabix', 'CONVERTER_interval_to_tabix_0', 'asked'],
  ['vcf', 'tabix', 'CONVERTER_interval_to_tabix_0', 'asked'],
  ['bed', 'bigwig', 'CONVERTER_bed_gff_or_vcf_to_bigwig_0', 'asked'],
  ['gff', 'bigwig', 'CONVERTER_bed_gff_or_vcf_to_bigwig_0', 'asked'],
  ['vcf', 'bigwig', 'CONVERTER_bed_gff_or_vcf_to_bigwig_0', 'asked'],
  ['bed', 'fli', 'CONVERTER_bed_to_fli_0', 'asked'],
  ['fasta', 'twobit', 'CONVERTER_fasta_to_2bit', 'asked'],
  ['mothur.ref.taxonomy', 'mothur.seq.taxonomy', 'CONVERTER_ref_to_seq_taxomony', 'asked'],
  ['parquet', 'csv', 'CONVERTER_parquet_to_csv'],
  ['maf', 'fasta', 'CONVERTER_maf_to_fasta_0'],
  ['maf', 'interval', 'CONVERTER_maf_to_interval_0', 'asked'],
  ['wig', 'interval', 'CONVERTER_wiggle_to_interval_0'],
  ['picard_interval_list', 'bed6', 'CONVERTER_picard_interval_list_to_bed6'],
  ['bam', 'bigwig', READ_COVERAGE, 'asked'],
  ['unsorted.bam', 'bigwig', READ_COVERAGE, 'asked'],
  ['qname_sorted.bam', 'bigwig', READ_COVERAGE, 'asked'],
  ['sam', 'bigwig', READ_COVERAGE, 'asked'],
  ['bcf', 'bcf_uncompressed', BCF, 'asked'],
  ['bcf_uncompressed', 'bcf', BCF, 'asked'],
  ['biom1', 'biom2', BIOM, 'asked'],
  ['biom2', 'biom1', BIOM],
  ...Object.entries(MOLECULE_TARGETS).flatMap(([from, targets]) =>
    targets.split(' ').map((to): Conversion => [from, to, MOLECULES]),
  ),
];

/** The conversions between two kinds of text, or two binary formats, that Galaxy makes and a node cannot. */
export const MISSING_CONVERTERS: readonly (readonly [from: string, to: string])[] = Object.entries({
  'dbnsfp.tabular': 'snpsiftdbnsfp',
  dcd: 'trr xtc',
  fastq: 'fqtoc',
  gff: 'interval_index fli',
  gro: 'pdb',
  len: 'linecount',
  lped: 'fped pbed',
  pbed: 'lped ldindep',
  pdb: 'gro',
  tar: 'directory',
  trr: 'dcd xtc',
  xtc: 'dcd trr',
}).flatMap(([from, targets]) => targets.split(' ').map((to) => [from, to] as const));

/**
 * Lists the converters to the datatypes that a tool's inputs name. A general type such as `txt` is also reached from
 * molecules and BIOM files, whose programs few sites need.
 */
export function listInputConverters(parameters: readonly ToolParameter[]): string[] {
  return parameters.flatMap(({ formats = [], inputs = [], cases = [] }) => [
    ...CONVERTERS.flatMap(([from, to, tool]) => (formats.includes(to) && !formats.includes(from) ? tool : [])),
    ...(formats.some((one) => /^fastq\w*$/.test(one) && !formats.includes(`${one}.bz2`)) ? [DECOMPRESS_BZIP2] : []),
    ...listInputConverters([...inputs, ...cases.flatMap((one) => one.inputs)]),
  ]);
}
