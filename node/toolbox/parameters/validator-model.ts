/** Describes `<validator>` elements as data, so that external clients can build forms and validate requests. */
import type { components } from '@galaxyproject/galaxy-api-client';
import { elementText, parseXmlBoolean, type XmlElement } from '../wrapper/wrapper-xml.js';
import { parseRangeLimit } from './value-rules.js';

type Schemas = components['schemas'];
export type ToolParameterValidatorModel =
  | Schemas['LengthParameterValidatorModel']
  | Schemas['RegexParameterValidatorModel']
  | Schemas['ExpressionParameterValidatorModel']
  | Schemas['EmptyFieldParameterValidatorModel']
  | Schemas['InRangeParameterValidatorModel']
  | Schemas['NoOptionsParameterValidatorModel'];

/**
 * Builds the API model of a validator with its error `message`. Undefined for validators that need more than the value.
 */
export function buildParameterValidatorModel(
  given: XmlElement,
  message: string,
): ToolParameterValidatorModel | undefined {
  const { type } = given.attributes;
  const common = { message, negate: parseXmlBoolean(given.attributes.negate, false), implicit: false };
  switch (type) {
    case 'in_range':
      return {
        ...common,
        type,
        ...bounds(given),
        exclude_min: parseXmlBoolean(given.attributes.exclude_min, false),
        exclude_max: parseXmlBoolean(given.attributes.exclude_max, false),
      };
    case 'length':
      return { ...common, type, ...bounds(given) };
    case 'regex':
      return { ...common, type, expression: (elementText(given) || given.attributes.expression || '').trim() };
    case 'expression':
      return { ...common, type, expression: elementText(given).trim() };
    case 'empty_field':
    case 'no_options':
      return { ...common, type };
    default:
      return undefined;
  }
}

function bounds(given: XmlElement): { min: number | null; max: number | null } {
  const [min, max] = [parseRangeLimit(given, 'min'), parseRangeLimit(given, 'max')];
  return { min: Number.isFinite(min) ? min : null, max: Number.isFinite(max) ? max : null };
}
