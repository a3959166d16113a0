/** Recognises the differences from Galaxy that stay. Each has a row in docs/reference/collections.md. Pure. */
import { type Difference, isSameNameWithInputs, isSameText } from './differences.js';
import { type DatasetView, type HistoryView, type ItemView, listLeaves } from './history-view.js';
import { type AnalysisStep, type DataChoice, listNamedItems, listSourceSteps } from './steps.js';

export interface DifferenceInContext extends Difference {
  step: AnalysisStep;
  steps: readonly AnalysisStep[];
  /** What Galaxy showed before the step. */
  before: HistoryView;
  /** What the node shows after it. */
  shown: HistoryView;
}

/** Each rule also checks that the node shows what the manual says, so that it cannot excuse a fault. */
export const LISTED_DIFFERENCES: Record<string, (difference: DifferenceInContext) => boolean> = {
  'element-names': ({ field, path, node, galaxy }) =>
    field === 'element name' && node === path.at(-1) && /^(?:Mirror|Halve)(?: on |$)/.test(String(galaxy)),

  'named-inputs': ({ field, galaxy, node }) => /^(?:element )?name$/.test(field) && isSameNameWithInputs(galaxy, node),

  'concatenate-name': ({ field, galaxy, node }) => {
    const former = String(galaxy).replace('Concatenate multiple datasets or collections', 'Concatenate datasets');
    // The tool `stamp` writes its input's name into its result.
    if (field.endsWith('bytes')) return isSameText(former, node);
    return /^(?:element )?name$/.test(field) && (isSameText(former, node) || isSameNameWithInputs(former, node));
  },

  'copied-replacement': ({ field, step, steps, galaxy, node }) => {
    if (field !== 'rejection' || galaxy !== undefined || step.action !== 'rerun' || !step.replaces) return false;
    const since = steps.filter(({ id }) => id > Number.parseInt(step.target.item, 10));
    const hasMoved = since.some(({ action }) => action === 'copy-history' || action === 'export-import');
    return hasMoved && /it was copied or imported/.test(String(node));
  },

  'mapped-names': (one) =>
    one.field === 'name' &&
    /^Couple across /.test(String(one.galaxy)) &&
    listMadeLeaves(one).every(({ name }) => isSameText(name, one.node)),

  'harmonized-name': ({ field, item, step, before, node }) => {
    if (field !== 'name' || step.action !== 'tool' || step.tool !== '__HARMONIZELISTS__') return false;
    const [first, second] = [step.inputs.input1, step.inputs.input2].map(
      (one) => before.items[(one as DataChoice).item],
    );
    const [own, other] = item.endsWith('.output1') ? [first, second] : [second, first];
    return isSameText(node, `${own?.name} (harmonized with ${other?.name})`);
  },

  'renamed-reduction': (one) => {
    const link = one.step.action === 'workflow' && one.item.endsWith('.out2') ? one.step.links[1] : undefined;
    const isRenamed =
      link?.tool === 'gather' && link.actions.some((action) => action.arguments.newname?.includes('#{'));
    // The parts of a mapped result have one name, apart from the number of their input.
    return (
      one.field === 'element name' && isRenamed && listMadeLeaves(one).every(({ name }) => isSameText(name, one.node))
    );
  },

  'changed-datatype': ({ field, step, galaxy, node }) => {
    const link = step.action === 'workflow' ? step.links[0] : undefined;
    const isChanged = link?.tool === 'scatter' && link.actions.some((action) => action.arguments.newtype === 'tabular');
    const withoutType = (value: unknown) => String(value).replaceAll('tabular', 'txt');
    return (
      isChanged &&
      /^element (?:datatype|bytes|download name)$/.test(field) &&
      isSameText(withoutType(galaxy), withoutType(node))
    );
  },

  'visible-copies': ({ field, step, node }) =>
    field === 'visible' && node === true && (step.action === 'copy' || getTool(step) === '__UNZIP_COLLECTION__'),

  'imported-collection': ({ field, item, step, before, node }) => {
    const original = before.items[item];
    if (step.action !== 'export-import' || original === undefined || !('elements' in original)) return false;
    if (field === 'presence') return node === true && original.deleted;
    return (field === 'visible' || field === 'tags') && isSameText(node, original[field]);
  },

  'failed-elements': ({ field, step, before, node }) => {
    if (field !== 'rejection' || node !== undefined || !/^__(?:RELABEL|TAG|FILTER)_FROM_FILE__$/.test(getTool(step)))
      return false;
    const inputs = listNamedItems(step).flatMap((name) => before.items[name] ?? []);
    return inputs.some((input) => listLeaves(input).some(({ state }) => state !== 'ok'));
  },

  'reordered-lists': ({ field, step, before, galaxy, node }) => {
    if (field !== 'rejection' || galaxy !== undefined || !/in different orders/.test(String(node))) return false;
    const [first = [], second = []] = listNamedItems(step).map((name) =>
      listLeaves(before.items[name] as ItemView).map(({ at }) => at.join('/')),
    );
    return !isSameText(first, second) && isSameText(first.toSorted(), second.toSorted());
  },

  'tagged-pairs': (one) => {
    const isOfPairs = listMadeLeaves(one).every(({ at }) => at.length > 1);
    return getTool(one.step) === '__TAG_FROM_FILE__' && one.field === 'element tags' && isOfPairs && hasAllTags(one);
  },

  'rerun-identifier': ({ field, item, step, before, node }) => {
    if (step.action !== 'rerun' || !['bytes', 'name'].includes(field)) return false;
    const original = before.items[item.replace(/^\d+/, step.target.item.split('.')[0] ?? '')];
    const leaf = original && listLeaves(original).find(({ at }) => isSameText(at, step.target.path));
    return isSameText(node, field === 'name' ? leaf?.name : leaf?.download?.text);
  },

  'independent-copies': ({ field, item, path, step, before, shown }) => {
    if ((step.action !== 'edit' && step.action !== 'delete') || step.target.item === item) return false;
    const [earlier, now] = [before, shown].map(({ items }) => {
      const { download: _, ...leaf } = listLeaves(items[item] as ItemView).find(({ at }) => isSameText(at, path)) ?? {};
      return leaf;
    });
    return field.startsWith('element ') && isSameText(earlier, now);
  },

  'contributed-tags': (one) => {
    if (one.field !== 'tags' || !getTool(one.step).startsWith('__') || !isNew(one) || !isCollection(one)) return false;
    const texts = listMadeLeaves(one).map(({ download }) => download?.text);
    const inputs = listNamedItems(one.step).flatMap((name) => one.before.items[name] ?? []);
    const hasAllMade = (input: ItemView) =>
      texts.every((text) => listLeaves(input).some(({ download }) => download?.text === text));
    const isDue = (tag: string) =>
      inputs.some((input) => isPassedOn(input, tag)) &&
      !inputs.some((input) => !isPassedOn(input, tag) && hasAllMade(input));
    const lacking = (one.galaxy as string[]).filter((tag) => !(one.node as string[]).includes(tag));
    return !lacking.some(isDue) && hasOnlySharedTags(one, one.galaxy as string[]);
  },

  'compared-once': ({ field, step, steps, before, galaxy, node }) => {
    const run = findRepeatedStep(step, steps) ?? step;
    const tool = run.action === 'workflow' ? run.links[0]?.tool : getTool(run);
    if (tool !== 'comp1' || !field.endsWith('bytes')) return false;
    const [theirs, ours] = [galaxy, node].map((text) => String(text).split('\n')) as [string[], string[]];
    const count = (lines: string[], line: string) => lines.filter((one) => one === line).length;
    const hasTheirRows = ({ download }: DatasetView) =>
      ours.every((line) => count(ours, line) === count(download?.text.split('\n') ?? [], line));
    const inputs = Object.values(before.items).flatMap((one) => listLeaves(one));
    return isSameText([...new Set(theirs)], [...new Set(ours)]) && inputs.some(hasTheirRows);
  },

  'extraction-error': ({ field, step, galaxy, node }) =>
    field === 'rejection' &&
    step.action === 'extract' &&
    node === undefined &&
    /^POST \/api\/workflows: (?:500 |400 .*does not appear to be)/.test(String(galaxy)),

  'own-structure': (one) => {
    const input = findMirroredInput(one);
    if (input === undefined || !/^(?:tags|element (?:identifiers|build|datatype|tags))$/.test(one.field)) return false;
    const [own, made] = [listLeaves(input), listMadeLeaves(one)];
    const isLike = ({ at, build, datatype, tags }: (typeof own)[number], index: number) => {
      const result = made[index];
      const required = tags.filter((tag) => tag.startsWith('name:'));
      const isAllowed = (tag: string) => required.includes(tag) || isPassedOn(input, tag);
      const hasOwnTags = required.every((tag) => result?.tags.includes(tag)) && result?.tags.every(isAllowed);
      return hasOwnTags && isSameText([at, build, datatype], [result?.at, result?.build, result?.datatype]);
    };
    return own.length === made.length && own.every(isLike) && (one.field !== 'tags' || hasOnlySharedTags(one, []));
  },

  'shared-tags': (one) =>
    one.field === 'tags' &&
    isNew(one) &&
    isCollection(one) &&
    hasAllTags(one) &&
    hasOnlySharedTags(one, one.galaxy as string[]),

  'inherited-tags': (one) => {
    const isOfDataset = one.field === 'element tags' || (one.field === 'tags' && !isCollection(one));
    if (!isOfDataset || !isNew(one) || !hasAllTags(one)) return false;
    return (one.node as string[]).every((tag) => (one.galaxy as string[]).includes(tag) || isInherited(one, tag));
  },
};

