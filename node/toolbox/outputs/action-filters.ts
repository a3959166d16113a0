/** The `<filter>` elements of an output action. Each turns the rows of an `<option>` into other rows. */
import { parseInteger } from '../cheetah/numbers.js';
import {
  InvalidPythonRegexError,
  PythonInterpreterStepBudget,
  RegexStepLimitError,
  StepLimitedRegex,
} from '../cheetah/pattern.js';
import { RegexEngineInputText } from '../cheetah/regex-machine.js';
import { TemplateError } from '../cheetah/template.js';
import { invalidWrapperError, unsupportedFeatureError } from '../errors.js';
import { compilePythonPattern } from '../parameters/python-pattern.js';
import { parseXmlBoolean, type XmlElement } from '../wrapper/wrapper-xml.js';

export type OutputActionOptionRows = readonly (readonly string[])[];
/** Returns the text of a parameter, or of an attribute of its dataset. */
type Lookup = (name: string, attribute?: string) => string | undefined;
export type OutputActionFilter = (rows: OutputActionOptionRows, lookup: Lookup) => OutputActionOptionRows;
type Cell = string | number;

/** Maximum number of rows from a splitter filter, whose input may be user-supplied text. */
const ROWS_MAX = 100_000;
const SEARCH_STEPS_MAX = 1_000_000;

export function parseOutputActionFilter(given: XmlElement): OutputActionFilter {
  if (given.name !== 'filter') throw unsupportedFeatureError(`<${given.name}> in an <option>`, given);
  const { attributes } = given;
  const { type = '', ref = '', value, name = '' } = attributes;
  const column = parseColumn(given, 'column');
  const each =
    (change: (text: string, row: readonly string[]) => string): OutputActionFilter =>
    (rows) =>
      rows.map((row) => {
        if (column === undefined) return row.map((text) => change(text, row));
        const text = row.at(column);
        return text === undefined ? row : row.with(column, change(text, row));
      });
  switch (type) {
    case 'param_value':
      if (attributes.compare === 're_search' && value !== undefined) compilePythonPattern(value, given);
      return createComparisonFilter(given, (lookup) => (ref ? lookup(ref, attributes.param_attribute) : value));
    case 'metadata_value':
      if (!ref || !name) throw invalidWrapperError('the filter "metadata_value" needs ref and name', given);
      return createComparisonFilter(given, (lookup) => lookup(ref, `metadata.${name}`) ?? 'None');
    case 'boolean': {
      if (column === undefined) throw invalidWrapperError('the filter "boolean" needs a column', given);
      const keep = parseXmlBoolean(attributes.keep, true);
      return (rows) => rows.filter((row) => Boolean(cast(row.at(column), attributes.cast)) === keep);
    }
    case 'insert_column':
      return (rows, lookup) => {
        const text = (ref ? lookup(ref) : value) ?? '';
        const counts = parseXmlBoolean(attributes.iterate, false);
        return rows.map((row, index) =>
          row.toSpliced(column ?? row.length, 0, counts ? String(Number(text) + index) : text),
        );
      };
    case 'column_strip':
      return each((text) => stripped(text, attributes.strip));
    case 'column_replace': {
      const [old, replacement] = [operand(given, 'old'), operand(given, 'new')];
      return each((text, row) => text.replaceAll(old(row), () => replacement(row)));
    }
    case 'string_function': {
      const change = FUNCTIONS.get(name);
      if (!change) throw unsupportedFeatureError(`the string function "${name}"`, given);
      return each(change);
    }
    case 'multiple_splitter':
      return (rows) => {
        let count = 0;
        return rows.flatMap((row) => {
          const parts = row.at(column ?? 0)?.split(attributes.separator ?? ',') ?? [];
          count += parts.length;
          if (count > ROWS_MAX) throw limitError(`${ROWS_MAX} rows`, given);
          return parts.map((part) => row.with(column ?? 0, part));
        });
      };
    default:
      throw unsupportedFeatureError(`the filter "${type}" in an <option>`, given);
  }
}

