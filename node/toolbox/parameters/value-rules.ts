/** Range and data table checks shared by value validators and dataset validators. */
import { malformed } from '../errors.js';
import type { ToolContext } from '../tool.js';
import { placeIn } from '../wrapper/columns.js';
import { flag, type XmlElement } from '../wrapper/wrapper-xml.js';
import { floatOf, pythonFloat } from './python-number.js';

export type Validated = string | number | boolean | null;

export function inRange(given: XmlElement, min: number, max: number): (value: Validated) => boolean {
  const aboveMin = flag(given.attributes.exclude_min, false);
  const belowMax = flag(given.attributes.exclude_max, false);
  return (value) => {
    const number = floatOf(value);
    return (aboveMin ? number > min : number >= min) && (belowMax ? number < max : number <= max);
  };
}

/** Whether a data table has a row with the value in the given column (a name or an index). */
export function inTable(
  context: Pick<ToolContext, 'tables'> | undefined,
  name: string,
  column: string,
  value: string,
): boolean {
  const table = context?.tables?.table(name);
  const place = placeIn(table?.columns, column);
  return place !== undefined && (table?.rows.some((row) => row[place] === value) ?? false);
}

export function bound(given: XmlElement, name: 'min' | 'max'): number {
  const text = given.attributes[name];
  if (text === undefined) return name === 'min' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  const number = pythonFloat(text);
  if (Number.isNaN(number)) throw malformed(`${name}="${text}" is not a number`, given);
  return number;
}
