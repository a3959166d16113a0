import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { NODE_OPTIONS } from '../../../../node/options.js';
import {
  defineOption,
  loadConfig,
  parseOptionText,
  readConfig,
  renderConfig,
  toEnvironmentVariableName,
} from '../../../../protocol/runtime/config/config.js';
import { withRetiredOptions } from '../../../../protocol/runtime/config/retired-options.js';
import { scratchFolder } from '../../../support/processes.js';

const specs = {
  name: defineOption(z.string(), 'nobody', 'A name.'),
  'jobs.slots': defineOption(z.number().int().min(1), 2, 'Slots.'),
  'jobs.handlers': defineOption(z.number().int(), 1, 'Handlers.'),
  secretWord: defineOption(z.string().nullable(), null, 'A secret.', { secret: true }),
} as const;
const scratch = scratchFolder();
afterAll(() => scratch.remove());

function load(yaml: string | undefined, environment: Record<string, string> = {}, flags: Record<string, unknown> = {}) {
  const file = join(scratch.path, `${Math.abs(hash(yaml ?? ''))}.yml`);
  if (yaml !== undefined) writeFileSync(file, yaml);
  return loadConfig(specs, { ...(yaml === undefined ? {} : { file }), environment, environmentPrefix: 'T_', flags });
}

function hash(text: string): number {
  return [...text].reduce((sum, char) => (sum * 31 + char.charCodeAt(0)) | 0, 7);
}

describe('configuration', () => {
  it('applies defaults, the file, the environment and flags in increasing precedence', () => {
    expect(load(undefined)['jobs.slots']).toBe(2);
    expect(load('jobs.slots: 3')['jobs.slots']).toBe(3);
    expect(load('jobs: {slots: 3}', { T_JOBS_SLOTS: '4' })['jobs.slots']).toBe(4);
    expect(load('jobs:\n  slots: 3\n', { T_JOBS_SLOTS: '4' }, { 'jobs.slots': 5 })['jobs.slots']).toBe(5);
  });

  it.each([
    ['old.switch: true', {}, {}],
    ['old: {switch: false}', {}, {}],
    ['', { T_OLD_SWITCH: 'true' }, {}],
    ['', {}, { 'old.switch': 'anything' }],
  ])('accepts a retired option without a value for it, and reports it: %j %j %j', (yaml, environment, flags) => {
    const file = join(scratch.path, 'retired.yml');
    writeFileSync(file, yaml);
    const marked = withRetiredOptions(['old.switch', 'old.other'], { ...specs });
    const read = readConfig(marked, { file, environment, environmentPrefix: 'T_', flags });
    expect(read).toMatchObject({ retired: ['old.switch'], problems: [] });
    expect(read.values).toEqual(load(undefined));
  });

  it('rejects an unknown option by name and suggests the closest one', () => {
    expect(() => load('jobs.slot: 3')).toThrow(/"jobs\.slot".*Did you mean "jobs\.slots"/);
    expect(() => load(undefined, { T_JOBS_SLOTZ: '1' })).toThrow(/T_JOBS_SLOTZ/);
    expect(() => load(undefined, {}, { nonsense: 1 })).toThrow(/"nonsense" in the command line/);
  });

  it('does not mistake inherited object properties for options', () => {
    for (const name of ['constructor', '__proto__', 'toString']) {
      expect(() => load(`"${name}": 1`), name).toThrow(/Unknown option/);
    }
  });

  it('rejects an option that is set twice, nested and dotted', () => {
    expect(() => load('jobs: {slots: 3}\njobs.slots: 4')).toThrow(/"jobs\.slots" appears twice/);
  });

  it('does not partly parse a malformed environment value', () => {
    const list = defineOption(z.array(z.string()), [], 'Names.');
    expect(parseOptionText(list, '[a, b]')).toEqual(['a', 'b']);
    expect(list.schema.safeParse(parseOptionText(list, '[a, b')).success).toBe(false);
  });

  it('names the option and the source of a bad value', () => {
    expect(() => load('jobs.slots: many')).toThrow(/"jobs\.slots" in .*\.yml/);
    expect(() => load(undefined, { T_JOBS_SLOTS: '0' })).toThrow(/T_JOBS_SLOTS/);
  });

  it('rejects a file that is missing, not YAML or not a mapping', () => {
    expect(() => load('a: [1,')).toThrow(/not valid YAML/);
    expect(() => load('- 1')).toThrow(/option: value/);
    expect(() =>
      loadConfig(specs, { file: join(scratch.path, 'none.yml'), environment: {}, environmentPrefix: 'T_', flags: {} }),
    ).toThrow(/cannot be read/);
  });

  it("converts environment strings to the option's type", () => {
    expect(parseOptionText(specs['jobs.slots'], '7')).toBe(7);
    expect(parseOptionText(specs.name, '7')).toBe('7');
    expect(toEnvironmentVariableName('GALAXY_NODE_', 'masterApiKey')).toBe('GALAXY_NODE_MASTER_API_KEY');
  });

  it('renders every option with its description, but never a secret value', () => {
    const text = renderConfig(specs, load(undefined, { T_SECRET_WORD: 'open sesame' }));
    for (const name of Object.keys(specs)) expect(text).toContain(name);
    expect(text).toContain('# Slots.');
    expect(text).not.toContain('open sesame');
  });

  it('every node option has a description and a default that its schema accepts', () => {
    for (const [name, spec] of Object.entries(NODE_OPTIONS)) {
      expect(spec.doc.length, name).toBeGreaterThan(10);
      expect(spec.schema.safeParse(spec.default).success, name).toBe(true);
    }
  });
});
