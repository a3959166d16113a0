/**
 * Detects CSV and TSV files with a header, like Python's `csv.Sniffer`, which Galaxy uses. The delimiter is guessed
 * from quotes, or else from how evenly a character occurs across lines. The first line is a header if it differs in
 * type from the uniform columns below it.
 */

/** Number of characters examined to guess the delimiter. */
const DIALECT_CHARS = 10_240;
/** The field size limit of Python's csv module. */
const FIELD_CHARS_MAX = 131_072;
const HEADER_ROWS = 21;
const PREFERRED = [',', '\t', ';', ' ', ':'];

export interface CsvDialect {
  delimiter: string;
  quote: string;
}

export interface CsvSample {
  text: string;
  truncated: boolean;
  /** The delimiter and quote character, as detected by `guessCsvDialect`. */
  dialect: CsvDialect | undefined;
}

export function looksLikeCsvWithHeader({ text, truncated, dialect }: CsvSample, delimiter: ',' | '\t'): boolean {
  if (dialect?.delimiter !== delimiter || dialect.quote !== '"') return false;
  if (!hasHeader(text.slice(0, DIALECT_CHARS), dialect)) return false;
  return areEvenRows(readCsvRows(text, { delimiter, quote: '"' }), delimiter === '\t', truncated);
}

/** Whether the first two rows have at least two fields and, if `isStrict`, all rows have the same width. */
function areEvenRows(rows: Iterable<string[]>, isStrict: boolean, truncated: boolean): boolean {
  let width: number | undefined;
  let seen = 0;
  // The last record may be truncated, so check each record only after the next one has been read.
  let previous: string[] | undefined;
  const fits = (row: readonly string[]) => {
    width ??= row.length;
    seen++;
    if (seen <= 2 && row.length < 2) return false;
    return (!isStrict || row.length === width) && row.every((field) => field.length <= FIELD_CHARS_MAX);
  };
  for (const row of rows) {
    if (previous !== undefined && !fits(previous)) return false;
    previous = row;
  }
  if (previous !== undefined && !truncated && !fits(previous)) return false;
  return seen >= 2;
}

/** Yields CSV records. Quoted fields may contain delimiters and newlines. */
export function* readCsvRows(text: string, dialect: CsvDialect): Generator<string[], undefined> {
  for (let at = 0; at < text.length;) {
    const { fields, end } = readCsvRow(text, at, dialect);
    yield fields;
    at = end;
  }
  return undefined;
}

/**
 * Parses the CSV record at `start`. A quote is only special at the start of a field, so 5" is literal. `end` is the
 * offset of the next record, or past the text if there is no final newline.
 */
export function readCsvRow(text: string, start: number, { delimiter, quote }: CsvDialect): CsvRow {
  const fields: string[] = [];
  const quoted: number[] = [];
  let hasStrayQuote = false;
  for (let at = start; ;) {
    const field = text[at] === quote ? readQuoted(text, at, delimiter, quote) : readPlain(text, at, '', delimiter);
    at = field.end;
    const char = text[at];
    const isBlank = fields.length === 0 && field.text === '' && !field.isQuoted && char !== delimiter;
    if (field.isQuoted) quoted.push(fields.length);
    hasStrayQuote ||= field.isQuoted ? !field.isOpen && text[at - 1] !== quote : field.text.includes(quote);
    if (!isBlank) fields.push(field.text);
    at++;
    if (char === delimiter) continue;
    if (char === '\r' && text[at] === '\n') at++;
    return { fields, end: at, quoted, hasStrayQuote, isOpen: field.isOpen === true };
  }
}

interface CsvRow {
  fields: string[];
  end: number;
  /** The indexes of the fields that began with a quote. */
  quoted: number[];
  /** Whether a quote stands inside an unquoted field, or text follows a closing one. */
  hasStrayQuote: boolean;
  /** Whether the text ends inside a quoted field. */
  isOpen: boolean;
}

