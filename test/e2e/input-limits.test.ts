/**
 * A real node with a 1 GB heap rejects inputs that would block it or exhaust its memory, and keeps serving another
 * user.
 */

import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import {
  buildColumnDoublingRules,
  buildEmptyObjectsJson,
  buildNestedAliasYaml,
  buildNestedWorkflowGraph,
  buildXlsxFile,
  EMPTY_FORMAT2_WORKFLOW,
  generateArray,
  IDENTIFIER_COLUMN_RULE,
} from '../fixtures/node/oversized.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';
import { buildTarArchive, type TarEntry } from '../support/tar.js';

const scratch = scratchFolder();
let url: string;
let sender: string;
let bystander: string;
let history: string;
let list: string;

beforeAll(async () => {
  const environment = { NODE_OPTIONS: '--max-old-space-size=1024' };
  ({ url } = await startStandaloneTestNode({
    folder: join(scratch.path, 'node'),
    listen: getLoopbackAddress(3, 60),
    environment,
  }));
  const ada = await signUpTestUser(url, 'ada');
  await signUpTestUser(url, 'ben');
  [sender, bystander] = await Promise.all([keyOf('ada'), keyOf('ben')]);
  history = ada.history;
  const { id } = await ada.visitor.paste(history, 'text\n');
  await ada.visitor.waitForDataset(id);
  list = (await ada.visitor.makeList(history, [{ name: `${'a'.repeat(40)}!`, id }])).id;
});
afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

async function keyOf(name: string): Promise<string> {
  const authorization = `Basic ${btoa(`${name}:${getTestPassword(name)}`)}`;
  const response = await fetch(`${url}/api/authenticate/baseauth`, { headers: { authorization } });
  return ((await response.json()) as { api_key: string }).api_key;
}

async function post(path: string, body: object | string, key = sender, type = 'application/json') {
  const response = await fetch(url + path, {
    method: 'POST',
    headers: { 'x-api-key': key, 'content-type': type },
    body: typeof body === 'string' ? body : JSON.stringify(body),
  });
  return { status: response.status, ...((await response.json()) as { id?: string; err_msg?: string }) };
}

function form(path: string, parts: [head: string, text: string][]) {
  const body = parts.map(([head, text]) => `--b\r\nContent-Disposition: form-data; ${head}\r\n\r\n${text}\r\n`);
  return post(path, `${body.join('')}--b--\r\n`, sender, 'multipart/form-data; boundary=b');
}

const workflow = (content: object) => post('/api/workflows', { workflow: content });
const yaml = (text: string) => workflow({ yaml_content: text });
const workflowFile = (text: string) => form('/api/workflows', [['name="archive_file"; filename="w"', text]]);
const manyKeys = EMPTY_FORMAT2_WORKFLOW + generateArray(40_000, (index) => `k${index}: 1\n`).join('');
const landing = (count: number, key: string) =>
  post('/api/data_landings', `{"request_state":{"targets":${buildEmptyObjectsJson(count)}}}`, key);
const filter = (expression: string) => ({ type: 'add_filter_regex', target_column: 0, invert: false, expression });
const sheet = (bytes: Buffer) => post('/api/tools/fetch/workbook/parse', { content: bytes.toString('base64') });

function rules(more: object[]) {
  const ruleSet = { rules: [IDENTIFIER_COLUMN_RULE, ...more], mapping: [{ type: 'list_identifiers', columns: [0] }] };
  const inputs = { input: { src: 'hdca', id: list }, rules: ruleSet };
  return post('/api/tools', { tool_id: '__APPLY_RULES__', history_id: history, inputs });
}

function archive(datasets: string, ...more: TarEntry[]) {
  const entries = [{ path: 'history_attrs.txt', text: '{}' }, { path: 'datasets_attrs.txt', text: datasets }, ...more];
  return post('/api/histories/from_store', {
    store_content_uri: `base64://${gzipSync(buildTarArchive(entries)).toString('base64')}`,
  });
}

async function storedSubworkflows() {
  const { id } = await workflow({ steps: generateArray(1000, () => ({ type: 'data_input' })) });
  return workflow({ steps: generateArray(3000, () => ({ type: 'subworkflow', content_id: id })) });
}

function columnPatterns() {
  const validators = (column: number) =>
    generateArray(20, (n) => ({ type: 'regex', expression: `(?:ab){9000}${column}-${n}` }));
  const columns = generateArray(100, (n) => ({
    name: `c${n}`,
    type: 'string',
    optional: true,
    validators: validators(n),
  }));
  return post('/api/sample_sheet_workbook', { collection_type: 'sample_sheet', column_definitions: columns });
}

async function bystanderWrites(): Promise<void> {
  expect(await post('/api/histories', { name: 'mine' }, bystander)).toMatchObject({ status: 200 });
}

