/** Compares recorded JSON values with current ones. Added fields are allowed; every other difference is reported. */
import { ID_NAME } from './normaliser.js';
import { elementPath, fieldPath, isJsonObject, type JsonObject, type JsonValue } from './paths.js';
import type { FieldRules } from './variable-fields.js';

/** The fields by which list elements are recognised, in order of preference. */
const IDENTIFYING_FIELDS = [
  'id',
  'model_class',
  'name',
  'title',
  'element_identifier',
  'extension',
  'source',
  'target',
  'value',
  'label',
];
const QUOTED_CHARS_MAX = 300;

/**
 * Compares the values of one replay, in order. Ids differ between runs, so each recorded id is paired with the current
 * id that first takes its place, and must stay with it.
 */
export class ValueComparer {
  private readonly currentIds = new Map<string, string>();
  private readonly pairedIds = new Set<string>();

  /** Describes each difference once, starting with its path. */
  compare(recorded: JsonValue, current: JsonValue, rules: FieldRules): string[] {
    return [...new Set(this.visit(recorded, current, '', rules))];
  }

  private *visit(recorded: JsonValue, current: JsonValue, path: string, rules: FieldRules): Generator<string> {
    if (rules.isVariable(path)) return;
    if (Array.isArray(recorded) && Array.isArray(current)) yield* this.visitList(recorded, current, path, rules);
    else if (isJsonObject(recorded) && isJsonObject(current)) yield* this.visitObject(recorded, current, path, rules);
    else if (this.canMatch(recorded, current)) this.pairIds(recorded, current);
    else if (quote(recorded) === quote(current) && hasId(recorded)) yield `${path || 'the body'} names another item`;
    else yield `${path || 'the body'} was ${quote(recorded)} and is ${quote(current)}`;
  }

  private *visitObject(recorded: JsonObject, current: JsonObject, path: string, rules: FieldRules): Generator<string> {
    for (const [key, value] of Object.entries(recorded)) {
      const currentKey = hasId(key) ? Object.keys(current).find((other) => this.canMatch(key, other)) : key;
      const now = currentKey === undefined ? undefined : current[currentKey];
      if (currentKey === undefined || now === undefined) yield `${fieldPath(path, key)} is missing`;
      else {
        this.pairIds(key, currentKey);
        yield* this.visit(value, now, fieldPath(path, key), rules);
      }
    }
  }

  private *visitList(recorded: JsonValue[], current: JsonValue[], path: string, rules: FieldRules): Generator<string> {
    const mayGrow = rules.isCatalogue(path);
    const positions = this.align(recorded, current, mayGrow);
    const list = path || 'the body';
    const found = positions.filter((position) => position >= 0);
    if (!mayGrow && found.some((position, index) => position < (found[index - 1] ?? 0))) yield `${list} is reordered`;
    for (const [index, element] of recorded.entries()) {
      const now = current[positions[index] ?? -1];
      if (now === undefined) yield `${list} lacks ${describeElement(element)}`;
      else yield* this.visit(element, now, elementPath(path, recorded, index), rules);
    }
    for (const [index, element] of current.entries()) {
      if (!mayGrow && !found.includes(index)) yield `${list} also has ${describeElement(element)}`;
    }
  }

  /** Returns the current position of each recorded element, or -1. */
  private align(recorded: JsonValue[], current: JsonValue[], mayGrow: boolean): number[] {
    const free = new Set(current.keys());
    const take = (index: number | undefined) => (index !== undefined && free.delete(index) ? index : -1);
    const positions = recorded.map((element) => {
      const same = [...free].filter((index) => this.isSameElement(element, current[index] as JsonValue));
      // The versions of a tool share its id.
      const ofVersion = mayGrow ? same.find((index) => versionOf(current[index]) === versionOf(element)) : undefined;
      const position = take(ofVersion ?? same[0]);
      // A catalogue is a set: how often it repeats an element does not matter.
      return position < 0 && mayGrow ? current.findIndex((other) => this.isSameElement(element, other)) : position;
    });
    // An unrecognised element at the same place in an equally long list has changed, rather than been replaced.
    const isInPlace = !mayGrow && recorded.length === current.length;
    return positions.map((position, index) => (position < 0 && isInPlace ? take(index) : position));
  }

  private isSameElement(recorded: JsonValue, current: JsonValue): boolean {
    if (Array.isArray(recorded) && Array.isArray(current)) {
      // Forms list their options as [label, value, selected].
      return this.isSameElement(recorded[1] ?? recorded[0] ?? null, current[1] ?? current[0] ?? null);
    }
    if (!isJsonObject(recorded) || !isJsonObject(current)) return this.canMatch(recorded, current);
    const fields = IDENTIFYING_FIELDS.filter((field) => typeof recorded[field] === 'string' && field in current);
    const { id } = recorded;
    const isKnown = typeof id === 'string' && fields[0] === 'id' && (!hasId(id) || this.currentIds.has(id));
    return (isKnown ? ['id'] : fields.slice(0, 3)).every((field) =>
      this.canMatch(recorded[field] as JsonValue, current[field] as JsonValue),
    );
  }

  /** Whether two scalars are equal, apart from ids that are paired or can still be. */
  private canMatch(recorded: JsonValue, current: JsonValue): boolean {
    if (typeof recorded !== 'string' || typeof current !== 'string' || !hasId(recorded)) return recorded === current;
    if (withoutIds(recorded) !== withoutIds(current)) return false;
    return zipIds(recorded, current).every(([then, now]) =>
      this.currentIds.has(then) ? this.currentIds.get(then) === now : !this.pairedIds.has(now),
    );
  }

  private pairIds(recorded: JsonValue, current: JsonValue): void {
    if (typeof recorded !== 'string' || typeof current !== 'string') return;
    for (const [then, now] of zipIds(recorded, current)) {
      this.currentIds.set(then, now);
      this.pairedIds.add(now);
    }
  }
}

const hasId = (value: JsonValue) => typeof value === 'string' && value.search(ID_NAME) >= 0;
const versionOf = (value: JsonValue | undefined) => (isJsonObject(value) ? value.version : undefined);
const withoutIds = (text: string) => text.replaceAll(ID_NAME, '<id>');

function zipIds(recorded: string, current: string): [string, string][] {
  const now = current.match(ID_NAME) ?? [];
  return Array.from(recorded.match(ID_NAME) ?? [], (then, index) => [then, now[index] ?? '']);
}

function describeElement(element: JsonValue): string {
  if (!isJsonObject(element)) return quote(element);
  const labels = ['name', 'title', 'tool_id', ...IDENTIFYING_FIELDS].map((field) => element[field]);
  return quote(labels.find((label) => typeof label === 'string') ?? element);
}

function quote(value: JsonValue): string {
  const text = withoutIds(JSON.stringify(value));
  return text.length > QUOTED_CHARS_MAX ? `${text.slice(0, QUOTED_CHARS_MAX)}…` : text;
}
