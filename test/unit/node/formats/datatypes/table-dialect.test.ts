import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { hasOutdatedMetadata, repairMetadata } from '../../../../../node/data/datasets/outdated-metadata.js';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import { writeCleanTable } from '../../../../../node/toolbox/table-program/clean-table.js';
import { LineWriter } from '../../../../../node/toolbox/table-program/lines.js';

const datatypes = createDatatypes();
const folder = mkdtempSync(join(tmpdir(), 'galaxy-dialect-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** Detects a file's datatype and dialect, and returns them with the text that a table tool would get. */
async function read(text: string, declared = 'auto', isAligned = false) {
  const [input, output] = [join(folder, 'input'), join(folder, 'output')];
  writeFileSync(input, text);
  const { extension, metadata } = await datatypes.inspect(input, declared);
  const isCleaned = extension === 'csv' || (Array.isArray(metadata.dialect) && metadata.dialect.length > 0);
  if (!isCleaned) return { extension, metadata, clean: text };
  const out = new LineWriter(output);
  try {
    writeCleanTable(input, out, extension === 'csv', isAligned);
  } finally {
    out.close();
  }
  return { extension, metadata, clean: readFileSync(output, 'utf8') };
}

const ROWS = 'g1\tkinase, putative\t12.5\t0.001\ng2\t5" end\t8\t1.2E-08\ng3\tMalmö\t-1234.5\tNA\n';

describe('a table as programs save it', () => {
  it.each([
    [
      'a spreadsheet, with commas',
      'gene,name,mass,p\r\ng1,"kinase, putative",12.5,0.001\r\ng2,"5"" end",8,1.2E-08\r\ng3,Malmö,-1234.5,NA\r\n,,,\r\n,,,\r\n',
    ],
    [
      'a spreadsheet, with semicolons',
      '\ufeffgene;name;mass;p\ng1;kinase, putative;12,5;0,001\ng2;"5"" end";8;1,2E-08\n;;;\ng3;Malmö;-1.234,5;NA\n',
    ],
    [
      'a spreadsheet, with tabs',
      'gene\tname\tmass\tp\ng1\t"kinase, putative"\t12,5\t0,001\ng2\t"5"" end"\t8\t1,2E-08\ng3\tMalmö\t-1234,5\tNA\n\t\t\t\n',
    ],
    [
      'a program that quotes everything',
      '"gene","name","mass","p"\n"g1","kinase, putative","12,5","0,001"\n"g2","5"" end","8","1,2E-08"\n"g3","Malmö","-1234,5","NA"\n',
    ],
  ])('has the cells of the clean file if it comes from %s', async (_, text) => {
    expect((await read(text)).clean).toBe(`gene\tname\tmass\tp\n${ROWS}`);
  });

  it.each([
    [
      'write.table',
      '"name" "mass" "p"\n"g1" "kinase, putative" 12.5 0.001\n"g2" "5\\" end" 8 1.2E-08\n"g3" "Malmö" -1234.5 NA\n',
    ],
    [
      'write.table with tabs',
      '"name"\t"mass"\t"p"\n"g1"\t"kinase, putative"\t12.5\t0.001\n"g2"\t"5\\" end"\t8\t1.2E-08\n"g3"\t"Malmö"\t-1234.5\tNA\n',
    ],
    ['write.table without quotes', `name\tmass\tp\n${ROWS}`],
    [
      'write.csv',
      '"","name","mass","p"\n"g1","kinase, putative",12.5,0.001\n"g2","5"" end",8,1.2E-08\n"g3","Malmö",-1234.5,NA\n',
    ],
    [
      'write.csv2',
      '"";"name";"mass";"p"\n"g1";"kinase, putative";12,5;0,001\n"g2";"5"" end";8;1,2E-08\n"g3";"Malmö";-1234,5;NA\n',
    ],
  ])("has each title above its column if it comes from R's %s", async (_, text) => {
    expect((await read(text)).clean).toBe(`\tname\tmass\tp\n${ROWS}`);
  });

  it.each([
    [
      'a comma in a title',
      'id;mass (g, dry);n\nP1;12,5;100\nP2;8,5;200\n',
      'id\tmass (g, dry)\tn\nP1\t12.5\t100\nP2\t8.5\t200\n',
    ],
    ['semicolons in a cell', 'otu1,5,k;p;c\notu2,7,k;q;d\n', 'otu1\t5\tk;p;c\notu2\t7\tk;q;d\n'],
    ['only text', 'sample,tissue\nfirst,liver\nsecond,lung\n', 'sample\ttissue\nfirst\tliver\nsecond\tlung\n'],
    ['spaces after its commas', 'id, n\na, 1\nb, 2\n', 'id\tn\na\t1\nb\t2\n'],
    ['a line break in a cell', 'id,note,n\na,"two\nlines",1\nb,x,2\n', 'id\tnote\tn\na\ttwo lines\t1\nb\tx\t2\n'],
    ['an empty row among its header lines', 'Results\t\n\t\nid\tn\na\t1\n\nb\t2\n', 'Results\t\n\nid\tn\na\t1\nb\t2\n'],
    [
      'a short header above text',
      'condition\ttype\ns1\ttreated\tpaired\ns2\tcontrol\tsingle\n',
      '\tcondition\ttype\ns1\ttreated\tpaired\ns2\tcontrol\tsingle\n',
    ],
  ])('is read correctly with %s', async (_, text, clean) => {
    expect((await read(text)).clean).toBe(clean);
  });

  it('offers the columns of the clean copy in forms', async () => {
    const { metadata } = await read('"mass";"p"\n"g1";12,5;0,5\n"g2";8;0,25\n');
    expect(metadata).toMatchObject({
      delimiter: ';',
      columns: 3,
      column_names: ['', 'mass', 'p'],
      column_types: ['str', 'float', 'float'],
    });
  });

  it('loses its empty rows also after the part that decides the dialect', async () => {
    const rows = 'a\t1\n'.repeat(20_000);
    expect((await read(`${rows}\t\n`)).clean).toBe(rows);
  });

  it('keeps the empty rows between others in place for a tool that matches rows by position', async () => {
    expect((await read('a,b\n1,2\n,\n3,4\n,\n', 'csv', true)).clean).toBe('a\tb\n1\t2\n\t\n3\t4\n');
  });

  it('fails if a point beside decimal commas may or may not group thousands', async () => {
    await expect(read('id;depth;mass\na;31.125;12,5\nb;28.500;30,2\n')).rejects.toThrow(/31\.125 in line 2/);
    expect((await read('id;reads;mass\na;31.125;1,5\nb;1.028.500;3\n')).clean).toContain('a\t31125\t1.5');
  });

  it('takes grouped thousands between tabs as a sign of decimal commas', async () => {
    await expect(read('id\tn\tmass\na\t12.500\t2,5\nb\t45\t1.250,5\n')).rejects.toThrow(/12\.500 in line 2/);
    const spaced = 'id\tn\tmass\na\t12\xa0500\t2,5\nb\t45\t1\xa0250,5\n';
    expect((await read(spaced)).clean).toBe('id\tn\tmass\na\t12500\t2.5\nb\t45\t1250.5\n');
  });

  it('reads grouped thousands between semicolons, or fails if a point may be a decimal mark', async () => {
    expect((await read('id;n\na;1.200\nb;950\nc;1.250.000\n')).clean).toBe('id\tn\na\t1200\nb\t950\nc\t1250000\n');
    expect((await read("id;n\na;1 200\nb;12\u202f000,5\nc;3'000\n")).clean).toBe(
      'id\tn\na\t1200\nb\t12000.5\nc\t3000\n',
    );
    await expect(read('id;n\na;1.200\nb;950\n')).rejects.toThrow(/1\.200 in line 2/);
  });

  it('takes the quotes off a list of names from R', async () => {
    expect((await read('"x"\n"TP53"\n"MYC"\n')).clean).toBe('x\nTP53\nMYC\n');
  });

  it('fails on a row that tools would skip as a comment', async () => {
    await expect(read('id,n\n#N/A,10\nb,5\nc,7\n', 'csv')).rejects.toThrow('Line 2 begins with #N/A');
  });

  it('fails with the line of a quote that has no end', async () => {
    await expect(read('id,note\na,x\nb,"open\nc,y\n', 'csv')).rejects.toThrow(
      /^Line 3 has a quoted cell that has no end/,
    );
  });
});

describe('a table whose cells only look like a dialect', () => {
  it.each([
    ['pairs of allele depths', 'id\tdepths\nv1\t12,5\nv2\t0,25\n'],
    ['intervals around a position', 'id\tinterval\nv1\t-10,10\nv2\t-3,4\n'],
    ['three decimals after a point', 'id\tp\tmz\na\t0,05\t301.125\nb\t0,2\t412.250\n'],
    ['no title for its last column', 'sample\treads\tmapped\ns1\t10\t9\tPASS\ns2\t20\t18\tFAIL\n'],
    ['commas that may group thousands', 'id\treads\na\t1,050\nb\t12,000\n'],
    ['lists beside decimal points', 'id\tstarts\tp\na\t0,05\t0.5\nb\t10,20\t0.25\n'],
    ['a quoted value from a GTF file', 'chr1\tgene_id\t"g1"\nchr1\tgene_id\t"g2"\n'],
    ['ditto marks', 'id\tplace\tn\na\tLund\t1\nb\t"\t2\nc\t"\t3\n'],
    ['quality scores', 'r1\tACG\t"II\nr2\tACG\tII"\n'],
    ['a first row without its last cell', 'g1\tkinase\ng2\tporin\t3\ng3\tligase\t4\n'],
    ['a title', 'Results\na\t1\nb\t2\n'],
    ['rows that end in a tab', 'id\tn\na\t1\t\nb\t2\t\n'],
    ['missing values in its only column', 'a\n\nb\n\n'],
  ])('stays unchanged with %s', async (_, text) => {
    expect((await read(text, 'tabular')).metadata.dialect).toEqual([]);
  });

  it.each([
    ['numbers with decimal commas', '0,5\n0,75\n12,25\n'],
    ['prose', 'First, wash the cells\nThen, spin them down\n'],
    ['a list of regions', 'chr1:1,000-2,500\nchr2:5,000-6,500\n'],
    ['a list of chemicals', '1,2-dichloroethane\n2,3-butanediol\n'],
    ['a list of lineages', 'k__Bacteria;p__Firmicutes\nk__Bacteria;p__Chlorobi\n'],
    ['statements', 'x = 1;\ny = 2;\n'],
  ])('is no CSV file if it is %s', async (_, text) => {
    expect((await read(text)).extension).toBe('txt');
  });
});

it('replaces the stored columns of a CSV file with those of its clean copy, when it first gets its dialect', () => {
  const stored = { peek: '', metadata: { column_names: ['mass'], column_types: ['str', 'str'] } };
  const detected = { column_names: ['', 'mass'], column_types: ['str', 'float'], dialect: ['short-header'] };
  expect(repairMetadata('csv', stored, detected)).toEqual(detected);
});

it('inspects a table again that was stored without its dialect', () => {
  const stored = (metadata: object) => ({
    peek: '',
    metadata: { columns: 2, column_types: ['str', 'int'], ...metadata },
  });
  expect(hasOutdatedMetadata('tabular', stored({}))).toBe(true);
  expect(hasOutdatedMetadata('tabular', stored({ dialect: [] }))).toBe(false);
  expect(hasOutdatedMetadata('vcf', stored({}))).toBe(false);
});
