/**
 * Seeded property tests for the parsers of user input: each returns a correct result of limited size or rejects the
 * input, and never crashes.
 */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { afterAll, describe, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { z } from 'zod';
import { readModelStoreArchive } from '../../../node/data/model-store/read.js';
import { parseBase64Spreadsheet } from '../../../node/data/workbooks/spreadsheet.js';
import { readTarEntries, streamTarArchive } from '../../../node/formats/archives/tar.js';
import { streamZipArchive } from '../../../node/formats/archives/zip-writer.js';
import { parseUserYaml, stringifyYamlWithJsonFallback } from '../../../node/formats/yaml.js';
import { applyRuleBuilderRules, ruleBuilderRuleSetSchema } from '../../../node/jobs/collection-ops/rule-set.js';
import { parseGaWorkflow, serializeGaWorkflow } from '../../../node/workflows/ga.js';
import { readWorkflow } from '../../../node/workflows/read.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { parseUserJson } from '../../../protocol/runtime/input/json.js';
import { streamJsonArrayItems } from '../../../protocol/runtime/input/json-list.js';
import { UNTRUSTED_INPUT_LIMITS, UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import { UNLIMITED_CPU_AND_MEMORY_SHARE } from '../../../protocol/runtime/input/shares.js';
import { validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import {
  buildColumnDoublingRules,
  buildEmptyObjectsJson,
  buildNestedAliasYaml,
  buildNestedWorkflowGraph,
  buildXlsxFile,
  createZipMember,
  generateArray,
  IDENTIFIER_COLUMN_RULE,
} from '../../fixtures/node/oversized.js';
import { scratchFolder } from '../../support/processes.js';
import { buildTarArchive } from '../../support/tar.js';
import { readZipTexts } from '../../support/zip.js';

const scratch = scratchFolder();
afterAll(() => scratch.remove());

function forAll<T>(arbitrary: fc.Arbitrary<T>, numRuns: number, holds: (value: T) => Promise<void>) {
  return fc.assert(fc.property(arbitrary, holds), { seed: 60, numRuns });
}

/** Returns undefined for an error that becomes a 400 or a 413, and fails on any other. */
async function unlessRefused<T>(read: () => T | Promise<T>): Promise<T | undefined> {
  try {
    return await read();
  } catch (error) {
    if (isDomainError(error) && ['bad-request', 'too-large'].includes(error.kind)) return undefined;
    throw error;
  }
}

const between = (min: number, max: number) => fc.integer({ min, max });
const words = (text: string) => fc.constantFrom(...text.split(' '));
const json = fc.jsonValue({ maxDepth: 3 }).map((value): unknown => JSON.parse(JSON.stringify(value)));
const damage = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 4 });

function damaged(bytes: Buffer, changes: [number, number][]): Buffer {
  const copy = Buffer.from(bytes);
  for (const [at, byte] of changes) copy[at % copy.length] = byte;
  return copy;
}

describe('JSON', () => {
  const read = (text: string) => parseUserJson(text, new UntrustedInputLimitTracker('anonymous', 'It'));
  const large = buildEmptyObjectsJson(UNTRUSTED_INPUT_LIMITS.anonymous.max.values);

  it('counts a large list wherever it is and however it is encoded', () => {
    const wrapper = fc.constantFrom<(text: string, other: string) => string>(
      (text, other) => `[${other},${text}]`,
      (text, other) => `\n{"paste_content": ${other}, "b": ${text}}`,
      (text) => JSON.stringify(text),
      (text) => JSON.stringify(`\t${text}`).replaceAll('[', '\\u005b'),
    );
    return forAll(fc.tuple(fc.array(wrapper, { maxLength: 5 }), json), 200, async ([wrappers, other]) => {
      const around = (inner: string) => wrappers.reduce((text, wrap) => wrap(text, JSON.stringify(other)), inner);
      expect(read(around('[]'))).toEqual(JSON.parse(around('[]')));
      expect(() => read(around(large))).toThrow('anonymous.values');
    });
  });

  it('does not count pasted data', () => {
    expect(read(JSON.stringify({ targets: JSON.stringify([{ paste_content: large }]) }))).toBeDefined();
  });

  it('splits exactly the lists that JSON.parse accepts, in chunks of any size', () => {
    const valid = fc.array(json).map((list) => JSON.stringify(list, null, 1));
    const noise = fc.string({ unit: words('[ ] { } , " \\ 1 "é" []'), maxLength: 5 }).map((text) => `[${text}]`);
    return forAll(fc.tuple(fc.oneof(valid, noise), between(1, 30)), 600, async ([text, size]) => {
      const bytes = Buffer.from(text);
      const chunks = generateArray(Math.ceil(bytes.length / size), (n) => bytes.subarray(n * size, (n + 1) * size));
      const items = Readable.from(
        streamJsonArrayItems(Readable.from(chunks), new UntrustedInputLimitTracker('importItem', 'It')),
      ).toArray();
      const found = await items.then((all) => all.map((item) => JSON.parse(item))).catch(() => undefined);
      expect(found).toEqual(read(text));
    });
  });

  it('reports only one of 200,000 validation problems', () => {
    const names = z.array(z.string().min(1));
    const value = generateArray(200_000, () => '');
    expect(validateWithSchema(names, value).problem).toMatchObject({ path: '0', reason: 'must not be empty' });
    expect(validateWithSchema(z.union([names, names.max(1e6)]), value).problem?.reason).toBe(
      'has too many invalid values',
    );
    expect(validateWithSchema(z.object({ a: z.array(names) }), { a: [value] }).problem).toBeDefined();
  });
});

describe('workflows', () => {
  it('reads YAML as the library does', () =>
    forAll(json, 200, async (value) => {
      const text = stringify({ first: value, alias: value });
      expect(parseUserYaml(text, 'It')).toEqual(parse(text));
    }));

  it.each(['a: 1\na: 2', 'a: *b', 'a: [1', 'a: 1\n---\nb: 2', '[a]: 1', 'a: "\\q"'])('rejects the YAML %j', (text) => {
    expect(() => parseUserYaml(text, 'It')).toThrow(/at line \d, column \d/);
  });

  it('writes a very large value as JSON', () => {
    const value = { list: generateArray(50_000, (n) => n) };
    expect(JSON.parse(stringifyYamlWithJsonFallback(value))).toEqual(value);
  });

  it('limits aliases by their expanded size', () =>
    forAll(fc.tuple(between(1, 14), between(1, 9), words('[] {} x [x,x] ~')), 80, async ([levels, width, leaf]) => {
      const read = () => readWorkflow(buildNestedAliasYaml(levels, width, leaf));
      if (width ** levels < 5000) expect(read().rest[`a${levels}`]).toHaveLength(width);
      if (width ** levels > UNTRUSTED_INPUT_LIMITS.yaml.max.values) expect(read).toThrow('yaml.values');
    }));

  it('limits a $graph by its number of expanded steps', () =>
    forAll(fc.tuple(between(1, 12), between(1, 10)), 25, async ([levels, width]) => {
      const steps = generateArray(levels, (level) => width ** (level + 1)).reduce((sum, count) => sum + count);
      const read = () => readWorkflow(buildNestedWorkflowGraph(levels, width));
      if (steps <= UNTRUSTED_INPUT_LIMITS.workflow.max.steps) expect(read().steps).toHaveLength(width);
      else expect(read).toThrow('workflow.steps');
    }));

  it('either rejects a random document or returns a workflow that can be stored and read again', () => {
    const key = words(
      'id label type steps in out run state tool_state source outputSource $link doc constructor workflow_outputs input_connections subworkflow rename default a 0',
    );
    const { value } = fc.letrec((tie) => ({
      value: fc.oneof(
        { maxDepth: 3 },
        fc.constantFrom(null, true, 0, 'a', '0', '0/out', 'data', 'subworkflow', '{}'),
        fc.array(tie('value'), { maxLength: 2 }),
        fc.dictionary(key, tie('value'), { maxKeys: 3, noNullPrototype: true }),
      ),
    }));
    const step = fc.dictionary(key, value, { maxKeys: 3 }).map((fields) => ({ tool_id: 'cat', ...fields }));
    const fields = {
      class: words('GalaxyWorkflow'),
      inputs: value,
      outputs: value,
      steps: fc.array(step, { maxLength: 2 }),
    };
    return forAll(fc.record(fields, { requiredKeys: ['steps'] }), 2000, async (document) => {
      const read = await unlessRefused(() => readWorkflow(JSON.stringify(document)));
      if (read)
        expect(parseGaWorkflow(JSON.parse(JSON.stringify(serializeGaWorkflow(read)))).steps).toHaveLength(
          read.steps.length,
        );
    });
  });
});

describe('rules', () => {
  const apply = (rules: object[], names: string[]) =>
    applyRuleBuilderRules(
      ruleBuilderRuleSetSchema.parse({ rules: [IDENTIFIER_COLUMN_RULE, ...rules] }),
      names.map((name) => ({ identifiers: [name], tags: [] })),
    );

  it('either rejects random rules or returns a table within the limits', () => {
    const expression = fc.string({ unit: words('a . (a+)+ (.*) (?:){999} (a|a)* $ \\1 (?=a) ( {99}'), maxLength: 4 });
    const replacement = fc.nat(3000).map((count) => '\\0'.repeat(count));
    const some = fc.oneof(
      fc.nat(30).map(buildColumnDoublingRules),
      fc
        .nat(20)
        .map((count) =>
          generateArray(count, () => ({ type: 'split_columns', target_columns_0: [], target_columns_1: [] })),
        ),
      fc.tuple(
        fc.record({
          type: words('add_column_regex add_filter_regex sort add_column_basename'),
          target_column: fc.nat(1),
          invert: fc.boolean(),
          numeric: fc.boolean(),
          expression,
          replacement,
        }),
      ),
    );
    return forAll(fc.array(some, { maxLength: 4 }), 150, async (rules) => {
      const rows = (await unlessRefused(() => apply(rules.flat(), [`${'a'.repeat(40)}!`]))) ?? [];
      const lengths = rows.flatMap(({ cells }) => cells.map(({ length }) => length));
      expect(lengths.some((length) => length > UNTRUSTED_INPUT_LIMITS.rules.max.cellLength)).toBe(false);
      expect(lengths.reduce((sum, length) => sum + length, 0)).toBeLessThanOrEqual(
        UNTRUSTED_INPUT_LIMITS.rules.max.characters,
      );
    });
  });

  it('applies twenty rules, five of them with patterns, to 10,000 paired samples', () => {
    const names = generateArray(20_000, (n) => `project_2024_patient_${n >> 1}_S1_L001_R${(n % 2) + 1}_001.fastq.gz`);
    const split = { type: 'add_column_regex', target_column: 0, expression: '(.*)_R([12])_.*', group_count: 2 };
    const others = generateArray(15, () => ({
      type: 'add_column_concatenate',
      target_column_0: 1,
      target_column_1: 2,
    }));
    const rows = apply([...generateArray(5, () => split), ...others], names);
    expect(rows.at(-1)?.cells.slice(1, 3)).toEqual(['project_2024_patient_9999_S1_L001', '2']);
  });
});

describe('archives', () => {
  const path = fc.string({ unit: words('.. . / / \\ a'), maxLength: 8 }).map((text) => `${text}f`);
  const escapes = (name: string) => name.split(/[/\\]/).includes('..');
  const lists = { path: 'datasets_attrs.txt', text: '[{"name":"a"}]' };

  async function read(bytes: Buffer) {
    const file = join(scratch.path, 'archive');
    await writeFile(file, bytes);
    const put = async (content: AsyncIterable<Uint8Array>) => ({ blob: '', size: (await buffer(content)).length });
    return readModelStoreArchive(
      file,
      { put },
      {
        bytesMax: 1000,
        isLibrary: false,
        share: UNLIMITED_CPU_AND_MEMORY_SHARE,
        signal: new AbortController().signal,
        onBytes() {},
      },
    );
  }

  it('rejects exactly the members with .. in their path', () =>
    forAll(path, 200, async (name) => {
      const store = await unlessRefused(() => read(buildTarArchive([lists, { path: `datasets/${name}` }])));
      expect(store === undefined).toBe(escapes(name));
    }));

  it('never writes a path that escapes the archive, and preserves the content', () =>
    forAll(path, 150, async (name) => {
      const written = Object.entries(
        await readZipTexts(await buffer(streamZipArchive([createZipMember(name, 'text')]))),
      );
      for await (const entry of readTarEntries(Readable.from(streamTarArchive([createZipMember(name, 'text')])))) {
        written.push([entry.path, String(await buffer(entry.content))]);
      }
      const safe = written.filter(([at]) => !escapes(at) && !/^[/\\]/.test(at));
      expect(safe.map(([, text]) => text)).toEqual(['text', 'text']);
    }));

  it('reads or rejects a damaged archive without crashing', async () => {
    const forms = [
      buildTarArchive([lists]),
      gzipSync(buildTarArchive([lists])),
      await buffer(streamZipArchive([createZipMember(lists.path, lists.text)])),
    ];
    await forAll(fc.tuple(fc.constantFrom(...forms), damage), 300, async ([bytes, changes]) => {
      const store = await unlessRefused(() => read(damaged(bytes, changes)));
      if (store) expect([...store.datasets]).toHaveLength(1);
    });
  });

  it.each(['g', 'Z'])('does not unpack gigabytes in order to skip an entry of type %s', async (type) => {
    await expect(read(buildTarArchive([lists, { path: 'x', type, size: 2 ** 32 }]))).rejects.toThrow(
      'archive.headerBytes',
    );
  });

  it('reads a history of 50,000 items', async () => {
    const text = JSON.stringify(
      generateArray(50_000, (n) => ({ hid: n + 1, name: `sample ${n}`, metadata: { dbkey: ['?'] } })),
    );
    expect([...(await read(buildTarArchive([{ ...lists, text }]))).datasets]).toHaveLength(50_000);
  });
});

describe('workbooks', () => {
  const read = (bytes: Buffer) => unlessRefused(() => parseBase64Spreadsheet(bytes.toString('base64')));

  it('limits a shared string by its expanded size', () =>
    forAll(fc.tuple(between(1, 3000), between(1, 40_000)), 30, async ([rows, length]) => {
      const { characters, cellLength } = UNTRUSTED_INPUT_LIMITS.workbook.max;
      const sheet = await read(
        await buildXlsxFile('<row><c t="s"><v>0</v></c></row>'.repeat(rows), 'x'.repeat(length)),
      );
      expect(sheet?.rows.length).toBe(length <= cellLength && rows * length <= characters ? rows : undefined);
    }));

  it('either rejects a workbook with random cells or damage, or returns a table within the limits', () => {
    const cell = fc
      .tuple(words('1 2 0 -1 1.5 1e9 9999 x'), words('A IV XFD ZZZZ 1'), words('s n b str'), words('0 -1 1e999 x &a;'))
      .map(([row, column, type, value]) => `<row r="${row}"><c r="${column}" t="${type}"><v>${value}</v></c></row>`);
    return forAll(
      fc.tuple(fc.array(cell, { maxLength: 4 }), fc.option(damage, { freq: 2 })),
      300,
      async ([cells, changes]) => {
        const rows = (await read(damaged(await buildXlsxFile(cells.join('')), changes ?? [])))?.rows ?? [];
        expect(rows.length).toBeLessThanOrEqual(20_001);
        expect(rows.some((row) => row.length > 256)).toBe(false);
      },
    );
  });
});
