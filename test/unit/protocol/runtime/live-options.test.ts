import { chmodSync, lstatSync, mkdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { z } from 'zod';
import { formatConfigAsJson, formatConfigAsYaml } from '../../../../bin/shared-commands/config-text.js';
import { NODE_OPTIONS } from '../../../../node/options.js';
import {
  defineLiveOption,
  defineOption,
  describeOption,
  loadConfig,
  writeToConfig,
} from '../../../../protocol/runtime/config/config.js';
import { ReloadableConfig } from '../../../../protocol/runtime/config/live-options.js';
import { createLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { scratchFolder } from '../../../support/processes.js';

const specs = {
  name: defineOption(z.string(), 'nobody', 'A name.'),
  slots: defineLiveOption(z.number().int().min(1), 2, 'Slots.'),
  rules: defineLiveOption(z.string().nullable(), null, 'A file.'),
  word: defineLiveOption(z.string().nullable(), null, 'A secret.', { secret: true }),
} as const;
const scratch = scratchFolder();
afterAll(() => scratch.remove());
let files = 0;

function fileWith(content: string | Buffer): string {
  const file = join(scratch.path, `${files++}.yml`);
  writeFileSync(file, content);
  return file;
}

function sourcesOf(file: string, environment = {}, flags = {}) {
  return { file, environment, environmentPrefix: 'T_', flags };
}

function running(yaml: string, environment = {}, flags = {}) {
  const sources = sourcesOf(fileWith(yaml), environment, flags);
  const lines: string[] = [];
  const log = createLogger({ level: 'info', name: 'test', output: { write: (line) => lines.push(line) } });
  const values = loadConfig(specs, sources);
  const clock = new ManualClock();
  return {
    file: sources.file,
    values,
    lines,
    clock,
    live: new ReloadableConfig({ log, clock }, specs, values, sources),
  };
}

describe('setting several options', () => {
  const YAML = '# mine\nslots: 2\n';

  it('writes and applies them as one change', async () => {
    const { live, values, file } = running(YAML);
    const seen: unknown[] = [];
    live.onChange(['slots', 'rules'], () => seen.push([values.slots, values.rules]));
    await live.setAll({ slots: 5, rules: 'a' });
    expect([seen, readFileSync(file, 'utf8')]).toEqual([[[5, 'a']], '# mine\nslots: 5\nrules: a\n']);
  });

  it.each(['a value is invalid', 'a service rejects one', 'the disk fails'])('changes none if %s', async (fault) => {
    const { live, values, file } = running(YAML);
    if (fault === 'a service rejects one') live.prepare(['rules'], () => Promise.reject(new Error('unreadable')));
    // The new text is first written under this name.
    if (fault === 'the disk fails') mkdirSync(`${file}.tmp`);
    await expect(live.setAll({ slots: 5, rules: fault === 'a value is invalid' ? 7 : 'a' })).rejects.toThrow();
    expect([values.slots, values.rules, readFileSync(file, 'utf8')]).toEqual([2, null, YAML]);
  });
});

describe('setting an option', () => {
  it('writes the file, updates the value and derived settings, and notifies listeners', async () => {
    const { live, values, file, lines } = running('# mine\nname: Ada\n');
    const settings = live.follow(() => ({ double: values.slots * 2 }));
    const notified: number[] = [];
    live.onChange(['slots'], () => notified.push(settings.double));
    live.onChange(['rules'], () => notified.push(0));
    expect(await live.set('slots', 5, 'ada')).toEqual({ option: 'slots', value: 5, file, taken: true });
    expect(readFileSync(file, 'utf8')).toBe('# mine\nname: Ada\nslots: 5\n');
    expect(notified).toEqual([10]);
    expect(JSON.parse(lines[0] ?? '')).toMatchObject({ option: 'slots', from: 2, to: 5, by: 'ada' });
  });

  it('counts as set even with its default value, until it is removed from the file', async () => {
    for (const { live } of [running('slots: 2\n'), running('', { T_SLOTS: '2' }), running('', {}, { slots: 2 })])
      expect(live.isDefault('slots')).toBe(false);
    const { live, file } = running('');
    const settings = live.follow(() => ({ isDefault: live.isDefault('slots') }));
    await live.set('slots', 2);
    expect(settings.isDefault).toBe(false);
    writeFileSync(file, '');
    await live.reload();
    expect(settings.isDefault).toBe(true);
  });

  it('only writes the file when the option needs a restart', async () => {
    const { live, values, file } = running('');
    expect(await live.set('name', 'Grace')).toMatchObject({ taken: false });
    expect([values.name, readFileSync(file, 'utf8')]).toEqual(['nobody', 'name: Grace\n']);
  });

  it('changes nothing when the value or file is invalid, or a service rejects the change', async () => {
    const { live, values, file } = running('slots: 3\n');
    live.prepare(['rules'], () => Promise.reject(new Error('no such rules')));
    await expect(live.set('slots', 0)).rejects.toThrow(/"slots".*at least 1/);
    await expect(live.set('slot', 1)).rejects.toThrow(/Did you mean "slots"/);
    await expect(live.set('rules', 'x')).rejects.toThrow('no such rules');
    expect(readFileSync(file, 'utf8')).toBe('slots: 3\n');
    writeFileSync(file, 'slots: [');
    await expect(live.set('slots', 4)).rejects.toThrow(/not valid YAML/);
    expect([values.slots, values.rules, readFileSync(file, 'utf8')]).toEqual([3, null, 'slots: [']);
  });

  it('times out when reading a file hangs, and accepts the next change', async () => {
    const { live, clock } = running('');
    const asked = new Promise<void>((resolve) => live.prepare(['rules'], () => new Promise(() => resolve())));
    const refused = expect(live.set('rules', 'x')).rejects.toThrow(/could not be read within 30 s/);
    await asked;
    clock.advance(30_000);
    await refused;
    expect(await live.set('slots', 4)).toMatchObject({ taken: true });
    await live.stop();
    await expect(live.set('slots', 5)).rejects.toThrow(/stopping/);
  });

  it('overrides a flag until the next reload, and reports the conflict', async () => {
    const { live, values } = running('', {}, { slots: 7 });
    expect(await live.set('slots', 4)).toMatchObject({ taken: true, overruledBy: 'flag' });
    expect(values.slots).toBe(4);
    expect(await live.reload()).toEqual({ changed: ['slots'], needRestart: [], overruled: ['slots'] });
    expect(values.slots).toBe(7);
  });

  it("preserves a symbolic link and the file's permissions", () => {
    const [file, link] = [fileWith('name: Ada\n'), join(scratch.path, 'link.yml')];
    chmodSync(file, 0o640);
    symlinkSync(file, link);
    writeToConfig(specs, link, 'slots', 3);
    expect([lstatSync(link).isSymbolicLink(), statSync(file).mode & 0o777]).toEqual([true, 0o640]);
    expect(readFileSync(file, 'utf8')).toContain('slots: 3');
  });
});

describe('a reload', () => {
  it('applies live options with the usual precedence, and lists those that need a restart', async () => {
    const { live, values, file, lines } = running('slots: 3\n', { T_RULES: 'of the environment' });
    writeFileSync(file, 'name: Ada\nrules: of the file\nword: open sesame\n');
    expect(await live.reload()).toEqual({ changed: ['slots', 'word'], needRestart: ['name'], overruled: ['rules'] });
    expect(values).toEqual({ name: 'nobody', slots: 2, rules: 'of the environment', word: 'open sesame' });
    expect(lines.join('')).toMatch(/"options":\["name"\].*take effect after a restart/);
    expect(lines.join('')).not.toContain('sesame');
  });

  it.each(['slots: 4\nname: 7', 'slots: 4\nnom: x', 'slots: 4\nword: |sesame', 'slots: 4\nword: *sesame', undefined])(
    'of %j changes nothing and logs one line without secrets',
    async (yaml) => {
      const { live, values, file, lines } = running('slots: 3\n');
      if (yaml === undefined) rmSync(file);
      else writeFileSync(file, yaml);
      await expect(live.reload()).rejects.toThrow(file);
      expect(values.slots).toBe(3);
      expect(lines).toEqual([expect.stringContaining('nothing was changed')]);
      expect(lines[0]).not.toContain('sesame');
    },
  );
});

it('config show prints effective values, their sources and pending changes as YAML, without secrets', () => {
  const { live, file } = running('slots: 3\nword: open sesame\n', { T_RULES: 'https://ada:sesame@example.org' });
  writeFileSync(file, 'slots: 4\nname: Ada\nword: other sesame\n');
  const view = { specs, prefix: 'T_', kind: 'node', isRunning: true, state: live.inForce() };
  const yaml = formatConfigAsYaml(view, false);
  expect(parse(yaml)).toEqual({ name: 'nobody', slots: 3 });
  expect(yaml).toContain('# DIFFERS: after a reload the value will be 4\nslots: 3  # from the file');
  expect(yaml).toContain('# DIFFERS: after a restart the value will be "Ada"\nname: "nobody"  # default');
  expect(yaml).toContain('# from T_RULES');
  expect(formatConfigAsJson(view, false)).toEqual({
    name: 'nobody',
    slots: 3,
    rules: 'https://[redacted]@example.org',
  });
  expect(yaml + JSON.stringify(formatConfigAsJson(view, true))).not.toContain('sesame');
});

describe('a configuration file', () => {
  const text = '# Größe\r\nname: Università “Süd”\r\n';
  const little = Buffer.from(`\ufeff${text}`, 'utf16le');
  const windows = Buffer.from(text.replace('“', '\x93').replace('”', '\x94'), 'latin1');

  it.each([
    ['UTF-16', little],
    ['UTF-16, big-endian', Buffer.from(little).swap16()],
    ['UTF-16 without a BOM', little.subarray(2)],
    ['UTF-8 with a BOM', Buffer.from(`\ufeff${text}`)],
    ['Windows-1252', windows],
    ['mixed encodings', Buffer.concat([Buffer.from('# Größe\n', 'latin1'), Buffer.from('name: Università “Süd”\n')])],
  ])('in %s is read, and survives config set', (_encoding, bytes) => {
    const file = fileWith(bytes);
    expect(loadConfig(specs, sourcesOf(file)).name).toBe('Università “Süd”');
    writeToConfig(specs, file, 'slots', 3);
    expect(loadConfig(specs, sourcesOf(file))).toMatchObject({ name: 'Università “Süd”', slots: 3 });
    expect(readFileSync(file, 'utf8')).toContain('# Größe');
  });

  it('that is not text is rejected and left unchanged', () => {
    const bytes = Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]);
    const file = fileWith(bytes);
    expect(() => writeToConfig(specs, file, 'slots', 3)).toThrow(/is not UTF-8/);
    expect(readFileSync(file)).toEqual(bytes);
  });
});

it('explains the limit for sessionHours: 24, and documents the limits of numeric options', () => {
  expect(() => loadConfig(NODE_OPTIONS, sourcesOf(fileWith('sessionHours: 24')))).toThrow(
    /at most 12, because no node accepts/,
  );
  expect(describeOption(NODE_OPTIONS.sessionHours).at(-1)).toBe('More than 0. At most 12.');
  expect(describeOption(NODE_OPTIONS['jobs.memoryMb']).at(-1)).toBe('At least 16.');
  expect(describeOption(NODE_OPTIONS['jobs.handlers']).at(-1)).toBe(
    'At least 1. At most 64. A change needs a restart.',
  );
});