export function findListedDifference(difference: DifferenceInContext): string | undefined {
  return Object.entries(LISTED_DIFFERENCES).find(([, matches]) => matches(difference))?.[0];
}

const getTool = (step: AnalysisStep) => (step.action === 'tool' ? step.tool : '');
const isCollection = ({ shown, item }: DifferenceInContext) => 'elements' in (shown.items[item] ?? {});
/** A rerun that replaces a failed job also makes the results of the jobs that waited for it. */
const isNew = ({ item, step }: DifferenceInContext) =>
  item.startsWith(`${step.id}.`) || (step.action === 'rerun' && step.replaces === true);
const hasAllTags = ({ galaxy, node }: Difference) =>
  (galaxy as string[]).every((tag) => (node as string[]).includes(tag));

function listMadeLeaves({ shown, item }: DifferenceInContext) {
  const made = shown.items[item];
  return made ? listLeaves(made) : [];
}

function hasOnlySharedTags(difference: DifferenceInContext, accepted: readonly string[]): boolean {
  const leaves = listMadeLeaves(difference);
  return (difference.node as string[]).every(
    (tag) => accepted.includes(tag) || leaves.every(({ tags }) => tags.includes(tag)),
  );
}

/** Whether a tag describes a whole input, and not only some of its samples. */
function isPassedOn(input: ItemView, tag: string): boolean {
  const marks = listLeaves(input).map(({ tags }) => tags.includes(tag));
  return input.tags.includes(tag) && new Set(marks).size <= 1;
}

