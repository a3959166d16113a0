/**
 * Which inputs take a datatype as it is. Galaxy decides that by Python's classes, which may have several bases or serve
 * several extensions. The table of datatypes has one parent for each, which also decides how a file is inspected.
 */
import type { Datatype } from './datatypes.js';

/**
 * Format of an input → the datatypes, with their descendants, that it takes besides its own descendants.
 * Galaxy also takes `vcf_bgzip` as `tabular`. That is left out, because a text tool would read the compressed bytes.
 */
const ALSO_TAKES: Readonly<Record<string, readonly string[]>> = {
  'unsorted.bam': ['bam', 'qname_sorted.bam'],
  'qname_input_sorted.bam': ['qname_sorted.bam'],
  bedstrict: ['bed6', 'bed12'],
  bigwig: ['bigbed'],
  'brukerbaf.d.tar': [
    'agilentbrukeryep.d.tar',
    'agilentmasshunter.d.tar',
    'brukertdf.d.tar',
    'watersmasslynx.raw.tar',
    'wiff.tar',
    'wiff2.tar',
  ],
  fasta: ['sequences'],
  'mothur.dist': ['mothur.pair.dist'],
  'neper.points': ['neper.points.tsv'],
  qual: ['qual454'],
  triples: ['hdt', 'jsonld', 'n3', 'nt', 'rdf', 'sbol', 'ttl'],
  txt: ['prj'],
  'vcf.gz': ['vcf_bgzip'],
  yaml: ['param'],
  // Each of these shares its class with the other datatype.
  allegro_descent: ['tabular'],
  allegro_ihaplo: ['tabular'],
  mldist: ['mothur.square.dist'],
  'mothur.accnos': ['mothur.otulabels'],
  'mothur.otulabels': ['mothur.accnos'],
  stl: ['binary'],
  tpr: ['binary'],
  xls: ['excel.xls'],
  xsd: ['xml'],
};

/** The formats under which an input takes a dataset of `extension`, that extension included. */
export function acceptedAs(types: { get(extension: string): Datatype | undefined }, extension: string): string[] {
  const lineage = [extension, ...(types.get(extension)?.parents ?? [])];
  // Tabix files descend from `interval`, but a text tool needs them decompressed.
  if (lineage.includes('interval_tabix.gz')) return [extension, 'interval_tabix.gz', 'data'];
  const others = Object.keys(ALSO_TAKES).filter((format) => ALSO_TAKES[format]?.some((one) => lineage.includes(one)));
  // Compression keeps the relation: `gff3.gz` is a `tabular.gz`.
  const [, plain, suffix] = /^(.+)\.(gz|bz2)$/.exec(extension) ?? [];
  const compressed = types.get(plain ?? '')?.parents.map((parent) => `${parent}.${suffix}`) ?? [];
  return [...lineage, ...others, ...compressed.filter((format) => types.get(format))];
}
