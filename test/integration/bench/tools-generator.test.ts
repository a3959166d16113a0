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
import { COUNTS, FEATURES, type Feature, LEFT_OUT, WITHIN } from '../../bench/tools/counts.js';
import { generate, share, writeGenerated } from '../../bench/tools/generate.js';
import { renderMix } from '../../bench/tools/render-mix.js';

const COUNT = 900;
const generated = generate(COUNT, 1);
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
    const text = (seed: number) => JSON.stringify(generate(60, seed));
    expect(text(7)).toBe(text(7));
    expect(text(7)).not.toBe(text(8));
  });

  it('use every construct in the surveyed proportion', () => {
    const short = [...FEATURES].filter(
      ([feature, counted]) =>
        generated.tools.filter(({ features }) => features.has(feature)).length !== share(counted, COUNT),
    );
    expect(short).toEqual([]);
    expect(FEATURES.size).toBeGreaterThan(95);
    expect(Object.keys(LEFT_OUT).filter((name) => FEATURES.has(name as Feature))).toEqual([]);
  });

  it('never use a construct without its prerequisites', () => {
    const wrong = generated.tools.flatMap(({ id, features }) =>
      [...features].flatMap((one) =>
        (WITHIN[one] ?? []).filter((outer) => !features.has(outer)).map(() => `${id} ${one}`),
      ),
    );
    expect(wrong).toEqual([]);
  });

  it.each(Object.entries(COUNTS.directives))('use #%s in the surveyed proportion', (name, counted) => {
    expect(using(new RegExp(`^\\s*(?:--one)?#${name}\\b`, 'm'))).toBe(share(counted, COUNT));
  });

  it.each(
    Object.entries({
      ...COUNTS.functions,
      ...Object.fromEntries(Object.entries(COUNTS.methods).map(([k, v]) => [`.${k}`, v])),
    }),
  )('call %s( in the surveyed proportion', (name, counted) => {
    const escaped = name.replace('()', '').replaceAll('.', '\\.');
    expect(using(new RegExp(`${name.startsWith('.') ? '' : '(?<![\\w.])'}${escaped}\\(`))).toBe(share(counted, COUNT));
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
    expect(found).toBeGreaterThanOrEqual(share(COUNTS.params[type], COUNT));
  });

  it.each(['validator', 'sanitizer', 'conditional', 'section', 'repeat'] as const)(
    'have <%s> in the surveyed proportion',
    (name) => {
      const wanted = share(COUNTS.params[name], COUNT);
      // Ignore the validator that every data table select includes.
      const found = having(name, ({ attributes }) => attributes.type !== 'no_options');
      expect(found).toBe(wanted);
    },
  );

  it.each(['stdio', 'regex', 'configfile', 'environment_variables', 'container', 'requirements', 'tests'] as const)(
    'have <%s> in the surveyed proportion',
    (name) => {
      const counted = FEATURES.get(name) ?? 0;
      const extra = name === 'requirements' ? share(COUNTS.rest.container, COUNT) : 0;
      expect(having(name) - share(counted, COUNT)).toBeGreaterThanOrEqual(0);
      expect(having(name) - share(counted, COUNT)).toBeLessThanOrEqual(extra);
    },
  );

  it.each(['filter', 'discover_datasets', 'collection', 'change_format', 'actions'] as const)(
    'have <%s> among their outputs in the surveyed proportion',
    (name) => {
      const found = commands.filter(({ root }) =>
        childElements(root, 'outputs').some((one) => descendants(one, name).length > 0),
      );
      expect(found.length).toBe(share(COUNTS.outputs[name], COUNT));
    },
  );
});

describe('the generated wrappers in a toolbox', () => {
  let folder: string;
  let toolbox: Toolbox;
  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-generated-'));
    await writeGenerated(generated, folder);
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
    const { jobs, failed } = renderMix(toolbox, toolbox.tools());
    expect(failed).toEqual([]);
    expect(jobs).toHaveLength(COUNT);
    expect(jobs.filter(({ rendered }) => rendered.trim() === '')).toEqual([]);
  });
});
