/** Recognises the differences from Galaxy that stay. Each has a row in docs/reference/collections.md. Pure. */
import { type Difference, isSameText } from './differences.js';
import { type HistoryView, type ItemView, type Leaf, listLeaves } from './history-view.js';
import { type AnalysisStep, type DataChoice, listNamedItems } from './steps.js';

export interface DifferenceInContext extends Difference {
  step: AnalysisStep;
  steps: readonly AnalysisStep[];
  /** What Galaxy showed before the step. */
  before: HistoryView;
  /** What the node shows after it. */
  shown: HistoryView;
}

interface ListedDifference {
  id: string;
  matches(difference: DifferenceInContext): boolean;
}

export const LISTED_DIFFERENCES: ListedDifference[] = [
  {
    id: 'element-names',
    matches: ({ field, path, node, galaxy }) =>
      field === 'element name' && node === path.at(-1) && /^(?:Mirror|Halve) on /.test(String(galaxy)),
  },
  {
    id: 'mapped-names',
    matches: ({ field, galaxy, node }) =>
      field === 'name' && /^Couple across /.test(String(galaxy)) && /^Names of /.test(String(node)),
  },
  {
    id: 'harmonized-name',
    matches: ({ field, item, step, before, node }) => {
      const input = step.action === 'tool' ? (step.inputs.input2 as DataChoice | undefined) : undefined;
      const name = input && before.items[input.item]?.name;
      return (
        field === 'name' &&
        item.endsWith('.output2') &&
        isSameText(String(node).split(' (harm')[0], name?.split(' (harm')[0])
      );
    },
  },
  {
    id: 'own-structure',
    matches: (one) => {
      if (!/^element (?:identifiers|build|datatype)$/.test(one.field)) return false;
      const [input, made] = [findMirroredInput(one), one.shown.items[one.item]];
      const describe = (view: ItemView) => listLeaves(view).map(({ at, build, datatype }) => [at, build, datatype]);
      return input !== undefined && made !== undefined && isSameText(describe(input), describe(made));
    },
  },
  {
    id: 'renamed-reduction',
    matches: ({ field, item, step }) =>
      field === 'element name' &&
      step.action === 'workflow' &&
      item.endsWith('.out2') &&
      step.links[1]?.tool === 'gather' &&
      step.links[1].actions.some((one) => one.arguments.newname?.includes('#{')),
  },
  {
    id: 'unzipped-visible',
    matches: ({ field, step, node }) =>
      field === 'visible' && node === true && step.action === 'tool' && step.tool === '__UNZIP_COLLECTION__',
  },
  {
    id: 'imported-collection',
    matches: ({ field, item, step, before, node }) => {
      const original = before.items[item];
      if (step.action !== 'export-import' || original === undefined || !('elements' in original)) return false;
      return (field === 'visible' || field === 'tags') && isSameText(node, original[field]);
    },
  },
  {
    id: 'failed-elements',
    matches: ({ field, step, before, node }) => {
      if (field !== 'rejection' || node !== undefined || step.action !== 'tool' || !step.tool.startsWith('__'))
        return false;
      const inputs = listNamedItems(step).flatMap((name) => before.items[name] ?? []);
      return inputs.some((input) => listLeaves(input).some(({ state }) => state !== 'ok'));
    },
  },
  {
    id: 'shared-tags',
    matches: (one) => {
      const made = one.shown.items[one.item];
      if (one.field !== 'tags' || made === undefined || !('elements' in made)) return false;
      return hasOnlyMoreTags(one, (tag) => listLeaves(made).every(({ tags }) => tags.includes(tag)));
    },
  },
  {
    id: 'inherited-tags',
    matches: (one) => /^(?:element )?tags$/.test(one.field) && hasOnlyMoreTags(one, (tag) => isOwnTag(one, tag)),
  },
];

/** Returns the collection after which the tool `mirror` has structured its output. */
function findMirroredInput({ step, steps, before }: DifferenceInContext): ItemView | undefined {
  const first = findRepeatedStep(step, steps) ?? step;
  if (first.action !== 'tool' || first.tool !== 'mirror') return undefined;
  const input = before.items[step.action === 'extract' ? step.input.item : (first.inputs.input as DataChoice).item];
  if (step.action !== 'rerun' || !(input && 'elements' in input && input.type.includes(':'))) return input;
  const part = input.elements.find(({ identifier }) => identifier === step.target.path?.[0]);
  return part && { ...input, ...part.content };
}

function findRepeatedStep(step: AnalysisStep, steps: readonly AnalysisStep[]): AnalysisStep | undefined {
  if (step.action !== 'rerun' && step.action !== 'extract') return undefined;
  return steps.find(({ id }) => step.target.item.startsWith(`${id}.`));
}

function hasOnlyMoreTags({ galaxy, node }: Difference, isAllowed: (tag: string) => boolean): boolean {
  const [theirs, ours] = [galaxy, node] as [string[], string[]];
  const extra = ours.filter((tag) => !theirs.includes(tag));
  return theirs.every((tag) => ours.includes(tag)) && extra.every((tag) => tag.startsWith('name:') && isAllowed(tag));
}

/** Whether a dataset's tag is that of a whole input, or of the input's element with the dataset's own identifiers. */
function isOwnTag({ step, steps, before, shown, item, path }: DifferenceInContext, tag: string): boolean {
  const made = shown.items[item];
  if (made === undefined || ('elements' in made && path.length === 0)) return false;
  // A rerun reads the inputs of the step that it repeats.
  const repeated = (step.action === 'rerun' && findRepeatedStep(step, steps)) || step;
  return listNamedItems(repeated).some((name) => {
    const input = before.items[name];
    if (input === undefined) return false;
    const isOwn = ({ at }: Leaf) => step.action === 'rerun' || at.every((one, depth) => path[depth] === one);
    return input.tags.includes(tag) || listLeaves(input).some((leaf) => isOwn(leaf) && leaf.tags.includes(tag));
  });
}

export function findListedDifference(difference: DifferenceInContext): ListedDifference | undefined {
  return LISTED_DIFFERENCES.find(({ matches }) => matches(difference));
}
