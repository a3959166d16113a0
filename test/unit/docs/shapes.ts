/** Writes a schema in the short notation that docs/design/protocol/messages.md explains. */
import { z } from 'zod';
import {
  httpBaseUrlSchema,
  multiaddrs,
  peerId,
  signedTokenSchema,
  unixMillisSchema,
} from '../../../protocol/calls/shapes.js';
import { networkNameSchema } from '../../../protocol/trust/credential.js';

type Schema = z.core.JSONSchema.JSONSchema;

const NAMED = {
  network: networkNameSchema,
  multiaddrs,
  PeerId: peerId,
  url: httpBaseUrlSchema,
  time: unixMillisSchema,
  token: signedTokenSchema,
};
const NAMES = new Map<unknown, string>(Object.entries(NAMED).map(([name, schema]) => [schema, name]));

/** Formats a schema in the short notation. Returns one string, or one per member of a union. */
export function formatSchemaShapes(schema: z.ZodType): string[] {
  const json = z.toJSONSchema(schema, {
    io: 'input',
    unrepresentable: 'any',
    override({ zodSchema, jsonSchema }) {
      const name = NAMES.get(zodSchema);
      if (name !== undefined) jsonSchema.title = name;
    },
  });
  return (json.oneOf ?? json.anyOf ?? [json]).map(shape);
}

function shape(schema: Schema | boolean | undefined): string {
  if (typeof schema !== 'object') return 'any';
  if (schema.title !== undefined) return schema.title;
  const values = schema.const === undefined ? schema.enum : [schema.const];
  if (values !== undefined) return values.map((value) => JSON.stringify(value)).join(' | ');
  const choices = schema.oneOf ?? schema.anyOf;
  if (choices !== undefined) return choices.map(shape).join(' | ');
  switch (schema.type) {
    case 'object':
      return `{${fields(schema).join(', ')}}`;
    case 'array':
      return `[${(schema.prefixItems ?? [schema.items].flat()).map(shape).join(', ')}]${range(schema.minItems, schema.maxItems)}`;
    case 'string':
      return text(schema);
    case 'integer': {
      const least = typeof schema.exclusiveMinimum === 'number' ? schema.exclusiveMinimum + 1 : schema.minimum;
      return `${least !== undefined && least >= 0 ? 'uint' : 'int'}${range(least, schema.maximum)}`;
    }
    default:
      return [schema.type ?? 'any'].flat().join(' | ');
  }
}

function fields({ properties, required = [], propertyNames, additionalProperties }: Schema): string[] {
  if (properties === undefined) return [`[${shape(propertyNames)}]: ${shape(additionalProperties)}`];
  return Object.entries(properties).map(
    ([name, field]) => `${name}${required.includes(name) ? '' : '?'}: ${shape(field)}`,
  );
}

function text({ pattern, format, minLength, maxLength }: Schema): string {
  const digits = /^\^\[0-9a-f\]\{([\d,]+)\}\$$/.exec(pattern ?? '')?.[1];
  if (digits !== undefined) return `hex(${digits.replace(',', '..')})`;
  const named = format === 'starts_with' ? undefined : format;
  return `${named ?? (pattern === undefined ? 'string' : `/${pattern}/`)}${range(minLength, maxLength)}`;
}

function range(least: number | undefined, most: number | undefined): string {
  const [from, to] = [least, most].map((bound) => (bound && Math.abs(bound) < Number.MAX_SAFE_INTEGER ? bound : ''));
  return from === '' && to === '' ? '' : `(${from}..${to})`;
}
