/** The parameter names and values of bundled tools in earlier releases, by tool id. former.ts applies these tables. */
import type { JsonValue } from '../../../protocol/account/entry.js';

/** The legacy names of one bundled tool. In a path, `_#` stands for a repeat index: `queries_#|input2`. */
export interface LegacyToolParameterNames {
  /** Other tool versions that resolve to the current wrapper. */
  versions?: readonly string[];
  /**
   * A newer version with other conventions. Only a request for it, or for the newest version, gets it, so that existing
   * scripts and workflows keep their results.
   */
  optInVersion?: string;
  /** Former path of a parameter (not of a group) → current path. */
  paths?: Readonly<Record<string, string>>;
  /**
   * Renamed parameter values: for each current parameter path, maps a former value (as lower-case text) to the current
   * value.
   */
  values?: Readonly<Record<string, Readonly<Record<string, JsonValue>>>>;
  /**
   * Removed options of earlier releases, by top-level select parameter. Each is offered only if it is already selected.
   */
  choices?: Readonly<Record<string, { value: string; label: string }>>;
  /** Former output name → current name. */
  outputs?: Readonly<Record<string, string>>;
}

/**
 * Maps `input1` and `output1`, the names under which every release records implicit conversions, to a converter tool's
 * own input and output names.
 */
function converter(input: string, output: string): LegacyToolParameterNames {
  return { paths: { input1: input }, outputs: { output1: output } };
}

export const LEGACY_TOOL_PARAMETER_NAMES: Readonly<Record<string, LegacyToolParameterNames>> = {
  // Legacy names of the text and table tools.
  Add_a_column1: { versions: ['2.0', '2.1+galaxy0'] },
  addValue: { versions: ['1.0.1'] },
  cat_list: { versions: ['0.1.0'] },
  ChangeCase: { versions: ['1.0.1'], values: { delimiter: { whitespace: 'SPACE' } } },
  'Convert characters1': { versions: ['1.0.0'], choices: { convert_from: { value: 'Sp', label: 'Spaces' } } },
  Count1: { values: { sorting: { alph: 'value', dsc: 'largest', asc: 'smallest' } } },
  create_2: { versions: ['0.1.0'] },
  Filter1: { versions: ['1.1.0'] },
  Grep1: { versions: ['1.0.1', '1.0.2', '1.0.3'], values: { invert: { false: '', true: '-v' } } },
  Grouping1: { optInVersion: '2.2.0' },
  head: { paths: { lines: 'lineNum' }, outputs: { output: 'out_file1' } },
  // This tool has no renamed parameters. Its empty entry makes jobs queued before an upgrade get defaults for newly
  // added parameters.
  job_properties: {},
  join1: {
    paths: { 'fill_empty_columns|fill_value': 'fill_empty_columns|do_fill_empty_columns|fill_value' },
    values: { header: { '-h': '-H' } },
  },
  mergeCols1: { versions: ['1.0.3'], paths: { 'columns_set_#|datacol': 'columns_#|datacol' } },
  'Remove beginning1': { versions: ['1.0.1'] },
  'Show beginning1': { versions: ['1.0.0', '1.0.1'] },
  'Show tail1': { versions: ['1.0.0'] },
  sort1: { versions: ['1.1.0'] },
  Summary_Statistics1: { versions: ['1.1.1'], optInVersion: '1.2.0' },
  trimmer: {
    versions: ['0.1.0'],
    values: {
      fastq: { true: '-q', yes: '-q', on: '-q', 1: '-q', false: '', no: '', off: '', 0: '', none: '', null: '' },
    },
  },

  // Legacy names of the datatype converters.
  CONVERTER_bam_to_bigwig_0: converter('input', 'output'),
  CONVERTER_bed_gff_or_vcf_to_bigwig_0: converter('input', 'output'),
  CONVERTER_bedgraph_to_bigwig: converter('input', 'output'),
  CONVERTER_biom: converter('input', 'output'),
  CONVERTER_bz2_to_uncompressed: { versions: ['1.0.0'] },
  CONVERTER_fasta_to_2bit: converter('input', 'output'),
  CONVERTER_fasta_to_fai: converter('input', 'output'),
  CONVERTER_fasta_to_len: converter('input', 'output'),
  CONVERTER_fasta_to_tabular: { versions: ['1.0.0'], ...converter('input', 'output') },
  CONVERTER_gff_to_bed_0: { versions: ['1.0.0'] },
  CONVERTER_molecules: converter('input', 'output'),
  CONVERTER_parquet_to_csv: converter('input', 'output'),
  CONVERTER_picard_interval_list_to_bed6: converter('input', 'output'),
  CONVERTER_ref_to_seq_taxomony: converter('input', 'output'),
  CONVERTER_sam_to_unsorted_bam: converter('input', 'output'),
  CONVERTER_uncompressed_to_gz: { versions: ['1.0.0'] },
  CONVERTER_vcf_to_vcf_bgzip_0: { versions: ['1.16'] },
  CONVERTER_wig_to_bigwig: converter('input', 'output'),
  CONVERTER_wiggle_to_interval_0: converter('input', 'out_file1'),
  csv_to_tabular: converter('csv', 'tabular'),
  tabular_to_csv: converter('tabular', 'csv'),
};
