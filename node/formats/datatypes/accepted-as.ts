/**
 * Determines which input formats accept a datatype without conversion. Galaxy uses Python classes, which can have
 * several bases or serve several extensions; our datatype table has one parent each, so the extra relations are listed
 * here.
 */
import type { Datatype } from './datatypes.js';

/**
 * Additional datatypes (and their subtypes) that each input format accepts. Unlike in Galaxy, `tabular` does not accept
 * `vcf_bgzip`, because a text tool would read compressed bytes.
 */
const ALSO_ACCEPTS: Readonly<Record<string, readonly string[]>> = {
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
  // In Galaxy, each of these formats has the same Python class as the datatype that it accepts.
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

/** Lists the input formats that accept a dataset of `extension`, including that extension. */
export function getAcceptingFormats(
  types: { get(extension: string): Datatype | undefined },
  extension: string,
): string[] {
  const lineage = [extension, ...(types.get(extension)?.parents ?? [])];
  // Tabix files descend from `interval`, but a text tool needs them decompressed.
  if (lineage.includes('interval_tabix.gz'))
    return [...lineage.slice(0, lineage.indexOf('interval_tabix.gz') + 1), 'data'];
  const others = Object.keys(ALSO_ACCEPTS).filter((format) =>
    ALSO_ACCEPTS[format]?.some((one) => lineage.includes(one)),
  );
  // Compressed variants inherit like their plain types: `gff3.gz` is a `tabular.gz`.
  const [, plain, suffix] = /^(.+)\.(gz|bz2)$/.exec(extension) ?? [];
  const compressed = types.get(plain ?? '')?.parents.map((parent) => `${parent}.${suffix}`) ?? [];
  return [...lineage, ...others, ...compressed.filter((format) => types.get(format))];
}
