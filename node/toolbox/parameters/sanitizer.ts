/**
 * Sanitises user text for the shell: each disallowed character becomes an escape token (`'` → `__sq__`) or `X`. The
 * default rules are Galaxy's; a `<sanitizer>` overrides them per parameter.
 */
import { childElements, parseXmlBoolean, type XmlElement } from '../wrapper/wrapper-xml.js';

export type ToolParameterSanitizer = (text: string) => string;

const LETTERS = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ';
const DIGITS = '0123456789';
const PUNCTUATION = '!"#$%&\'()*+,-./:;<=>?@[\\]^_`{|}~';
const WHITESPACE = ' \t\n\r\v\f';
const ALLOWED = `${LETTERS}${DIGITS} -=_.()/+*^,:?!`;
const INVALID = 'X';
/** Galaxy's default escape tokens by character (https://docs.galaxyproject.org, "sanitizer"). */
const ESCAPE_TOKENS: readonly [string, string][] = [
  ['>', '__gt__'],
  ['<', '__lt__'],
  ["'", '__sq__'],
  ['"', '__dq__'],
  ['[', '__ob__'],
  [']', '__cb__'],
  ['{', '__oc__'],
  ['}', '__cc__'],
  ['@', '__at__'],
  ['\n', '__cn__'],
  ['\r', '__cr__'],
  ['\t', '__tc__'],
  ['#', '__pd__'],
];

const PRESETS: ReadonlyMap<string, string> = new Map([
  ['default', ALLOWED],
  ['none', ''],
  ['string.letters', LETTERS],
  ['string.ascii_letters', LETTERS],
  ['string.lowercase', LETTERS.slice(0, 26)],
  ['string.ascii_lowercase', LETTERS.slice(0, 26)],
  ['string.uppercase', LETTERS.slice(26)],
  ['string.ascii_uppercase', LETTERS.slice(26)],
  ['string.digits', DIGITS],
  ['string.hexdigits', `${DIGITS}abcdefABCDEF`],
  ['string.octdigits', '01234567'],
  ['string.punctuation', PUNCTUATION],
  ['string.whitespace', WHITESPACE],
  ['string.printable', `${DIGITS}${LETTERS}${PUNCTUATION}${WHITESPACE}`],
]);

function build(
  allowed: ReadonlySet<string>,
  named: ReadonlyMap<string, string>,
  invalid: string,
): ToolParameterSanitizer {
  return (text) => {
    let out = '';
    for (const char of text) out += allowed.has(char) ? char : (named.get(char) ?? invalid);
    return out;
  };
}

export const defaultToolParameterSanitizer: ToolParameterSanitizer = build(
  new Set(ALLOWED),
  new Map(ESCAPE_TOKENS),
  INVALID,
);

/** Sanitises names for bundled tools, whose results keep the sample names that earlier releases wrote. */
export const sanitizeBundledToolName = build(new Set(`${ALLOWED}@`), new Map(ESCAPE_TOKENS), INVALID);

/** What names may not contain. Unlike parameters, they keep `@`, and the letters and digits of every script. */
const UNSAFE_IN_NAMES = /[^\p{L}\p{M}\p{N} \-=_.()/+*^,:?!@]/gu;
const NAME_TOKENS: ReadonlyMap<string, string> = new Map([
  ...ESCAPE_TOKENS,
  ...Object.entries({ '&': 'amp', ';': 'semi', $: 'dollar', '%': 'pct', '|': 'pipe', '~': 'tilde' }).map(
    ([char, name]) => [char, INVALID + name + INVALID] as const,
  ),
]);

/** Sanitises dataset names, identifiers and metadata. Each character has its own token, so that samples stay distinct. */
export const sanitizeDatasetName: ToolParameterSanitizer = (text) =>
  text.replace(
    UNSAFE_IN_NAMES,
    (char) => NAME_TOKENS.get(char) ?? INVALID + char.codePointAt(0)?.toString(16) + INVALID,
  );

