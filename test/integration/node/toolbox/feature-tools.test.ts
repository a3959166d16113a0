/** Tests the tools for genes and features. Expected values are Galaxy's, except where docs/tools/bundled-tools.md differs. */
import { beforeAll, describe, expect, it } from 'vitest';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { fakeDatasetId } from '../../../fixtures/node/toolbox/fake-context.js';
import { createTestToolbox, runTool } from '../../../fixtures/node/toolbox/run-tool.js';
import { itWithPrograms } from '../../../support/programs.js';

let toolbox: Toolbox;
beforeAll(async () => {
  toolbox = await createTestToolbox([], true);
});

const hda = (number: number) => ({ src: 'hda', id: fakeDatasetId(number) });
/** Joins lines in which `|` stands for a tab. */
const table = (...lines: string[]) => lines.map((line) => `${line.replaceAll('|', '\t')}\n`).join('');

/** Runs a tool on one dataset, under whichever name the tool gives its input. */
async function run(tool: string, inputs: JsonObject, extension: string, text: string, ...others: string[]) {
  const datasets = { input: hda(1), input1: hda(1), input_file1: hda(1) };
  const { outputs, ...result } = await runTool(toolbox, tool, { ...datasets, ...inputs }, [
    { text, extension },
    ...others,
  ]);
  return { ...result, output: Object.values(outputs)[0] };
}

describe('Gene BED To Exon/Intron/Codon BED', () => {
  const genes = table(
    'track name=genes',
    'c|100|200|p|0|+|110|177|0|3|17,2,30,|0,41,70,',
    'c|300|400|m|0|-|326|364|0|2|30,40|0,60',
  );
  const plus = (...spans: string[]) => spans.map((span) => `c|${span}|p|0|+`);
  const minus = (...spans: string[]) => spans.map((span) => `c|${span}|m|0|-`);

  it.each([
    ['transcribed', [...plus('100|117', '141|143', '170|200'), ...minus('300|330', '360|400')]],
    ['coding', [...plus('110|117', '141|143', '170|177'), ...minus('326|330', '360|364')]],
    ['utr5', [...plus('100|110'), ...minus('364|400')]],
    ['utr3', [...plus('177|200'), ...minus('300|326')]],
    ['intron', [...plus('117|141', '143|170'), ...minus('330|360')]],
    ['codon', [...plus('110|113', '113|116', '170|173', '173|176'), ...minus('361|364')]],
  ])('extracts the region %s on both strands', async (region, lines) => {
    expect(await run('gene2exon1', { region }, 'bed', genes)).toMatchObject({ exitCode: 0, output: table(...lines) });
  });

  it.each([
    ['+', ['0|3', '12|15', '15|18']],
    ['-', ['1|4', '10|13', '13|16', '16|19']],
  ])('keeps the reading frame across an intron on the strand %s', async (strand, codons) => {
    const { output } = await run(
      'gene2exon1',
      { region: 'codon' },
      'bed',
      table(`c|0|19|g|0|${strand}|0|19|0|2|4,9|0,10`),
    );
    expect(output).toBe(table(...codons.map((codon) => `c|${codon}|g|0|${strand}`)));
  });

  it('fails on a line of six columns', async () => {
    expect(await run('gene2exon1', {}, 'bed', table('#comment', 'c|1|9|g|0|+'))).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/^Line 2, .* needs the 12 columns of BED/),
    });
  });
});

describe('converters in the tool panel', () => {
  it('BED-to-GFF writes no header, and keeps the columns that GFF lacks as attributes', async () => {
    const bed = table('# genes', 'c|0|9', 'c|10|40|g|5|-|10|40|0|2|4,20|0,10', 'c|5|9|p|7|.|1.5|-1');
    expect((await run('bed2gff1', {}, 'bed', bed)).output).toBe(
      table(
        'c|bed2gff|feature2|1|9|0|+|.|group2;',
        'c|bed2gff|mRNA|11|40|5|-|.|mRNA g;',
        'c|bed2gff|exon|11|14|5|-|.|exon g;',
        'c|bed2gff|exon|21|40|5|-|.|exon g;',
        'c|bed2gff|p|6|9|7|.|.|p; column_7 "1.5"; column_8 "-1";',
      ),
    );
  });

  it("GFF-to-BED makes ascending blocks of a transcript's exons, wherever its lines are", async () => {
    const line = (type: string, span: string, id = 't') => `c|s|${type}|${span}|.|-|.|transcript_id "${id}";`;
    const gtf = table(
      ...[line('transcript', '11|60'), line('exon', '41|60'), line('CDS', '41|50'), line('exon', '1|5', 'u')],
      ...[line('exon', '11|20'), line('CDS', '15|20'), 'c|s|gap|7|9|.|.|.|ID=a'],
    );
    expect((await run('gff2bed1', {}, 'gtf', gtf)).output).toBe(
      table('c|10|60|t|0|-|14|50|0|2|10,20|0,30', 'c|0|5|u|0|-', 'c|6|9|gap|0|.'),
    );
  });

  it("Wiggle-to-Interval fails on a download that reached the Table Browser's limit", async () => {
    const wiggle = table('variableStep chrom=c span=2', '5|1', '-'.repeat(17), 'Reached output limit of 1', 'Advice');
    expect(await run('wiggle2simple1', {}, 'wig', wiggle)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('The data is incomplete'),
    });
  });
});

