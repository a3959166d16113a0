/** Tests the parameter models and JSON schemas of tools, which external programs use to validate requests. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { closeTestApis, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { openToolApi } from './tool-api.js';

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-schemas-'));
});

afterEach(async () => {
  await closeTestApis();
  rmSync(folder, { recursive: true, force: true });
});

const INPUTS = `
  <param name="table" type="data" format="tabular,bed" label="Table" help="To look at" argument="--table"/>
  <param name="more" type="data" format="txt" multiple="true" optional="true"/>
  <param name="pair" type="data_collection" collection_type="paired" optional="true"/>
  <param name="lines" type="integer" min="1" max="9"/>
  <param name="ratio" type="float" value="0.5"><validator type="in_range" min="0" max="1" exclude_max="true"/></param>
  <param name="word" type="text" value="a"><validator type="regex" message="Small letters.">[a-z]+$</validator></param>
  <param name="strict" type="boolean" truevalue="--strict" falsevalue="" checked="true"/>
  <param name="kinds" type="select" multiple="true"><option value="x">X</option><option value="y">Y</option></param>
  <conditional name="mode">
    <param name="how" type="select"><option value="fast">Fast</option><option value="exact" selected="true">Exact</option><option value="none">None</option></param>
    <when value="fast"><param name="steps" type="integer" value="3"/></when>
    <when value="exact"><param name="depth" type="integer"/></when>
  </conditional>
  <repeat name="names" title="Names" min="1"><param name="name" type="text" optional="false"/></repeat>
  <section name="adv" title="Advanced"><param name="build" type="genomebuild"/></section>`;

const wrapper = (
  version: string,
  inputs: string,
  more = '',
) => `<tool id="look" name="Look" version="${version}" profile="23.0">
  ${more}<command>true</command><inputs>${inputs}</inputs><outputs/></tool>`;

type Schema = Parameters<typeof z.fromJSONSchema>[0];

async function schemaOf(ana: TestUser, part: string) {
  const { status, text } = await ana.get(`/api/tools/look/${part}`);
  expect(status).toBe(200);
  const schema = z.fromJSONSchema(JSON.parse(text) as Schema);
  return (inputs: unknown) => schema.safeParse(inputs).success;
}

const dataset = { src: 'hda', id: '0123456789abcdef' };
const request = { table: dataset, lines: 2, mode: { how: 'fast' }, names: [{ name: 'one' }] };

describe('the parameters of a tool', () => {
  it('are returned as the wrapper defines them, for the requested version', async () => {
    writeFileSync(join(folder, 'old.xml'), wrapper('1.0', '<param name="old" type="color"/>'));
    writeFileSync(join(folder, 'new.xml'), wrapper('2.0', INPUTS));
    const { user } = await openToolApi(folder);
    const ana = await user('ana');
    const { body } = await ana.get('/api/tools/look/inputs');
    const [table, , pair, lines, ratio, word, strict, kinds, mode, names] = body as unknown as object[];
    expect(table).toMatchObject({
      ...{ name: 'table', parameter_type: 'gx_data', type: 'data', extensions: ['tabular', 'bed'], multiple: false },
      ...{ label: 'Table', help: 'To look at', argument: '--table', optional: false, hidden: false },
    });
    expect(pair).toMatchObject({ parameter_type: 'gx_data_collection', collection_type: 'paired', optional: true });
    expect(lines).toMatchObject({ parameter_type: 'gx_integer', value: null, min: 1, max: 9 });
    expect(ratio).toMatchObject({
      validators: [{ type: 'in_range', min: 0, max: 1, exclude_min: false, exclude_max: true }],
    });
    expect(word).toMatchObject({ validators: [{ type: 'regex', expression: '[a-z]+$', message: 'Small letters.' }] });
    expect(strict).toMatchObject({ parameter_type: 'gx_boolean', value: true, truevalue: '--strict' });
    expect(kinds).toMatchObject({ options: [{ value: 'x' }, { value: 'y' }], multiple: true, optional: true });
    expect(mode).toMatchObject({
      test_parameter: { name: 'how', parameter_type: 'gx_select' },
      whens: [
        { discriminator: 'fast', is_default_when: false, parameters: [{ name: 'steps' }] },
        { discriminator: 'exact', is_default_when: true, parameters: [{ name: 'depth' }] },
        { discriminator: 'none', is_default_when: false, parameters: [] },
      ],
    });
    expect(names).toMatchObject({ parameter_type: 'gx_repeat', min: 1, parameters: [{ name: 'name' }] });
    const old = await ana.get('/api/tools/look/inputs?tool_version=1.0');
    expect(old.body).toMatchObject([{ name: 'old', value: '#000000' }]);
    expect((await ana.get('/api/tools/none/inputs')).status).toBe(404);
  });

  it('have a schema that accepts valid requests and rejects invalid ones', async () => {
    writeFileSync(join(folder, 'look.xml'), wrapper('1.0', INPUTS));
    const { user } = await openToolApi(folder);
    const isValid = await schemaOf(await user('ana'), 'parameter_request_schema');
    expect(isValid(request)).toBe(true);
    expect(
      isValid({ ...request, kinds: ['x'], more: [dataset], adv: { build: 'hg38' }, ratio: 0, strict: false }),
    ).toBe(true);
    expect(isValid({ ...request, table: { __class__: 'Batch', values: [dataset, dataset] } })).toBe(true);
    expect(isValid({ ...request, mode: { how: 'exact', depth: 1 } })).toBe(true);
    expect(isValid({ ...request, mode: { how: 'none' } })).toBe(true);
    const wrong: Record<string, unknown> = {
      table: { src: 'hdca', id: dataset.id },
      lines: 10,
      ratio: 1,
      word: 'A',
      strict: 'yes',
      kinds: ['z'],
      mode: { how: 'exact' },
      names: [],
      adv: { other: 1 },
      unknown: 1,
    };
    for (const [name, value] of Object.entries(wrong)) expect(isValid({ ...request, [name]: value }), name).toBe(false);
    for (const name of ['table', 'lines']) expect(isValid({ ...request, [name]: undefined }), name).toBe(false);
  });

  it('may be partial in a landing request, and given as files in a test case', async () => {
    writeFileSync(join(folder, 'look.xml'), wrapper('1.0', INPUTS));
    const { user } = await openToolApi(folder);
    const ana = await user('ana');
    const isValidLanding = await schemaOf(ana, 'parameter_landing_request_schema');
    expect(isValidLanding({})).toBe(true);
    expect(isValidLanding({ table: { src: 'url', url: 'https://example.org/a.bed', ext: 'bed' } })).toBe(true);
    expect(isValidLanding({ lines: 'two' })).toBe(false);
    const isValidTestCase = await schemaOf(ana, 'parameter_test_case_xml_schema');
    const file = { class: 'File', path: 'a.bed', filetype: 'bed' };
    const elements = [{ identifier: 'forward', ...file }];
    const pair = { class: 'Collection', collection_type: 'paired', elements };
    expect(isValidTestCase({ ...request, table: file, kinds: 'x,y', pair })).toBe(true);
    expect(isValidTestCase(request)).toBe(false);
  });
});

describe('a tool’s icon', () => {
  const png = Buffer.concat([Buffer.from('89504e470d0a1a0a', 'hex'), Buffer.from('rest')]);

  it('is served with an ETag, and then as 304', async () => {
    mkdirSync(join(folder, 'static'));
    writeFileSync(join(folder, 'static/look.png'), png);
    writeFileSync(join(folder, 'look.xml'), wrapper('1.0', '', '<icon src="static/look.png"/>'));
    const { user } = await openToolApi(folder);
    const ana = await user('ana');
    expect((await ana.get('/api/tools/look')).body).toMatchObject({ icon: 'static/look.png' });
    const sent = await ana.get('/api/tools/look/icon');
    expect(sent).toMatchObject({ status: 200, headers: { 'content-type': 'image/png' } });
    const again = await ana.request('GET', '/api/tools/look/icon', undefined, {
      'if-none-match': String(sent.headers.etag),
    });
    expect(again).toMatchObject({ status: 304, text: '' });
  });

  it('must be an image inside the tool’s folder', async () => {
    const secret = mkdtempSync(join(tmpdir(), 'galaxy-elsewhere-'));
    try {
      writeFileSync(join(secret, 'a.png'), png);
      symlinkSync(join(secret, 'a.png'), join(folder, 'link.png'));
      writeFileSync(join(folder, 'text.png'), 'text');
      const named = [`../${secret.split('/').at(-1)}/a.png`, 'link.png', 'text.png', '.', 'none.png'];
      for (const [index, src] of named.entries()) {
        writeFileSync(join(folder, `${index}.xml`), wrapper(`${index}`, '', `<icon src="${src}"/>`));
      }
      const { user } = await openToolApi(folder);
      const ana = await user('ana');
      for (const index of named.keys()) {
        expect((await ana.get(`/api/tools/look/icon?tool_version=${index}`)).status, named[index]).toBe(404);
      }
    } finally {
      rmSync(secret, { recursive: true, force: true });
    }
  });
});

describe('the toolbox', () => {
  it('can be reloaded by an administrator, who can also list each tool’s versions', async () => {
    writeFileSync(join(folder, 'a.xml'), wrapper('1.10', ''));
    const { user } = await openToolApi(folder);
    const ana = await user('ana');
    writeFileSync(join(folder, 'b.xml'), wrapper('1.9', ''));
    expect((await ana.put('/api/configuration/toolbox')).status).toBe(403);
    expect((await ana.get('/api/configuration/tool_lineages')).status).toBe(403);
    const root = await user('root', { admin: true });
    expect((await root.put('/api/configuration/toolbox')).status).toBe(200);
    expect((await root.get('/api/configuration/tool_lineages')).body).toEqual([
      { id: 'look', lineage: { tool_id: 'look', tool_versions: ['1.9', '1.10'], lineage_type: 'stock' } },
    ]);
  });
});
