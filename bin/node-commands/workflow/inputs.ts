/**
 * Validates `--input NAME=VALUE` arguments and plans the uploads, before anything is sent. All file access goes through
 * `WorkflowInputFileSystem`.
 */
import { readdirSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { createDatatypes } from '../../../node/formats/datatypes/datatype-registry.js';
import { isInputStepType } from '../../../node/workflows/check.js';
import type { WorkflowDefinition, WorkflowStep } from '../../../node/workflows/definition.js';
import { getInputConstraints } from '../../../node/workflows/invocations/input-rules.js';
import { validateWorkflowInputValue } from '../../../node/workflows/invocations/input-value.js';
import type { JsonValue } from '../../../protocol/account/entry.js';
import { workflowCommandErrors } from './errors.js';
import { type MateFiles, pairMateFiles, removeExtensions } from './mates.js';

export interface WorkflowInputFileSystem {
  kindOf(path: string): 'file' | 'folder' | undefined;
  /** Returns the sorted names of a folder's entries. */
  list(folder: string): string[];
}

export const localInputFileSystem: WorkflowInputFileSystem = {
  kindOf(path) {
    const found = statSync(path, { throwIfNoEntry: false });
    return found && (found.isDirectory() ? 'folder' : 'file');
  },
  list: (folder) => readdirSync(folder).sort(),
};

export interface PlannedWorkflowInputElement {
  name: string;
  /** The element's file path, or its child elements if it is a nested collection. */
  of: string | PlannedWorkflowInputElement[];
}

/** What the user has set for all files of an input. `dbkey` is the genome build. */
export interface UploadAttributes {
  datatype?: string;
  dbkey?: string;
}

/** A validated workflow input: a value, a file or a collection. `step` is the index of the input step. */
export type PlannedWorkflowInput =
  | { step: number; kind: 'value'; value: JsonValue }
  | ({ step: number; kind: 'file'; path: string } & UploadAttributes)
  | ({
      step: number;
      kind: 'collection';
      name: string;
      type: string;
      elements: PlannedWorkflowInputElement[];
      /** The datatypes that the input declares, if any, and the files that the user has not named one by one. */
      expects?: { formats: string[]; folderFiles: ReadonlySet<string> };
    } & UploadAttributes);

export type PlannedWorkflowInputPair = { input: string } & MateFiles;

interface Input {
  index: number;
  step: Pick<WorkflowStep, 'type' | 'label' | 'state'>;
  name: string;
}

/** Collection types that this command can build from files. */
const COLLECTION_TYPES = ['list', 'paired', 'list:paired'];
const NAMES_SHOWN_MAX = 50;

/**
 * Matches --input, --datatype and --dbkey arguments to the workflow's inputs and validates them.
 * @throws `workflow-command/…`, or `invocations/cannot-run` for a value of the wrong type
 */
export function planWorkflowInputs(
  definition: WorkflowDefinition,
  ...rest: [
    given: readonly string[],
    disk: WorkflowInputFileSystem,
    datatypes?: readonly string[],
    dbkeys?: readonly string[],
  ]
): PlannedWorkflowInput[] {
  return planInputs(listInputSteps(definition), ...rest);
}

/** Does the same for some inputs of a workflow. */
export function planInputs(
  inputs: readonly Input[],
  given: readonly string[],
  disk: WorkflowInputFileSystem,
  datatypes: readonly string[] = [],
  dbkeys: readonly string[] = [],
): PlannedWorkflowInput[] {
  const values = new Map<Input, string[]>();
  for (const text of given) {
    const { input, value } = parseAssignment(inputs, text);
    values.set(input, [...(values.get(input) ?? []), value]);
  }
  const missing = inputs.filter((input) => !values.has(input) && isInputRequired(input.step));
  if (missing.length > 0) throw workflowCommandErrors('missing-inputs', { names: namesOf(missing) });
  const chosen = new Map<Input, UploadAttributes>();
  const assign = (
    key: keyof UploadAttributes,
    texts: readonly string[],
    read: (value: string) => string | undefined,
  ) => {
    for (const text of texts) {
      const invalid = (reason: string) => workflowCommandErrors(`bad-${key}`, { text, reason });
      if (!text.includes('=')) throw invalid('names no input');
      const { input, value } = parseAssignment(inputs, text);
      if (!values.has(input) || input.step.type === 'parameter_input')
        throw invalid('names an input that has no files');
      if (chosen.get(input)?.[key]) throw invalid(`is the second ${key} for that input`);
      const known = read(value);
      if (!known) throw invalid(key === 'datatype' ? 'names an unknown datatype' : 'names no valid genome build');
      chosen.set(input, { ...chosen.get(input), [key]: known });
    }
  };
  assign('datatype', datatypes, (value) => createDatatypes().get(value)?.extension);
  assign('dbkey', dbkeys, (value) => /^\S{1,255}$/.exec(value)?.[0]);
  return [...values].map(([input, texts]) => ({ ...planInput(input, texts, disk), ...chosen.get(input) }));
}

export function listInputSteps({ steps }: WorkflowDefinition): (Input & { step: WorkflowStep })[] {
  return steps.flatMap((step, index) =>
    isInputStepType(step.type) ? [{ index, step, name: step.label ?? String(index + 1) }] : [],
  );
}

export function isInputRequired(step: Input['step']): boolean {
  const { optional, default: otherwise } = getInputConstraints(step);
  return !optional && otherwise === undefined;
}

export function chooseInputCollectionType({ state }: Input['step']): string {
  const types = String(state.collection_type ?? 'list').split(',');
  return types.find((type) => COLLECTION_TYPES.includes(type)) ?? (types[0] as string);
}

/** Splits NAME=VALUE, and finds the input by its label (which may contain `=`) or step number. */
function parseAssignment(inputs: readonly Input[], text: string): { input: Input; value: string } {
  const byLabel = inputs
    .filter(({ step }) => step.label !== undefined && text.startsWith(`${step.label}=`))
    .sort((a, b) => b.name.length - a.name.length);
  const input = byLabel[0] ?? inputs.find(({ index }) => text.startsWith(`${index + 1}=`));
  if (input) {
    const key = byLabel.length > 0 ? input.name : String(input.index + 1);
    return { input, value: text.slice(key.length + 1) };
  }
  const at = text.indexOf('=');
  const names = inputs.length > 0 ? namesOf(inputs) : 'no inputs';
  if (at <= 0) throw workflowCommandErrors('no-name', { text, names });
  throw workflowCommandErrors('unknown-input', { name: text.slice(0, at), names });
}

function namesOf(inputs: readonly Input[]): string {
  const names = inputs.slice(0, NAMES_SHOWN_MAX).map(({ name }) => `"${name}"`);
  return inputs.length > NAMES_SHOWN_MAX ? `${names.join(', ')}, …` : names.join(', ');
}

function planInput({ index, step, name }: Input, texts: string[], disk: WorkflowInputFileSystem): PlannedWorkflowInput {
  const invalid = (reason: string) => workflowCommandErrors('bad-input', { name, reason });
  if (step.type === 'parameter_input') {
    const value = texts.length > 1 ? texts : (texts[0] as string);
    return {
      step: index,
      kind: 'value',
      value: validateWorkflowInputValue(value, getInputConstraints(step), `"${name}"`),
    };
  }
  const isCollection = step.type === 'data_collection_input';
  const paths = texts.flatMap((path) => {
    const kind = disk.kindOf(path);
    if (kind === undefined) throw workflowCommandErrors('no-file', { path });
    if (kind === 'file') return [path];
    if (!isCollection) throw invalid('expects one file, not a folder');
    const files = disk.list(path).filter((one) => !one.startsWith('.') && disk.kindOf(join(path, one)) === 'file');
    if (files.length === 0) throw invalid(`was given the folder ${path}, which contains no files`);
    return files.map((one) => join(path, one));
  });
  if (!isCollection) {
    if (paths.length > 1) throw invalid('expects exactly one file');
    return { step: index, kind: 'file', path: paths[0] as string };
  }
  const type = chooseInputCollectionType(step);
  const isListed = texts.every((path) => disk.kindOf(path) === 'file');
  const elements = elementsOf(type, paths, isListed, invalid);
  const formats = [step.state.format ?? []].flat().map(String).filter(Boolean);
  const expects = { formats, folderFiles: new Set(paths).difference(new Set(texts)) };
  return { step: index, kind: 'collection', name, type, elements, ...(formats.length > 0 && { expects }) };
}

function elementsOf(
  type: string,
  paths: readonly string[],
  isListed: boolean,
  invalid: (reason: string) => Error,
): PlannedWorkflowInputElement[] {
  if (type === 'list') {
    const names = elementNames(paths.map((path) => basename(path)));
    return unique(
      paths.map((path, at) => ({ name: names[at] as string, of: path })),
      invalid,
    );
  }
  if (!COLLECTION_TYPES.includes(type)) {
    throw invalid(`expects a collection of type ${type}, which this command cannot build from files`);
  }
  if (type === 'paired') {
    if (paths.length !== 2) throw invalid('expects a pair of files: forward, then reverse');
    if (isListed) return pair(paths[0] as string, paths[1] as string);
  }
  const mates = pairMateFiles(paths, isListed);
  if ('wrong' in mates) throw invalid(mates.wrong);
  if (type === 'paired') return mates.flatMap(({ forward, reverse }) => pair(forward, reverse));
  return unique(
    mates.map(({ name, forward, reverse }) => ({ name, of: pair(forward, reverse) })),
    invalid,
  );
}

/** Lists the pairs of files in the planned inputs, so that the user can check them. */
export function listPlannedPairs(inputs: readonly PlannedWorkflowInput[]): PlannedWorkflowInputPair[] {
  return inputs.flatMap((input) => {
    if (input.kind !== 'collection' || input.type === 'list') return [];
    const pairs = input.type === 'paired' ? [{ name: input.name, of: input.elements }] : input.elements;
    return pairs.map(({ name, of }) => {
      const [forward, reverse] = (of as PlannedWorkflowInputElement[]).map((mate) => mate.of as string);
      return { input: input.name, name, forward: forward as string, reverse: reverse as string };
    });
  });
}

function pair(forward: string, reverse: string): PlannedWorkflowInputElement[] {
  return [
    { name: 'forward', of: forward },
    { name: 'reverse', of: reverse },
  ];
}

/** Derives element names by removing file extensions, unless that would create duplicates. */
function elementNames(files: readonly string[]): string[] {
  return findNamesakes(files) ? [...files] : files.map(removeExtensions);
}

/** Returns the first files that have the same name without their extensions, if there are any. */
export function findNamesakes(files: readonly string[]): string[] | undefined {
  const groups = Map.groupBy(files, (file) => removeExtensions(file).normalize());
  return groups.values().find(({ length }) => length > 1);
}

function unique(
  elements: PlannedWorkflowInputElement[],
  invalid: (reason: string) => Error,
): PlannedWorkflowInputElement[] {
  const names = new Set<string>();
  for (const { name } of elements) {
    if (names.has(name.normalize())) throw invalid(`was given two files named ${name}`);
    names.add(name.normalize());
  }
  return elements;
}