interface Field {
  text: string;
  /** Offset of the delimiter or newline that ends the field. */
  end: number;
  isQuoted?: boolean;
  isOpen?: boolean;
}

function readPlain(text: string, start: number, before: string, delimiter: string): Field {
  let end = start;
  while (end < text.length && text[end] !== delimiter && text[end] !== '\n' && text[end] !== '\r') end++;
  return { text: before + text.slice(start, end), end };
}

function readQuoted(text: string, start: number, delimiter: string, quote: string): Field {
  const parts: string[] = [];
  for (let at = start + 1; ;) {
    const end = text.indexOf(quote, at);
    parts.push(text.slice(at, end < 0 ? undefined : end));
    if (end < 0) return { text: parts.join(quote), end: text.length, isQuoted: true, isOpen: true };
    at = end + 2;
    if (text[end + 1] !== quote) return { ...readPlain(text, end + 1, parts.join(quote), delimiter), isQuoted: true };
  }
}

export function guessCsvDialect(whole: string): CsvDialect | undefined {
  const text = whole.slice(0, DIALECT_CHARS);
  const quoted = dialectFromQuotes(text);
  const delimiter = quoted?.delimiter || delimiterFromFrequency(text);
  return delimiter ? { delimiter, quote: quoted?.quote ?? '"' } : undefined;
}

/**
 * Guesses the dialect from the characters around quoted fields: mid-line (`,"…",`), at line start, at line end, or
 * alone.
 */
function dialectFromQuotes(text: string): CsvDialect | undefined {
  const shapes: { before: boolean; after: boolean }[] = [
    { before: true, after: true },
    { before: false, after: true },
    { before: true, after: false },
    { before: false, after: false },
  ];
  for (const shape of shapes) {
    const found = quotedFields(text, shape);
    if (found.length === 0) continue;
    return {
      quote: mostFrequent(found.map(({ quote }) => quote)) ?? '"',
      delimiter: mostFrequent(found.map(({ delimiter }) => delimiter).filter((char) => char !== '')) ?? '',
    };
  }
  return undefined;
}

