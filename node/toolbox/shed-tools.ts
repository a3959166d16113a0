/**
 * Tools that came from a Tool Shed. As in Galaxy, the id of such a tool is its whole address with its version, so two
 * owners may each have a tool `fastqc` beside the bundled one. Pure.
 */

import { malformed } from './errors.js';
import type { LoadedTool } from './loaded.js';
import type { InstalledRepository, SectionWish } from './shed/installed.js';
import { keyOf, shedHost } from './shed/names.js';
import type { Tool } from './tool.js';
import { lineageOf, shortToolId, toolAddress } from './tool-address.js';
import type { Section } from './wrapper/tool-folder.js';

/** What the record of a job has room for. */
const ID_CHARS_MAX = 255;

/** What a tool has because it is in this repository. Errors: `toolbox/malformed`. */
export function fromRepository(tool: Tool, repository: InstalledRepository): Pick<Tool, 'id' | 'repository'> {
  const { shed, owner, name, revision } = repository;
  const id = `${keyOf(repository)}/${tool.id}/${tool.version}`;
  if (toolAddress(id) === undefined || id.length > ID_CHARS_MAX) {
    const reason = `its id and version must have no slash, and make an address of at most ${ID_CHARS_MAX} characters`;
    throw malformed(reason, { file: tool.file, line: 1 });
  }
  return { id, repository: { shed: shedHost(shed), owner, name, revision } };
}

/**
 * The sections for tools of Tool Sheds. `wishes`: by lineage. A tool without a wish stands where a tool of the same short
 * id does. What `known` says of a lineage itself goes first, so a `sections.yml` can move it.
 */
export function shedSections(
  wishes: ReadonlyMap<string, SectionWish | undefined>,
  known: readonly Section[],
): Section[] {
  const ofTool = new Map(known.flatMap((section) => section.tools.map((tool) => [tool, section])));
  const all = new Map<string, Pick<Section, 'id' | 'name'>>(known.map((section) => [section.id, section]));
  const wished = ({ id, label }: SectionWish) => {
    const name = label ?? id ?? '';
    const made = id ?? name.toLowerCase().replace(/[^\p{L}\p{N}]+/gu, '_');
    const byName = [...all.values()].find((one) => one.name.toLowerCase() === name.toLowerCase());
    const section = all.get(id ?? name) ?? byName ?? all.get(made) ?? { id: made, name };
    all.set(section.id, section);
    return section;
  };
  const placed = new Map<string, Section>();
  for (const [lineage, wish] of wishes) {
    const section = wish ? wished(wish) : ofTool.get(lineage.slice(lineage.lastIndexOf('/') + 1));
    if (section === undefined || ofTool.has(lineage)) continue;
    const held = placed.get(section.id) ?? { id: section.id, name: section.name, tools: [] };
    held.tools.push(lineage);
    placed.set(section.id, held);
  }
  return [...placed.values()];
}

/** By the id in their wrappers; of each repository the newest first. */
export function byShortId(versions: ReadonlyMap<string, LoadedTool[]>): Map<string, LoadedTool[]> {
  const found = new Map<string, LoadedTool[]>();
  for (const list of versions.values()) {
    const [first] = list;
    if (first?.repository === undefined) continue;
    const short = shortToolId(first.id);
    found.set(short, [...(found.get(short) ?? []), ...list]);
  }
  return found;
}

/**
 * The tools that an id may mean, the best first. An address means that repository's tool, then the same repository's in
 * another Tool Shed, then a wrapper of that id from a folder; never a bundled tool or one of another owner. A short id
 * means a wrapper from a folder, and then one from a Tool Shed.
 */
export function meantBy(
  id: string,
  stock: { versions: ReadonlyMap<string, LoadedTool[]>; ofSheds: ReadonlyMap<string, LoadedTool[]> },
): LoadedTool[] {
  const { versions, ofSheds } = stock;
  const lineage = lineageOf(id);
  const own = versions.get(id) ?? versions.get(lineage) ?? [];
  const [, owner, name, short] = /^[^/]+\/repos\/([^/]+)\/([^/]+)\/([^/]+)$/.exec(lineage) ?? [];
  if (short === undefined) return [...own, ...(ofSheds.get(id) ?? [])];
  const mirrored = ofSheds.get(short)?.filter(({ repository: one }) => one?.owner === owner && one?.name === name);
  return [...own, ...(mirrored ?? []), ...(versions.get(short) ?? []).filter(({ bundled }) => !bundled)];
}

/** What all versions of a tool have in common. */
export function lineageKey({ id, repository }: Pick<Tool, 'id' | 'repository'>): string {
  return repository === undefined ? id : lineageOf(id);
}
