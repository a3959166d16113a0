/**
 * Parses `galaxy.json`, in which a tool describes its outputs. Supports both formats: one object keyed by output name,
 * and one object per line. The tool is untrusted, so invalid parts are ignored. A description
 * that exceeds a limit counts as unreadable, which fails the job.
 */

import { lstat, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { parseUserJson } from '../../../protocol/runtime/input/json.js';
import { ignoreMissingPathError, isSafeRelativePath, resolveFileInsideJobFolder } from '../run-folder/work-files.js';
import { getJobRunFolderPaths } from '../run-spec.js';

export interface GalaxyJsonOutputFile {
  filename: string;
  /**
   * The file's `name`, `ext`, `dbkey`, `designation`, `visible` and `identifier_N`, like a discovery pattern's groups.
   */
  groups: Record<string, string>;
}

export interface ToolProvidedOutputMetadata {
  name: string | undefined;
  extension: string | undefined;
  genomeBuild: string | undefined;
  info: string | undefined;
  metadata: JsonObject;
  /** Files for an output whose wrapper says `from_provided_metadata`. */
  files: GalaxyJsonOutputFile[];
  /** Descriptions of files that a discovery pattern may match, by file name. */
  described?: Map<string, ToolProvidedFileMetadata>;
  /** The output's original file name. */
  createdFrom?: string | undefined;
}

export interface ToolProvidedFileMetadata {
  groups: Record<string, string>;
  info: string | undefined;
  metadata: JsonObject;
  /** Folder that contains the dataset's extra files. */
  extraFiles: string | undefined;
  createdFrom: string | undefined;
}

export type ToolProvidedMetadata = ReadonlyMap<string, ToolProvidedOutputMetadata>;

/** Key for `galaxy.json` lines that do not refer to a particular output. */
export const PROVIDED_METADATA_ANY_OUTPUT_KEY = '';

const BYTES_MAX = 16 * 2 ** 20;
const METADATA_BYTES_MAX = 2 ** 20;
const LINES_MAX = 100_000;
const DEPTH_MAX = 4;
const TEXT_MAX = 1024;

/** Reads `galaxy.json`. `outputOf` maps a dataset id or path, as used in the legacy format, to an output name. */
export async function readToolProvidedMetadata(
  folder: string,
  file: string,
  outputOf: (named: string) => string | undefined,
  onUnreadable: (reason: string) => void = () => {},
): Promise<ToolProvidedMetadata> {
  const provided = new Map<string, ToolProvidedOutputMetadata>();
  if (!isSafeRelativePath(file)) return provided;
  try {
    const real = await resolveFileInsideJobFolder(folder, join(getJobRunFolderPaths(folder).working, file), file);
    if (real === undefined) return provided;
    if (((await lstat(real).catch(ignoreMissingPathError))?.size ?? 0) > BYTES_MAX)
      throw new Error(`it exceeds ${BYTES_MAX} bytes`);
    const text = await readFile(real, 'utf8');
    const whole = parsed(text);
    if (isObject(whole) && whole.type === undefined) readObject(whole, provided);
    else {
      const lines = text.trimEnd().split('\n', LINES_MAX + 1);
      if (lines.length > LINES_MAX) throw new Error(`it exceeds ${LINES_MAX} lines`);
      for (const line of lines) readLine(parsed(line), provided, outputOf);
    }
  } catch (error) {
    onUnreadable(`The tool describes its outputs in ${file}, which cannot be read: ${describeError(error)}`);
  }
  return provided;
}

function readObject(whole: JsonObject, into: Map<string, ToolProvidedOutputMetadata>): void {
  for (const [output, entry] of Object.entries(whole)) {
    if (output.startsWith('__') || !isObject(entry)) continue;
    const one = parseOutput(entry);
    const elements = Array.isArray(entry.elements) ? entry.elements : [];
    const datasets = Array.isArray(entry.datasets) ? entry.datasets : [];
    one.files =
      datasets.length > 0
        ? datasets.flatMap((each) => (isObject(each) ? fileOf(each, {}) : []))
        : filesOf(elements, {}, 0);
    const files = describedFiles(datasets.length > 0 ? datasets : leavesOf(elements));
    if (files.size > 0) one.described = files;
    into.set(output, one);
  }
}

/** Flattens nested `elements` into files, using the name at each level as that level's identifier. */
function filesOf(elements: readonly JsonValue[], outer: Record<string, string>, level: number): GalaxyJsonOutputFile[] {
  if (level >= DEPTH_MAX) throw new Error(`its elements are nested more than ${DEPTH_MAX} levels deep`);
  return elements.flatMap((element) => {
    if (!isObject(element)) return [];
    const name = textOf(element.name);
    const groups = { ...outer, ...(name === undefined ? {} : { [`identifier_${level}`]: name }) };
    if (Array.isArray(element.elements)) return filesOf(element.elements, groups, level + 1);
    return fileOf(element, groups);
  });
}

function leavesOf(elements: readonly JsonValue[]): JsonValue[] {
  return elements.flatMap((one) => (isObject(one) && Array.isArray(one.elements) ? leavesOf(one.elements) : [one]));
}

function fileOf(element: JsonObject, outer: Record<string, string>): GalaxyJsonOutputFile[] {
  const filename = textOf(element.filename);
  if (filename === undefined) return [];
  const groups: Record<string, string> = { ...outer };
  for (const [key, value] of Object.entries(element)) {
    const text = textOf(value);
    if (text !== undefined && /^(?:name|ext|dbkey|designation|visible|identifier_\d)$/.test(key)) groups[key] = text;
  }
  return [{ filename, groups }];
}

function describedFiles(datasets: readonly JsonValue[]): Map<string, ToolProvidedFileMetadata> {
  const files = new Map<string, ToolProvidedFileMetadata>();
  for (const entry of datasets) {
    if (!isObject(entry)) continue;
    const { info, metadata, createdFrom } = parseOutput(entry);
    const extraFiles = textOf(entry.extra_files);
    for (const { filename, groups } of fileOf(entry, {})) {
      files.set(filename, { groups, info, metadata, extraFiles, createdFrom });
    }
  }
  return files;
}

function readLine(
  entry: JsonValue | undefined,
  into: Map<string, ToolProvidedOutputMetadata>,
  outputOf: (named: string) => string | undefined,
): void {
  if (!isObject(entry)) return;
  const named = textOf(entry.dataset) ?? textOf(entry.dataset_id) ?? textOf(entry.base_dataset_id);
  const output = named === undefined ? PROVIDED_METADATA_ANY_OUTPUT_KEY : (outputOf(named) ?? named);
  if (entry.type === 'dataset') {
    // Ignore a line that does not identify a dataset.
    if (named === undefined) return;
    into.set(output, { ...parseOutput(entry), files: into.get(output)?.files ?? [] });
  } else if (entry.type === 'new_primary_dataset') {
    const one = into.get(output) ?? parseOutput({});
    one.files.push(...fileOf(entry, {}));
    into.set(output, one);
    // Also apply this `galaxy.json` line's metadata if any output's discovery pattern finds the file.
    const any = into.get(PROVIDED_METADATA_ANY_OUTPUT_KEY) ?? parseOutput({});
    any.described ??= new Map();
    for (const [name, file] of describedFiles([entry])) any.described.set(name, file);
    into.set(PROVIDED_METADATA_ANY_OUTPUT_KEY, any);
  }
}

function parseOutput(entry: JsonObject): ToolProvidedOutputMetadata {
  const metadata = isObject(entry.metadata) ? entry.metadata : {};
  if (Buffer.byteLength(JSON.stringify(metadata)) > METADATA_BYTES_MAX)
    throw new Error(`the metadata of an output exceeds ${METADATA_BYTES_MAX} bytes`);
  return {
    name: textOf(entry.name),
    extension: textOf(entry.ext),
    genomeBuild: textOf(entry.dbkey),
    info: textOf(entry.info),
    metadata,
    createdFrom: textOf(entry.created_from_basename),
    files: [],
  };
}

function textOf(value: JsonValue | undefined): string | undefined {
  if (typeof value === 'boolean' || typeof value === 'number') return String(value);
  return typeof value === 'string' && value !== '' ? value.slice(0, TEXT_MAX) : undefined;
}

/**
 * Matches unquoted dataset ids. Wrappers omit the quotes because Galaxy's ids are numbers, but ours are hex strings.
 */
const BARE_ID = /("(?:base_)?dataset_id"\s*:\s*)([0-9a-f]+)(?=\s*[,}])/g;

function parsed(text: string): JsonValue | undefined {
  return parseUserJson(text.replace(BARE_ID, '$1"$2"'), 'The metadata of the outputs') as JsonValue | undefined;
}

function isObject(value: JsonValue | undefined): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