describe('implicit converters', () => {
  const PEAK = 'c|10|20|p|2500|.|5.1|10.2|8.1|5';
  const GAPPED = 'c|10|40|g|.|.|10|40|.|2|4,20|0,10|5.1|10.2|8.1';

  it.each([
    ['interval_to_bed', 'encodepeak', [PEAK], [PEAK]],
    ['interval_to_bed', 'interval', ['chr|from|to|gene', '"c"|1e+05|100001.0|"g"'], ['c|100000|100001|g']],
    ['interval_to_bed', 'interval', ['#name|chrom|strand|start|end|p', 'g|c|-1|1|9|0.5'], ['c|1|9|g|0|-|0.5']],
    ['interval_to_bed6', 'interval', [PEAK, GAPPED], ['c|10|20|p|2500|.', 'c|10|40|g|0|.']],
    ['interval_to_bedstrict', 'interval', [PEAK], ['c|10|20|p|2500|.']],
    ['interval_to_bed12', 'interval', [PEAK], ['c|10|20|p|2500|.|10|20|0|0|,|,']],
    ['interval_to_bed12', 'interval', [GAPPED], ['c|10|40|g|0|.|10|40|0|2|4,20|0,10']],
    ['gff_to_bed', 'gff3', ['c|s|peak|1|9|7.5|.|.|ID=a', '##FASTA', '>c'], ['c|0|9|peak|7.5|.']],
    ['bed_to_fli', 'bed', ['c|1|2|g', 'c|3|4|g'], ['10       ', 'g|g|c:1-2', 'g|g|c:3-4']],
  ])('%s keeps what the result can hold of %s (example %#)', async (name, extension, lines, expected) => {
    expect((await run(`CONVERTER_${name}_0`, {}, extension, table(...lines))).output).toBe(table(...expected));
  });

  it.each([
    ['CONVERTER_interval_to_bed_0', 'interval', ['c|1|9|a', 'c|NA|NA|b']],
    ['CONVERTER_interval_to_bed6_0', 'interval', ['c|1|9|a', 'c|9|1|b']],
    ['CONVERTER_interval_to_bgzip_0', 'bed', ['c|1|9|a', 'c|1.23E+08|1.24E+08|b']],
    ['CONVERTER_bed_to_gff_0', 'bed', ['c|1|9', 'c|10|40|g|5|-|10|40|0|2|4|0,20']],
    ['CONVERTER_gff_to_bed_0', 'gff', ['c|s|a|1|9|.|+|.|a', 'c|s|a|x|9|.|+|.|a']],
    ['gff2bed1', 'gff', ['c|s|a|1|9|.|+|.|a', 'c|s|a|1']],
    ['CONVERTER_fasta_to_tabular', 'fasta', ['', 'ACGT', '>a', 'AC']],
    ['CONVERTER_fasta_to_len', 'fasta', ['', 'ACGT', '>a', 'AC']],
  ])('%s fails on a line that it cannot convert', async (tool, extension, lines) => {
    const result = await run(tool, {}, extension, table(...lines));
    expect(result).toMatchObject({ exitCode: 1, stderr: expect.stringMatching(/line 2\b/i) });
  });

  it('read the first sequence of FASTA that was stored with a byte-order mark and CRLF', async () => {
    const fasta = '\ufeff>a\r\nAC\r\n>b\r\nGTT';
    expect((await run('CONVERTER_fasta_to_tabular', {}, 'fasta', fasta)).output).toBe(table('a|AC', 'b|GTT'));
    expect((await run('CONVERTER_fasta_to_len', {}, 'fasta', fasta)).output).toBe(table('a|2', 'b|3'));
  });

  itWithPrograms('obabel')('fail instead of skipping a molecule', async () => {
    expect(await run('CONVERTER_molecules', {}, 'smi', 'CCO\nC1C[Zz]\nCO\n')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('of 3 molecules'),
    });
  });
});

