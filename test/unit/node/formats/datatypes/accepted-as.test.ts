import { expect, it } from 'vitest';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import { createConverterFinder } from '../../../../../node/toolbox/conversions.js';

const datatypes = createDatatypes();

it.each([
  ['bam', 'unsorted.bam'],
  ['probam', 'unsorted.bam'],
  ['qname_sorted.bam', 'qname_input_sorted.bam'],
  ['bed12', 'bedstrict'],
  ['gff3.gz', 'tabular.gz'],
  ['pbed', 'rgenetics'],
  ['anvio_pan_db', 'anvio_composite'],
  ['ttl', 'triples'],
])('accepts %s as %s, but not the reverse', (extension, format) => {
  expect(datatypes.accepts([format], extension)).toBe(true);
  expect(datatypes.accepts([extension], format)).toBe(false);
});

it.each([
  ['bam', 'sam,unsorted.bam,cram', undefined],
  ['qname_sorted.bam', 'bam', 'bam'],
  ['sam', 'unsorted.bam', 'unsorted.bam'],
  ['sam', 'bam', 'bam'],
  ['bed', 'bed12', 'bed12'],
  ['fasta.gz', 'len', 'len'],
  ['vcf_bgzip', 'tabular', 'vcf'],
  ['bed_tabix.gz', 'tabular', 'bed'],
  ['bed_tabix.gz', 'interval_tabix.gz', undefined],
  ['maf', 'fasta', 'fasta'],
  ['maf', 'interval', 'interval'],
  ['maf', 'tabular', undefined],
  ['parquet', 'txt', 'csv'],
  ['bed6', 'tabular.gz', 'tabular.gz'],
  ['smi', 'mol2,sdf', 'sdf'],
  ['biom2', 'biom1', 'biom1'],
])('converts %s at an input for %s to %s', (extension, formats, to) => {
  expect(createConverterFinder(datatypes, () => true)(formats.split(','), extension)?.to).toBe(to);
});
