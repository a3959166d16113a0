/** Reduces a response to what a program relies on, and finds the changes that would break such a program. */

/** Field paths, such as `.tags[]`, with the types that were seen there. The path of the whole body is empty. */
export type ResponseShape = Map<string, Set<string>>;

export interface ResponseSummary {
  status: number;
  shape: ResponseShape;
  /** Whether the response has text that the owner never shared. A list denies access by omission, not by its status. */
  showsPrivateText: boolean;
}

/** The scenario puts this word into the names and contents of what the owner does not share. */
const PRIVATE_TEXT = 'confidential';
const DENIED = [401, 403, 404];
const GENERATED_KEY = /[0-9a-f]{12}/;

export function summarizeResponse(status: number, contentType: string | undefined, text: string): ResponseSummary {
  const isJson = text !== '' && contentType?.includes('json');
  const mediaType = contentType?.split(';')[0] ?? 'null';
  return {
    status,
    shape: isJson ? shapeOf(JSON.parse(text)) : new Map([['', new Set([mediaType])]]),
    showsPrivateText: text.includes(PRIVATE_TEXT),
  };
}

function shapeOf(value: unknown, path = '', shape: ResponseShape = new Map()): ResponseShape {
  const type = value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value;
  shape.set(path, (shape.get(path) ?? new Set<string>()).add(type));
  if (Array.isArray(value)) {
    for (const [index, element] of value.entries()) shapeOf(element, `${path}[${kindAt(value, index)}]`, shape);
  } else if (type === 'object') {
    for (const [key, field] of Object.entries(value as object)) {
      shapeOf(field, `${path}.${GENERATED_KEY.test(key) ? '*' : key}`, shape);
    }
  }
  return shape;
}

type Element = { history_content_type?: string; plugin?: string; name?: string } | null;

/**
 * Returns the label that distinguishes a list element's path. Datasets, collections and each job metric get separate
 * paths, so that one kind's fields cannot hide another's missing ones.
 */
function kindAt(list: Element[], index: number): string {
  const { history_content_type: contentType, plugin, name } = list[index] ?? {};
  if (plugin === undefined || name === undefined) return contentType ?? '';
  const earlier = list.slice(0, index).filter((other) => other?.name === name).length;
  return earlier === 0 ? name : `${name}#${earlier + 1}`;
}

/**
 * Lists the breaking differences between two responses. New fields, values replacing null, and newly valid requests are
 * not breaking.
 */
export function findBreakingChanges(
  recorded: ResponseSummary,
  current: ResponseSummary,
  mayReadPrivateText: boolean,
): string[] {
  const statuses = `${recorded.status} became ${current.status}`;
  if (DENIED.includes(recorded.status) && current.status < 400) return [`denied access is allowed: ${statuses}`];
  if (current.showsPrivateText && !recorded.showsPrivateText && !mayReadPrivateText) return ['private text is shown'];
  if (recorded.status === current.status) return shapeChanges(recorded.shape, current.shape);
  const isImprovement = recorded.status >= 500 || (recorded.status === 400 && current.status < 400);
  return isImprovement ? [] : [`status ${statuses}`];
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
