/**
 * Applies a step's post-job actions (rename, tag, hide, change datatype) to its outputs. They are known before the job
 * runs, so they are part of the submission and take effect immediately. No I/O.
 */

import type { JsonObject } from '../../../protocol/account/entry.js';
import type { OutputPostJobActions } from '../../../protocol/account/kinds/job.js';
import { normalizeTag } from '../../data/datasets/tag-text.js';
import { findCollectionOperation } from '../../jobs/collection-ops/operations.js';
import type { ImplicitCollection, JobSubmission } from '../../jobs/job.js';
import { getSharedNameTags } from '../../jobs/rules/name-tags.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { PostJobAction, WorkflowStep } from '../definition.js';

/** The supported post-job action types. Galaxy accepts the last two but ignores them. */
export const POST_JOB_ACTION_TYPES: ReadonlySet<string> = new Set([
  'RenameDatasetAction',
  'HideDatasetAction',
  'ChangeDatatypeAction',
  'TagDatasetAction',
  'RemoveTagDatasetAction',
  'ColumnSetAction',
  'EmailAction',
  'DeleteIntermediatesAction',
  'ValidateOutputsAction',
  'DeleteDatasetAction',
  'SetMetadataAction',
]);

/** The actions of a step, followed by those that the request adds for this invocation alone. */
export function getPostJobActions(step: Pick<WorkflowStep, 'actions'>, requested: JsonObject = {}): PostJobAction[] {
  const given = requested.__POST_JOB_ACTIONS__ ?? {};
  const added = (typeof given === 'object' ? Object.values(given) : [given]).map((one): PostJobAction => {
    const {
      action_type: type,
      output_name: output,
      action_arguments: values,
    } = isObject(one) ? one : ({} as JsonObject);
    return { type: String(type), output: String(output ?? ''), arguments: isObject(values) ? values : {} };
  });
  return [...step.actions, ...added];
}

export interface OutputRenameTemplateValues {
  /** Values for `${name}` placeholders. */
  replacements: Readonly<Record<string, string>>;
  /**
   * Resolves `#{input}`: returns the name of the data at a parameter path, or of the job's own element in a mapped
   * step.
   */
  inputName(path: string, job?: JobSubmission): string | undefined;
}

export interface ActionTarget {
  name: string;
  label: string;
  hidden: boolean;
  tags?: string[];
  extension?: string;
  metadata?: JsonObject;
  element?: { collection: string } | undefined;
}

interface Planned {
  submissions: JobSubmission[];
  implicit: ImplicitCollection[];
}

export function applyPostJobActions(
  planned: Planned,
  actions: readonly PostJobAction[],
  names: OutputRenameTemplateValues,
): Planned {
  if (actions.length === 0) return planned;
  const isRemoving = actions.some(({ type }) => type === 'RemoveTagDatasetAction');
  const { submissions, implicit } = isRemoving ? withOwnTags(planned) : planned;
  const applyForJob =
    (job?: JobSubmission) =>
    <T extends ActionTarget>(output: T): T => {
      const own: OutputRenameTemplateValues = { ...names, inputName: (path) => names.inputName(path, job) };
      return actions.reduce((result, action) => applyAction(result, action, own), output);
    };
  return {
    submissions: submissions.map((one) => ({
      ...one,
      ...laterChanges(one, implicit.length > 0, actions, { ...names, inputName: (path) => names.inputName(path, one) }),
      ...(actions.some(({ type }) => type === 'ValidateOutputsAction') ? { validates: true as const } : {}),
      outputs: one.outputs.map(applyForJob(one)),
      ...(one.collections ? { collections: one.collections.map(applyForJob(one)) } : {}),
    })),
    implicit: implicit.map(({ output, ...one }) => {
      const {
        name,
        extension: _,
        metadata: __,
        ...result
      } = applyForJob()<ActionTarget & typeof one>({ ...one, name: output });
      return { ...one, ...result, output: name };
    }),
  };
}

/**
 * Returns the name, datatype and tag changes from post-job actions that a job applies to its discovered elements and
 * copied datasets when it finishes, and the outputs to show if it fails.
 */
function laterChanges(
  job: JobSubmission,
  isMapped: boolean,
  actions: readonly PostJobAction[],
  names: OutputRenameTemplateValues,
): Pick<JobSubmission, 'outputChanges'> {
  const changes = new Map<string, OutputPostJobActions>();
  for (const { name, hidden: isHiddenByTool } of [
    ...job.outputs.filter(({ element }) => !element),
    ...(job.collections ?? []),
  ]) {
    const own = actions.filter(({ output }) => output === '' || output === name);
    const blank: ActionTarget = { name, label: '', hidden: false };
    const {
      label,
      extension,
      hidden,
      tags = [],
    } = own.reduce((result, action) => applyAction(result, action, names), blank);
    const removedTags = own.flatMap((one) =>
      one.type === 'RemoveTagDatasetAction' ? tagsIn(one.arguments, names) : [],
    );
    const isCopy = findCollectionOperation(job.tool) !== undefined && own.length > 0;
    const ofCopy = isCopy && { ...(label && { name: label }), addedTags: tags, removedTags };
    const hiding = hidden && !isHiddenByTool && !isMapped && { hidden };
    // Discovered datasets get their inputs' tags only once the job has ended.
    const removal = removedTags.length > 0 && { removedTags };
    if (ofCopy || removal || extension || hiding)
      changes.set(name, { ...removal, ...ofCopy, ...hiding, ...(extension && { extension }) });
  }
  return changes.size > 0 ? { outputChanges: Object.fromEntries(changes) } : {};
}

