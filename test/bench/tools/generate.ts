/**
 * Generates realistic tool wrappers, deterministically from a seed: suites with one macro file each, using every
 * construct in the surveyed proportion (counts.ts).
 * Each construct goes to an exact number of randomly chosen eligible wrappers, because a per-wrapper probability would
 * omit rare constructs from small sets. Correlations between constructs were not surveyed. Real wrappers are not used
 * because they are not ours to ship.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { addCommandTemplate } from './command.js';
import {
  FEATURE_PREREQUISITES,
  MUTUALLY_EXCLUSIVE_FEATURES,
  SURVEYED_TEST_COUNTS,
  SURVEYED_WRAPPER_COUNT,
  WRAPPER_FEATURE_COUNTS,
  type WrapperFeature,
} from './counts.js';
import { createWrapperDraft, indentXmlLines, type WrapperDraft, wrapInXmlElement } from './draft.js';
import { addWrapperInputs, addWrapperOutputs } from './inputs.js';
import { BenchRandom } from './seeded.js';
import { generateHelpText, generatePhrase } from './words.js';

export interface GeneratedFile {
  /** Path relative to the output folder. */
  path: string;
  text: string;
}

export interface GeneratedTool extends GeneratedFile {
  id: string;
  features: ReadonlySet<WrapperFeature>;
}

export interface GeneratedWrappers {
  tools: GeneratedTool[];
  macros: GeneratedFile[];
}

/** Range for the number of tools in a suite, which share one macro file. */
const SUITE = [1, 12] as const;

export function generateWrappers(count: number, seed: number): GeneratedWrappers {
  const random = new BenchRandom(seed);
  const features = assignFeatures(count, random);
  const tools: GeneratedTool[] = [];
  const macros: GeneratedFile[] = [];
  for (let suite = 0; tools.length < count; suite++) {
    const folder = `suite_${String(suite).padStart(4, '0')}`;
    macros.push({ path: `${folder}/macros.xml`, text: macroFile(suite, random) });
    for (let left = Math.min(random.between(...SUITE), count - tools.length); left > 0; left--) {
      const number = tools.length;
      const own = features[number] ?? new Set();
      const id = `bench_${String(number).padStart(5, '0')}`;
      tools.push({
        id,
        features: own,
        path: `${folder}/${id}.xml`,
        text: wrapper(id, createWrapperDraft(number, random, own)),
      });
    }
  }
  return { tools, macros };
}

/** Writes the generated files to `folder` and returns their total size in bytes. */
export async function writeGeneratedWrappers({ tools, macros }: GeneratedWrappers, folder: string): Promise<number> {
  let bytes = 0;
  for (const { path, text } of [...macros, ...tools]) {
    await mkdir(dirname(join(folder, path)), { recursive: true });
    await writeFile(join(folder, path), text);
    bytes += Buffer.byteLength(text);
  }
  return bytes;
}

/** Scales a count from the survey to a set of `count` wrappers. */
export function scaleSurveyCount(counted: number, count: number): number {
  return Math.round((counted * count) / SURVEYED_WRAPPER_COUNT);
}

function assignFeatures(count: number, random: BenchRandom): Set<WrapperFeature>[] {
  const all = Array.from({ length: count }, () => new Set<WrapperFeature>());
  for (const feature of sortFeatures()) {
    const apart = MUTUALLY_EXCLUSIVE_FEATURES[feature];
    const within = FEATURE_PREREQUISITES[feature] ?? [];
    const fit = all.filter((one) => within.every((outer) => one.has(outer)) && !(apart && one.has(apart)));
    const wanted = Math.min(scaleSurveyCount(WRAPPER_FEATURE_COUNTS.get(feature) ?? 0, count), fit.length);
    for (const one of random.shuffled(fit).slice(0, wanted)) one.add(feature);
  }
  return all;
}

