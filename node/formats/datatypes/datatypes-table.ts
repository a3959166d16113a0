/**
 * The known datatypes: extension, class, parent, MIME type, description and EDAM terms. Unknown extensions are treated
 * as `data`. Names and terms match Galaxy's, for compatibility with its client, tools and exported histories.
 */
import { ADDITIONAL_DATATYPES } from './datatypes-rest.js';

export interface DatatypeTableRow {
  extension: string;
  className: string;
  parent: string | undefined;
  mimetype: string;
  description: string;
  edamFormat: string | undefined;
  edamData: string | undefined;
  displayInUpload: boolean;
}

type Row = [
  extension: string,
  className: string,
  parent: string | undefined,
  mimetype: string,
  description: string,
  /** The EDAM term number: 1932 means format_1932. The defaults are the generic text, binary and data terms. */
  edamFormat?: number,
  edamData?: number,
];

const PLAIN = 'text/plain';
const BYTES = 'application/octet-stream';
const GZIP = 'application/gzip';
const OFFICE = 'application/vnd.openxmlformats-officedocument';
const XLSX = `${OFFICE}.spreadsheetml.sheet`;
const DOCX = `${OFFICE}.wordprocessingml.document`;

const ROWS: Row[] = [
  ['data', 'data.Data', undefined, BYTES, 'Any data', 1915, 6],
  ['binary', 'binary.Binary', 'data', BYTES, 'Generic binary data', 2333, 6],
  ['txt', 'data.Text', 'data', PLAIN, 'Plain text', 2330, 6],
  ['markdown', 'text.Markdown', 'txt', 'text/markdown', 'Markdown text'],
  ['html', 'text.Html', 'txt', 'text/html', 'HTML page', 2331, 2048],
  ['json', 'text.Json', 'txt', 'application/json', 'JavaScript Object Notation', 3464, 6],
  ['ipynb', 'text.Ipynb', 'json', 'application/json', 'Jupyter notebook', 3464],
  ['biom1', 'text.Biom1', 'json', 'application/json', 'Biological observation matrix, version 1', 3746],
  ['geojson', 'text.Geojson', 'json', 'application/json', 'Geographic features as JSON', 3464],
  ['yaml', 'text.Yaml', 'txt', 'application/x-yaml', 'YAML', 3750],
  ['xml', 'xml.GenericXml', 'txt', 'application/xml', 'XML', 2332, 6],
  ['svg', 'images.Svg', 'xml', 'image/svg+xml', 'Scalable vector graphics', 3604, 2968],
  ['phyloxml', 'xml.Phyloxml', 'xml', 'application/xml', 'Phylogenetic tree as XML', 3159, 872],
  ['mzml', 'proteomics.MzML', 'xml', 'application/xml', 'Mass spectra as XML', 3244, 2536],
  ['tabular', 'tabular.Tabular', 'txt', PLAIN, 'Columns separated by tabs', 3475, 6],
  ['tsv', 'tabular.TSV', 'tabular', 'text/tab-separated-values', 'Tab-separated values with a header', 3475, 6],
  ['csv', 'tabular.CSV', 'txt', 'text/csv', 'Columns separated by commas', 3752, 6],
  ['interval', 'interval.Interval', 'tabular', PLAIN, 'Genomic intervals', 3475, 3002],
  ['bed', 'interval.Bed', 'interval', PLAIN, 'Genomic intervals, chromosome, start and end first', 3003, 3002],
  ['bed6', 'interval.BedStrict', 'bed', PLAIN, 'BED with six columns', 3585, 3002],
  ['bed12', 'interval.BedStrict', 'bed', PLAIN, 'BED with twelve columns', 3586, 3002],
  ['bedgraph', 'interval.BedGraph', 'interval', PLAIN, 'Values along a genome', 3583, 3002],
  ['bedpe', 'interval.BedPE', 'interval', PLAIN, 'Pairs of genomic intervals', 3003, 3002],
  ['gff', 'interval.Gff', 'tabular', PLAIN, 'General feature format', 2305, 1255],
  ['gff3', 'interval.Gff3', 'gff', PLAIN, 'General feature format, version 3', 1975, 1255],
  ['gtf', 'interval.Gtf', 'gff', PLAIN, 'Gene transfer format', 2306, 1255],
  ['wig', 'interval.Wiggle', 'tabular', PLAIN, 'Wiggle: values along a genome', 3005, 3002],
  ['encodepeak', 'interval.ENCODEPeak', 'interval', PLAIN, 'Peaks called from reads', 3612, 3002],
  ['vcf', 'tabular.Vcf', 'tabular', PLAIN, 'Variant calls', 3016, 3498],
  ['sam', 'tabular.Sam', 'tabular', PLAIN, 'Alignments as text', 2573, 863],
  ['pileup', 'tabular.Pileup', 'tabular', PLAIN, 'Bases by position', 3015, 3002],
  ['blastxml', 'blast.BlastXml', 'xml', 'application/xml', 'BLAST report as XML', 3331, 857],
  ['eland', 'tabular.Eland', 'tabular', PLAIN, 'Alignments by ELAND', 3475, 863],
  ['maf', 'sequence.Maf', 'txt', PLAIN, 'Multiple alignment format', 3008, 863],
  ['axt', 'sequence.Axt', 'txt', PLAIN, 'Pairwise alignments', 3013, 863],
  ['lav', 'sequence.Lav', 'txt', PLAIN, 'Pairwise alignments by BLASTZ', 3014, 863],
  ['fasta', 'sequence.Fasta', 'txt', PLAIN, 'Sequences', 1929, 2044],
  ['qual454', 'qualityscore.QualityScore454', 'txt', PLAIN, 'Quality scores of 454 reads', 3611, 2048],
  ['fastq', 'sequence.Fastq', 'txt', PLAIN, 'Reads with qualities, encoding unknown', 1930, 2044],
  ['fastqsanger', 'sequence.FastqSanger', 'fastq', PLAIN, 'Reads with Sanger qualities', 1932, 2044],
  ['fastqsolexa', 'sequence.FastqSolexa', 'fastq', PLAIN, 'Reads with Solexa qualities', 1933, 2044],
  ['fastqillumina', 'sequence.FastqIllumina', 'fastq', PLAIN, 'Reads with Illumina 1.3 qualities', 1931, 2044],
  ['fastqcssanger', 'sequence.FastqCSSanger', 'fastq', PLAIN, 'Colour-space reads with Sanger qualities', 1930, 2044],
  ['genbank', 'sequence.Genbank', 'txt', PLAIN, 'GenBank entries', 1936, 849],
  ['embl', 'sequence.Embl', 'txt', PLAIN, 'EMBL entries', 1927, 849],
  ['stockholm', 'msa.Stockholm_1_0', 'txt', PLAIN, 'Multiple alignment, Stockholm', 1961, 863],
  ['clustal', 'msa.Clustal', 'txt', PLAIN, 'Multiple alignment, Clustal', 1982, 863],
  ['phylip', 'phylip.Phylip', 'txt', PLAIN, 'Multiple alignment, PHYLIP', 1997, 863],
  ['nhx', 'data.Newick', 'newick', PLAIN, 'Phylogenetic tree, extended Newick', 1910, 872],
  ['newick', 'data.Newick', 'txt', PLAIN, 'Phylogenetic tree, Newick', 1910, 872],
  ['nex', 'data.Nexus', 'txt', PLAIN, 'Nexus', 1912, 872],
  ['hmm3', 'msa.Hmmer3', 'txt', PLAIN, 'Profile hidden Markov model', 3329, 1364],
  ['pdb', 'molecules.PDB', 'txt', 'chemical/x-pdb', 'Protein structure', 1476, 1460],
  ['mol', 'molecules.MOL', 'txt', 'chemical/x-mdl-molfile', 'Molecule', 3815],
  ['sdf', 'molecules.SDF', 'txt', 'chemical/x-mdl-sdfile', 'Molecules', 3814],
  ['smi', 'molecules.SMILES', 'tabular', 'chemical/x-daylight-smiles', 'Molecules as SMILES', 1196],
  ['gfa1', 'graph.Gfa1', 'txt', PLAIN, 'Assembly graph', 3975, 925],
  ['paf', 'text.Paf', 'tabular', PLAIN, 'Approximate mappings', 3475, 863],
  ['obo', 'text.Obo', 'txt', PLAIN, 'Ontology', 2549, 582],
  ['rdata', 'binary.RData', 'binary', BYTES, 'R objects'],
  ['rds', 'binary.RDS', 'binary', BYTES, 'One R object'],
  ['bam', 'binary.Bam', 'binary', BYTES, 'Alignments, sorted by position', 2572, 863],
  ['unsorted.bam', 'binary.BamNative', 'binary', BYTES, 'Alignments in any order', 2572, 863],
  ['qname_sorted.bam', 'binary.BamQuerynameSorted', 'binary', BYTES, 'Alignments sorted by read name', 2572, 863],
  ['bai', 'binary.Bai', 'binary', BYTES, 'Index of a BAM', 3327, 955],
  ['cram', 'binary.CRAM', 'binary', BYTES, 'Alignments, compressed against a reference', 3462, 863],
  ['crai', 'binary.Binary', 'binary', BYTES, 'Index of a CRAM'],
  ['bcf', 'binary.Bcf', 'binary', BYTES, 'Variant calls, binary', 3020, 3498],
  ['vcf_bgzip', 'tabular.VcfGz', 'binary', GZIP, 'Variant calls, block compressed', 3016, 3498],
  ['tabix', 'binary.Binary', 'binary', BYTES, 'Index of a block compressed table', 3616],
  ['bigbed', 'binary.BigBed', 'binary', BYTES, 'Genomic intervals, indexed', 3004, 3002],
  ['bigwig', 'binary.BigWig', 'binary', BYTES, 'Values along a genome, indexed', 3006, 3002],
  ['twobit', 'binary.TwoBit', 'binary', BYTES, 'Sequences in 2bit format', 3009, 848],
  ['sff', 'binary.Sff', 'binary', BYTES, 'Standard flowgram format', 3284, 924],
  ['ab1', 'binary.Ab1', 'binary', BYTES, 'Sequencer trace', 3000, 924],
  ['scf', 'binary.Scf', 'binary', BYTES, 'Sequencer trace', 1632, 924],
  ['sra', 'binary.Sra', 'binary', BYTES, 'Sequence read archive', 3698, 2044],
  ['h5', 'binary.H5', 'binary', BYTES, 'Hierarchical data format, version 5', 3590, 6],
  ['h5ad', 'binary.Anndata', 'h5', BYTES, 'Annotated data matrix', 3590],
  ['loom', 'binary.Loom', 'h5', BYTES, 'Annotated data matrix', 3913],
  ['biom2', 'binary.Biom2', 'h5', BYTES, 'Biological observation matrix, version 2', 3746],
  ['cool', 'binary.Cool', 'h5', BYTES, 'Contact matrix', 3590],
  ['netcdf', 'binary.NetCDF', 'binary', BYTES, 'Array data', 3650],
  ['npz', 'binary.Npz', 'zip', 'application/zip', 'NumPy arrays'],
  ['sqlite', 'binary.SQlite', 'binary', 'application/x-sqlite3', 'SQLite database', 3621, 6],
  ['parquet', 'binary.Parquet', 'binary', BYTES, 'Apache Parquet table'],
  ['xlsx', 'binary.ExcelXls', 'binary', XLSX, 'Spreadsheet', 3620, 6],
  ['docx', 'binary.Docx', 'binary', DOCX, 'Word document', 3506, 6],
  ['pdf', 'images.Pdf', 'data', 'application/pdf', 'Portable document', 3508, 2968],
  ['eps', 'images.Eps', 'data', 'application/postscript', 'Encapsulated PostScript', 3466, 2968],
  ['png', 'images.Png', 'data', 'image/png', 'Image', 3603, 2968],
  ['jpg', 'images.Jpg', 'data', 'image/jpeg', 'Image', 3579, 2968],
  ['gif', 'images.Gif', 'data', 'image/gif', 'Image', 3467, 2968],
  ['bmp', 'images.Bmp', 'data', 'image/bmp', 'Image', 3592, 2968],
  ['tiff', 'images.Tiff', 'data', 'image/tiff', 'Image', 3591, 2968],
  ['zip', 'binary.CompressedZipArchive', 'binary', 'application/zip', 'Archive', 3987, 6],
  ['tar', 'binary.CompressedArchive', 'binary', 'application/x-tar', 'Archive', 3981, 6],
  ['gz', 'binary.CompressedArchive', 'binary', GZIP, 'Compressed with gzip', 3989, 6],
  ['bz2', 'binary.CompressedArchive', 'binary', 'application/x-bzip2', 'Compressed with bzip2', undefined, 6],
  ['xz', 'binary.CompressedArchive', 'binary', 'application/x-xz', 'Compressed with xz', undefined, 6],
  ['zarr', 'binary.Binary', 'data', BYTES, 'Chunked arrays'],
  ['fasta.gz', 'sequence.FastaGz', 'gz', GZIP, 'Sequences', 1929, 2044],
  ['fastq.gz', 'sequence.FastqGz', 'gz', GZIP, 'Reads with qualities', 1930, 2044],
  ['fastqsanger.gz', 'sequence.FastqSangerGz', 'fastq.gz', GZIP, 'Reads with Sanger qualities', 1932, 2044],
  ['fastqsolexa.gz', 'sequence.FastqSolexaGz', 'fastq.gz', GZIP, 'Reads with Solexa qualities', 1933, 2044],
  ['fastqillumina.gz', 'sequence.FastqIlluminaGz', 'fastq.gz', GZIP, 'Reads with Illumina 1.3 qualities', 1931, 2044],
  ['fastqcssanger.gz', 'sequence.FastqCSSangerGz', 'fastq.gz', GZIP, 'Colour-space reads', 1930, 2044],
  ['tabular.gz', 'tabular.TabularGz', 'gz', GZIP, 'Columns separated by tabs', 3475, 6],
  ['vcf.gz', 'tabular.VcfGz', 'gz', GZIP, 'Variant calls', 3016, 3498],
  ['gff3.gz', 'interval.Gff3Gz', 'gz', GZIP, 'General feature format, version 3', 1975, 1255],
  ['bed.gz', 'interval.BedGz', 'gz', GZIP, 'Genomic intervals', 3003, 3002],
  ['genbank.gz', 'sequence.GenbankGz', 'gz', GZIP, 'GenBank entries', 1936, 849],
  ['pdb.gz', 'molecules.PDBGz', 'gz', GZIP, 'Protein structure', 1476, 1460],
];