it.each<[string, number, string, () => ReturnType<typeof post>]>([
  ['aliases of empty lists', 413, 'yaml.values', () => yaml(buildNestedAliasYaml(11, 9))],
  ['aliases of a long text', 413, 'workflow.characters', () => yaml(buildNestedAliasYaml(4, 9, 'x'.repeat(100_000)))],
  ['a $graph that multiplies', 413, 'workflow.steps', () => workflow(buildNestedWorkflowGraph(8, 10))],
  ['stored subworkflows that multiply', 400, 'exceeds the limit of 3000 steps', storedSubworkflows],
  ['40,000 YAML keys', 413, 'yaml.tokens', () => yaml(manyKeys)],
  ['YAML with 100,000 errors', 400, 'neither JSON nor YAML', () => yaml(`a: [${','.repeat(100_000)}]`)],
  ['a large workflow file', 413, 'workflow.bytes', () => workflowFile(' '.repeat(17e6))],
  ['@import', 400, '@import', () => yaml('class: GalaxyWorkflow\nsteps: [{run: {"@import": other.yml}}]')],
  ['a pattern that backtracks', 400, 'too many steps (the limit is', () => rules([filter('^(a+)+$')])],
  ['a pattern that repeats nothing', 400, 'too large', () => rules([filter('(?:(?:(?:){9999}){9999}){9999}')])],
  ['many large patterns', 413, 'patterns.instructions', columnPatterns],
  ['rules that double a column', 413, 'rules.cellLength', () => rules(buildColumnDoublingRules(30))],
  ['an archive of 20 million datasets', 413, 'import.items', () => archive(buildEmptyObjectsJson(20e6))],
  [
    'an archive with one huge dataset',
    413,
    'importItem.containers',
    () => archive(`[{"x":${buildEmptyObjectsJson(1e6)}}]`),
  ],
  [
    'an archive with ..',
    400,
    'points outside the archive',
    () => archive('[]', { path: 'datasets/e/../../../up.txt' }),
  ],
  ['an anonymous landing of 15 MB', 413, 'anonymous.bytes', () => landing(5e6, '')],
  ['an anonymous landing of 100 kB', 413, 'anonymous.values', () => landing(33_000, '')],
  ['a landing of a user', 413, 'request.containers', () => landing(5e6, sender)],
  ['a list in a text', 413, 'request.separators', () => post('/api/tools', { inputs: { input1: ','.repeat(1e7) } })],
  [
    'JSON in a string',
    413,
    'request.containers',
    () => post('/api/tools/fetch', { targets: buildEmptyObjectsJson(1e6) }),
  ],
  [
    'JSON in a form',
    413,
    'request.containers',
    () => post('/api/tools', `inputs=${buildEmptyObjectsJson(3e5)}`, sender, 'application/x-www-form-urlencoded'),
  ],
  [
    'JSON spread over parts',
    413,
    'request.containers',
    () =>
      form(
        '/api/tools',
        generateArray(9, (n) => [`name="f${n}"`, buildEmptyObjectsJson(5e4)]),
      ),
  ],
  [
    'a part of type JSON',
    413,
    'request.containers',
    () => form('/api/tools', [['name="f"\r\nContent-Type: application/json', buildEmptyObjectsJson(1e6)]]),
  ],
  [
    'many long parts',
    413,
    'request.bytes',
    () =>
      form(
        '/api/tools',
        generateArray(20, (n) => [`name="f${n}"`, 'x'.repeat(1e6)]),
      ),
  ],
  ['deep XML in a workbook', 413, 'workbook.depth', async () => sheet(await buildXlsxFile('<a>'.repeat(1e6)))],
  [
    'a shared string in every row',
    413,
    'workbook.characters',
    async () => sheet(await buildXlsxFile('<row><c t="s"><v>0</v></c></row>'.repeat(9000), 'x'.repeat(30_000))),
  ],
])('rejects %s', async (_name, status, limit, send) => {
  const [rejection] = await Promise.all([send(), bystanderWrites()]);
  expect(rejection).toMatchObject({ status, err_msg: expect.stringContaining(limit) });
});

it.each([
  ['bodies', () => yaml(manyKeys)],
  ['files', () => workflowFile(manyKeys)],
  ['rules', () => rules([filter('^(a+)+$')])],
])('serves another user while one user sends expensive %s', async (_name, send) => {
  let pending = 12;
  const flood = generateArray(pending, () => send().finally(() => pending--));
  await Promise.race(flood);
  for (let count = 0; count < 3; count++) {
    expect((await fetch(`${url}/api/whoami`, { headers: { 'x-api-key': bystander } })).status).toBe(200);
  }
  expect(pending).toBeGreaterThan(3);
  for (const rejection of await Promise.all(flood)) expect(rejection.err_msg).toContain('limit');
});

it('shows a deeply nested HTML page as its source', async () => {
  const content = '<b>'.repeat(60_000) + '</i>'.repeat(60_000);
  const page = await post('/api/pages', { title: 'Deep', slug: 'deep', content_format: 'html', content });
  expect(page).toMatchObject({ content: expect.stringContaining('deeper than 256 levels.</p><pre>&lt;b') });
});

it('reads a sheet of 10,000 samples', async () => {
  const rows = generateArray(10_000, (n) => `https://example.org/sample_${n}.fastq.gz\tsample_${n}\n`);
  expect(await sheet(Buffer.from(`URI\tName\n${rows.join('')}`))).toHaveProperty('rows.length', 10_000);
});
