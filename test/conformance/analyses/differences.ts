/** Compares what two servers show after a step. Pure. */
import type { StepResult } from './analysis-player.js';
import type { CollectionView, DatasetView } from './history-view.js';
import type { AnalysisStep } from './steps.js';

export interface Difference {
  /** The item's name in the analysis, or empty for the whole step. */
  item: string;
  /** Such as `name`, `element tags` or `rejection`. */
  field: string;
  path: string[];
  galaxy: unknown;
  node: unknown;
}

/**
 * The inputs in a default name, also as a download's name has them. Items have other numbers once one server has made
 * a hidden dataset more, so the panel's order is compared instead.
 */
const INPUT_LIST =
  /\b(?:dataset|data|collection) \d+(?:(?:-|,? (?:and )?)(?:(?:dataset |data |collection )?\d+|others))*/g;

const SERVER_ERROR = /^\w+ \S+: 5\d\d /;

const toText = (value: unknown) => JSON.stringify(value ?? null).replace(INPUT_LIST, 'INPUTS');
export const isSameText = (one: unknown, other: unknown) => toText(one) === toText(other);
/** Whether the second name is the first, but with the inputs after the tool. */
export const isSameNameWithInputs = (bare: unknown, name: unknown) =>
  toText(bare) === toText(name).replace(' on INPUTS', '');
/** The servers replace different characters in a file's name. */
const toWords = (file: string) => file.replace(/^Galaxy\d+/, '').replace(/[^a-z\d.]+/gi, ' ');

/** Leaves out the items in `ignored`, whose differences have been counted. */
export function listDifferences(galaxy: StepResult, node: StepResult, ignored: ReadonlySet<string>): Difference[] {
  const whole = (field: string, theirs: unknown, ours: unknown) => [
    { item: '', field, path: [], galaxy: theirs, node: ours },
  ];
  if (Boolean(galaxy.rejection) !== Boolean(node.rejection) || SERVER_ERROR.test(node.rejection ?? ''))
    return whole('rejection', galaxy.rejection, node.rejection);
  const names = [...new Set([galaxy, node].flatMap(({ items }) => Object.keys(items)))].filter(
    (one) => !ignored.has(one),
  );
  const found = names.flatMap((item) => compareContent(galaxy.items[item], node.items[item], item, []));
  if (found.length > 0) return found;
  const [theirs, ours] = [galaxy, node].map(({ panel }) => panel.filter((one) => !ignored.has(one)));
  return isSameText(theirs, ours) ? [] : whole('panel', theirs, ours);
}

type Content = DatasetView | CollectionView | undefined;

function compareContent(galaxy: Content, node: Content, item: string, path: string[]): Difference[] {
  const compare = (name: string, theirs: unknown, ours: unknown): Difference[] => {
    const field = path.length > 0 ? `element ${name}` : name;
    return isSameText(theirs, ours) ? [] : [{ item, field, path, galaxy: theirs, node: ours }];
  };
  if (galaxy === undefined || node === undefined) return compare('presence', Boolean(galaxy), Boolean(node));
  const [theirs, ours] = [listFields(galaxy), listFields(node)];
  // A download is named after its dataset.
  const fields = Object.keys(theirs).filter((one) => one !== 'download name' || isSameText(theirs.name, ours.name));
  const own = fields.flatMap((name) => compare(name, theirs[name], ours[name]));
  if (!('elements' in galaxy && 'elements' in node) || !isSameText(theirs.identifiers, ours.identifiers)) return own;
  const inner = galaxy.elements.flatMap(({ identifier, content }, index) =>
    compareContent(content, node.elements[index]?.content, item, [...path, identifier]),
  );
  return [...own, ...inner];
}

function listFields(content: DatasetView | CollectionView): Record<string, unknown> {
  if ('elements' in content) {
    const { elements, ...rest } = content;
    return { ...rest, identifiers: elements.map(({ identifier }) => identifier) };
  }
  const { download, ...rest } = content;
  return { ...rest, bytes: download?.text, 'download name': download && toWords(download.name) };
}

/** Names a difference by the step after which it has appeared, such as `stamp: element tags`. */
export function getDifferenceKind(step: AnalysisStep, { field }: Difference): string {
  return `${step.action === 'tool' ? step.tool : step.action}: ${field}`;
}
