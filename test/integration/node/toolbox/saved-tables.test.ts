/**
 * A seeded property test on a real node. A random table is saved in every dialect, compressed or not, uploaded with the
 * default options, and given to every bundled tool that takes a table. A tool that reads columns must give the clean
 * file's result, and one that reads lines must get the saved lines. The files are ordinary, so no job may fail.
 */
import { execFileSync } from 'node:child_process';
import { openAsBlob, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { SimulatedUser } from '../../../../bin/demo/simulated-user.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { asLoadedTool } from '../../../../node/toolbox/loaded.js';
import { BenchRandom } from '../../../bench/tools/seeded.js';
import { createTestToolbox } from '../../../fixtures/node/toolbox/run-tool.js';
import {
  createRandomTable,
  formatTable,
  retitle,
  SAVED_TABLE_DIALECTS,
} from '../../../fixtures/node/toolbox/saved-tables.js';
import { PROCESS_HANG_MS } from '../../../support/deadlines.js';
import { killAllPrograms, scratchFolder } from '../../../support/processes.js';
import { itWithPrograms, programPath } from '../../../support/programs.js';
import { signUpTestUser, startStandaloneTestNode } from '../../../support/stand-alone.js';

type Input = { src: 'hda'; id: string };

interface ToolCase {
  /** The parameters for a table. `names` is a plain list of every second gene. */
  inputs(table: Input, names: Input): object;
}

interface ColumnCase extends ToolCase {
  /** A shell command that prints the result for the files `table` and `names`. `$T` is a tab. */
  oracle?: string;
}

interface LineCase extends ToolCase {
  /** Returns the result for the lines of the saved file, each with its newline. */
  expected(lines: string[]): string | RegExp;
}

const BY_NAME = `sort -t "$T" -k 1,1`;
const GROUP: ColumnCase = {
  inputs: (input1) => ({
    input1,
    groupcol: 2,
    ...{ 'operations_0|optype': 'sum', 'operations_0|opcol': 4 },
    ...{ 'operations_1|optype': 'median', 'operations_1|opcol': 6 },
  }),
  oracle: 'tail -n +2 table | datamash -s -g 2 sum 4 median 6',
};
const SUMMARY: ColumnCase = { inputs: (input) => ({ input, cond: 'c6' }) };

/** The keys are tool ids, with a version if the tool has several. */
const COLUMN_CASES: Record<string, ColumnCase> = {
  sort1: {
    inputs: (input) => ({ input, column: 5, order: 'ASC', header_lines: 1 }),
    oracle: `head -n 1 table; tail -n +2 table | grep -vw NA | sort -t "$T" -k 5,5g; grep -w NA table | sort`,
  },
  Cut1: { inputs: (input) => ({ input, columnList: 'c1,c3,c5-c6' }), oracle: 'cut -f 1,3,5-6 table' },
  Filter1: {
    inputs: (input) => ({ input, cond: "c5=='NA' or c5<0.001 and c2!='lung'", header_lines: 1 }),
    oracle: `awk -F "$T" 'NR == 1 || $5 == "NA" || $5 + 0 < 0.001 && $2 != "lung"' table`,
  },
  join1: {
    inputs: (input2, input1) => ({ input1, field1: 1, input2, field2: 1 }),
    oracle: `${BY_NAME} table | join -t "$T" -o 1.1,2.1,2.2,2.3,2.4,2.5,2.6 names -`,
  },
  'Grouping1@2.1.4': GROUP,
  'Grouping1@2.2.0': GROUP,
  Add_a_column1: {
    inputs: (input) => ({
      input,
      'ops|header_lines_select': 'yes',
      'ops|expressions_0|cond': 'int((c4+c6)*8)',
      'ops|expressions_0|new_column_name': 'score',
    }),
    oracle: `awk -F "$T" '{ print $0 FS (NR == 1 ? "score" : ($4 + $6) * 8) }' table`,
  },
  comp1: {
    inputs: (input1, input2) => ({ input1, field1: 1, input2, field2: 1 }),
    oracle: `${BY_NAME} table | join -t "$T" names -`,
  },
  'Summary_Statistics1@1.1.2': SUMMARY,
  'Summary_Statistics1@1.2.0': SUMMARY,
  Count1: { inputs: (input) => ({ input, column: 3 }) },
  mergeCols1: { inputs: (input1) => ({ input1, col1: 2, col2: 3 }) },
  addValue: { inputs: (input) => ({ input, exp: 'x' }) },
  ChangeCase: { inputs: (input) => ({ input, cols: 'c2' }) },
  trimmer: { inputs: (input1) => ({ input1, col: 3, end: 4 }) },
  Paste1: { inputs: (input2, input1) => ({ input1, input2 }) },
  'Convert characters1': { inputs: (input) => ({ input, convert_from: 'T', strip: false, condense: false }) },
  datamash_transpose: { inputs: (in_file) => ({ in_file }) },
  tabular_to_csv: { inputs: (tabular) => ({ tabular }) },
};

const FIRST: LineCase = { inputs: (input) => ({ input, lineNum: 3 }), expected: (lines) => lines.slice(0, 3).join('') };
const LAST: LineCase = { ...FIRST, expected: (lines) => lines.slice(-3).join('') };
const TWICE: LineCase = {
  inputs: (input1) => ({ input1, 'queries_0|input2': input1 }),
  expected: (lines) => lines.join('').repeat(2),
};

const LINE_CASES: Record<string, LineCase> = {
  'Show beginning1': FIRST,
  head: FIRST,
  'Show tail1': LAST,
  tail1: LAST,
  cat: TWICE,
  cat1: TWICE,
  'Remove beginning1': { inputs: (input) => ({ input }), expected: (lines) => lines.slice(1).join('') },
  Grep1: {
    inputs: (input) => ({ input, pattern: 'liver.*\\d$' }),
    expected: (lines) => lines.filter((line) => line.includes('liver')).join(''),
  },
  wc_gnu: { inputs: (input1) => ({ input1, options: 'lines' }), expected: (lines) => `#lines\n${lines.length}\n` },
  random_lines1: { inputs: (input) => ({ input, num_lines: 2 }), expected: () => /^([^\r\n\ufeff]+\n){2}$/ },
  secure_hash_message_digest: {
    inputs: (input1) => ({ input1, algorithms: 'md5' }),
    expected: () => /^#md5\n[\da-f]{32}\n$/,
  },
};

/** Converters, which the cases above run implicitly; a tool for single values; and tools that only serve tests. */
const OTHER_TOOLS =
  /^(CONVERTER_.*|csv_to_tabular|param_value_from_file|cat_data_and_sleep|cat_list|multi_data_param)$/;

const SEED = Number(process.env.GALAXY_TEST_SEED ?? 1);
const table = createRandomTable(new BenchRandom(SEED));
const NAMES = table.flatMap(([name], index) => (index % 2 === 1 ? `${name}\n` : [])).sort();
const scratch = scratchFolder();
let user: SimulatedUser;
let history: string;
let names: Input;
/** The results for the clean table, and for the clean table without its first title. */
let clean: { titled: Record<string, string>; untitled: Record<string, string> };

/** Uploads a file with the defaults of the web client's dialog. */
async function upload(name: string, content: string | Buffer): Promise<Input> {
  writeFileSync(join(scratch.path, name), content);
  const element = { src: 'files', name, ext: 'auto', to_posix_lines: true, auto_decompress: true };
  const form = new FormData();
  form.set('history_id', history);
  form.set('targets', JSON.stringify([{ destination: { type: 'hdas' }, elements: [element] }]));
  form.set('files_0|file_data', await openAsBlob(join(scratch.path, name)), name);
  const encoded = new Response(form);
  const { outputs } = await user.api<{ outputs: [Input] }>('/api/tools/fetch', {
    method: 'POST',
    headers: { origin: user.base, 'content-type': encoded.headers.get('content-type') ?? '' },
    body: Buffer.from(await encoded.arrayBuffer()),
  });
  const [{ id }] = outputs;
  expect(await user.waitForDataset(id, PROCESS_HANG_MS)).toMatchObject({ state: 'ok' });
  return { src: 'hda', id };
}

/** Returns a tool's output without compression, or the cause of its failure. */
async function run(key: string, inputs: object): Promise<string> {
  const [tool_id, tool_version] = key.split('@');
  const json = { history_id: history, tool_id, tool_version, inputs };
  const response = await user.fetch('/api/tools', { method: 'POST', json, headers: { origin: user.base } });
  if (response.status !== 200) return `rejected: ${response.body}`;
  const [{ id }] = response.json<{ outputs: [{ id: string }] }>().outputs;
  const { state, misc_info: info } = await user.waitForDataset(id, PROCESS_HANG_MS);
  if (state !== 'ok') return `${state}: ${info}`;
  const { body } = await user.fetch(`/api/datasets/${id}/display?to_ext=data`);
  return (body[0] === 0x1f ? gunzipSync(body) : body).toString();
}

async function runAll(cases: Record<string, ToolCase>, input: Input): Promise<Record<string, string>> {
  const runnable = Object.entries(cases).filter(([key]) => key !== 'datamash_transpose' || programPath('datamash'));
  return Object.fromEntries(
    await Promise.all(runnable.map(async ([key, { inputs }]) => [key, await run(key, inputs(input, names))])),
  );
}

function mapValues<T, U>(record: Record<string, T>, change: (value: T, key: string) => U): Record<string, U> {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, change(value, key)]));
}

