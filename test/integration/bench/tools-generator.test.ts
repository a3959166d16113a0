/** Checks that the wrappers generated for `npm run bench -- tools` match the surveyed statistics. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../node/formats/datatypes/datatype-registry.js';
import type { Toolbox } from '../../../node/toolbox/tool.js';
import { createToolbox } from '../../../node/toolbox/toolbox.js';
import { childElements, elementText, parseXml, type XmlElement } from '../../../node/toolbox/wrapper/wrapper-xml.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import {
  FEATURE_COUNTS_BY_GROUP,
  FEATURE_PREREQUISITES,
  OMITTED_WRAPPER_FEATURES,
  WRAPPER_FEATURE_COUNTS,
  type WrapperFeature,
} from '../../bench/tools/counts.js';
import { generateWrappers, scaleSurveyCount, writeGeneratedWrappers } from '../../bench/tools/generate.js';
import { renderSampleJobs } from '../../bench/tools/sample-jobs.js';

const COUNT = 900;
const generated = generateWrappers(COUNT, 1);
const commands = generated.tools.map(({ text, path }) => {
  const root = parseXml(text, path);
  return { root, template: elementText(childElements(root, 'command')[0]) };
});
const using = (pattern: RegExp) => commands.filter(({ template }) => pattern.test(template)).length;

function descendants(root: XmlElement, name: string): XmlElement[] {
  return childElements(root).flatMap((child) => [...(child.name === name ? [child] : []), ...descendants(child, name)]);
}
const having = (name: string, fits: (one: XmlElement) => boolean = () => true) =>
  commands.filter(({ root }) => descendants(root, name).some(fits)).length;

describe('the generated wrappers', () => {
  it('are identical for the same seed and differ for another', () => {
    const text = (seed: number) => JSON.stringify(generateWrappers(60, seed));
    expect(text(7)).toBe(text(7));
    expect(text(7)).not.toBe(text(8));
  });

  it('use every construct in the surveyed proportion', () => {
    const short = [...WRAPPER_FEATURE_COUNTS].filter(
      ([feature, counted]) =>
        generated.tools.filter(({ features }) => features.has(feature)).length !== scaleSurveyCount(counted, COUNT),
    );
    expect(short).toEqual([]);
    expect(WRAPPER_FEATURE_COUNTS.size).toBeGreaterThan(95);
    expect(
      Object.keys(OMITTED_WRAPPER_FEATURES).filter((name) => WRAPPER_FEATURE_COUNTS.has(name as WrapperFeature)),
    ).toEqual([]);
  });

  it('never use a construct without its prerequisites', () => {
    const wrong = generated.tools.flatMap(({ id, features }) =>
      [...features].flatMap((one) =>
        (FEATURE_PREREQUISITES[one] ?? []).filter((outer) => !features.has(outer)).map(() => `${id} ${one}`),
      ),
    );
    expect(wrong).toEqual([]);
  });

  it.each(Object.entries(FEATURE_COUNTS_BY_GROUP.directives))('use #%s in the surveyed proportion', (name, counted) => {
    expect(using(new RegExp(`^\\s*(?:--one)?#${name}\\b`, 'm'))).toBe(scaleSurveyCount(counted, COUNT));
  });

  it.each(
    Object.entries({
      ...FEATURE_COUNTS_BY_GROUP.functions,
      ...Object.fromEntries(Object.entries(FEATURE_COUNTS_BY_GROUP.methods).map(([k, v]) => [`.${k}`, v])),
    }),
  )('call %s( in the surveyed proportion', (name, counted) => {
    const escaped = name.replace('()', '').replaceAll('.', '\\.');
    expect(using(new RegExp(`${name.startsWith('.') ? '' : '(?<![\\w.])'}${escaped}\\(`))).toBe(
      scaleSurveyCount(counted, COUNT),
    );
  });

  it.each([
    'data',
    'select',
    'boolean',
    'integer',
    'text',
    'float',
    'hidden',
    'data_column',
    'data_collection',
    'color',
  ] as const)('have a parameter of type %s in at least the surveyed proportion', (type) => {
    const found = having('param', ({ attributes }) => attributes.type === type);
    expect(found).toBeGreaterThanOrEqual(scaleSurveyCount(FEATURE_COUNTS_BY_GROUP.params[type], COUNT));
  });

  it.each(['validator', 'sanitizer', 'conditional', 'section', 'repeat'] as const)(
    'have <%s> in the surveyed proportion',
    (name) => {
      const wanted = scaleSurveyCount(FEATURE_COUNTS_BY_GROUP.params[name], COUNT);
      // Ignore the validator that every data table select includes.
      const found = having(name, ({ attributes }) => attributes.type !== 'no_options');
      expect(found).toBe(wanted);
    },
  );

  it.each(['stdio', 'regex', 'configfile', 'environment_variables', 'container', 'requirements', 'tests'] as const)(
    'have <%s> in the surveyed proportion',
    (name) => {
      const counted = WRAPPER_FEATURE_COUNTS.get(name) ?? 0;
      const extra = name === 'requirements' ? scaleSurveyCount(FEATURE_COUNTS_BY_GROUP.rest.container, COUNT) : 0;
      expect(having(name) - scaleSurveyCount(counted, COUNT)).toBeGreaterThanOrEqual(0);
      expect(having(name) - scaleSurveyCount(counted, COUNT)).toBeLessThanOrEqual(extra);
    },
  );

  it.each(['filter', 'discover_datasets', 'collection', 'change_format', 'actions'] as const)(
    'have <%s> among their outputs in the surveyed proportion',
    (name) => {
      const found = commands.filter(({ root }) =>
        childElements(root, 'outputs').some((one) => descendants(one, name).length > 0),
      );
      expect(found.length).toBe(scaleSurveyCount(FEATURE_COUNTS_BY_GROUP.outputs[name], COUNT));
    },
  );
});

describe('the generated wrappers in a toolbox', () => {
  let folder: string;
  let toolbox: Toolbox;
  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-generated-'));
    await writeGeneratedWrappers(generated, folder);
    toolbox = await createToolbox(
      { datatypes: createDatatypes(), log: silentLogger },
      { folders: [folder], bundled: false },
    );
  });
  afterAll(() => rm(folder, { recursive: true, force: true }));

  it('all load without problems', () => {
    expect(toolbox.problems()).toEqual([]);
    expect(toolbox.tools().map(({ id }) => id)).toEqual(generated.tools.map(({ id }) => id));
  });

  it('all render a command', () => {
    const { jobs, failed } = renderSampleJobs(toolbox, toolbox.tools());
    expect(failed).toEqual([]);
    expect(jobs).toHaveLength(COUNT);
    expect(jobs.filter(({ rendered }) => rendered.trim() === '')).toEqual([]);
  });
});
