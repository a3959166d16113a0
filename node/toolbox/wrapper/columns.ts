/** Parses `<column>` declarations and resolves column names to indexes. */
import { invalidWrapperError } from '../errors.js';
import { childElements, type XmlElement } from './wrapper-xml.js';

const COLUMN_MAX = 1000;

/** Parses `<column name="value" index="0"/>` elements into a map from name to index. */
export function parseColumnIndexes(parent: XmlElement): Map<string, number> {
  const indexes = new Map<string, number>();
  for (const column of childElements(parent, 'column')) {
    const { name, index } = column.attributes;
    const place = Number(index);
    if (!name || !index || !Number.isInteger(place) || place < 0 || place > COLUMN_MAX) {
      throw invalidWrapperError('a <column> needs a name and an index', column);
    }
    indexes.set(name, place);
  }
  return indexes;
}

/** Resolves a column name or number to an index. Undefined for an unknown name. */
export function resolveColumnIndex(
  indexes: ReadonlyMap<string, number> | undefined,
  column: string,
): number | undefined {
  return indexes?.get(column) ?? (/^\d+$/.test(column) ? Number(column) : undefined);
}
