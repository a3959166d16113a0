/**
 * Scans a tool folder for `*.xml`, `*.yml` and `*.yaml` wrappers, five levels deep, and reads its `sections.yml`, which
 * assigns tools to panel sections. Unassigned tools appear under "Tools".
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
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
  /** The label under which the section is listed, together with its neighbours that have the same one. */
  label?: string | undefined;
  /** The labels inside the section, each with the tools under it. */
  labels?: { text: string; tools: string[] }[] | undefined;
}

/** The content of `panel.yml`, which rearranges the whole panel, whereas `sections.yml` adds to it. */
export interface ToolPanelLayout {
  sections: ToolboxSection[];
  /** Tools that run but are not listed. A Tool Shed id may omit the version. */
  hiddenTools: string[];
}

export const TOOL_PANEL_LAYOUT_FILE = 'panel.yml';

export const DEFAULT_PANEL_SECTION = { id: 'tools', name: 'Tools' };

const shortText = z.string().min(1).max(255);
const toolIds = z.array(shortText).max(10_000);
const sectionsFile = z.array(
  z.strictObject({
    id: shortText,
    name: shortText,
    tools: toolIds,
    hidden: z.boolean().optional(),
    label: shortText.optional(),
    labels: z.array(z.strictObject({ text: shortText, tools: toolIds })).optional(),
  }),
);
const layoutFile = z.strictObject({
  sections: sectionsFile.default([]),
  hiddenTools: z.array(shortText).max(100_000).default([]),
});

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
export function readToolPanelSections(folder: string): Promise<ToolboxSection[]> {
  return readPanelFile(join(folder, 'sections.yml'), sectionsFile, []);
}

/**
 * Reads a folder's `panel.yml`. Returns an empty layout if the file does not exist.
 * @throws `toolbox/sections`
 */
export function readToolPanelLayout(folder: string): Promise<ToolPanelLayout> {
  return readPanelFile<ToolPanelLayout>(join(folder, TOOL_PANEL_LAYOUT_FILE), layoutFile, {
    sections: [],
    hiddenTools: [],
  });
}

export function formatToolPanelLayout(layout: ToolPanelLayout): string {
  return stringify(layout, { aliasDuplicateObjects: false, lineWidth: 0 });
}

/** Puts a layout's sections first. They take their tools from the `bundled` sections, and lose them to the `added`. */
export function arrangePanelSections(
  layout: readonly ToolboxSection[],
  bundled: readonly ToolboxSection[],
  added: readonly ToolboxSection[],
): ToolboxSection[] {
  const without = (sections: readonly ToolboxSection[], others: readonly ToolboxSection[]) => {
    const taken = new Set(others.flatMap(({ tools }) => tools));
    return sections.map((one) => ({ ...one, tools: one.tools.filter((tool) => !taken.has(tool)) }));
  };
  const names = new Map(layout.map(({ id, name }) => [id, name]));
  const rest = without(bundled, layout).map((one) => ({ ...one, name: names.get(one.id) ?? one.name }));
  return [...without(layout, added), ...rest, ...added];
}

async function readPanelFile<T>(file: string, schema: z.ZodType<T>, empty: T): Promise<T> {
  let text: string;
  try {
    text = await readFile(file, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return empty;
    throw toolErrors('sections', { file, reason: sanitiseForDisplay(getErrorMessage(error)) });
  }
  let document: unknown;
  try {
    document = parse(text, { maxAliasCount: 0 });
  } catch (error) {
    throw toolErrors('sections', { file, reason: sanitiseForDisplay(getErrorMessage(error)) });
  }
  const { data, problem } = validateWithSchema(schema, document ?? empty);
  if (problem === undefined) return data;
  throw toolErrors('sections', { file, reason: formatSchemaProblem(problem) });
}

/** Merges sections with the same id. The last explicit `hidden` value wins. */
export function mergePanelSections(given: readonly ToolboxSection[]): ToolboxSection[] {
  const merged = new Map<string, ToolboxSection>();
  for (const { id, name, tools, hidden, ...labels } of given) {
    const existing = merged.get(id);
    merged.set(id, {
      ...existing,
      ...labels,
      id,
      name,
      tools: [...(existing?.tools ?? []), ...tools],
      hidden: hidden ?? existing?.hidden,
    });
  }
  return [...merged.values()];
}