const feature = (type: string, attributes: string) => `c|s|${type}|1|9|.|+|.|${attributes}`;
const GTF = [
  feature('exon', 'gene_id "g1"; transcript_id "t1"; FPKM "0"; level 2;'),
  feature('exon', 'gene_id "g1"; transcript_id "t1"; FPKM "10.5"; level 1;'),
  feature('CDS', 'gene_id "g1"; transcript_id "t1"; FPKM "9"; type "é";'),
  feature('exon', 'gene_id "g2"; transcript_id "t2";'),
  feature('gene', 'gene_id "g 3"; transcript_id "";'),
];
const gtfLines = (...indexes: number[]) => indexes.map((index) => GTF[index] as string);

describe('Extract features', () => {
  it('keeps comments and the selected values, whatever their characters', async () => {
    const kept = ['##gff-version 3', feature("5' UTR, é", 'ID=a'), feature('exon', 'ID=b')];
    const text = table(...kept, '', feature('é', 'ID=c'), '##FASTA', '>c', 'ACGT');
    const inputs = { column_choice: { col: '2', feature: ["5' UTR, é", 'exon'] } };
    expect(await run('Extract_features1', inputs, 'gff3', text)).toMatchObject({
      output: table(...kept),
      stdout: expect.stringContaining('Kept 2 of 3 lines'),
    });
    expect(await run('Extract_features1', inputs, 'gff3', table(...kept, 'short'))).toMatchObject({ exitCode: 1 });
  });
});

describe('Filter GFF data by attribute', () => {
  const filter = (cond: string, lines = GTF) => run('gff_filter_by_attribute', { cond }, 'gtf', table('#', ...lines));

  it.each<[string, number[]]>([
    ["gene_id=='g 3' or transcript_id in ['t2']", [3, 4]],
    ['FPKM==0 or FPKM __gt__ 9.5', [0, 1]],
    ['level==2', [0]],
    ["any(gene_id=='3' for gene_id in gene_id.split()) or gene_id=='g2'", [3, 4]],
    ["any(part in gene_id for part in ['2', '3'])", [3, 4]],
    ["type=='é' and type(FPKM)!=type(gene_id)", [2]],
    ['FPKM is None and Parent is None', [3, 4]],
  ])('evaluates %s', async (cond, kept) => {
    expect(await filter(cond)).toMatchObject({ exitCode: 0, output: table(...gtfLines(...kept)) });
  });

  it('counts the lines that lack a compared attribute', async () => {
    expect((await filter('FPKM>5')).stdout).toMatch(/Kept 2 of 5 lines.*Skipped 2 invalid .* line #5/s);
  });

  it('finds an attribute that first occurs late in the file', async () => {
    const late = feature('exon', 'rank "7";');
    expect((await filter('rank==7', [...Array(300).fill(GTF[0]), late])).output).toBe(table(late));
  });

  it('reads an attribute as text where it is compared with quoted text', async () => {
    expect(await filter("level=='2'")).toMatchObject({ output: expect.stringMatching(/^[^\n]*level 2;\n$/) });
  });

  it.each([
    ["gene!='g1'", 'No line has the attribute gene.'],
    ['gene_id==g1', 'No line has the attribute g1.'],
    ["open('x')", 'open() is not known'],
  ])('fails on %s', async (cond, message) => {
    expect(await filter(cond)).toMatchObject({ exitCode: 1, stderr: expect.stringContaining(message) });
  });
});

describe('Filter GFF data by feature count', () => {
  const filter = (cond: string, lines: string[]) =>
    run('gff_filter_by_feature_count', { feature_name: 'exon', cond }, 'gff', table(...lines));

  it.each<[string, number[]]>([
    ['>0', [0, 1, 2, 3]],
    ['>= 2', [0, 1, 2]],
    ['__lt__2', [3, 4]],
  ])('keeps the transcripts with %s exons', async (cond, kept) => {
    expect((await filter(cond, GTF)).output).toBe(table(...gtfLines(...kept)));
  });

  it('groups GFF3 by parent up to its sequences, and older GFF by its ninth column', async () => {
    const spliced = [feature('mRNA', 'ID=m'), feature('exon', 'Parent=m'), feature('exon', 'ID=e;Parent=m')];
    const gff3 = await filter('==2', [...spliced, feature('mRNA', 'ID=n'), '##FASTA', '>c', 'ACGT']);
    expect(gff3).toMatchObject({ output: table(...spliced), stdout: 'Kept 3 of 4 lines.\n' });
    const pair = [feature('exon', 'a'), feature('exon', 'a')];
    expect((await filter('==2', [...pair, feature('exon', 'b')])).output).toBe(table(...pair));
  });

  it('counts the exons of transcripts whose lines are interleaved', async () => {
    expect((await filter('>1', gtfLines(0, 3, 1))).output).toBe(table(...gtfLines(0, 1)));
  });

  it('counts the exons of each mRNA, and keeps the gene of one that is kept', async () => {
    const exons = [feature('exon', 'ID=e;Parent=m,n'), feature('exon', 'Parent=m')];
    const spliced = [feature('gene', 'ID=g'), feature('mRNA', 'ID=m;Parent=g'), ...exons];
    const others = [feature('mRNA', 'ID=n;Parent=g'), feature('gene', 'ID=h')];
    expect((await filter('>1', [...spliced, ...others])).output).toBe(table(...spliced));
  });

  it('fails on anything but a comparison with a number', async () => {
    expect(await filter('>1 or 1', GTF)).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('such as >=2') });
  });
});

