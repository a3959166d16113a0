/** Tests the comparisons, records and exceptions that the replays in test/e2e depend on. */
import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import {
  addMissingSoftwareNotice,
  NOT_INSTALLED_TOOL_PANEL_SECTION,
} from '../../../node/toolbox/requirements/requirement-notice.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { readProjectFile } from '../../fixtures/docs/markdown.js';
import { RECORDED_RELEASES } from '../../support/releases/interface.js';
import { reviewChanges } from '../../support/replay/changes.js';
import { ResponseNormaliser } from '../../support/replay/normaliser.js';
import type { ReplayedResponse } from '../../support/replay/player.js';
import { readRecordedExchanges, readRecordedToolRuns } from '../../support/replay/records.js';
import { compareToolRun, replayRequests } from '../../support/replay/replay.js';
import { computeRouteCoverage } from '../../support/replay/routes.js';
import { describeRequest, parseReplayStep, parseScenario } from '../../support/replay/steps.js';
import { describeOutputBytes } from '../../support/replay/tool-bytes.js';
import { listBundledTools, parseToolCase, parseToolCases } from '../../support/replay/tool-cases.js';

const json = (body: unknown, status = 200) => ({ status, contentType: 'application/json', text: JSON.stringify(body) });
const text = (body: string, contentType = 'text/plain') => ({ status: 200, contentType, text: body });
const blurb = (summary: string) => json({ misc_blurb: summary });
const metric = { plugin: 'core', name: 'runtime' };
const dataset = { history_content_type: 'dataset' };
const collection = { history_content_type: 'dataset_collection', id: 'a' };
const [A, B, C, D] = ['a', 'b', 'c', 'd'].map((digit) => digit.repeat(16));

/** Records the first list of responses to one request, and replays the record against the second. */
async function compare(recorded: ReplayedResponse[], current: ReplayedResponse[], request = 'GET /api/things') {
  const step = parseReplayStep(`other ${request}`);
  const normaliser = new ResponseNormaliser();
  const exchanges = recorded.map((one) => ({ step, outcomes: new Map([['other', normaliser.summarise(one, step)]]) }));
  const remaining = current.values();
  const play = async () => new Map([['other', remaining.next().value as ReplayedResponse]]);
  return (await replayRequests(exchanges, { play, missingVariables: () => [] })).map(({ change }) => change);
}