function limitError(limit: string, { file, line }: XmlElement): TemplateError {
  return new TemplateError('limit', `the filter of an output action needs more than ${limit}`, file, line);
}

function parseColumn(given: XmlElement, attribute: string): number | undefined {
  const written = given.attributes[attribute];
  if (written === undefined) return undefined;
  if (!Number.isInteger(Number(written)))
    throw invalidWrapperError(`${attribute}="${written}" is not an integer`, given);
  return Number(written);
}

function operand(given: XmlElement, side: 'old' | 'new'): (row: readonly string[]) => string {
  const column = parseColumn(given, `${side}_column`);
  const value = given.attributes[`${side}_value`] ?? given.attributes[side];
  return (row) => (column === undefined ? value : row.at(column)) ?? '';
}

/** Creates a comparison filter. As in Galaxy, a row that cannot be compared is dropped regardless of `keep`. */
function createComparisonFilter(
  given: XmlElement,
  wantedOf: (lookup: Lookup) => string | undefined,
): OutputActionFilter {
  const { type, compare = 'eq', cast: castType } = given.attributes;
  const column = parseColumn(given, 'column');
  if (column === undefined) throw invalidWrapperError(`the filter "${type}" needs a column`, given);
  const comparison = COMPARISONS.get(compare);
  if (!comparison) throw unsupportedFeatureError(`the filter "${type}" with compare="${compare}"`, given);
  const keep = parseXmlBoolean(given.attributes.keep, true);
  return (rows, lookup) => {
    const wanted = cast(wantedOf(lookup), castType);
    if (wanted === undefined) return [];
    try {
      const test = comparison(wanted);
      return rows.filter((row) => {
        const cell = cast(row.at(column), castType);
        return cell !== undefined && test(cell) === keep;
      });
    } catch (error) {
      if (error instanceof InvalidPythonRegexError) return [];
      throw error instanceof RegexStepLimitError ? limitError(`${SEARCH_STEPS_MAX} steps`, given) : error;
    }
  };
}

function cast(text: string | undefined, type: string | undefined): Cell | undefined {
  if (text === undefined) return undefined;
  if (type === 'string_as_bool') return Number(/^(?:true|yes|on|1)$/i.test(text));
  if (type !== 'int') return text;
  const number = parseInteger(text, 10);
  return number === undefined ? undefined : Number(number);
}

const COMPARISONS = new Map<string, (wanted: Cell) => (cell: Cell) => boolean>([
  ['eq', (wanted) => (cell) => cell === wanted],
  ['neq', (wanted) => (cell) => cell !== wanted],
  ['ne', (wanted) => (cell) => cell !== wanted],
  ['gt', (wanted) => (cell) => cell > wanted],
  ['gte', (wanted) => (cell) => cell >= wanted],
  ['lt', (wanted) => (cell) => cell < wanted],
  ['lte', (wanted) => (cell) => cell <= wanted],
  ['in', (wanted) => (cell) => String(wanted).includes(String(cell))],
  ['startswith', (wanted) => (cell) => String(cell).startsWith(String(wanted))],
  ['endswith', (wanted) => (cell) => String(cell).endsWith(String(wanted))],
  [
    're_search',
    (wanted) => {
      const pattern = new StepLimitedRegex(String(wanted));
      const effort = new PythonInterpreterStepBudget(SEARCH_STEPS_MAX);
      return (cell) => pattern.isIn(new RegexEngineInputText(String(cell)), effort);
    },
  ],
]);

const FUNCTIONS = new Map<string, (text: string) => string>([
  ['lower', (text) => text.toLowerCase()],
  ['upper', (text) => text.toUpperCase()],
  ['strip', (text) => text.trim()],
]);

function stripped(text: string, characters: string | undefined): string {
  if (!characters) return text.trim();
  const set = new Set(characters);
  let [from, to] = [0, text.length];
  while (from < to && set.has(text[from] ?? '')) from += 1;
  while (to > from && set.has(text[to - 1] ?? '')) to -= 1;
  return text.slice(from, to);
}
