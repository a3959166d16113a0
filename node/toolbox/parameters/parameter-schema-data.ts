/**
 * JSON schemas of dataset and collection references, and shared definitions, for each schema kind
 * (parameter-schema.ts).
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { ParameterDefinition } from './definition-types.js';

const text: JsonObject = { type: 'string' };
const maybeText: JsonObject = { type: ['string', 'null'] };
const texts: JsonObject = { type: ['array', 'null'], items: text };
const ref = (name: string): JsonObject => ({ $ref: `#/$defs/${name}` });
/**
 * Creates an OpenAPI-style reference, because the client's tool editor reads the runtime schema as an OpenAPI document.
 */
const runtimeRef = (name: string): JsonObject => ({ $ref: `#/components/schemas/${name}` });
const listOf = (items: JsonObject): JsonObject => ({ type: 'array', items });

/**
 * Creates an object schema. Extra properties are allowed by default: clients add `hid`, `name` and others, which are
 * ignored.
 */
function object(properties: JsonObject, required: readonly string[], others = true): JsonObject {
  return { type: 'object', properties, required: [...required], additionalProperties: others };
}

function reference(...sources: string[]): JsonObject {
  return object({ src: { enum: sources }, id: text }, ['src', 'id']);
}

const batch = (one: JsonObject) =>
  object({ __class__: { const: 'Batch' }, values: listOf(one), linked: { type: ['boolean', 'null'] } }, [
    '__class__',
    'values',
  ]);

const Rules = object({ rules: listOf({ type: 'object' }), mapping: listOf({ type: 'object' }) }, ['rules', 'mapping']);

const requests: JsonObject = {
  Rules,
  Dataset: reference('hda', 'dce'),
  DatasetOrCollection: reference('hda', 'hdca', 'dce'),
  Collection: reference('hdca', 'dce'),
  Batch: batch(ref('DatasetOrCollection')),
};

const testFile: JsonObject = {
  class: { const: 'File' },
  path: maybeText,
  location: maybeText,
  name: maybeText,
  dbkey: maybeText,
  filetype: maybeText,
  composite_data: texts,
  tags: texts,
};
const testCollection: JsonObject = {
  class: { const: 'Collection' },
  collection_type: text,
  elements: listOf({ anyOf: [ref('FileElement'), ref('CollectionElement')] }),
};

const runtimeFile: JsonObject = {
  class: { const: 'File' },
  path: text,
  location: text,
  basename: text,
  nameroot: text,
  nameext: text,
  format: text,
  size: { type: 'integer' },
  listing: listOf(text),
  element_identifier: text,
};
const elements = { anyOf: [runtimeRef('File'), runtimeRef('Collection')] };

/** The shared definitions that `$ref` points to, for each schema kind. */
export const TOOL_INPUT_SCHEMA_DEFINITIONS: Record<ToolInputSchemaKind, JsonObject> = {
  request: requests,
  landing_request: {
    ...requests,
    Url: object({ src: { const: 'url' }, url: { type: 'string', format: 'uri' }, ext: text }, ['src', 'url', 'ext']),
  },
  test_case_xml: {
    Rules,
    File: object(testFile, ['class'], false),
    Collection: object({ ...testCollection, name: maybeText }, ['class', 'collection_type', 'elements'], false),
    FileElement: object({ identifier: text, ...testFile }, ['identifier', 'class'], false),
    CollectionElement: object(
      { identifier: text, ...testCollection },
      ['identifier', 'class', 'collection_type', 'elements'],
      false,
    ),
  },
  job_runtime: {
    Rules,
    File: object(runtimeFile, Object.keys(runtimeFile), false),
    Collection: object(
      {
        class: { const: 'Collection' },
        name: text,
        collection_type: text,
        tags: listOf(text),
        elements: { anyOf: [listOf(elements), { type: 'object', additionalProperties: elements }] },
        has_single_item: { type: 'boolean' },
      },
      ['class', 'name', 'collection_type', 'tags', 'elements'],
      false,
    ),
  },
};

export function buildRulesParameterSchema(kind: ToolInputSchemaKind): JsonObject {
  return kind === 'job_runtime' ? runtimeRef('Rules') : ref('Rules');
}

type DataDefinition = Extract<ParameterDefinition, { type: 'data' | 'data_collection' }>;

export function buildDataParameterSchema(parameter: DataDefinition, kind: ToolInputSchemaKind): JsonObject {
  const several = parameter.type === 'data' && parameter.multiple;
  if (kind === 'test_case_xml' || kind === 'job_runtime') {
    const one = (kind === 'job_runtime' ? runtimeRef : ref)(parameter.type === 'data' ? 'File' : 'Collection');
    return several ? listOf(one) : one;
  }
  const named = ref(parameter.type === 'data_collection' ? 'Collection' : several ? 'DatasetOrCollection' : 'Dataset');
  const one = kind === 'landing_request' && parameter.type === 'data' ? [named, ref('Url')] : [named];
  return { anyOf: [...one, ...(several ? [listOf({ anyOf: one })] : []), ref('Batch')] };
}

export type ToolInputSchemaKind =
  /** The inputs of POST /api/jobs. */
  | 'request'
  /** Partial job inputs, which the user completes in the tool form. */
  | 'landing_request'
  /** Inputs of a `<test>`. */
  | 'test_case_xml'
  /** The complete `inputs` object that the JavaScript of a user-defined tool receives. */
  | 'job_runtime';