describe('the comparison of responses', () => {
  it.each([
    ['.a is missing', json({ a: { b: 1 } }), json({})],
    ['.a[].b was number and is string', json({ a: [{ b: 1 }] }), json({ a: [{ b: '1' }] })],
    ['.a was string and is null', json({ a: '' }), json({ a: null })],
    ['[dataset].id is missing', json([{ ...dataset, id: 'b' }, collection]), json([dataset, collection])],
    ['the body was object and is text/html', json({ a: 1 }), text('a page', 'text/html')],
    ['status 409 became 400', json({}, 409), json({}, 400)],
    ['status 200 became 403', json({}), json({}, 403)],
    ['status 400 became 200', json({}, 400), json({})],
    ['status 501 became 200', json({}, 501), json({})],
    ['status 501 became 500', json({}, 501), json({}, 500)],
    ['.content.message was "a" and is "b"', json({ content: { message: 'a' } }), json({ content: { message: 'b' } })],
    ['.misc_blurb was "2 1" and is "2 3"', blurb('2 lines, 1 comments'), blurb('2 lines, 3 comments')],
    ['denied access is allowed: 404 became 200', json({}, 404), json({})],
    ['denied access is allowed: 403 became 302', json({}, 403), json({}, 302)],
    ['private text is shown', json([]), json([{ name: 'confidential table' }])],
    ['.state was "empty" and is "ok"', json({ state: 'empty' }), json({ state: 'ok' })],
    ['.a was null and is 1', json({ a: null }), json({ a: 1 })],
    ['the body was 2 and is 1', json(2), json(1)],
    ['the body was "a" and is "b"', text('a'), text('b')],
    ['.err_code was 400008 and is 400007', json({ err_code: 400008 }, 400), json({ err_code: 400007 }, 400)],
    ['.err_msg was string and is number', json({ err_msg: 'text' }, 400), json({ err_msg: 1 }, 400)],
    ['the body is reordered', json([{ name: 'a' }, { name: 'b' }]), json([{ name: 'b' }, { name: 'a' }])],
    ['the body lacks "b"', json([{ name: 'a' }, { name: 'b' }]), json([{ name: 'a' }])],
    ['.tags also has "b"', json({ tags: ['a'] }), json({ tags: ['a', 'b'] })],
    ['.b names another item', json({ a: A, b: A }), json({ a: C, b: D })],
    ['.b names another item', json({ a: A, b: B }), json({ a: C, b: C })],
  ])('reports: %s', async (change, recorded, current) => {
    expect(await compare([recorded], [current])).toEqual([change]);
  });

  it('tells repeated metrics apart', async () => {
    expect(await compare([json([metric, metric])], [json([metric])])).toContain('[runtime#2] is missing');
  });

  it('follows ids from one response to the next', async () => {
    const recorded = [json([A, B]), json([{ id: A }, { id: B }])];
    expect(await compare(recorded, [json([C, D]), json([{ id: C }, { id: D }])])).toEqual([]);
    expect(await compare(recorded, [json([C, D]), json([{ id: D }, { id: C }])])).toEqual(['the body is reordered']);
  });

  it('allows new fields, and other ids, times, ports and wording', async () => {
    const recorded = { [A as string]: true, at: '2024-01-01T10:00:00.5', url: 'http://127.0.0.1:1/a', message: 'Yes.' };
    const current = { [B as string]: true, at: '2025-02-02T11:11:11', url: 'http://127.0.0.1:2/a', message: 'Fine.' };
    expect(await compare([json(recorded)], [json({ ...current, added: [] })])).toEqual([]);
    expect(await compare([json([{ id: 'a' }])], [json([collection])])).toEqual([]);
    expect(await compare([blurb('1,000 lines')], [blurb('1,000 rows')])).toEqual([]);
  });

  it('compares an Info only if a user wrote it', async () => {
    const [recorded, current] = [[json({ misc_info: 'a' })], [json({ misc_info: 'b' })]];
    expect(await compare(recorded, current)).toEqual([]);
    expect(await compare(recorded, current, 'GET /a?when=annotated')).toEqual(['.misc_info was "a" and is "b"']);
  });

  it('lets a catalogue grow, but not shrink', async () => {
    const changes = await compare([json(['bam', 'txt'])], [json(['vcf', 'txt'])], 'GET /api/datatypes');
    expect(changes).toEqual(['the body lacks "bam"']);
  });

  it('compares the selected fields, and the length of their list', async () => {
    const [recorded, current] = [json([{ name: 'a', size: 1 }]), json([{ name: 'a', size: 2 }, { name: 'b' }])];
    const changes = await compare([recorded], [current], String.raw`GET /api/things | only ^\[\]\.name$`);
    expect(changes).toEqual(['the body also has "b"']);
  });
});

describe.each(['GET /api/tools', 'GET /api/tools?in_panel=false'])('the comparison of %s', (request) => {
  const cat = { id: 'cat1', name: 'Join', version: '1', panel_section_id: 'text', requirements: [] };
  const bwa = { ...cat, id: 'bwa', name: 'Map', description: 'reads', requirements: [{ name: 'bwa' }] };
  const list = (tools: (typeof cat | typeof bwa)[]) =>
    json(request.includes('?') ? tools : tools.map((tool) => ({ id: tool.panel_section_id, elems: [tool] })));
  const compareWith = (...tools: (typeof cat | typeof bwa)[]) => compare([list([cat, bwa])], [list(tools)], request);

  it('reports a tool that is missing, renamed, moved or has another version', async () => {
    expect(await compareWith(bwa)).toContain('the body lacks "Join"');
    expect(await compareWith({ ...cat, name: 'Add' }, bwa)).toEqual(['[].name was "Join" and is "Add"']);
    expect(await compareWith(cat, { ...bwa, version: '2' })).toEqual(['[].version was "1" and is "2"']);
    expect(await compareWith({ ...cat, panel_section_id: 'a' }, bwa)).toContain(
      '[].panel_section_id was "text" and is "a"',
    );
  });

  it('allows new tools, newer versions beside the old one, and a machine that lacks a program', async () => {
    expect(await compareWith({ ...cat, id: 'cut' }, { ...cat, version: '2' }, cat, bwa)).toEqual([]);
    const section = { ...bwa, panel_section_id: NOT_INSTALLED_TOOL_PANEL_SECTION.id };
    const { description } = addMissingSoftwareNotice(bwa, 'bwa is not installed');
    expect(await compareWith(cat, { ...section, description: String(description) })).toEqual([]);
  });
});

