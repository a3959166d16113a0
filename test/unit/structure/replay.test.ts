/** Tests the response comparison and the recorded requests that test/e2e/replay.test.ts depends on. */
import { expect, it } from 'vitest';
import { readProjectFile } from '../../fixtures/docs/markdown.js';
import { findBreakingChanges, summarizeResponse } from '../../support/replay/outcomes.js';
import { readRecordedExchanges } from '../../support/replay/records.js';
import { computeRouteCoverage } from '../../support/replay/routes.js';
import { parseScenario } from '../../support/replay/steps.js';

const json = (body: unknown, status = 200) => summarizeResponse(status, 'application/json', JSON.stringify(body));
const metric = { plugin: 'core', name: 'runtime' };
const dataset = { history_content_type: 'dataset' };
const collection = { history_content_type: 'dataset_collection', id: 'a' };

it.each([
  ['.a is missing', json({ a: { b: 1 } }), json({})],
  ['.a[].b was number and is string', json({ a: [{ b: 1 }] }), json({ a: [{ b: '1' }] })],
  ['.a was string and is null', json({ a: '' }), json({ a: null })],
  ['[runtime#2] is missing', json([metric, metric]), json([metric])],
  ['[dataset].id is missing', json([{ ...dataset, id: 'b' }, collection]), json([dataset, collection])],
  ['the body was object and is text/html', json({ a: 1 }), summarizeResponse(200, 'text/html', 'a page')],
  ['status 409 became 400', json({}, 409), json({}, 400)],
  ['status 200 became 403', json({}), json({}, 403)],
  ['denied access is allowed: 404 became 200', json({}, 404), json({})],
  ['denied access is allowed: 403 became 302', json({}, 403), json({}, 302)],
  ['private text is shown', json([]), json([{ name: 'confidential table' }])],
])('the comparison reports: %s', (change, recorded, current) => {
  expect(findBreakingChanges(recorded, current, false)).toEqual([change]);
});

it('the comparison allows new fields, other values and ids, and newly supported requests', () => {
  const recorded = json({ a: null, b: 1, '0123456789abcdef': true });
  expect(findBreakingChanges(recorded, json({ a: 'x', b: 2, c: [], fedcba9876543210: false }), false)).toEqual([]);
  expect(findBreakingChanges(json([{ id: 'b' }]), json([collection]), false)).toEqual([]);
  expect(findBreakingChanges(json({}, 501), json([]), false)).toEqual([]);
});

it('a scenario expands its alternatives, and rejects an unknown clause', () => {
  const steps = parseScenario('# comment\nowner <GET|PUT> /a<|/b>\n  | save x=id\n');
  expect(steps.map(({ method, path }) => `${method} ${path}`)).toEqual(['GET /a', 'GET /a/b', 'PUT /a', 'PUT /a/b']);
  expect(() => parseScenario('owner GET /a | keep x=id')).toThrow('not a step');
  expect(parseScenario(readProjectFile('test/data/request-scenario.txt')).length).toBeGreaterThan(800);
});

it.each([
  ['0.1.0', { served: 208, onlyRefused: 15, notRequested: 0 }],
  ['0.2.0', { served: 573, onlyRefused: 81, notRequested: 34 }],
])('the requests of version %s cover its routes: %o', (release, expected) => {
  const coverage = Object.entries(computeRouteCoverage(release, readRecordedExchanges(release)));
  expect(Object.fromEntries(coverage.map(([kind, routes]) => [kind, routes.length]))).toEqual(expected);
});