/** Returns all features, sorted so that prerequisites come first. */
function sortFeatures(): WrapperFeature[] {
  const done = new Set<WrapperFeature>();
  const visit = (feature: WrapperFeature) => {
    if (done.has(feature)) return;
    for (const outer of [
      ...(FEATURE_PREREQUISITES[feature] ?? []),
      ...(MUTUALLY_EXCLUSIVE_FEATURES[feature] ? [MUTUALLY_EXCLUSIVE_FEATURES[feature]] : []),
    ])
      visit(outer);
    done.add(feature);
  };
  for (const feature of WRAPPER_FEATURE_COUNTS.keys()) visit(feature);
  return [...done];
}

function macroFile(suite: number, random: BenchRandom): string {
  const version = `${random.between(0, 3)}.${random.between(0, 20)}.${random.between(0, 9)}`;
  return [
    '<macros>',
    ...indentXmlLines([
      `<token name="@TOOL_VERSION@">${version}</token>`,
      '<token name="@VERSION_SUFFIX@">0</token>',
      '<token name="@PREPARE@"><![CDATA[mkdir -p work &&\nexport LC_ALL=C &&]]></token>',
      '<xml name="requirements">',
      `    <requirement type="package" version="@TOOL_VERSION@">suite${suite}</requirement>`,
      '    <yield/>',
      '</xml>',
      '<xml name="verbose" tokens="label" token_checked="false">',
      '    <param argument="--verbose" type="boolean" truevalue="--verbose" falsevalue="" checked="@CHECKED@" label="@LABEL@"/>',
      '    <yield name="more"/>',
      '</xml>',
      '<xml name="citations">',
      '    <citations>',
      `        <citation type="doi">10.1000/bench.${suite}</citation>`,
      '        <yield/>',
      '    </citations>',
      '</xml>',
    ]),
    '</macros>',
    '',
  ].join('\n');
}

function wrapper(id: string, draft: WrapperDraft): string {
  const { random, has } = draft;
  addWrapperInputs(draft);
  addWrapperOutputs(draft);
  addCommandTemplate(draft);
  const imports = has('import_file');
  const expands = has('expand');
  if (expands && !imports) draft.tokens.push(...OWN_MACROS);
  if (has('token') && !imports) draft.tokens.push('<token name="@TOOL_VERSION@">1.0</token>', OWN_PREPARE);
  const version = has('token') ? '@TOOL_VERSION@+galaxy0' : `1.${random.between(0, 9)}.0`;
  const profile = has('interpreter') ? '' : ` profile="${random.pick(['20.01', '20.05', '21.05', '22.01', '23.0'])}"`;
  const lines = [
    `<description>${generatePhrase(random, 3, 9).toLowerCase()}</description>`,
    ...macrosOf(draft, imports),
    ...requirementsOf(draft, expands),
    ...stdioOf(draft),
    ...commandOf(draft),
    ...configOf(draft),
    ...wrapInXmlElement('inputs', [...draft.inputs, ...(expands && imports ? verbose(draft) : [])]),
    ...wrapInXmlElement('outputs', draft.outputs),
    ...testsOf(draft),
    `<help><![CDATA[\n${generateHelpText(random)}\n    ]]></help>`,
    ...(expands ? ['<expand macro="citations"/>'] : citations(draft)),
  ];
  return `<tool id="${id}" name="${generatePhrase(random, 1, 4)}" version="${version}"${profile}>\n${withoutIndentInCdata(lines)}\n</tool>\n`;
}

const OWN_MACROS = ['<xml name="citations">', '    <citations/>', '</xml>'];
const OWN_PREPARE = '<token name="@PREPARE@">mkdir -p work &amp;&amp;</token>';

function macrosOf(draft: WrapperDraft, imports: boolean): string[] {
  if (!draft.has('macros')) return [];
  const own = imports ? ['<import>macros.xml</import>'] : draft.tokens;
  return own.length > 0 ? wrapInXmlElement('macros', own) : ['<macros/>'];
}

function verbose({ random }: WrapperDraft): string[] {
  return [
    `<expand macro="verbose" label="${generatePhrase(random, 2, 4)}">`,
    '    <token name="more">',
    `        <param name="log" type="hidden" value="log.txt"/>`,
    '    </token>',
    '</expand>',
  ];
}

