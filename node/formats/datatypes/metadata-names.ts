/** The metadata fields of each datatype, with the values that Galaxy gives a field that was not detected or set. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { DATATYPE_TABLE } from './datatypes-table.js';

export interface MetadataField {
  /** The value of a dataset that stores none. */
  default?: JsonValue;
  /** The value that counts as not set. Templates print it for a field without a value. */
  noValue?: JsonValue;
  /** How templates print the value: joined by commas, as JSON, or as a file's path. Otherwise, as Python's `str`. */
  prints?: 'joined' | 'json' | 'file';
  /** Whether inspection finds the field in any valid file, so that a dataset without it must be inspected again. */
  isExpected?: true;
  /** Whether any valid file has a value, so that a dataset without one must not be read as having the default. */
  mayBeOmitted?: true;
}

export type MetadataFields = Readonly<Record<string, MetadataField>>;

const ANY: MetadataField = {};
const FILE: MetadataField = { prints: 'file' };
const COUNT: MetadataField = { default: 0, noValue: 0 };
const TEXT: MetadataField = { default: '', noValue: '' };
const LIST: MetadataField = { default: [], noValue: [] };
const JOINED: MetadataField = { ...LIST, prints: 'joined' };
const NAMES: MetadataField = { default: [], prints: 'joined' };
const FLAG: MetadataField = { default: false, noValue: false };

const expected = (field: MetadataField): MetadataField => ({ ...field, isExpected: true });
const omittable = (field: MetadataField): MetadataField => ({ ...field, mayBeOmitted: true });
const each = (names: string, field: MetadataField): MetadataFields =>
  Object.fromEntries(names.split(' ').map((name) => [name, field]));
const defaults = (values: JsonObject): MetadataFields =>
  Object.fromEntries(Object.entries(values).map(([name, value]) => [name, { default: value }]));

const TABLE: MetadataFields = {
  columns: omittable(COUNT),
  column_types: omittable(JOINED),
  column_names: LIST,
  comment_lines: COUNT,
  delimiter: { default: '\t', noValue: [] },
};
const ALIGNMENTS: MetadataFields = {
  ...each('bam_version sort_order', ANY),
  ...each('read_groups reference_names reference_lengths', omittable(LIST)),
  bam_header: { default: {}, noValue: {} },
};
const BAM: MetadataFields = {
  columns: { ...COUNT, default: 12 },
  column_types: { ...JOINED, default: 'str int str int int str str int int str str str'.split(' ') },
  column_names: { ...LIST, default: 'QNAME FLAG RNAME POS MAPQ CIGAR MRNM MPOS ISIZE SEQ QUAL OPT'.split(' ') },
  ...ALIGNMENTS,
};
const IMAGE: MetadataFields = {
  width: expected(ANY),
  ...each('height channels depth frames axes dtype num_unique_values', ANY),
};
const ANNOTATED_MATRIX: MetadataFields = {
  ...each('title description url doi', TEXT),
  creation_date: ANY,
  layers_count: expected(COUNT),
  layers_names: NAMES,
  row_attrs_count: COUNT,
};

