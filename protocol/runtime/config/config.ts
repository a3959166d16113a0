/**
 * This folder loads and changes a process's options. This file merges the YAML file, environment variables and flags,
 * in increasing precedence. Each option is declared with its schema, default and documentation. Unknown options are
 * rejected, so that a misspelt one is not silently ignored.
 */
import { chmodSync, chownSync, existsSync, readFileSync, realpathSync, type Stats, statSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { type Document, parseDocument } from 'yaml';
import { z } from 'zod';
import { writeDurably } from '../data-folder.js';
import { DomainError, defineErrors } from '../errors.js';
import { findClosestName } from '../text/near-miss.js';
import { formatSchemaProblem, validateWithSchema } from '../text/schema-messages.js';
import { detectEncodingAndDecode, type Encoding } from '../text/text-file.js';
import { listRetiredOptions } from './retired-options.js';

export const configErrors = defineErrors('config', {
  unreadable: {
    kind: 'bad-request',
    say: 'The configuration file {file} cannot be read: {reason}.',
    mend: 'Check the path and its permissions, or run `init` to write a new one.',
  },
  'not-yaml': {
    kind: 'bad-request',
    say: '{file} is not valid YAML: {reason}.',
    mend: 'Fix the syntax error in the file. `config show` prints every option with its documentation.',
  },
  'unknown-option': {
    kind: 'bad-request',
    say: 'Unknown option "{option}" in {source}.{hint}',
    mend: '`config show` lists every option.',
  },
  twice: {
    kind: 'bad-request',
    say: 'Option "{option}" appears twice in {file}, in nested and in dotted form.',
    mend: 'Remove one of the two.',
  },
  'bad-value': {
    kind: 'bad-request',
    say: 'Option "{option}" in {source}: {reason}.',
    mend: 'Run `config show` to see which values the option accepts.',
  },
  'not-text': {
    kind: 'bad-request',
    say: 'The configuration file {file} is not UTF-8, UTF-16 or Windows-1252 text.',
    mend: 'Save it as UTF-8.',
  },
  busy: {
    kind: 'unavailable',
    say: 'Options cannot be changed now: the process is stopping, or too many changes are pending.',
    mend: 'Try again in a moment.',
  },
  slow: {
    kind: 'timeout',
    say: 'The files that the options refer to could not be read within {seconds} s.',
    mend: 'Check the disks and network shares that hold those files, then try again.',
  },
});

export interface OptionSpec<S extends z.ZodType = z.ZodType> {
  schema: S;
  default: z.output<S>;
  /** The option's description, shown by `config show` and written to new configuration files. */
  doc: string;
  /** Whether the value is secret: hidden by `config show` and not accepted on the command line. */
  secret?: boolean;
  /** Whether a change takes effect without a restart (live-options.ts). */
  live?: boolean;
}

export type OptionSpecs = Record<string, OptionSpec>;

export type OptionValues<T extends OptionSpecs> = { -readonly [K in keyof T]: z.output<T[K]['schema']> };

export function defineOption<S extends z.ZodType>(
  schema: S,
  value: z.output<S>,
  doc: string,
  extra: { secret?: boolean } = {},
): OptionSpec<S> {
  return { schema, default: value, doc, ...extra };
}

/**
 * Declares an option that can change at run time. Its consumers must apply changes; test that in
 * test/integration/options.
 */
export function defineLiveOption<S extends z.ZodType>(...declared: Parameters<typeof defineOption<S>>): OptionSpec<S> {
  return { ...defineOption(...declared), live: true };
}

export interface ConfigSources {
  /** The data folder's own defaults, which replace those of the program. */
  defaults?: Record<string, unknown>;
  file?: string;
  /** Whether the file may be missing, as it was at startup. It is read if it is created later. */
  mayLackFile?: boolean;
  environment: Record<string, string | undefined>;
  environmentPrefix: string;
  /** Values from the command line, keyed by dotted option name. */
  flags: Record<string, unknown>;
}

export type OptionValueSource = 'default' | 'file' | 'environment' | 'flag' | 'run time';

export interface ConfigReadResult<T extends OptionSpecs> {
  /** The merged option values. Invalid values are skipped. */
  values: OptionValues<T>;
  origins: Record<string, OptionValueSource>;
  /** Options whose value in the file is overridden by a flag or environment variable. */
  overruled: string[];
  /** The retired options that a source still sets. */
  retired: string[];
  problems: DomainError[];
}

/** Merges the sources and validates every value. Throws the first problem, naming its source and option. */
export function loadConfig<T extends OptionSpecs>(specs: T, sources: ConfigSources): OptionValues<T> {
  const { values, problems } = readConfig(specs, sources);
  if (problems[0] !== undefined) throw problems[0];
  return values;
}

/** Like `loadConfig`, but collects problems instead of throwing, and reports the source of each value. */
export function readConfig<T extends OptionSpecs>(specs: T, sources: ConfigSources): ConfigReadResult<T> {
  const values: Record<string, unknown> = {};
  const origins: Record<string, OptionValueSource> = {};
  const problems: DomainError[] = [];
  for (const [name, spec] of Object.entries(specs)) {
    const own = sources.defaults?.[name];
    values[name] = structuredClone(own !== undefined && spec.schema.safeParse(own).success ? own : spec.default);
    origins[name] = 'default';
  }
  const collectProblem = (work: () => void) => {
    try {
      work();
    } catch (error) {
      if (!(error instanceof DomainError)) throw error;
      problems.push(error);
    }
  };
  const retired = new Set<string>();
  const accept = (name: string, raw: unknown, origin: OptionValueSource, source: string) =>
    collectProblem(() => {
      if (listRetiredOptions(specs).includes(name)) {
        retired.add(name);
        return;
      }
      values[name] = validateOptionValue(specs, name, raw, source);
      origins[name] = origin;
    });
  const { file, environmentPrefix: prefix } = sources;
  if (file !== undefined && (!sources.mayLackFile || existsSync(file))) {
    collectProblem(() => {
      for (const [name, raw] of parseEntries(file, readText(file).text, specs)) accept(name, raw, 'file', file);
    });
  }
  const inFile = Object.entries(values).filter(([name]) => origins[name] === 'file');
  for (const [variable, text] of Object.entries(sources.environment)) {
    if (!variable.startsWith(prefix) || text === undefined) continue;
    const name = listAcceptedNames(specs).find((known) => toEnvironmentVariableName(prefix, known) === variable);
    if (name === undefined) {
      problems.push(configErrors('unknown-option', { option: variable, source: 'the environment', hint: '' }));
      continue;
    }
    const spec = specs[name];
    accept(name, spec ? parseOptionText(spec, text) : text, 'environment', `the environment variable ${variable}`);
  }
  for (const [name, raw] of Object.entries(sources.flags)) {
    if (raw !== undefined) accept(name, raw, 'flag', 'the command line');
  }
  const overruled = inFile.filter(([name, value]) => !isDeepStrictEqual(value, values[name])).map(([name]) => name);
  return { values: values as OptionValues<T>, origins, overruled, retired: [...retired], problems };
}

function listAcceptedNames(specs: OptionSpecs): string[] {
  return [...Object.keys(specs), ...listRetiredOptions(specs)];
}

/**
 * Validates and parses an option's value.
 * @throws `config/unknown-option`, `config/bad-value`
 */
export function validateOptionValue(specs: OptionSpecs, name: string, raw: unknown, source: string): unknown {
  const spec = Object.hasOwn(specs, name) ? specs[name] : undefined;
  if (spec === undefined) {
    const near = findClosestName(name, Object.keys(specs), Math.max(2, name.length / 4));
    throw configErrors('unknown-option', { option: name, source, hint: near ? ` Did you mean "${near}"?` : '' });
  }
  const { data, problem } = validateWithSchema(spec.schema, raw);
  if (problem === undefined) return data;
  throw configErrors('bad-value', { option: name, source, reason: formatSchemaProblem(problem, '').trim() });
}

/** Returns an option's environment variable name, for example `GALAXY_NODE_JOBS_SLOTS` for `jobs.slots`. */
export function toEnvironmentVariableName(prefix: string, name: string): string {
  return (
    prefix +
    name
      .replace(/([a-z0-9])([A-Z])/g, '$1_$2')
      .replace(/\./g, '_')
      .toUpperCase()
  );
}

/**
 * Converts a flag or environment string to the option's type. Parses it as YAML unless the schema accepts it as it is.
 */
export function parseOptionText(spec: OptionSpec, text: string): unknown {
  if (spec.schema.safeParse(text).success) return text;
  const document = parseDocument(text);
  // For invalid YAML, let the schema report the raw text instead of using a partial parse.
  if (document.errors.length > 0) return text;
  let value: unknown;
  try {
    value = document.toJS();
  } catch {
    // The text starts with an asterisk, which YAML reads as an alias.
    return text;
  }
  // If a string option rejects both forms, return the text, which gives the clearer error message.
  return typeof spec.default === 'string' && !spec.schema.safeParse(value).success ? text : value;
}

/** Returns an option's help lines: its description, its numeric range and whether it needs a restart. */
export function describeOption({ doc, schema, live }: OptionSpec): string[] {
  const inner = schema instanceof z.ZodNullable ? schema.unwrap() : schema;
  const { minValue = null, maxValue = null } = inner instanceof z.ZodNumber ? inner : {};
  const isBound = (bound: number | null): bound is number => Math.abs(bound ?? Infinity) < Number.MAX_SAFE_INTEGER;
  const notes = [
    ...(isBound(minValue)
      ? [`${inner instanceof z.ZodNumber && inner.safeParse(minValue).success ? 'At least' : 'More than'} ${minValue}.`]
      : []),
    ...(isBound(maxValue) ? [`At most ${maxValue}.`] : []),
    ...(live ? [] : ['A change needs a restart.']),
  ];
  return [...doc.split('\n'), ...(notes.length === 0 ? [] : [notes.join(' ')])];
}

/** Renders the configuration as commented YAML. By default, secrets are shown only as set or unset. */
export function renderConfig<T extends OptionSpecs>(specs: T, values: OptionValues<T>, showSecrets = false): string {
  const lines: string[] = [];
  for (const [name, spec] of Object.entries(specs)) {
    const value = values[name];
    for (const line of describeOption(spec)) lines.push(`# ${line}`);
    const hidden = spec.secret && !showSecrets && value !== null;
    lines.push(hidden ? `# ${name}: (set, not shown)` : `${name}: ${JSON.stringify(value)}`, '');
  }
  return lines.join('\n');
}

/**
 * Validates a value and sets it in the YAML text, preserving everything else, including comments.
 * @throws The errors of `loadConfig`
 */
export function setInConfig<T extends OptionSpecs>(specs: T, text: string, name: string, value: unknown): string {
  validateOptionValue(specs, name, value, 'the command line');
  const document = parseDocument(text);
  const nested = name.split('.');
  // Update the option in place, in nested or dotted form. A new option is added in dotted form.
  const path = !document.has(name) && nested.length > 1 && document.hasIn(nested) ? nested : [name];
  // Give an empty document a root map, without losing its comments.
  if (document.contents === null) (document as { contents: unknown }).contents = document.createNode({});
  document.setIn(path, value);
  return document.toString({ lineWidth: 0 });
}

/**
 * Sets an option in the file, creating it if necessary and preserving a symbolic link, the owner and the permissions.
 * Writes UTF-8 and returns the previous encoding.
 * @throws `folder/unwritable`, or the errors of `loadConfig`
 */
export function writeToConfig(specs: OptionSpecs, file: string, name: string, value: unknown): Encoding {
  return writeAllToConfig(specs, file, { [name]: value });
}

/** Like `writeToConfig` for several options. The file is replaced once, so it gets all of them or none. */
export function writeAllToConfig(specs: OptionSpecs, file: string, values: Record<string, unknown>): Encoding {
  const before = existsSync(file) ? statSync(file) : undefined;
  const { text, encoding } = before ? readText(file) : { text: '', encoding: 'UTF-8' as const };
  // Check that the whole file parses, since rewriting an invalid file could lose content.
  parseEntries(file, text, specs);
  const target = before ? realpathSync(file) : file;
  const next = Object.entries(values).reduce((all, [name, value]) => setInConfig(specs, all, name, value), text);
  try {
    replaceFile(target, next, before);
  } catch (error) {
    // A failure after the rename would otherwise leave values in the file that were reported as not saved.
    if (before && next !== text && readText(target).text === next) replaceFile(target, text, before);
    throw error;
  }
  return encoding;
}

function replaceFile(target: string, text: string, before: Stats | undefined): void {
  writeDurably(dirname(target), basename(target), text);
  if (before === undefined) return;
  // Preserve the group, through which a service often reads a root-owned file. If that is impossible, remove group
  // access.
  if (process.getuid?.() === 0 || process.getgroups?.().includes(before.gid)) {
    chownSync(target, statSync(target).uid, before.gid);
  }
  chmodSync(target, before.mode & (statSync(target).gid === before.gid ? 0o777 : 0o707));
}

function readText(file: string): { text: string; encoding: Encoding } {
  let bytes: Buffer;
  try {
    if (statSync(file).size > 1_000_000) throw new Error('it is larger than 1 MB');
    bytes = readFileSync(file);
  } catch (error) {
    throw configErrors('unreadable', { file, reason: (error as Error).message }, { cause: error });
  }
  const decoded = detectEncodingAndDecode(bytes);
  if (decoded === undefined) throw configErrors('not-text', { file });
  return decoded;
}

/** Returns the document's value. Errors omit the parser's source excerpt, which could contain a password. */
function getRootValue(file: string, document: Document): unknown {
  const [problem] = document.errors;
  if (problem !== undefined) {
    const words = problem.message.split(/: | at line |\n/)[0];
    const [place] = problem.linePos ?? [];
    throw configErrors('not-yaml', {
      file,
      reason: place ? `${words} at line ${place.line}, column ${place.col}` : words,
    });
  }
  try {
    return document.toJS();
  } catch {
    throw configErrors('not-yaml', {
      file,
      reason: 'a value that starts with * is read as an undefined alias; put it in quotes',
    });
  }
}

/** Parses the file into pairs of dotted name and value. `jobs: {slots: 4}` equals `jobs.slots: 4`. */
function parseEntries(file: string, text: string, specs: OptionSpecs): [string, unknown][] {
  const root = getRootValue(file, parseDocument(text, { prettyErrors: true, logLevel: 'error' }));
  if (root === null || root === undefined) return [];
  if (typeof root !== 'object' || Array.isArray(root)) {
    throw configErrors('not-yaml', { file, reason: 'it must consist of `option: value` lines' });
  }
  const found = new Map<string, unknown>();
  const walk = (prefix: string, node: Record<string, unknown>) => {
    for (const [key, value] of Object.entries(node)) {
      const name = prefix + key;
      const isGroup = listAcceptedNames(specs).some((known) => known.startsWith(`${name}.`));
      if (
        !Object.hasOwn(specs, name) &&
        isGroup &&
        typeof value === 'object' &&
        value !== null &&
        !Array.isArray(value)
      ) {
        walk(`${name}.`, value as Record<string, unknown>);
      } else if (found.has(name)) {
        throw configErrors('twice', { option: name, file });
      } else found.set(name, value);
    }
  };
  walk('', root as Record<string, unknown>);
  return [...found];
}
