/** Range and data table checks shared by value validators and dataset validators. */
import { invalidWrapperError } from '../errors.js';
import type { ToolParameterDataLookup } from '../tool.js';
import { resolveColumnIndex } from '../wrapper/columns.js';
import { parseXmlBoolean, type XmlElement } from '../wrapper/wrapper-xml.js';
import { decodeFloatFromJson, parsePythonFloat } from './python-number.js';

export type ToolParameterValidatorInput = string | number | boolean | null;

export function createRangeCheck(
  given: XmlElement,
  min: number,
  max: number,
): (value: ToolParameterValidatorInput) => boolean {
  const aboveMin = parseXmlBoolean(given.attributes.exclude_min, false);
  const belowMax = parseXmlBoolean(given.attributes.exclude_max, false);
  return (value) => {
    const number = decodeFloatFromJson(value);
    return (aboveMin ? number > min : number >= min) && (belowMax ? number < max : number <= max);
  };
}

/** Whether a data table has a row with the value in the given column (a name or an index). */
export function isValueInDataTable(
  context: Pick<ToolParameterDataLookup, 'tables'> | undefined,
  name: string,
  column: string,
  value: string,
): boolean {
  const table = context?.tables?.table(name);
  const place = resolveColumnIndex(table?.columns, column);
  return place !== undefined && (table?.rows.some((row) => row[place] === value) ?? false);
}

export function parseRangeLimit(given: XmlElement, name: 'min' | 'max'): number {
  const text = given.attributes[name];
  if (text === undefined) return name === 'min' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  const number = parsePythonFloat(text);
  if (Number.isNaN(number)) throw invalidWrapperError(`${name}="${text}" is not a number`, given);
  return number;
}