/** Datatypes that the upload form does not offer, such as indexes that tools create. */
const NOT_UPLOADED = /^(crai|tabix|data|fli|interval_index|linecount|data_manager_json|bowtie_\w+_index|b?lastdb\w*)$/;

const LONG_ROWS: readonly DatatypeTableRow[] = ROWS.map(
  ([extension, className, parent, mimetype, description, edamFormat, edamData]) => ({
    extension,
    className: `galaxy.datatypes.${className}`,
    parent,
    mimetype,
    // A `.gz` datatype has the description of its plain form, marked as compressed.
    description: extension.endsWith('.gz') ? `${description}, compressed` : description,
    edamFormat: edamTerm('format', edamFormat ?? (parent === 'txt' ? 2330 : 2333)),
    edamData: edamTerm('data', edamData ?? 6),
    displayInUpload: !NOT_UPLOADED.test(extension),
  }),
);

export const DATATYPE_TABLE: readonly DatatypeTableRow[] = withRest(LONG_ROWS);

/** Adds the compactly listed datatypes, which inherit their MIME type and missing EDAM terms from their parents. */
function withRest(known: readonly DatatypeTableRow[]): DatatypeTableRow[] {
  const rows = new Map(known.map((row) => [row.extension, row]));
  const rest = new Map(ADDITIONAL_DATATYPES.map((row) => [row.extension, row]));
  const add = (extension: string): DatatypeTableRow | undefined => {
    const found = rows.get(extension);
    const row = rest.get(extension);
    if (found !== undefined || row === undefined) return found;
    const parent = add(row.parent);
    const added = {
      ...row,
      className: `galaxy.datatypes.${row.className}`,
      mimetype: parent?.mimetype ?? BYTES,
      description: '',
      displayInUpload: row.displayInUpload && !NOT_UPLOADED.test(extension),
      edamFormat: edamTerm('format', row.edamFormat) ?? parent?.edamFormat,
      edamData: edamTerm('data', row.edamData) ?? parent?.edamData,
    };
    rows.set(extension, added);
    return added;
  };
  for (const extension of rest.keys()) add(extension);
  return [...rows.values()];
}

function edamTerm(kind: 'format' | 'data', number: number | undefined): string | undefined {
  return number === undefined ? undefined : `${kind}_${String(number).padStart(4, '0')}`;
}