const isDelimiter = (char: string | undefined) => char !== undefined && !/[\p{L}\p{N}_\n"']/u.test(char);

function quotedFields(text: string, shape: { before: boolean; after: boolean }): CsvDialect[] {
  const found: CsvDialect[] = [];
  // Remember the quote styles that are never closed, to avoid a quadratic number of scans to the end of the text.
  const unclosed = new Set<string>();
  for (let at = 0; at < text.length; at++) {
    const quote = text[at] as string;
    if (quote !== '"' && quote !== "'") continue;
    const delimiter = shape.before ? delimiterBefore(text, at) : '';
    if (delimiter === undefined || (!shape.before && at > 0 && text[at - 1] !== '\n')) continue;
    const kind = quote + delimiter;
    const end = unclosed.has(kind) ? undefined : closing(text, at, quote, delimiter, shape);
    if (end === undefined) {
      unclosed.add(kind);
      continue;
    }
    found.push({ quote, delimiter: shape.before ? delimiter : shape.after ? (text[end + 1] ?? '') : '' });
    at = shape.after ? end + 1 : end;
  }
  return found;
}

function delimiterBefore(text: string, at: number): string | undefined {
  if (text[at - 1] === ' ' && isDelimiter(text[at - 2])) return text[at - 2];
  return isDelimiter(text[at - 1]) ? text[at - 1] : undefined;
}

/** Finds the closing quote: the next one that is followed by the delimiter or line end that `shape` requires. */
function closing(
  text: string,
  start: number,
  quote: string,
  delimiter: string,
  shape: { before: boolean; after: boolean },
): number | undefined {
  for (let end = text.indexOf(quote, start + 1); end >= 0; end = text.indexOf(quote, end + 1)) {
    const next = text[end + 1];
    if (!shape.after ? next === undefined || next === '\n' : shape.before ? next === delimiter : isDelimiter(next)) {
      return end;
    }
  }
  return undefined;
}

function mostFrequent(chars: readonly string[]): string | undefined {
  const counts = new Map<string, number>();
  for (const char of chars) counts.set(char, (counts.get(char) ?? 0) + 1);
  return [...counts].reduce<[string, number] | undefined>(
    (best, one) => (best && best[1] >= one[1] ? best : one),
    undefined,
  )?.[0];
}

/** Scans ten lines at a time until exactly one character has the same count on nearly every line. */
function delimiterFromFrequency(text: string): string | undefined {
  const lines = text.split('\n').filter((line) => line !== '');
  const chunk = Math.min(10, lines.length);
  const spread = new Map<string, Map<number, number>>();
  let candidates: string[] = [];
  for (let start = 0; start < lines.length; start += chunk) {
    for (const line of lines.slice(start, start + chunk)) count(line, spread);
    const seen = Math.min(start + chunk, lines.length);
    candidates = evenlySpread(spread, seen, candidates);
    if (candidates.length === 1) return candidates[0];
  }
  return PREFERRED.find((char) => candidates.includes(char)) ?? candidates.sort().at(-1);
}

function count(line: string, spread: Map<string, Map<number, number>>): void {
  const counts = new Uint32Array(127);
  for (let at = 0; at < line.length; at++) {
    const code = line.charCodeAt(at);
    if (code < 127) counts[code] = (counts[code] as number) + 1;
  }
  for (const [code, frequency] of counts.entries()) {
    const char = String.fromCharCode(code);
    const frequencies = spread.get(char) ?? new Map<number, number>();
    spread.set(char, frequencies);
    frequencies.set(frequency, (frequencies.get(frequency) ?? 0) + 1);
  }
}

function evenlySpread(
  spread: ReadonlyMap<string, ReadonlyMap<number, number>>,
  lines: number,
  previous: string[],
): string[] {
  if (previous.length > 0) return previous;
  const modes = [...spread].map(([char, frequencies]) => {
    const [frequency, times] = [...frequencies].reduce((best, one) => (best[1] >= one[1] ? best : one));
    return { sign: char, frequency, surplus: 2 * times - lines };
  });
  for (let consistency = 100; consistency >= 90; consistency--) {
    const fit = modes.filter(
      ({ frequency, surplus }) => frequency > 0 && surplus > 0 && surplus / lines >= consistency / 100,
    );
    if (fit.length > 0) return fit.map(({ sign }) => sign);
  }
  return [];
}

type Kind = 'number' | number;

/** Whether the first row is a header: it differs from columns that are all numeric or all of one length. */
function hasHeader(text: string, dialect: CsvDialect): boolean {
  const rows = readCsvRows(text, dialect);
  const header = rows.next().value;
  if (!header) return false;
  const kinds = new Map<number, Kind | undefined>(header.map((_, column) => [column, undefined]));
  let seen = 0;
  for (const row of rows) {
    if (seen++ === HEADER_ROWS) break;
    if (row.length !== header.length) continue;
    for (const [column, previous] of kinds) {
      const kind = kindOf(row[column] as string);
      if (previous === undefined) kinds.set(column, kind);
      else if (previous !== kind) kinds.delete(column);
    }
  }
  let votes = 0;
  for (const [column, kind] of kinds) {
    const name = header[column] as string;
    if (kind === undefined) votes++;
    else votes += (kind === 'number' ? kindOf(name) !== 'number' : name.length !== kind) ? 1 : -1;
  }
  return votes > 0;
}

/** Matches a Python number, including complex numbers such as 1j and 2+3j. */
const NUMBER =
  /^\s*\(?[+-]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?|inf|infinity|nan)?(?:[+-]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?|inf|infinity|nan)?j)?\)?\s*$/i;

function kindOf(field: string): Kind {
  const isNumber = field.length < 400 && /[\dfnj]/i.test(field) && NUMBER.test(field);
  return isNumber ? 'number' : field.length;
}
