/**
 * Defines and validates bundle manifests, which list a bundle's kind and each file's blob id. A manifest has no
 * timestamp, publisher or absolute path, so equal content has the same id on every node. It can describe only regular
 * files, so a bundle cannot create a link.
 */
import { z } from 'zod';
import { BLOB_BYTES_MAX, isBlobId } from '../../../protocol/blobs/manifest.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import type { ToolOrDataBundleSummary } from '../../../protocol/trust/bundle.js';
import { shedInstallRecordSchema } from '../../toolbox/shed/installed.js';
import { tryParseShedOrigin } from '../../toolbox/shed/names.js';
import { toolOrDataBundleErrors } from './errors.js';
import { bundleCliNameFormatters } from './names.js';

const FILES_MAX = 20_000;
const LEVELS_MAX = 24;
const CODE_BYTES_MAX = 2 * 2 ** 30;
const COLUMNS_MAX = 100;

const text = (max: number) =>
  z
    .string()
    .max(max)
    .refine((value) => !hasControlCharacters(value), 'must have no control characters');

const relativePath = text(1024).refine((path) => {
  const parts = path.split('/');
  return parts.length <= LEVELS_MAX && parts.every((part) => !/^\.{0,2}$/.test(part) && Buffer.byteLength(part) <= 255);
}, 'must be a relative path that stays inside the bundle');

const file = z.strictObject({
  path: relativePath,
  blob: z.string().refine(isBlobId, 'must be a blob id'),
  size: z.number().int().nonnegative().max(BLOB_BYTES_MAX),
  isExecutable: z.boolean(),
});
const files = z.array(file).max(FILES_MAX);

const tool = z.strictObject({ id: text(255), version: text(255) });

/**
 * A data table field without paths. Jobs may read every path in their table line, so a line may name only its bundle's
 * files.
 */
const plainField = text(4096).refine(
  (value) => !/(?:^|[,;])\s*\/|(?:^|\/)\.\.(?:\/|$)|__HERE__/.test(value),
  'must not name a path outside the bundle',
);
const field = z.union([plainField, z.strictObject({ path: relativePath, endsWithSlash: z.boolean() })]);

const manifestSchema = z.discriminatedUnion('kind', [
  /** The first tool gives the bundle its name. The others are wrappers that it imports. */
  z.strictObject({ kind: z.literal('tool'), tools: z.array(tool).min(1).max(1000), files }),
  z.strictObject({
    kind: z.literal('repository'),
    repository: shedInstallRecordSchema
      .omit({ installedAt: true, fetchedBy: true, section: true, isUpdate: true, replaces: true })
      .refine(
        ({ shed, needs }) => [shed, ...needs.map((need) => need.shed)].every((one) => tryParseShedOrigin(one) === one),
        {
          error: 'must name each Tool Shed by its origin',
        },
      ),
    files,
  }),
  z.strictObject({
    kind: z.literal('data'),
    table: z.string().regex(/^\w[\w.-]{0,149}$/),
    key: text(500),
    /** The content digest by which jobs identify this reference data. */
    digest: z.string().max(64),
    /** Each column's name and position. */
    columns: z.array(z.tuple([text(255).min(1), z.number().int().nonnegative().lt(COLUMNS_MAX)])).max(COLUMNS_MAX),
    lines: z.array(z.array(field).max(COLUMNS_MAX)).min(1).max(100),
    files,
  }),
]);
export type ToolOrDataBundleManifest = z.output<typeof manifestSchema>;
export type DataBundleManifest = Extract<ToolOrDataBundleManifest, { kind: 'data' }>;
export type ToolCodeBundleManifest = Exclude<ToolOrDataBundleManifest, DataBundleManifest>;