function requirementsOf(draft: WrapperDraft, expands: boolean): string[] {
  const { has, number } = draft;
  const lines = has('requirements')
    ? expands && has('import_file')
      ? [
          '<expand macro="requirements">',
          '    <requirement type="package" version="1.0">helper</requirement>',
          '</expand>',
        ]
      : [`<requirement type="package" version="1.${number % 10}">package${number % 500}</requirement>`]
    : [];
  if (has('container')) lines.push(`<container type="docker">example.org/bench/tool:${number % 20}</container>`);
  return wrapInXmlElement('requirements', lines);
}

function stdioOf(draft: WrapperDraft): string[] {
  if (!draft.has('stdio')) return [];
  const lines = ['<exit_code range="1:" level="fatal" description="It failed"/>'];
  if (draft.has('regex'))
    lines.push('<regex match="[Ee]rror:?\\s+\\w+" source="both" level="fatal" description="An error"/>');
  return wrapInXmlElement('stdio', lines);
}

function commandOf(draft: WrapperDraft): string[] {
  const { has } = draft;
  const detect = has('exit_code')
    ? ' detect_errors="exit_code"'
    : has('aggressive')
      ? ' detect_errors="aggressive"'
      : '';
  const interpreter = has('interpreter') ? ' interpreter="python"' : '';
  return [`<command${detect}${interpreter}><![CDATA[\n${draft.command.join('\n')}\n    ]]></command>`];
}

function configOf(draft: WrapperDraft): string[] {
  const lines: string[] = [];
  if (draft.has('environment_variables')) {
    lines.push(
      ...wrapInXmlElement('environment_variables', [
        '<environment_variable name="BENCH_MODE">plain</environment_variable>',
      ]),
    );
  }
  if (draft.has('configfile')) {
    const shown = draft.params.filter(({ type }) => type === 'integer' || type === 'text' || type === 'select');
    const text = shown.map(({ path }) => `${path} = $${path}`).join('\n');
    lines.push(
      ...wrapInXmlElement('configfiles', [
        `<configfile name="settings"><![CDATA[\n[settings]\n${text}\n]]></configfile>`,
      ]),
    );
  }
  return lines;
}

const PER_TOOL = SURVEYED_TEST_COUNTS.tests / SURVEYED_TEST_COUNTS.tools;

function testsOf(draft: WrapperDraft): string[] {
  const { random } = draft;
  if (!draft.has('tests')) return [];
  // Draw the number of tests from a geometric distribution with the surveyed mean.
  let count = 1;
  while (count < 20 && random.next() < 1 - 1 / PER_TOOL) count += 1;
  return wrapInXmlElement('tests', Array.from({ length: count }, () => testOf(draft)).flat());
}

function testOf(draft: WrapperDraft): string[] {
  const { random } = draft;
  const lines: string[] = [];
  for (const { path, type, value } of draft.params) {
    if (['conditional', 'repeat', 'data_collection', 'hidden'].includes(type) || random.next() < 0.3) continue;
    lines.push(`<param name="${path.replace('.', '|')}" value="${value}"/>`);
  }
  if (draft.has('data_output')) {
    lines.push(
      ...(random.next() < 0.5
        ? ['<output name="out_1" file="expected.txt" lines_diff="2"/>']
        : [
            '<output name="out_1">',
            '    <assert_contents>',
            `        <has_text text="${generatePhrase(random, 1, 3)}"/>`,
            '        <has_n_lines n="10" delta="2"/>',
            '    </assert_contents>',
            '</output>',
          ]),
    );
  }
  return wrapInXmlElement('test', lines, ` expect_num_outputs="${Math.max(1, draft.outputs.length)}"`);
}

function citations({ number }: WrapperDraft): string[] {
  return wrapInXmlElement('citations', [`<citation type="doi">10.1000/tool.${number}</citation>`]);
}

/** Indents XML lines, except inside CDATA sections, where white space affects templates and help texts. */
function withoutIndentInCdata(lines: readonly string[]): string {
  let inside = false;
  return lines
    .flatMap((line) => line.split('\n'))
    .map((line) => {
      const text = inside || line === '' ? line : `    ${line}`;
      if (line.includes('<![CDATA[')) inside = true;
      if (line.includes(']]>')) inside = false;
      return text;
    })
    .join('\n');
}
