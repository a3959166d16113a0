/** The names of the metadata that the common datatypes have in Galaxy. */

const ALIGNMENTS = 'bam_version sort_order read_groups reference_names reference_lengths bam_header';
const COLUMNS = 'columns column_types column_names';
/** Each datatype also has the metadata of its ancestors. */
const NAMES = new Map([
  ['txt', 'data_lines'],
  ['fasta', 'sequences'],
  ['fastq', 'sequences'],
  ['tabular', `${COLUMNS} comment_lines delimiter`],
  ['csv', `${COLUMNS} comment_lines delimiter`],
  ['interval', 'chromCol startCol endCol strandCol nameCol'],
  ['vcf', 'sample_names'],
  ['sam', ALIGNMENTS],
  ['unsorted.bam', `${COLUMNS} ${ALIGNMENTS}`],
  ['qname_sorted.bam', `${COLUMNS} ${ALIGNMENTS}`],
  ['bam', `${COLUMNS} ${ALIGNMENTS} bam_index bam_csi_index`],
  ['cram', 'cram_index'],
  ['bcf', 'bcf_index'],
  ['vcf_bgzip', 'tabix_index'],
]);

export function listMetadataNames(datatype: { extension: string; parents: readonly string[] } | undefined): string[] {
  return datatype ? [datatype.extension, ...datatype.parents].flatMap((kind) => NAMES.get(kind)?.split(' ') ?? []) : [];
}
