/**
 * Scans a tool folder for `*.xml`, `*.yml` and `*.yaml` wrappers, five levels deep, and reads its `sections.yml`, which
 * assigns tools to panel sections. Unassigned tools appear under "Tools".
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { z } from 'zod';
import { getErrorMessage, sanitiseForDisplay } from '../../../protocol/runtime/errors.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { toolErrors } from '../errors.js';

const LEVELS_MAX = 5;
const FILES_MAX = 10_000;
/** Subfolders that never contain wrappers and are not scanned. */
const SKIPPED_FOLDERS = new Set(['test-data', 'test_data', 'tool-data', 'static', 'node_modules', '__pycache__']);

export interface ToolboxSection {
  id: string;
  name: string;
  tools: string[];
  /** Whether the section is hidden from the panel. Its tools, meant for tests, can still run. */
  hidden?: boolean | undefined;
}

export const DEFAULT_PANEL_SECTION = { id: 'tools', name: 'Tools' };

const sectionsFile = z.array(
  z.strictObject({
    id: z.string().min(1).max(255),
    name: z.string().min(1).max(255),
    tools: z.array(z.string().min(1).max(255)).max(10_000),
    hidden: z.boolean().optional(),
  }),
);

/**
 * Lists the candidate wrapper files below a folder, in a stable order.
 * @throws `toolbox/folder`
 */
export async function listWrapperFiles(folder: string): Promise<string[]> {
  const files: string[] = [];
  const walk = async (path: string, level: number): Promise<void> => {
    const entries = await readdir(path, { withFileTypes: true });
    for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      if (entry.name.startsWith('.')) continue;
      if (entry.isDirectory() && SKIPPED_FOLDERS.has(entry.name)) continue;
      if (entry.isDirectory() && level < LEVELS_MAX) await walk(join(path, entry.name), level + 1);
      else if (entry.isFile() && isToolWrapperFileName(entry.name)) files.push(join(path, entry.name));
      if (files.length > FILES_MAX) throw new Error(`it contains more than ${FILES_MAX} wrappers`);
    }
  };
  try {
    await walk(folder, 0);
  } catch (error) {
    throw toolErrors('folder', { folder, reason: sanitiseForDisplay(getErrorMessage(error)) });
  }
  return files;
}

export function isToolWrapperFileName(name: string): boolean {
  return /\.(?:xml|ya?ml)$/.test(name) && name !== 'sections.yml';
}

/**
 * Reads a folder's `sections.yml`. Returns an empty list if the file does not exist.
 * @throws `toolbox/sections`
 */
export async function readToolPanelSections(folder: string): Promise<ToolboxSection[]> {
  const file = join(folder, 'sections.yml');
  let text: string;
  try {
    text = await readFile(file, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw toolErrors('sections', { file, reason: sanitiseForDisplay(getErrorMessage(error)) });
  }
  let document: unknown;
  try {
    document = parse(text, { maxAliasCount: 0 });
  } catch (error) {
    throw toolErrors('sections', { file, reason: sanitiseForDisplay(getErrorMessage(error)) });
  }
  const { data, problem } = validateWithSchema(sectionsFile, document ?? []);
  if (problem === undefined) return data;
  throw toolErrors('sections', { file, reason: formatSchemaProblem(problem) });
}

/** Merges sections with the same id. The last explicit `hidden` value wins. */
export function mergePanelSections(given: readonly ToolboxSection[]): ToolboxSection[] {
  const merged = new Map<string, ToolboxSection>();
  for (const { id, name, tools, hidden } of given) {
    const existing = merged.get(id);
    merged.set(id, { id, name, tools: [...(existing?.tools ?? []), ...tools], hidden: hidden ?? existing?.hidden });
  }
  return [...merged.values()];
}
