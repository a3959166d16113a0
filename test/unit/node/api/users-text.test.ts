/**
 * Tests how the server prevents user-supplied text from running as script. test/e2e/users-text.test.ts tests the same
 * in a browser.
 */
import * as fc from 'fast-check';
import { afterAll, expect, it } from 'vitest';
import { escapeActiveMarkup, unescapeActiveMarkup } from '../../../../node/formats/markup/inert-text.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

const ACTIVE = 'R&D <img src=x onerror="ran()">';
const ESCAPED = 'R&amp;D &lt;img src=x onerror="ran()">';

afterAll(closeTestApis);

it.each([
  'a < b & c',
  '<unknown>',
  'File "<stdin>", line 1',
  'x<y where n=3',
  'onerror=stop',
  '&lt;b&gt; &amp;',
  '<b>bold</b> <a href="https://example.org/">link</a>',
])('harmless text is unchanged in both directions: %s', (text) => {
  expect([escapeActiveMarkup(text), unescapeActiveMarkup(text)]).toEqual([text, text]);
});

it.each([
  '<SCRIPT\n>ran()',
  '<p title=">"ONclick\n=ran()>',
  '<x/onfocus=ran() ',
  '<a href="&#106;avascript:ran()">',
  '<iframe srcdoc=x>',
  '<meta http-equiv=refresh>',
  '<button formaction=/x>',
])('active markup is escaped: %j', (text) => {
  expect(escapeActiveMarkup(text)).not.toContain('<');
});

it('escaping is reversible', async () => {
  const texts = fc.string({ unit: fc.constantFrom('<', '&', 'lt;', 'amp;', '>', 'a') });
  const survives = (text: string) => unescapeActiveMarkup(escapeActiveMarkup(`<script>${text}`)) === `<script>${text}`;
  await fc.assert(fc.property(texts, survives), { seed: 59 });
});

it('a field that is sent back as it was received keeps its stored text', async () => {
  const ada = await (await openTestApi()).user('ada');
  const history = (await ada.post('/api/histories', { name: 'one' })).body.id;
  const { id } = (await ada.paste(history, 'x')).body.outputs[0];
  const { name } = (await ada.put(`/api/histories/${history}/contents/${id}`, { name: ACTIVE })).body;
  expect(name).toBe(ESCAPED);
  expect((await ada.put(`/api/histories/${history}/contents/${id}`, { name })).body.name).toBe(ESCAPED);
  expect((await ada.get(`/dataset/get_edit?dataset_id=${id}`)).text).toContain(JSON.stringify(ACTIVE));
});

it.each([
  { path: '/api/histories', fields: ['name', 'annotation'], rest: {} },
  { path: '/api/pages', fields: ['title', 'annotation'], rest: { slug: 'one', content: 'text' } },
  { path: '/api/visualizations', fields: ['title', 'annotation'], rest: { type: 'plotly', config: {} } },
])('$path escapes $fields, and accepts the escaped text in an update', async ({ path, fields, rest }) => {
  const ada = await (await openTestApi()).user('ada');
  const filled = (text: string) => Object.fromEntries(fields.map((field) => [field, text]));
  // The escaped form exceeds the length limit of a name or title, so an update succeeds only if it restores the
  // original.
  const active = filled(ACTIVE + '&'.repeat(220));
  const escaped = filled(ESCAPED + '&amp;'.repeat(220));
  const { id } = (await ada.post(path, { ...rest, ...active })).body;
  for (const texts of [active, escaped]) {
    expect((await ada.put(`${path}/${id}`, texts)).status).toBe(200);
    expect((await ada.get(`${path}/${id}`)).body).toMatchObject(escaped);
  }
});

it('the default content security policy forbids inline scripts, including in error responses', async () => {
  const ada = await (await openTestApi()).user('ada');
  for (const path of ['/api/version', '/api/unknown', '/u/nobody/h/nothing']) {
    expect((await ada.get(path)).headers['content-security-policy'], path).toContain("script-src 'self';");
  }
});