/** Whether a dataset's tag is that of a whole input, or of the input's element with the dataset's own identifiers. */
function isInherited({ step, steps, before, shown, item, path }: DifferenceInContext, tag: string): boolean {
  const [first, ...rest] = step.action === 'workflow' ? step.links.slice(0, Number(item.at(-1))) : [];
  const isRemoved = (link = first) =>
    link?.actions.some(({ type, arguments: { tags } }) => type === 'RemoveTagDatasetAction' && tags === tag);
  if (!tag.startsWith('name:') || isRemoved(rest.at(-1))) return false;
  if (rest.length > 0 && shown.items[`${step.id}.out1`]?.tags.includes(tag)) return true;
  const own = step.action === 'rerun' && !step.replaces ? (step.target.path ?? []) : path;
  // A rerun reads the inputs of the step that it repeats.
  const source = step.action === 'rerun' ? (findRepeatedStep(step, steps) ?? step) : step;
  const text = listLeaves(shown.items[item] as ItemView).find(({ at }) => isSameText(at, path))?.download?.text;
  // The nested parts of a collection keep a sample's tag, even if it has been taken from their datasets.
  const names = getTool(step).startsWith('__') ? listNamedItems(source) : listAncestorItems(source, steps);
  return names.some((name) => {
    const input = before.items[name];
    if (input === undefined) return false;
    const leaves = listLeaves(input);
    // An operation copies its datasets, so their content tells which input they are from.
    if (getTool(step).startsWith('__'))
      return isPassedOn(input, tag) && leaves.some(({ download }) => download?.text === text);
    return (
      isPassedOn(input, tag) ||
      leaves.some(({ at, tags }) => tags.includes(tag) && at.every((part, depth) => own[depth] === part))
    );
  });
}

function listAncestorItems(step: AnalysisStep, steps: readonly AnalysisStep[]): string[] {
  const sources = steps.filter(({ id }) => listSourceSteps(step).includes(id));
  return [...listNamedItems(step), ...sources.flatMap((one) => listAncestorItems(one, steps))];
}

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
