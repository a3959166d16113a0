/** Builds the layout of the tool panel from the old server's tool configuration. No I/O. */
import { stripToolIdVersion } from '../../toolbox/tool-address.js';
import { DEFAULT_PANEL_SECTION, type ToolboxSection, type ToolPanelLayout } from '../../toolbox/wrapper/tool-folder.js';
import { childElements, type XmlElement } from '../../toolbox/wrapper/wrapper-xml.js';
import type { ConfiguredTool, PanelItem, PanelLeaf } from './tool-conf.js';

type Section = Extract<PanelItem, { kind: 'section' }>;
type ToolIdLookup = (tool: ConfiguredTool) => string | undefined;

const clip = (text: string) => text.slice(0, 255);

/**
 * `idOf` returns the id of a tool that the node has. `integrated` is the root of integrated_tool_panel.xml, whose order
 * Galaxy prefers to that of the other files.
 */
export function buildPanelLayout(
  items: readonly PanelItem[],
  idOf: ToolIdLookup,
  integrated: XmlElement | undefined,
): ToolPanelLayout {
  const hiddenTools = new Set<string>();
  const shownTools = new Set<string>();
  const sections: ToolboxSection[] = [];
  let label: string | undefined;
  const saved = new Map(childElements(integrated, 'section').map((one) => [one.attributes.id, one]));
  for (const item of sortAsSaved(mergeSections(items), idOf, integrated)) {
    if (item.kind === 'label') label = clip(item.text);
    if (item.kind !== 'section') continue;
    const tools = new Set<string>();
    const labels: { text: string; tools: string[] }[] = [];
    for (const leaf of sortAsSaved(item.items, idOf, saved.get(item.id))) {
      if (leaf.kind === 'label') labels.push({ text: clip(leaf.text), tools: [] });
      const id = leaf.kind === 'tool' ? idOf(leaf) : undefined;
      if (id === undefined) continue;
      (leaf.kind === 'tool' && leaf.isHidden ? hiddenTools : shownTools).add(id);
      const lineage = stripToolIdVersion(id);
      if (tools.size < tools.add(lineage).size) labels.at(-1)?.tools.push(lineage);
    }
    // The node's section "test" is hidden.
    const id = clip(item.id === 'test' ? 'imported_test' : item.id);
    const used = labels.filter((one) => one.tools.length > 0);
    const extras = { ...(label && { label }), ...(used.length > 0 && { labels: used }) };
    if (tools.size > 0) sections.push({ id, name: clip(item.name || id), tools: [...tools], ...extras });
  }
  return { sections, hiddenTools: [...hiddenTools].filter((id) => !shownTools.has(id)) };
}

/** Joins the sections that have one id, and gathers the tools outside sections in the default one. */
function mergeSections(items: readonly PanelItem[]): PanelItem[] {
  const sections = new Map<string, Section>();
  return items.flatMap((item): PanelItem[] => {
    if (item.kind === 'label') return [item];
    const given = item.kind === 'section' ? item : { ...DEFAULT_PANEL_SECTION, items: [item] };
    const id = given.id || given.name || DEFAULT_PANEL_SECTION.id;
    if (sections.get(id)?.items.push(...given.items) !== undefined) return [];
    const section: Section = { kind: 'section', id, name: given.name, items: [...given.items] };
    sections.set(id, section);
    return [section];
  });
}

/** Orders items like the children of `saved`. An item that it lacks stays after its predecessor. */
function sortAsSaved<T extends PanelItem | PanelLeaf>(
  items: readonly T[],
  idOf: ToolIdLookup,
  saved: XmlElement | undefined,
): T[] {
  const places = new Map(
    childElements(saved).map(({ name, attributes }, index) => [`${name} ${attributes.id}`, index]),
  );
  let place = -1;
  const placed = items.map((item) => {
    place = places.get(`${item.kind} ${item.kind === 'tool' ? idOf(item) : item.id}`) ?? place;
    return { item, place };
  });
  return placed.sort((a, b) => a.place - b.place).map(({ item }) => item);
}
