/**
 * Checks that one tool request cannot block the node: validation steps, planning steps and parameter values are
 * limited.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  getSubmittedNestedParameters,
  getSubmittedRepeats,
  indexSubmittedInputs,
} from '../../../../node/toolbox/parameters/parameters.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { fakeContext, fakeDatasetId } from '../../../fixtures/node/toolbox/fake-context.js';
import { createTestToolbox, loadTestWrappers, temporaryFolder } from '../../../fixtures/node/toolbox/run-tool.js';

let toolbox: Toolbox;
let bundled: Toolbox;
let folder: Awaited<ReturnType<typeof temporaryFolder>>;
const context = fakeContext([{ id: fakeDatasetId(1), hid: 1 }]);
const one: JsonObject = { src: 'hda', id: fakeDatasetId(1) };
const evil = `${'a'.repeat(30)}!`;

const tool = (name: string, inputs: string, outputs = '') =>
  `<tool id="${name}" name="T" version="1"><command>x</command><inputs>${inputs}</inputs><outputs>${outputs}</outputs></tool>`;
const text = (validator: string) => `<param name="w" type="text" value="a">${validator}</param>`;
const LOOP = 'len([1 for x in range(1000) for y in range(1000)])';

beforeAll(async () => {
  bundled = await createTestToolbox([], true);
  folder = await temporaryFolder();
  toolbox = await loadTestWrappers(folder.path, {
    'word.xml': tool('word', text('<validator type="regex">^(\\w+,?)+$</validator>')),
    'negated.xml': tool('negated', text('<validator type="regex" negate="true">^(\\w+,?)+$</validator>')),
    'flags.xml': tool('flags', text('<validator type="regex">(?i)(?P&lt;q&gt;["x])[a-c]+(?P=q)\\Z</validator>')),
    'loop.xml': tool('loop', text(`<validator type="expression">${LOOP} == 0</validator>`)),
    'near.xml': tool(
      'near',
      `<repeat name="r" title="R">${text('<validator type="expression">len([1 for x in range(9000)]) == 9000</validator>')}</repeat>`,
    ),
    'label.xml': tool('label', '', `<data name="o" format="txt" label="\${${LOOP}}"/>`),
    'filter.xml': tool('filter', '', `<data name="o" format="txt"><filter>${LOOP} == 0</filter></data>`),
    'action.xml': tool(
      'action',
      '',
      `<data name="o" format="txt"><actions><action type="format" default="\${${LOOP}}"/></actions></data>`,
    ),
    'fine.xml': tool('fine', '', '<data name="o" format="txt" label="${len([1 for x in range(5000)])}"/>'),
  });
});
afterAll(() => folder.remove());

const expand = (name: string, inputs: JsonObject, box = toolbox) => {
  const found = box.tool(name);
  if (!found) throw new Error(JSON.stringify(box.problems()));
  return box.expand(found, inputs, context);
};

describe("a validator's pattern or expression", () => {
  const message = 'Checking this value took too long. Try a shorter value.';

  it.each(['word', 'negated', 'loop'])('that exceeds the step limit rejects the value: %s', (name) => {
    expect(expand(name, { w: evil }).errors).toEqual({ w: message });
  });

  it('works normally within the limit', () => {
    expect(expand('word', { w: 'a,b' }).errors).toEqual({});
    expect(expand('negated', { w: 'a,b' }).errors).toEqual({ w: 'The value must match ^(\\w+,?)+$.' });
    expect(expand('flags', { w: '"ABC"' }).errors).toEqual({});
    expect(Object.keys(expand('flags', { w: '"ABC"\n' }).errors)).toEqual(['w']);
    expect(Object.keys(expand('flags', { w: 'y"abc"' }).errors)).toEqual(['w']);
  });

  it("counts against the request's step budget", () => {
    const r = Array.from({ length: 1000 }, () => ({ w: 'a' }));
    expect(expand('near', { r: r.slice(0, 20) }).errors).toEqual({});
    const rejected = Object.values(expand('near', { r }).errors);
    expect(rejected.length).toBeGreaterThan(500);
    expect(new Set(rejected)).toEqual(new Set([message]));
  });
});

describe('output planning', () => {
  it.each(['label', 'filter', 'action'])('rejects the request if an output %s exceeds the step limit', (name) => {
    const { jobs } = expand(name, {});
    expect(() => toolbox.outputPlan(toolbox.tool(name)!, jobs[0]!, context)).toThrow(/more than 100000 steps/);
  });

  it('renders a label within the limit', () => {
    const { jobs } = expand('fine', {});
    expect(toolbox.outputPlan(toolbox.tool('fine')!, jobs[0]!, context).outputs[0]?.label).toBe('5000');
  });
});

describe('the values of one request', () => {
  const repeats = (count: number) =>
    Object.fromEntries(Array.from({ length: count }, (_, index) => [`queries_${index}|input2`, one]));
  const batch = (count: number) => ({ batch: true, values: Array.from({ length: count }, () => one) });

  it('may be many in one job, or few in many jobs', () => {
    expect(expand('cat1', { input1: one, ...repeats(1000) }, bundled).jobs).toHaveLength(1);
    expect(expand('cat1', { input1: batch(1000), ...repeats(20) }, bundled).jobs).toHaveLength(1000);
  });

  it('are limited across all jobs, and the error suggests a fix', () => {
    const { jobs, errors } = expand('cat1', { input1: batch(1000), ...repeats(1000) }, bundled);
    expect(jobs).toEqual([]);
    expect(errors).toEqual({
      input1: expect.stringMatching(
        /^A request can have at most 250000 parameter values across all its jobs; this one has 1000 jobs of \d+ values each\. Split it into smaller requests\.$/,
      ),
    });
  });

  it('count each dataset of a batch', () => {
    const { jobs, errors } = expand('cat1', { input1: batch(300_000) }, bundled);
    expect([jobs.length, Object.keys(errors)]).toEqual([0, ['input1']]);
  });

  it('are indexed once, so unused keys add no cost per repeat', () => {
    const stray = Object.fromEntries(Array.from({ length: 1000 }, (_, index) => [`stray_${index}|x`, 1]));
    const inputs: JsonObject = { ...repeats(500), ...stray };
    let keyScans = 0;
    const counted = new Proxy(inputs, {
      ownKeys: (target) => {
        keyScans += 1;
        return Reflect.ownKeys(target);
      },
    });
    const given = indexSubmittedInputs(counted);
    expect(getSubmittedRepeats(given, 'queries')).toHaveLength(500);
    for (const instance of getSubmittedRepeats(given, 'queries') ?? [])
      expect(getSubmittedRepeats(instance, 'inner')).toBeUndefined();
    expect(keyScans).toBe(1);
    expect(
      getSubmittedRepeats(
        getSubmittedNestedParameters(
          indexSubmittedInputs({ 's|r_0|a|b': 1, 's|r_1|a': 1, 's|r_3|a': 1 }),
          's',
          undefined,
        ),
        'r',
      ),
    ).toHaveLength(4);
  });
});
