/**
 * What a step does with the outputs of its jobs: named, tagged, hidden, given another type. All of it is known before the
 * job runs, so it goes into the submission and is there from the start. Pure.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { tagText } from '../../data/datasets/tag-text.js';
import type { ImplicitCollection, Submission } from '../../jobs/job.js';
import { nameTags } from '../../jobs/submit/name-tags.js';
import type { PostJobAction } from '../definition.js';

export interface NamesFor {
  /** For `${name}`. */
  replacements: Readonly<Record<string, string>>;
  /** For `#{input}`: the name of what is at the path of a parameter; of one job among many that of its part. */
  inputName(path: string, job?: Submission): string | undefined;
}

interface Output {
  name: string;
  label: string;
  hidden: boolean;
  tags?: string[];
  extension?: string;
  metadata?: JsonObject;
}

interface Planned {
  submissions: Submission[];
  implicit: ImplicitCollection[];
}

export function withActions(planned: Planned, actions: readonly PostJobAction[], names: NamesFor): Planned {
  if (actions.length === 0) return planned;
  const isRemoving = actions.some(({ type }) => type === 'RemoveTagDatasetAction');
  const { submissions, implicit } = isRemoving ? withOwnTags(planned) : planned;
  const actedIn =
    (job?: Submission) =>
    <T extends Output>(output: T): T => {
      const own: NamesFor = { ...names, inputName: (path) => names.inputName(path, job) };
      return actions.reduce((made, action) => act(made, action, own), output);
    };
  return {
    submissions: submissions.map((one) => ({
      ...one,
      outputs: one.outputs.map(actedIn(one)),
      ...(one.collections ? { collections: one.collections.map(actedIn(one)) } : {}),
    })),
    implicit: implicit.map(({ output, ...one }) => {
      const { name, extension: _, metadata: __, ...made } = actedIn()<Output & typeof one>({ ...one, name: output });
      return { ...one, ...made, output: name };
    }),
  };
}

/** What a job's inputs pass on to everything that it makes stands at each output, so that one can be without it. */
function withOwnTags({ submissions, implicit }: Planned): Planned {
  const all = nameTags(submissions.map(({ tags }) => tags));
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
      all.length === 0
        ? implicit
        : implicit.map((one) => ({ ...one, tags: [...new Set([...all, ...(one.tags ?? [])])] })),
  };
}

function act<T extends Output>(output: T, action: PostJobAction, names: NamesFor): T {
  if (action.output !== '' && action.output !== output.name) return output;
  const given = action.arguments;
  switch (action.type) {
    case 'RenameDatasetAction': {
      const label = nameFrom(String(given.newname ?? ''), names);
      return label === '' ? output : { ...output, label };
    }
    case 'HideDatasetAction':
      return { ...output, hidden: true };
    case 'ChangeDatatypeAction':
      return typeof given.newtype === 'string' ? { ...output, extension: given.newtype } : output;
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

function tagsIn(given: JsonObject, { replacements }: NamesFor): string[] {
  const all = replaced(String(given.tags ?? ''), replacements).split(',');
  return all.map(tagText).filter((tag) => tag !== '');
}

function columnsIn(given: JsonObject): JsonObject {
  const columns = Object.entries(given).flatMap(([name, value]) => {
    const number = Number(value);
    return /Col$/.test(name) && Number.isInteger(number) && number > 0 ? [[name, number]] : [];
  });
  return Object.fromEntries(columns) as JsonObject;
}

/** `${sample} mapped`, `#{input1 | basename | upper}`. */
function nameFrom(template: string, { replacements, inputName }: NamesFor): string {
  const name = template.replace(/#\{([^{}]*)\}/g, (_, inner: string) => {
    const [path = '', ...operations] = inner.split('|').map((part) => part.trim());
    // The line stands for an operation, so a point stands in paths.
    const found = inputName(path) ?? inputName(path.replaceAll('.', '|')) ?? '';
    return operations.reduce(changed, found);
  });
  return replaced(name, replacements).slice(0, 1024);
}

function changed(name: string, operation: string): string {
  if (operation === 'basename') return name.replace(/\.[^./]*$/, '');
  if (operation === 'upper') return name.toUpperCase();
  return operation === 'lower' ? name.toLowerCase() : name;
}

/** A name that nobody has given a value stays as it is. */
function replaced(text: string, replacements: Readonly<Record<string, string>>): string {
  return text.replace(/\$\{([^{}]+)\}/g, (whole, name: string) =>
    Object.hasOwn(replacements, name) ? (replacements[name] as string) : whole,
  );
}
