/**
 * Options of a process: one YAML file, the environment over it, flags over both. Each option is declared once, with its
 * schema, default and documentation; what is not declared is refused by name, because a misspelt limit is no limit.
 */
import { chmodSync, chownSync, existsSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { type Document, parseDocument } from 'yaml';
import { z } from 'zod';
import { writeDurably } from '../data-folder.js';
import { DomainError, defineErrors } from '../errors.js';
import { nearMiss } from '../text/near-miss.js';
import { check, sentenceOf } from '../text/schema-words.js';
import { decodeText, type Encoding } from '../text/text-file.js';

export const configErrors = defineErrors('config', {
  unreadable: {
    kind: 'bad-request',
    say: 'The configuration file {file} cannot be read: {reason}.',
    mend: 'Check the path and its permissions, or run `init` to write a new one.',
  },
  'not-yaml': {
    kind: 'bad-request',
    say: '{file} is not valid YAML: {reason}.',
    mend: 'Mend the line named; `config show` prints every option with its documentation.',
  },
  'unknown-option': {
    kind: 'bad-request',
    say: 'Unknown option "{option}" in {source}.{hint}',
    mend: '`config show` lists every option.',
  },
  twice: {
    kind: 'bad-request',
    say: 'Option "{option}" stands twice in {file}, nested and dotted.',
    mend: 'Remove one of the two.',
  },
  'bad-value': {
    kind: 'bad-request',
    say: 'Option "{option}" in {source}: {reason}.',
    mend: '`config show` says what it takes.',
  },
  'not-text': {
    kind: 'bad-request',
    say: 'The configuration file {file} is no text in UTF-8, UTF-16 or Windows-1252.',
    mend: 'Save it as UTF-8.',
  },
  busy: {
    kind: 'unavailable',
    say: 'The process takes no change of options at the moment: it is stopping, or too many changes wait.',
    mend: 'Try again in a moment.',
  },
  slow: {
    kind: 'timeout',
    say: 'The files that the options name could not be read within {seconds} s.',
    mend: 'Check the disks and shares that they are on, and try again.',
  },
});

export interface OptionSpec<S extends z.ZodType = z.ZodType> {
  schema: S;
  default: z.output<S>;
  /** One or two plain sentences, shown by `config show` and written into a new configuration file. */
  doc: string;
  /** Never shown by `config show`, never taken from the command line. */
  secret?: boolean;
  /** A running process takes a new value (live-options.ts). Other options wait for a restart. */
  live?: boolean;
}

export type OptionSpecs = Record<string, OptionSpec>;

export type OptionValues<T extends OptionSpecs> = { -readonly [K in keyof T]: z.output<T[K]['schema']> };

export function option<S extends z.ZodType>(
  schema: S,
  value: z.output<S>,
  doc: string,
  extra: { secret?: boolean } = {},
): OptionSpec<S> {
  return { schema, default: value, doc, ...extra };
}

/** Declares an option that can change at run time. Its consumers must apply changes; test that in test/integration/options. */
export function liveOption<S extends z.ZodType>(...declared: Parameters<typeof option<S>>): OptionSpec<S> {
  return { ...option(...declared), live: true };
}

export interface ConfigSources {
  file?: string;
  /** There was no file at the start; one that is made later counts. */
  mayLackFile?: boolean;
  environment: Record<string, string | undefined>;
  environmentPrefix: string;
  /** Dotted option → value, from the command line. */
  flags: Record<string, unknown>;
}

export type Origin = 'default' | 'file' | 'environment' | 'flag' | 'run time';

export interface ReadConfig<T extends OptionSpecs> {
  /** What is wrong is left out of them. */
  values: OptionValues<T>;
  origins: Record<string, Origin>;
  /** The file has another value for these than the flag or variable that wins. */
  overruled: string[];
  problems: DomainError[];
}

/** Merges the sources and checks every value. The first thing wrong is thrown, with its source and option. */
export function loadConfig<T extends OptionSpecs>(specs: T, sources: ConfigSources): OptionValues<T> {
  const { values, problems } = readConfig(specs, sources);
  if (problems[0] !== undefined) throw problems[0];
  return values;
}

/** Like `loadConfig`, but it goes on after a problem, and says where each value comes from. */
export function readConfig<T extends OptionSpecs>(specs: T, sources: ConfigSources): ReadConfig<T> {
  const values: Record<string, unknown> = {};
  const origins: Record<string, Origin> = {};
  const problems: DomainError[] = [];
  for (const [name, spec] of Object.entries(specs)) {
    values[name] = structuredClone(spec.default);
    origins[name] = 'default';
  }
  const noting = (work: () => void) => {
    try {
      work();
    } catch (error) {
      if (!(error instanceof DomainError)) throw error;
      problems.push(error);
    }
  };
  const take = (name: string, raw: unknown, origin: Origin, source: string) =>
    noting(() => {
      values[name] = checkedValue(specs, name, raw, source);
      origins[name] = origin;
    });
  const { file, environmentPrefix: prefix } = sources;
  if (file !== undefined && (!sources.mayLackFile || existsSync(file))) {
    noting(() => {
      for (const [name, raw] of entriesOf(file, readText(file).text, specs)) take(name, raw, 'file', file);
    });
  }
  const inFile = Object.entries(values).filter(([name]) => origins[name] === 'file');
  for (const [variable, text] of Object.entries(sources.environment)) {
    if (!variable.startsWith(prefix) || text === undefined) continue;
    const name = Object.keys(specs).find((known) => environmentName(prefix, known) === variable);
    if (name === undefined) {
      problems.push(configErrors('unknown-option', { option: variable, source: 'the environment', hint: '' }));
    } else take(name, fromText(specs[name] as OptionSpec, text), 'environment', `the environment variable ${variable}`);
  }
  for (const [name, raw] of Object.entries(sources.flags)) {
    if (raw !== undefined) take(name, raw, 'flag', 'the command line');
  }
  const overruled = inFile.filter(([name, value]) => !isDeepStrictEqual(value, values[name])).map(([name]) => name);
  return { values: values as OptionValues<T>, origins, overruled, problems };
}

/** The value as the option's schema has it. Errors: `config/unknown-option`, `config/bad-value`. */
export function checkedValue(specs: OptionSpecs, name: string, raw: unknown, source: string): unknown {
  const spec = Object.hasOwn(specs, name) ? specs[name] : undefined;
  if (spec === undefined) {
    const near = nearMiss(name, Object.keys(specs), Math.max(2, name.length / 4));
    throw configErrors('unknown-option', { option: name, source, hint: near ? ` Did you mean "${near}"?` : '' });
  }
  const { data, problem } = check(spec.schema, raw);
  if (problem === undefined) return data;
  throw configErrors('bad-value', { option: name, source, reason: sentenceOf(problem, '').trim() });
}

/** `jobs.slots` → `GALAXY_NODE_JOBS_SLOTS`; `masterApiKey` → `GALAXY_NODE_MASTER_API_KEY`. */
export function environmentName(prefix: string, name: string): string {
  return (
    prefix +
    name
      .replace(/([a-z0-9])([A-Z])/g, '$1_$2')
      .replace(/\./g, '_')
      .toUpperCase()
  );
}

/** A text from the environment or a flag, as the option's type: YAML's own reading, unless the option is a text. */
export function fromText(spec: OptionSpec, text: string): unknown {
  if (spec.schema.safeParse(text).success) return text;
  const document = parseDocument(text);
  // The schema says best what it wants; half of a broken text must not pass for the whole.
  if (document.errors.length > 0) return text;
  let value: unknown;
  try {
    value = document.toJS();
  } catch {
    // It begins with an asterisk, which YAML takes for a reference.
    return text;
  }
  // Neither fits: what is said of a text is clearer than that it is a number.
  return typeof spec.default === 'string' && !spec.schema.safeParse(value).success ? text : value;
}

/** The lines that explain an option: its documentation, the bounds of a number, and whether it needs a restart. */
export function describeOption({ doc, schema, live }: OptionSpec): string[] {
  const inner = schema instanceof z.ZodNullable ? schema.unwrap() : schema;
  const { minValue = null, maxValue = null } = inner instanceof z.ZodNumber ? inner : {};
  const isBound = (bound: number | null): bound is number => Math.abs(bound ?? Infinity) < Number.MAX_SAFE_INTEGER;
  const facts = [
    ...(isBound(minValue)
      ? [`${inner instanceof z.ZodNumber && inner.safeParse(minValue).success ? 'At least' : 'More than'} ${minValue}.`]
      : []),
    ...(isBound(maxValue) ? [`At most ${maxValue}.`] : []),
    ...(live ? [] : ['A change needs a restart.']),
  ];
  return [...doc.split('\n'), ...(facts.length === 0 ? [] : [facts.join(' ')])];
}

/** The configuration as a commented YAML file. Secrets are shown as set or not. */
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
 * The file's text with one option set, everything else (comments too) as it was. The value is checked first.
 * Errors: as `loadConfig`.
 */
export function setInConfig<T extends OptionSpecs>(specs: T, text: string, name: string, value: unknown): string {
  checkedValue(specs, name, value, 'the command line');
  const document = parseDocument(text);
  const nested = name.split('.');
  // Where the option stands already, in either spelling; else as one dotted line.
  const path = !document.has(name) && nested.length > 1 && document.hasIn(nested) ? nested : [name];
  // An empty document has no map to set anything in; its comments stay.
  if (document.contents === null) (document as { contents: unknown }).contents = document.createNode({});
  document.setIn(path, value);
  return document.toString({ lineWidth: 0 });
}

/**
 * Sets one option in the file, which is made when it is not there. A link, the owner and the permissions stay as they are.
 * The file is written in UTF-8; returns what it was in before. Errors: as `loadConfig`, and `folder/unwritable`.
 */
export function writeToConfig(specs: OptionSpecs, file: string, name: string, value: unknown): Encoding {
  const before = existsSync(file) ? statSync(file) : undefined;
  const { text, encoding } = before ? readText(file) : { text: '', encoding: 'UTF-8' as const };
  // What cannot be read as a whole would not be written back as a whole.
  entriesOf(file, text, specs);
  const target = before ? realpathSync(file) : file;
  writeDurably(dirname(target), basename(target), setInConfig(specs, text, name, value));
  if (before === undefined) return encoding;
  // A service often reads root's file by its group. Where the group cannot be kept, nobody else gains access.
  if (process.getuid?.() === 0 || process.getgroups?.().includes(before.gid)) {
    chownSync(target, statSync(target).uid, before.gid);
  }
  chmodSync(target, before.mode & (statSync(target).gid === before.gid ? 0o777 : 0o707));
  return encoding;
}

function readText(file: string): { text: string; encoding: Encoding } {
  let bytes: Buffer;
  try {
    if (statSync(file).size > 1_000_000) throw new Error('it is larger than 1 MB');
    bytes = readFileSync(file);
  } catch (error) {
    throw configErrors('unreadable', { file, reason: (error as Error).message }, { cause: error });
  }
  const decoded = decodeText(bytes);
  if (decoded === undefined) throw configErrors('not-text', { file });
  return decoded;
}

/** The parser quotes what it stumbled over, which may be a password: only its own words and the place are passed on. */
function rootOf(file: string, document: Document): unknown {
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
    throw configErrors('not-yaml', { file, reason: 'a value that begins with * refers to nothing; put it in quotes' });
  }
}

/** Nested or dotted keys alike: `jobs: {slots: 4}` is `jobs.slots: 4`. */
function entriesOf(file: string, text: string, specs: OptionSpecs): [string, unknown][] {
  const root = rootOf(file, parseDocument(text, { prettyErrors: true, logLevel: 'error' }));
  if (root === null || root === undefined) return [];
  if (typeof root !== 'object' || Array.isArray(root)) {
    throw configErrors('not-yaml', { file, reason: 'it must be a list of `option: value`' });
  }
  const found = new Map<string, unknown>();
  const walk = (prefix: string, node: Record<string, unknown>) => {
    for (const [key, value] of Object.entries(node)) {
      const name = prefix + key;
      const isGroup = Object.keys(specs).some((known) => known.startsWith(`${name}.`));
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