/**
 * Moves the tags inherited from a job's inputs onto each output, so that they can be removed from individual outputs.
 */
function withOwnTags({ submissions, implicit }: Planned): Planned {
  const shared = getSharedNameTags(submissions.map(({ tags }) => tags));
  return {
    submissions: submissions.map(({ tags, ...one }) => {
      if (tags === undefined) return one;
      const own = <T extends { tags?: string[] }>(output: T): T => ({
        ...output,
        tags: [...new Set([...tags, ...(output.tags ?? [])])],
      });
      return {
        ...one,
        outputs: one.outputs.map(own),
        ...(one.collections ? { collections: one.collections.map(own) } : {}),
      };
    }),
    implicit:
      shared.length === 0
        ? implicit
        : implicit.map((one) => ({ ...one, tags: [...new Set([...shared, ...(one.tags ?? [])])] })),
  };
}

/** Applies actions to the output of a step that has no job. */
export function applyActionsToOutput(
  output: ActionTarget,
  actions: readonly PostJobAction[],
  names: OutputRenameTemplateValues,
): ActionTarget {
  return actions.reduce((result, action) => applyAction(result, action, names), output);
}

function applyAction<T extends ActionTarget>(output: T, action: PostJobAction, names: OutputRenameTemplateValues): T {
  const isInherited = action.type === 'ChangeDatatypeAction' && action.output === output.element?.collection;
  if (action.output !== '' && action.output !== output.name && !isInherited) return output;
  const given = action.arguments;
  switch (action.type) {
    case 'RenameDatasetAction': {
      const label = nameFrom(String(given.newname ?? ''), names);
      return label === '' ? output : { ...output, label };
    }
    case 'HideDatasetAction':
      return { ...output, hidden: true };
    case 'ChangeDatatypeAction':
      return typeof given.newtype === 'string' && given.newtype !== ''
        ? { ...output, extension: given.newtype }
        : output;
    case 'TagDatasetAction':
      return { ...output, tags: [...new Set([...(output.tags ?? []), ...tagsIn(given, names)])] };
    case 'RemoveTagDatasetAction': {
      const removed = tagsIn(given, names);
      return { ...output, tags: (output.tags ?? []).filter((tag) => !removed.includes(tag)) };
    }
    case 'ColumnSetAction':
      return { ...output, metadata: { ...output.metadata, ...columnsIn(given) } };
    default:
      return output;
  }
}

function tagsIn(given: JsonObject, { replacements }: OutputRenameTemplateValues): string[] {
  const all = substitute(String(given.tags ?? ''), replacements).split(',');
  return all.map(normalizeTag).filter((tag) => tag !== '');
}

function columnsIn(given: JsonObject): JsonObject {
  const columns = Object.entries(given).flatMap(([name, value]) => {
    const number = Number(String(value).replace(/^c/, ''));
    return /Col$/.test(name) && Number.isInteger(number) && number > 0 ? [[name, number]] : [];
  });
  return Object.fromEntries(columns) as JsonObject;
}

/** Expands a rename template such as `${sample} mapped` or `#{input1 | basename | upper}`. */
function nameFrom(template: string, { replacements, inputName }: OutputRenameTemplateValues): string {
  const name = template.replace(/#\{([^{}]*)\}/g, (_, inner: string) => {
    const [path = '', ...operations] = inner.split('|').map((part) => part.trim());
    // In a template, `|` introduces an operation, so nested parameter paths are written with dots.
    const found = inputName(path) ?? inputName(path.replaceAll('.', '|')) ?? '';
    return operations.reduce(applyOperation, found);
  });
  return substitute(name, replacements).slice(0, 1024);
}

function applyOperation(name: string, operation: string): string {
  if (operation === 'basename') return name.replace(/\.[^./]*$/, '');
  if (operation === 'upper') return name.toUpperCase();
  return operation === 'lower' ? name.toLowerCase() : name;
}

/** Substitutes `${name}` placeholders, leaving unknown ones unchanged. */
function substitute(text: string, replacements: Readonly<Record<string, string>>): string {
  return text.replace(/\$\{([^{}]+)\}/g, (whole, name: string) =>
    Object.hasOwn(replacements, name) ? (replacements[name] as string) : whole,
  );
}