beforeAll(async () => {
  const node = await startStandaloneTestNode({ folder: join(scratch.path, 'node'), listen: '127.0.0.1' });
  ({ visitor: user, history } = await signUpTestUser(node.url, 'ana'));
  names = await upload('names', NAMES.join(''));
  clean = {
    titled: await runAll(COLUMN_CASES, await upload('table', formatTable(table))),
    untitled: await runAll(COLUMN_CASES, await upload('untitled', formatTable(retitle(table, '')))),
  };
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('has a case for each version of each bundled tool whose first input takes a table', async () => {
  const datatypes = createDatatypes();
  const tools = (await createTestToolbox([], true)).tools().filter((tool) => {
    const input = asLoadedTool(tool).inputs.find(({ type }) => type === 'data');
    const takesTable = input && ['tabular', 'csv'].some((type) => datatypes.accepts(input.formats ?? ['data'], type));
    return takesTable && tool.action !== 'operation' && !OTHER_TOOLS.test(tool.id);
  });
  const keys = tools.map(({ id, version }) =>
    tools.filter((one) => one.id === id).length > 1 ? `${id}@${version}` : id,
  );
  expect(Object.keys({ ...COLUMN_CASES, ...LINE_CASES }).sort()).toEqual(keys.sort());
});

describe(`the table of seed ${SEED}`, () => {
  it('is read by every tool', () => {
    const results = [...Object.entries(clean.titled), ...Object.entries(clean.untitled)];
    expect(results.filter(([, result]) => /^(rejected: |error: |paused: |$)/.test(result))).toEqual([]);
  });

  itWithPrograms('datamash')('gives the results of coreutils, awk and datamash', () => {
    const options = { cwd: scratch.path, env: { PATH: process.env.PATH, LC_ALL: 'C', T: '\t' } };
    for (const [key, { oracle }] of Object.entries(COLUMN_CASES)) {
      if (oracle) expect.soft(clean.titled[key], key).toBe(execFileSync('sh', ['-c', oracle], options).toString());
    }
  });

  describe.each(Object.entries(SAVED_TABLE_DIALECTS))('saved with %s', (_, dialect) => {
    const text = dialect.save(table);
    const lines = text.replace('\ufeff', '').match(/[^\r\n]+/g) ?? [];
    const normalise = (result: string, key: string) => {
      // Paste matches rows by their position, and so keeps empty ones.
      const rows = key === 'Paste1' ? result.replace(/^\t*\n/gm, '') : result;
      if (!dialect.respellsNumbers) return rows;
      return rows.replace(/\b\d+(\.\d+)?(E[-+]\d+)?\b/g, (number) => String(Number(number)));
    };

    it.each(['uncompressed', 'compressed'])('gives the same results, %s', async (form) => {
      const input = await (form === 'compressed'
        ? upload(`saved.${dialect.ending}.gz`, gzipSync(text))
        : upload(`saved.${dialect.ending}`, text));
      const [byColumns, byLines] = await Promise.all([runAll(COLUMN_CASES, input), runAll(LINE_CASES, input)]);
      const expected = clean[dialect.isUntitled ? 'untitled' : 'titled'];
      expect.soft(mapValues(byColumns, normalise)).toEqual(mapValues(expected, normalise));
      expect(byLines).toEqual(
        mapValues(LINE_CASES, (one) => {
          const result = one.expected(lines.map((line) => `${line}\n`));
          return typeof result === 'string' ? result : expect.stringMatching(result);
        }),
      );
    });
  });
});
