/**
 * Ids and panel sections of Tool Shed tools. As in Galaxy, the id is the full Tool Shed path with the version, so two
 * owners can each provide `fastqc` alongside the bundled tool. No I/O.
 */

import { invalidWrapperError } from './errors.js';
import type { LoadedTool } from './loaded.js';
import type { InstalledShedRepository, RequestedPanelSection } from './shed/installed.js';
import { getShedRepositoryKey, shedHost } from './shed/names.js';
import type { Tool } from './tool.js';
import { parseShedToolId, shortToolId, stripToolIdVersion } from './tool-address.js';
import type { ToolboxSection } from './wrapper/tool-folder.js';

/** Maximum length of a tool id in a job record. */
const ID_CHARS_MAX = 255;

/**
 * Returns the full id and the repository details of a tool installed from a Tool Shed.
 * @throws `toolbox/wrapper`
 */
export function getShedToolIdentity(tool: Tool, repository: InstalledShedRepository): Pick<Tool, 'id' | 'repository'> {
  const { shed, owner, name, revision } = repository;
  const id = `${getShedRepositoryKey(repository)}/${tool.id}/${tool.version}`;
  if (parseShedToolId(id) === undefined || id.length > ID_CHARS_MAX) {
    const reason = `its id and version must not contain a slash, and the full tool id must be at most ${ID_CHARS_MAX} characters`;
    throw invalidWrapperError(reason, { file: tool.file, line: 1 });
  }
  return { id, repository: { shed: shedHost(shed), owner, name, revision } };
}

/**
 * Assigns Tool Shed tools to panel sections. `requests` maps versionless tool ids to the requested section; by default
 * a tool joins the section of a tool with the same short id. An entry in `known` takes precedence, so `sections.yml`
 * can move a tool.
 */
export function assignShedToolSections(
  requests: ReadonlyMap<string, RequestedPanelSection | undefined>,
  known: readonly ToolboxSection[],
): ToolboxSection[] {
  const ofTool = new Map(known.flatMap((section) => section.tools.map((tool) => [tool, section])));
  const all = new Map<string, Pick<ToolboxSection, 'id' | 'name'>>(known.map((section) => [section.id, section]));
  const resolveSection = ({ id, label }: RequestedPanelSection) => {
    const name = label ?? id ?? '';
    const generatedId = id ?? name.toLowerCase().replace(/[^\p{L}\p{N}]+/gu, '_');
    const byName = [...all.values()].find((one) => one.name.toLowerCase() === name.toLowerCase());
    const section = all.get(id ?? name) ?? byName ?? all.get(generatedId) ?? { id: generatedId, name };
    all.set(section.id, section);
    return section;
  };
  const placed = new Map<string, ToolboxSection>();
  for (const [lineage, request] of requests) {
    const section = request ? resolveSection(request) : ofTool.get(lineage.slice(lineage.lastIndexOf('/') + 1));
    if (section === undefined || ofTool.has(lineage)) continue;
    const target = placed.get(section.id) ?? { id: section.id, name: section.name, tools: [] };
    target.tools.push(lineage);
    placed.set(section.id, target);
  }
  return [...placed.values()];
}

/** Indexes Tool Shed tools by the id in their wrappers. Each repository's versions are listed newest first. */
export function indexToolsByShortId(versions: ReadonlyMap<string, LoadedTool[]>): Map<string, LoadedTool[]> {
  const found = new Map<string, LoadedTool[]>();
  for (const list of versions.values()) {
    const [first] = list;
    if (first?.repository === undefined) continue;
    const short = shortToolId(first.id);
    found.set(short, [...(found.get(short) ?? []), ...list]);
  }
  return found;
}

/** Bundled since 0.5.0. An administrator's own tool with such an id has priority, because scripts already call it. */
const LATER_BUNDLED_IDS = new Set([
  'bed2gff1',
  'bed_to_bigBed',
  'createInterval',
  'Extract_features1',
  'gene2exon1',
  'gff_filter_by_attribute',
  'gff_filter_by_feature_count',
  'gtf_filter_by_attribute_values_list',
  'secure_hash_message_digest',
  'wiggle2simple1',
]);

/**
 * Lists the tools that an id may refer to, best match first. A full Tool Shed id matches that repository, then the same
 * repository in another Tool Shed, then a local wrapper; never a bundled tool or another owner's tool. A short id
 * matches a local wrapper, then a Tool Shed tool.
 */
export function findToolsMatchingId(
  id: string,
  catalogue: { versions: ReadonlyMap<string, LoadedTool[]>; ofSheds: ReadonlyMap<string, LoadedTool[]> },
): LoadedTool[] {
  const { versions, ofSheds } = catalogue;
  const lineage = stripToolIdVersion(id);
  const own = versions.get(id) ?? versions.get(lineage) ?? [];
  const [, owner, name, short] = /^[^/]+\/repos\/([^/]+)\/([^/]+)\/([^/]+)$/.exec(lineage) ?? [];
  if (short === undefined) {
    const matches = [...own, ...(ofSheds.get(id) ?? [])];
    if (!LATER_BUNDLED_IDS.has(id)) return matches;
    return [...matches.filter(({ bundled }) => !bundled), ...matches.filter(({ bundled }) => bundled)];
  }
  const mirrored = ofSheds.get(short)?.filter(({ repository: one }) => one?.owner === owner && one?.name === name);
  return [...own, ...(mirrored ?? []), ...(versions.get(short) ?? []).filter(({ bundled }) => !bundled)];
}

/** Returns the versionless id that all versions of a tool share. */
export function getVersionlessToolId({ id, repository }: Pick<Tool, 'id' | 'repository'>): string {
  return repository === undefined ? id : stripToolIdVersion(id);
}
