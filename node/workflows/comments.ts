/**
 * Translates the comments on the editor's canvas between their two spellings. A .ga file has a comment's content under
 * `data`, and a frame's children by number. Format 2 has the content beside the other fields, and children by name. Pure.
 */
import { z } from 'zod';
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import { formatSchemaProblem, validateWithSchema } from '../../protocol/runtime/text/schema-messages.js';
import { isObject } from '../toolbox/parameters/data-reference.js';
import { workflowErrors } from './errors.js';

/** The fields of each type's `data`, with a default for those that Galaxy requires. */
const CONTENT = new Map<unknown, Record<string, JsonValue | undefined>>([
  ['text', { text: '', size: 1, bold: undefined, italic: undefined }],
  ['markdown', { text: '' }],
  ['frame', { title: '' }],
  ['freehand', { thickness: 1, line: [] }],
]);
const COLOURS = ['none', 'black', 'blue', 'turquoise', 'green', 'lime', 'orange', 'yellow', 'red', 'pink'] as const;
const DEFAULT_BOX = { position: [0, 0], size: [200, 100], color: 'none' };

const toFormat2Name = (name: string) => (name === 'size' ? 'text_size' : name);

const point = z.tuple([z.number(), z.number()]);
const words = z.union([z.string(), z.number().transform(String)]).nullish();
const references = z.array(z.union([z.string(), z.number()])).nullish();
const format2Comment = z.looseObject({
  type: z.enum(['text', 'markdown', 'frame', 'freehand']).default('text'),
  position: point.nullish(),
  size: point.nullish(),
  color: z.enum(COLOURS).nullish(),
  text: words,
  title: words,
  bold: z.boolean().nullish(),
  italic: z.boolean().nullish(),
  text_size: z.number().transform(Math.round).nullish(),
  thickness: z.number().transform(Math.round).nullish(),
  line: z.array(point).nullish(),
  contains_steps: references,
  contains_comments: references,
});

/**
 * Converts the comments of a Format 2 file, a list or a mapping by label. One that has `data` is already in the .ga
 * form, as in the downloads of releases up to 0.6.0.
 * @param steps The numbers of the steps, by their names in the file
 * @throws `workflows/not-a-workflow`
 */
export function readFormat2Comments(given: unknown, steps: ReadonlyMap<string, number>): JsonValue[] {
  if (given == null) return [];
  if (typeof given !== 'object') throw badComments('"comments" must be a list or a mapping');
  const comments: JsonValue[] = Array.isArray(given)
    ? given
    : Object.entries(given).map(([label, one]) => (isObject(one) ? { label, ...one } : one));
  return convertComments(comments, steps, (index, problem) => {
    throw badComments(`in comment ${index + 1}, ${problem}`);
  });
}

/**
 * Converts the comments of a .ga file that are in the Format 2 form. Releases up to 0.6.0 stored and exported them so.
 * A stored workflow must open, so what cannot be converted is left as it is.
 */
export function upgradeStoredComments(comments: readonly JsonValue[], steps: ReadonlyMap<string, number>): JsonValue[] {
  return convertComments(comments, steps, () => {});
}

function convertComments(
  comments: readonly JsonValue[],
  steps: ReadonlyMap<string, number>,
  report: (index: number, problem: string) => void,
): JsonValue[] {
  const numbers = new Map(comments.map((_, index) => [String(index), index]));
  for (const [index, one] of comments.entries())
    if (isObject(one) && typeof one.label === 'string') numbers.set(one.label, index);
  return comments.map((given, index) => {
    if (isObject(given) && (given.data || given.child_steps || given.child_comments)) return given;
    const { data: comment, problem } = validateWithSchema(format2Comment, given);
    if (problem !== undefined) {
      report(index, formatSchemaProblem(problem));
      return given;
    }
    const resolve = (field: 'contains_steps' | 'contains_comments', known: ReadonlyMap<string, number>) =>
      (comment[field] ?? []).flatMap((name) => {
        const found = known.get(String(name));
        if (found === undefined) report(index, `${field} names "${String(name).slice(0, 200)}", which does not exist`);
        // A number is a position, even if a label has the same digits.
        return found === undefined ? [] : typeof name === 'number' ? name : found;
      });
    const content = Object.entries(CONTENT.get(comment.type) ?? {}).flatMap(([name, otherwise]) => {
      const value = comment[toFormat2Name(name)] ?? otherwise;
      return value === undefined ? [] : [[name, value]];
    });
    const [childSteps, childComments] = [
      resolve('contains_steps', steps),
      resolve('contains_comments', numbers).filter((child) => child !== index),
    ];
    return {
      id: index,
      type: comment.type,
      position: comment.position ?? DEFAULT_BOX.position,
      size: comment.size ?? DEFAULT_BOX.size,
      color: comment.color ?? DEFAULT_BOX.color,
      data: Object.fromEntries(content),
      ...(childSteps.length > 0 && { child_steps: childSteps }),
      ...(childComments.length > 0 && { child_comments: childComments }),
    };
  });
}

/** Writes comments in Format 2. `stepNames` has the name of each step in the file. */
export function writeFormat2Comments(given: readonly JsonValue[], stepNames: readonly string[]): JsonObject[] {
  const comments = listOutermostFirst(given.filter((one) => isObject(one) && CONTENT.has(one.type)) as JsonObject[]);
  const positions = new Map(comments.map(({ id }, index) => [id, index]));
  return comments.map(({ type = null, position, size, color, data, child_steps: steps, child_comments: children }) => {
    const content = Object.keys(CONTENT.get(type) ?? {}).flatMap((name) =>
      isObject(data) && data[name] != null ? [[toFormat2Name(name), data[name]]] : [],
    );
    const containedSteps = toList(steps).flatMap((step) => (typeof step === 'number' && stepNames[step]) || []);
    const containedComments = toList(children).flatMap((id) => positions.get(id) ?? []);
    return {
      type,
      position: position ?? DEFAULT_BOX.position,
      size: size ?? DEFAULT_BOX.size,
      color: color ?? DEFAULT_BOX.color,
      ...Object.fromEntries(content),
      ...(containedSteps.length > 0 && { contains_steps: containedSteps }),
      ...(containedComments.length > 0 && { contains_comments: containedComments }),
    };
  });
}

/** Galaxy's import takes the comment number 0 out of its frame, so one that is in no frame comes first. */
function listOutermostFirst(comments: JsonObject[]): JsonObject[] {
  const framed = listFramedIds(comments);
  const first = comments.find(({ id }) => !framed.has(id));
  return first ? [first, ...comments.filter((one) => one !== first)] : comments;
}

/** Numbers the comments of a .ga file from 1 if number 0 is in a frame, for the reason of `listOutermostFirst`. */
export function renumberFramedFirstComment(comments: JsonValue[]): JsonValue[] {
  if (!listFramedIds(comments).has(0)) return comments;
  const next = (id: JsonValue = null) => (typeof id === 'number' ? id + 1 : id);
  return comments.map((one) => {
    if (!isObject(one)) return one;
    const { id, child_comments: children } = one;
    return { ...one, id: next(id), ...(Array.isArray(children) && { child_comments: children.map(next) }) };
  });
}

function listFramedIds(comments: readonly JsonValue[]): Set<JsonValue | undefined> {
  return new Set(comments.flatMap((one) => (isObject(one) ? toList(one.child_comments) : [])));
}

function toList(value: JsonValue | undefined): JsonValue[] {
  return Array.isArray(value) ? value : [];
}

function badComments(reason: string): Error {
  return workflowErrors('not-a-workflow', { reason });
}