/** The keys are lists of datatypes. A datatype also has the fields of its ancestors, unless it declares them itself. */
const DECLARED: Readonly<Record<string, MetadataFields>> = {
  txt: { data_lines: COUNT },
  'fasta fastq': { sequences: omittable(COUNT) },
  phylip: { sequences: expected(COUNT) },
  'tabular csv': TABLE,
  'sra_manifest.tabular': { column_names: expected(LIST) },
  interval: {
    chromCol: expected({ default: 1 }),
    ...defaults({ startCol: 2, endCol: 3 }),
    strandCol: COUNT,
    nameCol: { noValue: 0 },
  },
  'interval_tabix.gz': { chromCol: { default: 1 }, tabix_index: FILE },
  'gff_tabix.gz': defaults({ startCol: 4, endCol: 5 }),
  'juicer_medium_tabix.gz': defaults({ chromCol: 3, startCol: 4, endCol: 4 }),
  pileup: defaults({ chromCol: 1, startCol: 2, endCol: 2, baseCol: 3 }),
  len: defaults({ chrom: 1, length: 2 }),
  gff: { attributes: expected(COUNT), attribute_types: omittable({ default: {}, noValue: [], prints: 'json' }) },
  vcf: { sample_names: omittable(LIST) },
  vcf_bgzip: { tabix_index: FILE },
  bcf: { bcf_index: FILE },
  sam: ALIGNMENTS,
  'unsorted.bam qname_sorted.bam': BAM,
  bam: { ...BAM, bam_index: FILE, bam_csi_index: FILE },
  cram: { cram_index: FILE },
  maf: {
    species: omittable(NAMES),
    blocks: omittable(expected(COUNT)),
    ...each('species_chromosomes maf_index', FILE),
  },
  'mothur.otu': { columns: expected(COUNT), ...each('labels otulabels', omittable(LIST)) },
  'mothur.shared': { groups: omittable(LIST) },
  'mothur.groups mothur.count_table': { groups: omittable(expected(LIST)) },
  'mothur.dist mothur.pair.dist': { sequence_count: { default: 0, noValue: '?' } },
  'mothur.lower.dist mothur.square.dist': { sequence_count: expected({ default: 0, noValue: '?' }) },
  'mothur.quan': each('filtered masked', FLAG),
  'mothur.sff.flow': { flow_values: expected(TEXT), flow_order: { default: 'TACG', noValue: 'TACG' } },
  biom1: {
    table_shape: expected(LIST),
    ...each('table_rows table_columns table_column_metadata_headers', omittable(LIST)),
    ...each('table_matrix_element_type table_matrix_type table_type', TEXT),
    ...each('table_format table_format_url table_generated_by table_date', TEXT),
    table_id: ANY,
  },
  biom2: {
    ...each('id format_url format_version format type generated_by creation_date', ANY),
    nnz: expected({ default: -1, noValue: -1 }),
    shape: LIST,
  },
  h5ad: {
    ...ANNOTATED_MATRIX,
    anndata_spec_version: TEXT,
    obs_names: omittable({ default: [] }),
    ...each('obs_layers obsm_layers raw_var_layers var_layers varm_layers uns_layers', NAMES),
    ...each('obs_count obsm_count raw_var_count raw_var_size var_count varm_count uns_count', COUNT),
    ...each('obs_size var_size', { default: -1, noValue: 0 }),
    shape: { default: [-1, -1], noValue: [0, 0], prints: 'joined' },
  },
  loom: {
    ...ANNOTATED_MATRIX,
    loom_spec_version: TEXT,
    ...each('row_attrs_names col_attrs_names col_graphs_names row_graphs_names', NAMES),
    ...each('col_attrs_count col_graphs_count row_graphs_count', COUNT),
    shape: JOINED,
  },
  h5mlm: { hyper_params: FILE },
  'imgt.json': { taxon_names: omittable(expected(LIST)) },
  'sdf mol mol2 smi inchi cml': { number_of_molecules: omittable(expected(COUNT)) },
  'pdb pqr': { chain_ids: omittable(expected({ default: [] })) },
  'cm stockholm xmfa': { number_of_models: omittable(expected(COUNT)) },
  'png jpg gif bmp': IMAGE,
  tiff: { ...IMAGE, offsets: FILE },
  'qza qzv': {
    uuid: expected(ANY),
    ...each('semantic_type semantic_type_simple version', ANY),
    format: { noValue: '' },
  },
  searchgui_archive: {
    searchgui_version: expected({ default: '1.28.0' }),
    searchgui_major_version: { default: '1' },
  },
  snpeffdb: {
    genome_version: expected(ANY),
    ...defaults({ snpeff_version: 'SnpEff4.0' }),
    ...each('regulation annotation', LIST),
  },
  snpsiftdbnsfp: { bgzip: expected(ANY), index: ANY, annotation: LIST, ...defaults({ reference_name: 'dbSNFP' }) },
  zarr: { store_root: expected(ANY) },
  rgenetics: defaults({ base_name: 'RgeneticsData' }),
  rexpbase: defaults({ base_name: 'rexpression', pheno_path: 'rexpression.pheno' }),
  velvet: defaults({ base_name: 'velvet', paired_end_reads: 'False', long_reads: 'False', short2_reads: 'False' }),
  bowtie_base_index: defaults({ base_name: 'galaxy_generated_bowtie_index', sequence_space: 'base' }),
  bowtie_color_index: defaults({ base_name: 'galaxy_generated_bowtie_index', sequence_space: 'color' }),
};

const OWN_FIELDS = new Map(
  Object.entries(DECLARED).flatMap(([types, fields]) => types.split(' ').map((type) => [type, fields] as const)),
);
const PARENTS = new Map(DATATYPE_TABLE.map(({ extension, parent }) => [extension, parent]));
const resolved = new Map<string, MetadataFields>();

/** Removes the compression suffix from a datatype, if any: `bed.gz` becomes `bed`. */
export function stripCompressionSuffix(extension: string): string {
  return extension.replace(/(?<=.)(?:\.gz|\.bz2|_bgzip)$/, '');
}

/** Returns a datatype and its ancestors, nearest first. */
export function getDatatypeLineage(extension: string): string[] {
  const parent = PARENTS.get(extension);
  return [extension, ...(parent === undefined ? [] : getDatatypeLineage(parent))];
}

function mergeFields(lineage: readonly string[]): MetadataFields {
  return Object.assign(Object.create(null), ...lineage.map((type) => OWN_FIELDS.get(type)).reverse());
}

/** Returns the fields of a datatype. A compressed datatype also has those of its uncompressed form. */
export function getMetadataFields(extension: string): MetadataFields {
  const type = PARENTS.has(extension.toLowerCase()) ? extension.toLowerCase() : 'data';
  const fields =
    resolved.get(type) ??
    mergeFields([...getDatatypeLineage(type), ...getDatatypeLineage(stripCompressionSuffix(type))]);
  resolved.set(type, fields);
  return fields;
}

/** Adds the datatype's default for each field that has no value. */
export function withMetadataDefaults(extension: string, stored: JsonObject): JsonObject {
  const missing = Object.entries(getMetadataFields(extension)).flatMap(([name, field]) =>
    field.default === undefined || Object.hasOwn(stored, name) ? [] : [[name, field.default] as const],
  );
  return { ...stored, ...Object.fromEntries(missing) };
}

/** Whether a field has a value other than the one that its datatype counts as not set. */
export function isMetadataSet(field: MetadataField | undefined, value: JsonValue | undefined): boolean {
  return JSON.stringify(value ?? null) !== JSON.stringify(field?.noValue ?? null) && (value ?? null) !== null;
}

export function listMetadataNames(datatype: { extension: string; parents: readonly string[] } | undefined): string[] {
  return datatype ? Object.keys(mergeFields([datatype.extension, ...datatype.parents])) : [];
}

/** Lists the stored files that can serve as a field. As in Galaxy, `bam_index` is the CSI index where BAI cannot be used. */
export function listMetadataFileNames(field: string): string[] {
  return field === 'bam_index' ? [field, 'bam_csi_index'] : [field];
}