/**
 * Returns `sanitizeDatasetName` for one job's names. One of them may already contain a token, as `a__ob__b` does beside
 * `a[b`; the name that is escaped then gets further underscores.
 */
export function createJobNameSanitizer(listNames: () => Iterable<string>): ToolParameterSanitizer {
  let escaped: Map<string, string> | undefined;
  return (text) => {
    const plain = sanitizeDatasetName(text);
    if (plain === text) return text;
    escaped ??= escapeDistinctly(new Set(listNames()), sanitizeDatasetName);
    return escaped.get(text) ?? plain;
  };
}

/** Maps each name that `sanitize` changes to a text that no other name has, before or after escaping. */
export function escapeDistinctly(names: ReadonlySet<string>, sanitize: ToolParameterSanitizer): Map<string, string> {
  const taken = new Set(names);
  const escaped = new Map<string, string>();
  for (const name of names) {
    let plain = sanitize(name);
    if (plain === name) continue;
    while (taken.has(plain)) plain += '_';
    taken.add(plain);
    escaped.set(name, plain);
  }
  return escaped;
}

export const passThroughParameterSanitizer: ToolParameterSanitizer = (text) => text;

/** Parses a `<sanitizer>`. As in Galaxy, unknown elements and presets are ignored and allow no extra characters. */
export function parseSanitizer(given: XmlElement): ToolParameterSanitizer {
  if (!parseXmlBoolean(given.attributes.sanitize, true)) return passThroughParameterSanitizer;
  let allowed = new Set(ALLOWED);
  let named = new Map(ESCAPE_TOKENS);
  for (const child of childElements(given)) {
    if (child.name === 'valid') allowed = validCharacters(child);
    else if (child.name === 'mapping') named = mapping(child);
  }
  return build(allowed, named, given.attributes.invalid_char ?? INVALID);
}

function validCharacters(given: XmlElement): Set<string> {
  const characters = new Set(expandCharacterSets(given.attributes.initial ?? 'default'));
  for (const change of childElements(given)) {
    const { preset = 'none', value = '' } = change.attributes;
    const changed = expandCharacterSets(preset) + value;
    if (change.name === 'add') for (const char of changed) characters.add(char);
    else if (change.name === 'remove') for (const char of changed) characters.delete(char);
  }
  return characters;
}

/**
 * Expands a character set such as `string.letters,string.digits` or `string.letters + "-_"`. Text after a semicolon is
 * ignored up to the next comma.
 */
function expandCharacterSets(written: string): string {
  return splitOutsideQuotes(written, ',')
    .flatMap((one) => splitOutsideQuotes(splitOutsideQuotes(one, ';')[0] ?? '', '+'))
    .map((one) => PRESETS.get(one.trim()) ?? QUOTED.exec(one.trim())?.[2] ?? '')
    .join('');
}

const QUOTED = /^(["'])([\s\S]*)\1$/;

/** Splits text at separators that are outside quotes. */
function splitOutsideQuotes(text: string, separator: string): string[] {
  const parts = [''];
  let quote = '';
  for (const char of text) {
    if (quote === '' && char === separator) {
      parts.push('');
      continue;
    }
    if (quote === char) quote = '';
    else if (quote === '' && (char === '"' || char === "'")) quote = char;
    parts.push(`${parts.pop() ?? ''}${char}`);
  }
  return parts;
}

function mapping(given: XmlElement): Map<string, string> {
  const named = mappingOf(given.attributes.initial ?? 'default');
  for (const change of childElements(given)) {
    const { preset = 'none', target } = change.attributes;
    const source = change.attributes.source ?? change.attributes.value;
    if (change.name === 'add') {
      for (const [char, word] of mappingOf(preset)) named.set(char, word);
      if (source !== undefined) named.set(source, target ?? '');
    } else if (change.name === 'remove') {
      for (const char of mappingOf(preset).keys()) named.delete(char);
      if (source !== undefined) named.delete(source);
    }
  }
  return named;
}

function mappingOf(names: string): Map<string, string> {
  return new Map(names.split(',').some((name) => name.trim() === 'default') ? ESCAPE_TOKENS : []);
}
