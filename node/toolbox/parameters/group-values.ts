/** Reads the values that a request gives for whole groups of parameters: conditionals, sections and repeats. Pure. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import type { ToolParameter } from '../tool.js';
import { isObject, parseBatchValue, tryParseToolParameterJson } from './data-reference.js';
import { quoteValueForMessage } from './parameter-value.js';

/** Decodes a parameter group that an old file stored as JSON text. */
export function decodeJsonParameterGroup(value: JsonValue | undefined): JsonValue | undefined {
  return typeof value === 'string' ? (tryParseToolParameterJson(value) ?? value) : value;
}

/** Returns why a group cannot take a value. Without this check, the job would run with the group's defaults. */
export function findGroupShapeProblem(
  { type, test, inputs = [] }: ToolParameter,
  given: JsonValue | undefined,
  path: string,
): string | undefined {
  if (type !== 'conditional' && type !== 'section' && type !== 'repeat') return undefined;
  const value = decodeJsonParameterGroup(given);
  if (value === undefined || value === null || value === '' || value === 'null' || value === 'None') return undefined;
  if (isObject(value) && (value.__class__ === 'RuntimeValue' || value.__class__ === 'ConnectedValue')) return undefined;
  const members = test ? [test] : inputs;
  const isGroup = (one: JsonValue | undefined) => {
    if (!isObject(one)) return false;
    const isPlainValue = parseBatchValue(one) !== undefined || (typeof one.src === 'string' && 'id' in one);
    return !isPlainValue || members.some(({ name }) => Object.hasOwn(one, name));
  };
  const fits =
    type === 'repeat'
      ? Array.isArray(value) && value.every((entry) => isGroup(decodeJsonParameterGroup(entry)))
      : isGroup(value);
  // Some writers of JSON and YAML do not tell an empty list from an empty object.
  if (fits || (typeof value === 'object' && Object.keys(value).length === 0)) return undefined;
  const example = `${path}${type === 'repeat' ? '_0' : ''}|${members[0]?.name ?? 'NAME'}`;
  return `This ${type} groups other parameters, so it cannot have the value ${quoteValueForMessage(value)}. Name each of them, as in ${example}.`;
}
