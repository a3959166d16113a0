/** Reads Galaxy's tool configuration files: which wrappers the server offered, and where the panel showed them. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { childElement, childElements, elementText, type XmlElement } from '../../toolbox/wrapper/wrapper-xml.js';
import { isTrue } from '../source/server-settings.js';
import { readConfigXml, readConfigYaml, readEachFile, resolveServerPath } from './config-files.js';
import type { GalaxySetupContext } from './setup-context.js';

export interface ConfiguredTool {
  kind: 'tool';
  /** The wrapper's absolute path. */
  file: string;
  isHidden: boolean;
  /** Set for a file that was only found in a `tool_dir`, and may be no wrapper. */
  isCandidate?: true;
  /** The full id of a Tool Shed tool. */
  guid?: string;
  /** The revision in the name of the repository's folder. */
  installedRevision?: string;
}

export type PanelLeaf = ConfiguredTool | { kind: 'label'; id: string; text: string };
export type PanelItem = PanelLeaf | { kind: 'section'; id: string; name: string; items: PanelLeaf[] };

export interface ToolConfiguration {
  items: PanelItem[];
  tools: ConfiguredTool[];
  /** The folders below which repositories can be installed. */
  toolPaths: string[];
}

/** An entry of either file format. */
interface Entry {
  type: string;
  attributes: Readonly<Record<string, string | undefined>>;
  items: Entry[];
}

const LEVELS_MAX = 20;
const yamlEntry = z.looseObject({ type: z.string(), items: z.array(z.unknown()).default([]) });
const yamlFile = z.looseObject({ tool_path: z.string().optional(), items: z.array(z.unknown()) });

export async function readToolConfiguration(context: GalaxySetupContext): Promise<ToolConfiguration> {
  const { settings } = context;
  const seen = new Set<string>();
  const items: PanelItem[] = [];
  const toolPaths = new Set(settings.paths('shed_tools_dir'));
  const read = async (file: string): Promise<void> => {
    if (seen.size === seen.add(file).size) return;
    if ((await stat(file)).isDirectory()) {
      const names = (await readdir(file)).filter((name) => name.endsWith('.xml')).sort();
      await readEachFile(
        context,
        'tool_config_file',
        read,
        names.map((name) => join(file, name)),
      );
      return;
    }
    const root = /\.(?:ya?ml|json)$/.test(file)
      ? fromYaml({ ...yamlFile.parse(await readConfigYaml(file)), type: 'toolbox' })
      : fromXml(await readConfigXml(file));
    const written = root.attributes.tool_path?.replace(/\$\{?tool_conf_dir\}?/, () => join(file, '..'));
    const base = written ? resolveServerPath(settings, written) : (settings.paths('tool_path')[0] ?? settings.root);
    toolPaths.add(base);
    for (const entry of root.items) {
      const { id = '', name = id } = entry.attributes;
      if (entry.type !== 'section') items.push(...(await toLeaves(context, entry, base)));
      else items.push({ kind: 'section', id, name, items: await toLeaves(context, entry, base) });
    }
  };
  for (const setting of ['tool_config_file', 'shed_tool_config_file', 'migrated_tools_config']) {
    await readEachFile(context, setting, read);
  }
  const leaves = items.flatMap((item) => (item.kind === 'section' ? item.items : [item]));
  return { items, tools: leaves.filter((leaf) => leaf.kind === 'tool'), toolPaths: [...toolPaths] };
}

/** A section inside a section gives its items to the outer one. */
async function toLeaves(context: GalaxySetupContext, entry: Entry, base: string): Promise<PanelLeaf[]> {
  const { type, attributes, items } = entry;
  if (type === 'section') {
    const leaves: PanelLeaf[][] = [];
    for (const inner of items) leaves.push(await toLeaves(context, inner, base));
    return leaves.flat();
  }
  const { id = '', text, file, dir, guid, hidden, recursive = 'true', installedRevision } = attributes;
  const locate = (path: string) =>
    resolveServerPath(
      context.settings,
      path.replace(/^\$\{?model_tools_path\}?\//, ''),
      /^\$\{?model_tools_path/.test(path) ? join(context.settings.code, 'tools') : base,
    );
  if (type === 'label' && text) return [{ kind: 'label', id, text }];
  if (type === 'workflow') context.report('panel-item', 'tool_config_file', `The workflow ${id}`);
  if (type === 'tool' && file) {
    const repository = guid ? { guid, ...(installedRevision && { installedRevision }) } : {};
    return [{ kind: 'tool', file: locate(file), isHidden: isTrue(hidden), ...repository }];
  }
  if (type !== 'tool_dir' || !dir) return [];
  const files = await listCandidates(locate(dir), isTrue(recursive) ? LEVELS_MAX : 0).catch((error: Error) => {
    context.report('setup-unreadable', 'tool_config_file', error.message);
    return [];
  });
  return files.map((one) => ({ kind: 'tool', file: one, isHidden: false, isCandidate: true }));
}

async function listCandidates(folder: string, levels: number): Promise<string[]> {
  const files: string[] = [];
  for (const name of (await readdir(folder)).sort()) {
    if (/^[._]/.test(name)) continue;
    const path = join(folder, name);
    const stats = await stat(path).catch(() => undefined);
    if (stats?.isDirectory() && levels > 0) files.push(...(await listCandidates(path, levels - 1)));
    else if (stats?.isFile() && name.endsWith('.xml')) files.push(path);
  }
  return files;
}

function fromXml(element: XmlElement): Entry {
  const { name: type, attributes } = element;
  if (type !== 'tool') return { type, attributes, items: childElements(element).map(fromXml) };
  const revision = childElement(element, 'installed_changeset_revision') ?? childElement(element, 'changeset_revision');
  return { type, attributes: { ...attributes, installedRevision: elementText(revision).trim() }, items: [] };
}

function fromYaml(given: unknown): Entry {
  const { type, items, ...rest } = yamlEntry.parse(given);
  const attributes = Object.entries(rest).flatMap(([key, value]) => (value === null ? [] : [[key, String(value)]]));
  return { type, attributes: Object.fromEntries(attributes), items: items.map(fromYaml) };
}