describe('Filter GTF data by attribute values_list', () => {
  const filter = (name: string, list: string, lines = GTF) =>
    run('gtf_filter_by_attribute_values_list', { attribute_name: name, ids: hda(2) }, 'gtf', table(...lines), list);

  it("matches whole values with the list's first column, and nothing with a blank line", async () => {
    expect((await filter('gene_id', 'g2 \tg1\r\ng\n', ['#a', ...GTF])).output).toBe(table('#a', ...gtfLines(3)));
    expect((await filter('transcript_id', 't2\n\n')).output).toBe(table(...gtfLines(3)));
  });

  it('fails if no line has the attribute, and on a short line', async () => {
    expect((await filter('p_id', 'g1\n')).stderr).toContain('No line has the attribute p_id');
    expect(await filter('gene_id', 'g1\n', ['c|s'])).toMatchObject({ exitCode: 1 });
  });
});

it('Create single interval treats its texts as data', async () => {
  const inputs = { chrom: '-v%s', start: 0, end: 5, name: " a  'b", strand: 'minus' };
  expect((await runTool(toolbox, 'createInterval', inputs)).outputs).toEqual({
    out_file1: table('-vXs|0|5|_a___sq__b|0|-'),
  });
});

it('Secure Hash writes the digests that the standards give for "abc"', async () => {
  expect((await run('secure_hash_message_digest', { algorithms: ['md5', 'sha1'] }, 'txt', 'abc')).output).toBe(
    table('#md5|sha1', '900150983cd24fb0d6963f7d28e17f72|a9993e364706816aba3e25717850c26c9cd0d89d'),
  );
});

describe('an interval whose last cell is empty', () => {
  const rows = table('chr1|10|20|a|0|+|note', 'chr1|30|40|b|0|+|');

  itWithPrograms('bedtools')('keeps its width in bedtools', async () => {
    const inputs = { inputA: hda(1), reduce_or_iterate: { selector: 'iterate', inputB: hda(1) } };
    expect(await run('bedtools_intersectbed', inputs, 'bed', rows)).toMatchObject({ exitCode: 0, output: rows });
  });

  it('keeps its width in the conversion to BED', async () => {
    expect(await run('CONVERTER_interval_to_bed_0', {}, 'interval', rows)).toMatchObject({ exitCode: 0, output: rows });
  });
});

itWithPrograms('bedtools')('SortBED orders scores as numbers', async () => {
  const [best, worst, middle] = ['c|100|200|a|1000|.', 'c|150|300|b|80|.', 'c|400|500|d|200|.'];
  const inputs = { order: { option: '-chrThenScoreD' }, header: true };
  expect(await run('bedtools_sortbed', inputs, 'bed', table('#peaks', best, worst, middle))).toMatchObject({
    exitCode: 0,
    output: table('#peaks', best, middle, worst),
  });
});

it('Sort fails on a column that no line has', async () => {
  const { exitCode, stderr } = await run('sort1', { column: '2', style: 'num' }, 'txt', 'b 2\na 10\n');
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining('No line has column 2')]);
});
