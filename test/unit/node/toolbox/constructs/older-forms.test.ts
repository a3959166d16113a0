/** Rare and older forms of parameters and outputs. The expected values are Galaxy 26.1's, unless a title says otherwise. */
import { describe, expect, it } from 'vitest';
import {
  getRequestErrors,
  hdaRef,
  hdcaRef,
  renderTestCommand,
  runForOutput,
  runWrapper,
  type ToolFixture,
} from '../../../../fixtures/node/toolbox/constructs/construct.js';
import { fakeDatasetId } from '../../../../fixtures/node/toolbox/fake-context.js';

describe('an optional boolean', () => {
  const FLAG = '<param name="x" type="boolean" optional="true"/>';
  const SELECTOR = `<conditional name="c">${FLAG}<when value="true"/><when value="false"/></conditional>`;

  it.each([
    [FLAG, {}, { x: false }],
    [FLAG, { x: null }, { x: null }],
    [SELECTOR, { 'c|x': null }, { c: { x: false } }],
  ])('%s with %j is written as %j', async (inputs, given, expected) => {
    const wrapper = { inputs, before: '<configfiles><inputs name="all"/></configfiles>', command: 'cp $all $out' };
    expect(JSON.parse(await runForOutput(wrapper, given))).toEqual(expected);
  });
});

describe('several builds', () => {
  const wrapper = { inputs: '<param name="x" type="genomebuild" multiple="true"/>', command: '$x' };

  it.each([
    [{}, 'None'],
    [{ x: ['hg19', 'hg18'] }, 'hg19,hg18'],
  ])('given as %j print as %s', async (given, expected) => {
    expect(await renderTestCommand(wrapper, given)).toBe(expected);
  });

  it('may be one text with commas, unlike in Galaxy', async () => {
    expect(await renderTestCommand(wrapper, { x: 'hg19,hg18' })).toBe('hg19,hg18');
  });
});

describe('a workflow step’s input for pairs', () => {
  const wrapper = {
    inputs: '<param name="x" type="data_collection" collection_type="paired"/>',
    command: '$x.reverse',
  };
  const list = (...identifiers: string[]): ToolFixture => ({
    data: ['a', 'b'],
    context: { isWorkflowStep: true },
    collections: {
      l: {
        name: 'L',
        hid: 3,
        type: 'list',
        elements: identifiers.map((one, index) => [one, fakeDatasetId(index + 1)]),
      },
    },
  });

  it('accepts a list of forward and reverse', async () => {
    expect(await renderTestCommand(wrapper, { x: hdcaRef('l') }, list('forward', 'reverse'))).toBe('/data/2.dat');
  });

  it('rejects another list, unlike Galaxy', async () => {
    expect((await getRequestErrors(wrapper, { x: hdcaRef('l') }, list('a', 'b'))).x).toContain('of type paired');
  });
});

describe('outputs', () => {
  it('take the format from a path that omits the innermost group', async () => {
    const section = (name: string) =>
      `<section name="${name}" title="T"><section name="inner" title="T"><param name="x" type="data"/></section></section>`;
    const { planned } = await runWrapper(
      { inputs: section('a') + section('b'), outputs: '<data name="out" format_source="b|x"/>', command: 'true' },
      { 'a|inner|x': hdaRef(1), 'b|inner|x': hdaRef(2) },
      { data: [{ extension: 'bed' }, { extension: 'fasta' }] },
    );
    expect(planned[0]?.extension).toBe('fasta');
  });

  it.each([
    ['', ['out/more']],
    ['profile="16.04"', []],
  ])('with [%s] include the primary_ files %j', async (attributes, keys) => {
    const { found } = await runWrapper({ attributes, command: `echo 1 > 'primary_\${out.id}_more_visible_txt'` });
    expect(found.files.map(({ key }) => key)).toEqual(keys);
  });

  it('are sorted by their paths if the pattern matches paths', async () => {
    const { found } = await runWrapper({
      command: 'mkdir a b && touch a/2 b/1',
      outputs: `<collection name="all" type="list">
        <discover_datasets pattern="__designation__" recurse="true" match_relative_path="true"/></collection>`,
    });
    expect(found.elements.all?.flatMap(({ identifiers }) => identifiers)).toEqual(['a/2', 'b/1']);
  });
});
