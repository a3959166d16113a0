/** The checks of a strict tool request (`POST /api/jobs`) beyond those of every run. Pure. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { ToolParameter } from '../tool.js';
import { isObject } from './data-reference.js';
import { createParameterFinder } from './finder.js';

const ERRORS_MAX = 100;
const TYPE_NAMES: Partial<Record<ToolParameter['type'], string>> = {
  integer: 'a whole number',
  float: 'a number',
  boolean: 'true or false',
};

/** Returns a message, by path, for each value that has no parameter, and for each text in place of another JSON type. */
export function findStrictRequestErrors(
  parameters: readonly ToolParameter[],
  inputs: JsonObject,
): Record<string, string> {
  const find = createParameterFinder(parameters, inputs);
  const errors = new Map<string, string>();
  const visit = (group: JsonObject, prefix: string) => {
    for (const [name, value] of Object.entries(group)) {
      if (errors.size >= ERRORS_MAX) return;
      if (name === '__current_case__' || name === '__index__') continue;
      const path = prefix + name;
      const [parameter, ...others] = find(path);
      const expected = parameter && others.length === 0 && TYPE_NAMES[parameter.type];
      if (parameter === undefined) errors.set(path.slice(0, 200), 'The tool has no such parameter.');
      // A run reads a path only at the top of the inputs, and a repeat's entry only from its list or from such paths.
      else if ((prefix !== '' && name.includes('|')) || parameter.name !== name.split('|').at(-1))
        errors.set(path, 'Nest each group as an object and each repeat as a list, or give whole paths such as a_0|b.');
      else if (expected && typeof value === 'string')
        errors.set(path, `The value must be ${expected}, without quotes.`);
      else if (parameter.type === 'repeat' && Array.isArray(value)) {
        for (const [index, entry] of value.entries()) if (isObject(entry)) visit(entry, `${path}_${index}|`);
      } else if (['section', 'conditional'].includes(parameter.type) && isObject(value)) visit(value, `${path}|`);
    }
  };
  visit(inputs, '');
  return Object.fromEntries(errors);
}
