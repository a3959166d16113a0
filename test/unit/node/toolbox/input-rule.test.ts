import { describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { createConverterFinder } from '../../../../node/toolbox/conversions.js';
import { createInputRule } from '../../../../node/toolbox/input-rule.js';
import type { DatatypeConverter, ToolInputDataset } from '../../../../node/toolbox/tool.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';

const datatypes = createDatatypes();
const converterFor = createConverterFinder(datatypes, () => true);

interface Case {
  tool?: string;
  state?: JsonObject;
  origin?: 'detected' | 'declared' | 'tool' | 'unfinished' | 'failed';
  metadata?: JsonObject;
}

/** Applies the rule. A named tool is a bundled one. */
function decide(
  extension: string,
  formats: string,
  { tool, state = {}, origin = 'detected', metadata = {} }: Case = {},
) {
  const record = { extension: origin === 'detected' || origin === 'failed' ? 'auto' : extension };
  const content =
    origin === 'unfinished' ? undefined : { extension, metadata, state: origin === 'failed' ? 'error' : 'ok' };
  const rule = createInputRule(
    { datatypes, converterFor },
    { id: tool ?? 'installed', ...(tool && { bundled: true }) },
    state,
    { isUpload: () => origin === 'declared', hasEmptyRecords: () => origin === 'tool' },
  );
  return rule(formats.split(','))({ record, content, hid: 1 } as ToolInputDataset);
}

const stepsOf = (last: DatatypeConverter | undefined): string[] => (last ? [...stepsOf(last.after), last.tool] : []);

describe('a dataset of another datatype', () => {
  it.each([
    ['maf', 'fasta'],
    ['wig', 'interval'],
    ['biom2', 'biom1'],
    ['sdf', 'smi'],
  ])('is converted from %s to %s for bundled and installed tools alike', (extension, format) => {
    expect(decide(extension, format)?.to).toBe(format);
    expect(decide(extension, format, { tool: 'bundled' })?.to).toBe(format);
  });

  it('is not refused if it has failed, because it then pauses only its own jobs', () => {
    expect(decide('data', 'fasta')?.rejection).toContain('binary');
    expect(decide('data', 'fasta', { origin: 'failed' })).toBeUndefined();
  });

  it.each(['tsv', 'bed,bam'])('gets tabs if it is CSV, and the input takes a kind of table such as %s', (formats) => {
    expect(decide('csv', formats)).toMatchObject({ tool: 'csv_to_tabular' });
  });

  it.each<[string, string, NonNullable<Case['origin']>, RegExp]>([
    ['bigwig', 'wig', 'tool', /binary/],
    ['bam', 'tabular', 'tool', /binary/],
    ['xlsx', 'tabular,csv', 'detected', /binary/],
    ['png', 'txt', 'tool', /binary/],
    ['bam', 'pbed', 'tool', /binary/],
    ['data', 'fasta', 'detected', /binary/],
    ['fasta', 'bam', 'tool', /is text/],
    ['gro', 'pdb', 'tool', /no such converter/],
    ['fastqsanger.gz', 'pdb', 'unfinished', /compressed/],
    ['bed', 'fasta', 'detected', /another kind/],
    ['fastqsanger', 'tabular', 'declared', /another kind/],
    ['json', 'fastqsanger.gz,bam', 'detected', /another kind/],
  ])('is refused as %s at an input for %s (%s)', (extension, formats, origin, reason) => {
    expect(decide(extension, formats, { origin })?.rejection).toMatch(reason);
  });

  it.each<[string, string, NonNullable<Case['origin']>]>([
    ['txt', 'tabular', 'detected'],
    ['tabular', 'bed', 'detected'],
    ['fastq', 'fastqsanger', 'detected'],
    ['tabular', 'fasta', 'tool'],
    ['data', 'fasta', 'tool'],
    ['binary', 'pbed', 'detected'],
    ['expression.json', 'bam', 'tool'],
    ['tabular', 'bam', 'unfinished'],
    ['bam', 'site_format', 'tool'],
  ])('is passed on as %s to an input for %s (%s), whose tool may well read it', (extension, formats, origin) => {
    expect(decide(extension, formats, { origin })).toBeUndefined();
  });
});

describe('a table in a dialect', () => {
  const quoted = { metadata: { delimiter: '\t', dialect: ['quotes'] } };
  const semicolons = { metadata: { delimiter: ';', dialect: [] } };

  it('is cleaned for a bundled tool that reads columns, also after decompression', () => {
    expect(stepsOf(decide('tabular', 'tabular', { tool: 'join1', ...quoted }))).toEqual(['CONVERTER_clean_table']);
    expect(stepsOf(decide('tabular.gz', 'tabular', { tool: 'join1', ...quoted }))).toEqual([
      'CONVERTER_gz_to_uncompressed',
      'CONVERTER_clean_table',
    ]);
  });

  it('stays as it is for tools that read lines, for installed tools, and if it is clean', () => {
    expect(decide('tabular', 'txt', { tool: 'Grep1', ...quoted })).toBeUndefined();
    expect(decide('tabular', 'tabular', quoted)).toBeUndefined();
    expect(decide('tabular', 'tabular', { tool: 'join1', metadata: { dialect: [] } })).toBeUndefined();
  });

  it('is cut by its columns whether the user chooses tabs or commas, but not for another delimiter', () => {
    const cut = (delimiter: string) => decide('csv', 'txt', { tool: 'Cut1', state: { delimiter }, ...semicolons });
    expect(cut('T')).toMatchObject({ tool: 'csv_to_tabular' });
    expect(cut('C')).toMatchObject({ tool: 'csv_to_tabular', parameters: { delimiter: 'T' } });
    expect(cut('U')).toBeUndefined();
    const count = decide('csv', 'tabular', { tool: 'Count1', state: { delim: 'C' }, ...semicolons });
    expect(count).toMatchObject({ tool: 'csv_to_tabular', parameters: { delim: 'T' } });
  });

  it('keeps its empty rows for Paste, which matches rows by position', () => {
    for (const extension of ['tabular', 'csv'])
      expect(decide(extension, 'txt', { tool: 'Paste1', ...quoted })?.tool).toBe('CONVERTER_aligned_table');
  });

  it('keeps the rows that a tool left empty, but not those of an upload', () => {
    const clean = (origin: NonNullable<Case['origin']>, ...dialect: string[]) =>
      decide('tabular', 'txt', { tool: 'Cut1', origin, metadata: { dialect } })?.tool;
    expect(clean('declared', 'empty-rows')).toBe('CONVERTER_clean_table');
    expect(clean('tool', 'empty-rows')).toBeUndefined();
    expect(clean('tool', 'empty-rows', 'quotes')).toBe('CONVERTER_aligned_table');
  });

  it('gets commas for an installed CSV tool, unless the user declared it or chose semicolons, or the tool takes any text', () => {
    expect(stepsOf(decide('csv', 'csv', semicolons))).toEqual(['csv_to_tabular', 'tabular_to_csv']);
    expect(decide('csv', 'csv', { ...semicolons, origin: 'declared' })).toBeUndefined();
    expect(decide('csv', 'csv', { ...semicolons, state: { options: { separator: ';' } } })).toBeUndefined();
    expect(decide('csv', 'csv,txt', semicolons)).toBeUndefined();
  });
});