export function summarizeBundleManifest(
  manifest: ToolOrDataBundleManifest,
): Pick<ToolOrDataBundleSummary, 'name' | 'bytes' | 'isCode'> {
  const total = (counted: Iterable<{ size: number }>) => [...counted].reduce((sum, { size }) => sum + size, 0);
  if (manifest.kind === 'data') {
    // Count identical data files once, because they are installed as hard links to one copy.
    const bytes = total(new Map(manifest.files.map((one) => [one.blob, one])).values());
    return {
      name: bundleCliNameFormatters.data(manifest.table, manifest.key),
      bytes,
      isCode: hasExecutableContent(manifest),
    };
  }
  const name =
    manifest.kind === 'tool'
      ? bundleCliNameFormatters.tool(manifest.tools[0] as z.output<typeof tool>)
      : bundleCliNameFormatters.repository(manifest.repository);
  return { name, bytes: total(manifest.files), isCode: true };
}

/**
 * Whether a data bundle has executable files or shell syntax. Wrappers put table fields into commands unescaped, so
 * such a bundle needs the same consent as code.
 */
function hasExecutableContent({ lines, files }: DataBundleManifest): boolean {
  const texts = [...lines.flat(), ...files].map((one) => (typeof one === 'string' ? one : one.path));
  return files.some(({ isExecutable }) => isExecutable) || texts.some((one) => /['"`$;|&<>\\]/.test(one));
}

/**
 * Validates a bundle manifest. `refuse` creates the error, because the publisher and the receiver report different
 * ones.
 */
export function validateBundleManifest(value: unknown, refuse: (reason: string) => Error): ToolOrDataBundleManifest {
  const { data, problem } = validateWithSchema(manifestSchema, value);
  if (problem !== undefined) throw refuse(formatSchemaProblem(problem));
  const reason = filesProblem(data) ?? (data.kind === 'data' ? lineProblem(data) : undefined);
  if (reason !== undefined) throw refuse(reason);
  return data;
}

/**
 * Parses a fetched manifest and checks that it matches the signed summary, on which consent and budget were decided.
 * @throws `bundle/invalid`
 */
export function parseBundleManifest(json: string, signed: ToolOrDataBundleSummary): ToolOrDataBundleManifest {
  const refuse = (reason: string) => toolOrDataBundleErrors('invalid', { name: signed.name, reason });
  let value: unknown;
  try {
    value = JSON.parse(json);
  } catch {
    throw refuse('its manifest is not JSON');
  }
  const manifest = validateBundleManifest(value, refuse);
  const { name, bytes, isCode } = summarizeBundleManifest(manifest);
  if (name !== signed.name || bytes !== signed.bytes || isCode !== signed.isCode) {
    throw refuse('its manifest does not have the name, size or kind that was signed');
  }
  return manifest;
}

/** Returns all ancestor folders of the paths, each after its parent. */
export function listAncestorFolders(paths: readonly { path: string }[]): Set<string> {
  const folders = new Set<string>();
  for (const { path } of paths) for (const { index } of path.matchAll(/\//g)) folders.add(path.slice(0, index));
  return folders;
}

function filesProblem(manifest: ToolOrDataBundleManifest): string | undefined {
  const taken = listAncestorFolders(manifest.files);
  if (taken.size > FILES_MAX) return `it has more than ${FILES_MAX} folders`;
  const sizes = new Map<string, number>();
  for (const { path, blob, size } of manifest.files) {
    if (taken.has(path)) return `it uses the path ${path} twice`;
    if ((sizes.get(blob) ?? size) !== size) return `it gives two sizes for the content of ${path}`;
    taken.add(path);
    sizes.set(blob, size);
  }
  return manifest.kind !== 'data' && summarizeBundleManifest(manifest).bytes > CODE_BYTES_MAX
    ? 'it is larger than 2 GiB'
    : undefined;
}

function lineProblem({ columns, lines, key }: DataBundleManifest): string | undefined {
  if (lines.some(({ length }) => columns.some(([, index]) => index >= length))) {
    return 'a line has fewer fields than the table has columns';
  }
  const place = new Map(columns).get('value') ?? -1;
  const hasKey = key.trim() !== '' && lines.every((line) => line[place] === key);
  return hasKey ? undefined : 'the column "value" must hold its key, which cannot be a path';
}
