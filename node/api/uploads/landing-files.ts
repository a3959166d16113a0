/**
 * Converts URL inputs in workflow format (`class: File`, `class: Collection`) to fetch targets and client form values.
 */
import { z } from 'zod';
import { GALAXY_HASH_ALGORITHM_NAMES } from '../../../protocol/account/content.js';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { INLINE_BASE64_URL_SCHEME } from '../../data/datasets/origin-uri.js';
import { booleanParam } from '../http/validation.js';

const text = z.string().max(4096);
/** A URL that holds the data itself may be as long as in an upload. */
const address = z
  .string()
  .max(16 * 1024 * 1024)
  .refine(
    (url) => url.length <= 4096 || url.startsWith(INLINE_BASE64_URL_SCHEME),
    'must be at most 4096 characters long',
  );
/** Schema of a file given by URL. Older clients send `location` and `filetype` instead of `url` and `ext`. */
const file = z
  .looseObject({
    class: z.literal('File'),
    url: address.optional(),
    location: address.optional(),
    ext: z.string().max(255).nullish(),
    filetype: z.string().max(255).nullish(),
    // Default values of workflow inputs use CWL's field names.
    format: z.string().max(255).nullish(),
    basename: z.string().max(1024).nullish(),
    identifier: z.string().max(1024).nullish(),
    name: z.string().max(1024).nullish(),
    dbkey: z.string().max(255).nullish(),
    info: text.nullish(),
    tags: z.array(z.string().max(255)).max(200).nullish(),
    hashes: z.array(z.json()).max(10).nullish(),
    deferred: booleanParam.nullish(),
    space_to_tab: booleanParam.nullish(),
    to_posix_lines: booleanParam.nullish(),
  })
  .refine((one) => one.url || one.location, { message: 'is missing', path: ['url'] });

interface Collection {
  class: 'Collection';
  collection_type: string;
  name?: string | null | undefined;
  identifier?: string | null | undefined;
  elements: (z.output<typeof file> | Collection)[];
  column_definitions?: unknown;
  rows?: unknown;
}
const collection: z.ZodType<Collection> = z.looseObject({
  class: z.literal('Collection'),
  collection_type: z.string().max(255),
  name: z.string().max(1024).nullish(),
  identifier: z.string().max(1024).nullish(),
  elements: z.array(z.lazy(() => z.union([file, collection]))).max(10_000),
});

export const urlDataInputSchema = z.union([file, collection]);
export const urlDataInputListSchema = z.array(urlDataInputSchema).min(1).max(10_000);
export type UrlDataInput = z.output<typeof urlDataInputSchema>;

/** Converts files and collections given by URL into targets for `/api/tools/fetch`. */
export function toFetchTargets(inputs: readonly UrlDataInput[]): JsonObject[] {
  return inputs.map((input) => {
    if (input.class === 'File') return { destination: { type: 'hdas' }, elements: [element(input, input.name)] };
    const { collection_type, name, elements, column_definitions, rows } = input;
    return omitNullish({
      destination: { type: 'hdca' },
      collection_type,
      name,
      column_definitions,
      rows,
      elements: elements.map(inner),
    });
  });
}

function inner(one: UrlDataInput): JsonObject {
  if (one.class === 'File') return element(one, one.identifier ?? one.name);
  return { name: one.identifier ?? one.name ?? '', elements: one.elements.map(inner) };
}

function element(one: z.output<typeof file>, name: string | null | undefined): JsonObject {
  const { dbkey, info, tags, hashes, deferred, space_to_tab, to_posix_lines } = one;
  return omitNullish({
    src: 'url',
    url: one.url ?? one.location,
    ext: one.ext ?? one.filetype ?? one.format,
    name: name ?? one.basename,
    ...Object.fromEntries(Object.values(GALAXY_HASH_ALGORITHM_NAMES).map((hash) => [hash, one[hash]])),
    dbkey,
    info,
    tags,
    hashes,
    deferred,
    space_to_tab,
    to_posix_lines,
  });
}

const urlSourceSchema = z.object({ src: z.literal('url'), url: z.string() });

/** Sets both `url` and `location` on a URL input: scripts read the first, and Galaxy's client the second and `ext`. */
export function withUrlFieldAliases(value: JsonValue): JsonValue {
  const { data } = urlDataInputSchema.safeParse(value);
  if (data === undefined) {
    const byUrl = urlSourceSchema.safeParse(value).data;
    return byUrl ? { ...(value as JsonObject), location: byUrl.url } : value;
  }
  const both = (one: UrlDataInput): JsonObject => {
    if (one.class === 'Collection') return { ...(one as unknown as JsonObject), elements: one.elements.map(both) };
    const { filetype, ...rest } = one;
    const url = one.url ?? one.location;
    return omitNullish({ ...rest, url, location: url, ext: one.ext ?? filetype ?? 'auto' });
  };
  return both(data);
}

function omitNullish(fields: Record<string, unknown>): JsonObject {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value != null)) as JsonObject;
}
