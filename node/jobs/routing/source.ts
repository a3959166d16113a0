/** A parsed YAML routing file, with the line number of each value. */

import { isMap, isNode, isScalar, isSeq, type Pair, Scalar, stringify } from 'yaml';
import { z } from 'zod';
import { parseAdminYaml } from '../../formats/admin-files.js';
import { type JobRoutingFileLocation, jobRoutingErrors } from './problems.js';

type Path = readonly (string | number)[];

export interface JobRoutingYamlSource {
  file: string;
  /** The parsed values. Integers are bigints, because Python prints 4 and 4.0 differently. */
  data: Record<string, unknown>;
  place(entity: string, ...path: Path): JobRoutingFileLocation;
}

export function isMapping(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function parseJobRoutingYaml(file: string, text: string): JobRoutingYamlSource {
  const refuse = (reason: string) => jobRoutingErrors('malformed', { file, reason });
  if (text.trimStart().startsWith('<')) throw refuse('it is XML, and only YAML is supported');
  const parsed = parseAdminYaml(text, 'python', refuse);
  const data = parsed.data ?? {};
  if (!isMapping(data)) throw refuse('its top level is not a YAML mapping');

  // Without an index, finding the lines of thousands of tools would be quadratic.
  const indexes = new Map<object, Map<string, Pair>>();
  const step = (node: unknown, key: string | number): { key: unknown; value: unknown } | undefined => {
    if (isSeq(node)) return { key: node.items[Number(key)], value: node.items[Number(key)] };
    if (!isMap(node)) return undefined;
    if (!indexes.has(node)) {
      indexes.set(node, new Map(node.items.map((pair) => [isScalar(pair.key) ? String(pair.key.value) : '', pair])));
    }
    return indexes.get(node)?.get(String(key));
  };
  const place = (entity: string, ...path: Path): JobRoutingFileLocation => {
    let node: unknown = parsed.root;
    let offset: number | undefined;
    for (const key of path) {
      const found = step(node, key);
      if (isNode(found?.key)) offset = found.key.range?.[0];
      node = found?.value;
    }
    return offset === undefined ? { file, entity } : { file, line: parsed.getLine(offset), entity };
  };
  return { file, data, place };
}

/** Writes parsed values, in which a number is a float: 4.0 must not become 4. */
export function stringifyJobRoutingYaml(data: object): string {
  const keepFloat = (_: unknown, value: unknown) =>
    Number.isInteger(value) ? Object.assign(new Scalar(value), { minFractionDigits: 1 }) : value;
  return stringify(data, keepFloat, { aliasDuplicateObjects: false, lineWidth: 0 });
}

/** Wraps the mapping at `path` as its own source, preserving line numbers. */
export function getNestedYamlSource(
  source: JobRoutingYamlSource,
  data: Record<string, unknown>,
  ...path: Path
): JobRoutingYamlSource {
  return { file: source.file, data, place: (entity, ...rest) => source.place(entity, ...path, ...rest) };
}

/** Returns the named section. Throws if it is not a mapping. */
export function getYamlSection(source: JobRoutingYamlSource, name: string): JobRoutingYamlSource {
  const data = source.data[name] ?? {};
  if (isMapping(data)) return getNestedYamlSource(source, data, name);
  throw jobRoutingErrors('malformed', { file: source.file, reason: `${name} is not a mapping` });
}

/** Returns the entries of a section, which is either a list or a mapping keyed by id. */
export function getYamlSectionEntries(
  source: JobRoutingYamlSource,
  name: string,
): { key: string | number; value: unknown }[] {
  const data = source.data[name];
  if (Array.isArray(data)) return data.map((value: unknown, key) => ({ key, value }));
  return Object.entries(getYamlSection(source, name).data).map(([key, value]) => ({
    key,
    value: isMapping(value) ? { id: key, ...value } : (value ?? { id: key }),
  }));
}

/** Schema that converts a YAML scalar to a string as Python would. */
export const yamlScalarSchema = z
  .union([z.string(), z.bigint(), z.number(), z.boolean()], { error: 'must be a string or a number' })
  .transform((value) => {
    if (typeof value === 'boolean') return value ? 'True' : 'False';
    return typeof value === 'number' && Number.isInteger(value) ? value.toFixed(1) : String(value);
  });

export const yamlBooleanSchema = yamlScalarSchema.transform((text) => /^(true|yes|on|1)$/i.test(text));

export const jobRoutingNameListSchema = z
  .union(
    [z.array(yamlScalarSchema), yamlScalarSchema.transform((text) => text.split(',').map((word) => word.trim()))],
    {
      error: 'must be a list of names',
    },
  )
  .nullish();

export function formatJobRoutingSchemaError(error: z.ZodError): string {
  const [issue] = error.issues;
  const where = issue?.path.join('.');
  const text = `${where ? `${where}: ` : ''}${issue?.message.replace(/^Invalid input: /, '')}`;
  return text.endsWith('.') ? text : `${text}.`;
}