describe('the comparison of tool outputs', () => {
  const describeText = (content: string) => describeOutputBytes(Buffer.from(content, 'latin1'), '/node');
  const run = (content: string) => ({ outputs: [{ output_name: 'output', bytes: describeText(content) }] });

  it.each([
    ['short text', 'a\t1\n'],
    ['long text', 'a\t1\n'.repeat(1000)],
    ['binary data', '\0\xff1'],
  ])('reports one changed byte of %s', (_, content) => {
    const recorded = { toolCase: parseToolCase('cat1'), result: run(content) };
    expect(compareToolRun(recorded, run(content))).toEqual([]);
    expect(compareToolRun(recorded, run(content.replace('1', '2')))).toMatchObject([
      { step: 'cat1', change: expect.stringContaining('.outputs[].bytes was') },
    ]);
  });

  it('reports a rejected run that is now accepted', () => {
    expect(compareToolRun({ toolCase: parseToolCase('cat1'), result: { status: 400 } }, { status: 200 })).toMatchObject(
      [{ change: '.status was 400 and is 200' }],
    );
  });

  it('ignores command lines, paths and the compression level, but not the rest of a header', () => {
    const sam = (command: string, version = 1) => `@PG\tID:bwa\tCL:${command}\tVN:${version}\n@CO\t/node/${command}\n`;
    expect(describeText(sam('a'))).toBe(describeText(sam('b')));
    expect(describeText(sam('a'))).not.toBe(describeText(sam('a', 2)));
    for (const level of [1, 9]) expect(describeOutputBytes(gzipSync('text', { level }), '/node')).toBe('gzip of text');
  });
});

describe('exceptions', () => {
  const change = { step: 'GET /a', caller: 'other', change: '.state was "new" and is "ok"' };
  const selector = { releases: ['0.6.0'], request: /^GET \/a$/, changes: [change.change], note: '' };
  const review = (changes: (typeof change)[], more = {}) =>
    reviewChanges(changes, [{ ...selector, ...more }], { release: '0.6.0', kind: 'request' });

  it('explain only their release, step, caller and field', () => {
    expect(review([change])).toEqual({ unexplained: [], unused: [] });
    const others = [{ releases: ['0.7.0'] }, { request: /\/b/ }, { callers: ['owner'] }, { changes: [/\.state/] }];
    for (const other of others) expect(review([change], other).unexplained).toEqual([change]);
  });

  it('must name the caller who gains access', () => {
    const access = { ...change, change: 'private text is shown' };
    expect(review([access], { changes: [/.*/] }).unexplained).toEqual([access]);
    expect(review([access], { changes: [/.*/], callers: ['other'] }).unexplained).toEqual([]);
  });

  it('are unused if one of their changes does not occur', () => {
    expect(review([change], { changes: [change.change, '.a is missing'] }).unused).toHaveLength(1);
  });
});

it('a scenario expands its alternatives, and rejects an unknown clause', () => {
  const steps = parseScenario('# comment\nowner <GET|PUT> /a<|/b>\n  | save x=id\n');
  expect(steps.map(describeRequest)).toEqual(['GET /a', 'GET /a/b', 'PUT /a', 'PUT /a/b']);
  expect(() => parseScenario('owner GET /a | keep x=id')).toThrow('not a step');
  expect(parseScenario(readProjectFile('test/data/request-scenario.txt')).length).toBeGreaterThan(1000);
});

it.each([['0.6.0', { served: 644, onlyRefused: 111, notRequested: 33 }]])(
  'the requests of version %s cover its routes: %o',
  (release, expected) => {
    const coverage = Object.entries(computeRouteCoverage(release, readRecordedExchanges(release)));
    expect(Object.fromEntries(coverage.map(([kind, routes]) => [kind, routes.length]))).toEqual(expected);
  },
);

/** Bundled tools that no release has yet. The next release records their cases. */
const UNRELEASED_TOOLS: string[] = ['CONVERTER_aligned_table', 'CONVERTER_clean_table'];

it('every bundled tool has a case, and a recorded run that the node accepted', () => {
  const cases = parseToolCases(readProjectFile('test/data/tool-cases.txt')).map(({ toolId }) => toolId);
  const recorded = readRecordedToolRuns(RECORDED_RELEASES.at(-1) as string)
    .filter(({ result }) => (result as { status: number }).status === 200)
    .map(({ toolCase }) => toolCase.toolId);
  const tools = listBundledTools(packageRoot());
  expect(tools).toContain('cat1');
  expect(tools.filter((id) => !cases.includes(id))).toEqual([]);
  expect(tools.filter((id) => !recorded.includes(id))).toEqual(UNRELEASED_TOOLS);
});
