/** Finds the changes of a response that would break a program. */
import { elementPath, fieldPath, isJsonObject, type JsonValue } from './paths.js';
import type { ValueComparer } from './values.js';
import type { FieldRules } from './variable-fields.js';

/** Field paths with the types that were seen there. */
type ResponseShape = Map<string, Set<string>>;

export interface ResponseSummary {
  status: number;
  /** The media type of a body that is not JSON. */
  mediaType: string | undefined;
  /** The normalised body. */
  body: JsonValue;
  /** Whether the response has text that the owner never shared. A list denies access by omission, not by its status. */
  showsPrivateText: boolean;
}

export interface ComparisonContext {
  values: ValueComparer;
  mayReadPrivateText: boolean;
  rules: FieldRules;
}

const DENIED = [401, 403, 404];

/** Lists the breaking differences between two responses. New fields are not breaking. */
export function findBreakingChanges(
  recorded: ResponseSummary,
  current: ResponseSummary,
  { values, mayReadPrivateText, rules }: ComparisonContext,
): string[] {
  const statuses = `${recorded.status} became ${current.status}`;
  if (DENIED.includes(recorded.status) && current.status < 400) return [`denied access is allowed: ${statuses}`];
  if (current.showsPrivateText && !recorded.showsPrivateText && !mayReadPrivateText) return ['private text is shown'];
  if (recorded.status !== current.status) return [`status ${statuses}`];
  const ofShape = shapeChanges(shapeOfResponse(recorded), shapeOfResponse(current));
  const changedPaths = ofShape.map((change) => change.replace(/ (is missing|was \S+ and is \S+)$/, ' '));
  const ofValues = values.compare(recorded.body, current.body, rules);
  return [...ofShape, ...ofValues.filter((change) => !changedPaths.some((path) => change.startsWith(path)))];
}

function shapeOfResponse({ mediaType, body }: ResponseSummary): ResponseShape {
  return mediaType === undefined ? shapeOf(body) : new Map([['', new Set([mediaType])]]);
}

function shapeOf(value: JsonValue, path = '', shape: ResponseShape = new Map()): ResponseShape {
  const type = value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value;
  shape.set(path, (shape.get(path) ?? new Set<string>()).add(type));
  if (Array.isArray(value)) {
    for (const [index, element] of value.entries()) shapeOf(element, elementPath(path, value, index), shape);
  } else if (isJsonObject(value)) {
    for (const [key, field] of Object.entries(value)) shapeOf(field, fieldPath(path, key), shape);
  }
  return shape;
}

function shapeChanges(recorded: ResponseShape, current: ResponseShape): string[] {
  const changes = new Map<string, string>();
  for (const [path, before] of recorded) {
    // Skip the fields of a parent that has already been reported as changed.
    if ([...changes.keys()].some((parent) => path.startsWith(`${parent}.`) || path.startsWith(`${parent}[`))) continue;
    const now = current.get(path) ?? ofAnyKind(current, path);
    if (now === undefined) changes.set(path, 'is missing');
    else if (typesOf(before) !== 'null' && typesOf(before) !== typesOf(now)) {
      changes.set(path, `was ${typesOf(before)} and is ${typesOf(now)}`);
    }
  }
  return Array.from(changes, ([path, change]) => `${path || 'the body'} ${change}`);
}

/** Returns a path's types across all element kinds, because elements that had no kind in a release may have one now. */
function ofAnyKind(shape: ResponseShape, path: string): Set<string> | undefined {
  const matching = [...shape].filter(([other]) => other.replaceAll(/\[\w+\]/g, '[]') === path);
  return matching.length === 0 ? undefined : new Set(matching.flatMap(([, types]) => [...types]));
}

function typesOf(types: Set<string>): string {
  return (
    [...types]
      .filter((type) => type !== 'null')
      .sort()
      .join('|') || 'null'
  );
}
