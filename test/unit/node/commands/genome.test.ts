/** The decisions of `galaxy-node genome install`, and its handling of FASTA text. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { FastaTidier } from '../../../../node/commands/genome/fasta.js';
import { buildManagerInputs, getBwaValues, getStarValues } from '../../../../node/commands/genome/manager-inputs.js';
import { chooseGenomeOffer } from '../../../../node/commands/genome/offer.js';
import { checkGenomeNames, parseIndexNames, planGenomeSteps } from '../../../../node/commands/genome/plan.js';
import type { ListedToolOrDataBundle } from '../../../../node/network/bundles/bundles.js';
import { formatGenomeInstall, INDEX_MANAGERS } from '../../../../node/toolbox/data-tables/genome-managers.js';
import type { LoadedToolParameter } from '../../../../node/toolbox/loaded.js';

function tidy(text: string, chunkBytes = 1000) {
  const tidier = new FastaTidier('the file');
  const bytes = Buffer.from(text);
  const pieces: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += chunkBytes) pieces.push(tidier.push(bytes.subarray(at, at + chunkBytes)));
  const { rest, summary } = tidier.finish();
  return { text: Buffer.concat([...pieces, rest]).toString(), ...summary };
}

const tablesWith = (...filled: string[]) => ({
  table: (name: string) => ({
    name,
    columns: new Map([['value', 0]]),
    rows: [[filled.includes(name) ? 'g' : 'other']],
  }),
});

describe('FASTA text', () => {
  it('gets lines of 60 bases, whatever its line ends, widths and chunks', async () => {
    const sequences = fc.array(fc.stringMatching(/^[ACGTNacgt]{1,200}$/, { size: 'max' }), { minLength: 1 });
    const layout = [fc.constantFrom('\n', '\r\n', '\r', ' \n\n'), fc.integer({ min: 1, max: 90 })] as const;
    await fc.assert(
      fc.property(sequences, ...layout, fc.integer({ min: 1, max: 300 }), (all, end, width, chunkBytes) => {
        const lines = (length: number) =>
          all.flatMap((one, index) => [`>s${index} text`, ...(one.match(new RegExp(`.{1,${length}}`, 'g')) ?? [])]);
        const result = tidy(lines(width).join(end), chunkBytes);
        expect(result.text).toBe(`${lines(60).join('\n')}\n`);
        expect(result).toMatchObject({ bases: all.join('').length, sequences: all.length });
        expect(result.digest).toBe(tidy(result.text).digest);
      }),
    );
  });

  it('has another digest for another name, base or boundary', () => {
    const texts = ['>a\nAC\n>b\nGT', '>a\nACG\n>b\nT', '>a\nAC\n>c\nGT', '>a\nAC\n>b\nGA'];
    expect(new Set(texts.map((text) => tidy(text).digest)).size).toBe(texts.length);
  });

  it.each([
    ['', 'it has no sequence'],
    ['@read\nACGT\n+\nIIII\n', 'does not begin with a ">" line'],
    ['>a\r\nACGT\r\nAC-T\r\n', 'line 3 contains "-"'],
    ['>a\nACGT>b\nACGT\n', 'line 2 contains ">"'],
    ['>a one\nA\n>a two\nC\n', 'the name a in line 3 is used twice'],
    ['>a\n>b\nACGT\n', 'the sequence a is empty'],
    ['>a\nACGT\n>b', 'the sequence b is empty'],
    ['>\nACGT\n', 'has no name'],
    [`>${'a'.repeat(70_000)}`, 'too long'],
  ])('is rejected with its cause (%#)', (text, reason) => {
    expect(() => tidy(text)).toThrow(reason);
  });
});

describe('the plan', () => {
  const readers = new Map([
    ['bwa_mem_indexes', ['bwa_mem']],
    ['lastz_seqs', ['lastz']],
    ['blastdb', ['blastn']],
  ]);
  const plan = (tables: ReturnType<typeof tablesWith>, chosen?: string) =>
    planGenomeSteps('g', tables, readers, chosen === undefined ? undefined : parseIndexNames(chosen));
  const summarise = (steps: ReturnType<typeof plan>) => steps.map((one) => `${one.manager.name}:${one.missingTables}`);

  it('has the tables that tools read and that lack the key, or the chosen ones', () => {
    expect(summarise(plan(tablesWith()))).toEqual(['sequence:all_fasta', 'twobit:lastz_seqs', 'bwa:bwa_mem_indexes']);
    expect(summarise(plan(tablesWith('all_fasta', 'lastz_seqs', 'bwa_mem_indexes')))).toEqual([
      'sequence:',
      'twobit:',
      'bwa:',
    ]);
    expect(summarise(plan(tablesWith('all_fasta'), 'HISAT2'))).toEqual(['sequence:', 'hisat2:hisat2_indexes']);
    expect(() => parseIndexNames('bwa,blast')).toThrow('There is no index "blast"');
  });

  it('offers the bundles of one institution, and none that count as code', () => {
    const bundle = (table: string, publisher: string, isCode = false): ListedToolOrDataBundle => {
      const name = `data:${table}/g`;
      return {
        id: name + publisher,
        name,
        bytes: 5,
        isCode,
        publishers: [publisher],
        holders: 1,
        state: 'available',
        notes: [],
      };
    };
    const listed = [
      bundle('lastz_seqs', 'A'),
      bundle('all_fasta', 'B'),
      bundle('bwa_mem_indexes', 'B'),
      bundle('lastz_seqs', 'B', true),
    ];
    const offer = chooseGenomeOffer('g', plan(tablesWith()), listed, { hasOwnSource: false });
    expect(offer).toMatchObject({ institution: 'B', steps: ['sequence', 'bwa'], bytes: 10 });
    expect(chooseGenomeOffer('h', plan(tablesWith()), listed, { hasOwnSource: false })).toBeUndefined();
  });

  it('never needs more memory for a smaller genome', () => {
    for (const manager of INDEX_MANAGERS) {
      const needs = [1e7, 4.9e7, 5.1e7, 1.5e8, 1.7e9, 3.2e9].map((bases) => manager.memory(bases));
      expect(needs, manager.name).toEqual(needs.toSorted((one, other) => one - other));
    }
  });

  it('lets no shell syntax into a name or a suggested command', () => {
    expect(() => checkGenomeNames('g', "it's $(mine)")).toThrow('cannot be the name');
    expect(formatGenomeInstall('mm10')).toBe('galaxy-node genome install mm10');
    expect(formatGenomeInstall('x; reboot')).toBe('galaxy-node genome install hg38');
  });
});

describe("a data manager's inputs", () => {
  const cases = [
    { value: 'default', inputs: [] },
    { value: 'advanced', inputs: [{ name: 'genomeSAindexNbases', type: 'integer' }] },
  ];
  const inputs = [{ name: 'options', type: 'conditional', test: { name: 'kind' }, cases }] as LoadedToolParameter[];
  const tool = { id: 'star', version: '9', inputs };

  it("follow the examples of STAR's manual", () => {
    const bare = { ...tool, inputs: [] };
    expect(getStarValues(bare, { bases: 1.1e6, sequences: 1 })).toEqual({ genomeSAindexNbases: 9 });
    expect(getStarValues(bare, { bases: 1e5, sequences: 1 })).toEqual({ genomeSAindexNbases: 7 });
    expect(getStarValues(bare, { bases: 3.3e9, sequences: 100_000 })).toEqual({ genomeChrBinNbits: 15 });
    expect(getStarValues(bare, { bases: 3.2e9, sequences: 455 })).toEqual({});
  });

  const withParameters = (...names: string[]) => ({
    ...tool,
    inputs: names.map((name) => ({ name })) as LoadedToolParameter[],
  });

  it("turn off the STAR manager's own formulas, and state both values", () => {
    const values = { genomeSAindexNbases: 14, genomeChrBinNbits: 18 };
    for (const expected of [values, { ...values, auto_sa_index_nbases: false, auto_chr_bin_nbits: false }]) {
      const manager = withParameters(...Object.keys(expected));
      expect(buildManagerInputs(manager, getStarValues(manager, { bases: 3.2e9, sequences: 455 }))).toEqual(expected);
    }
  });

  it("choose BWA's algorithm, and reject a manager that might take one that overflows", () => {
    const build = (bases: number, ...names: string[]) =>
      buildManagerInputs(withParameters(...names), getBwaValues(withParameters(...names), bases));
    expect(build(1.2e7, 'index_algorithm')).toEqual({ index_algorithm: 'is' });
    expect(build(1.1e9, 'index_algorithm')).toEqual({ index_algorithm: 'bwtsw' });
    expect(build(1e8)).toEqual({});
    expect(() => build(1.1e9)).toThrow('does not accept the settings index_algorithm');
  });

  it('select the case that has a parameter, and never drop a setting', () => {
    const options = { kind: 'advanced', genomeSAindexNbases: 6 };
    expect(buildManagerInputs(tool, { genomeSAindexNbases: 6 })).toEqual({ options });
    expect(buildManagerInputs(tool, {})).toEqual({});
    expect(() => buildManagerInputs(tool, { genomeChrBinNbits: 9 })).toThrow(
      'does not accept the settings genomeChrBinNbits',
    );
    expect(() => buildManagerInputs(tool, { kind: 'new' })).toThrow('does not accept the settings kind');
  });
});
