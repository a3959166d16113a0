/**
 * The representation of Python values. Integers are numbers while safe, otherwise bigints. Floats have a class, because
 * `1` and `1.0` print differently. Dictionaries and sets use Maps, so no key can reach a prototype. Datasets and
 * parameters extend `TemplateHostObject`, which never exposes JavaScript properties.
 */

import { interpreterLimitError, typeError } from './errors.js';
import { unmarkText } from './file-text.js';
import type { CheetahTemplateScratchSpace } from './scratch.js';

export type PyValue =
  | null
  | boolean
  | number
  | bigint
  | string
  | PyFloat
  | PyValue[]
  | PyTuple
  | PyDict
  | PySet
  | PyRange
  | PyIterator
  | PyDictView
  | PyCallable
  | TemplateHostObject;

export class PyFloat {
  constructor(readonly value: number) {}
}

export class PyTuple {
  constructor(readonly items: readonly PyValue[]) {}
}

/** The internal Map key of a Python value. Equal values have equal keys. */
export type PyHashKey = string | number | bigint | null | object;

export class PyDict {
  readonly entries = new Map<PyHashKey, [key: PyValue, value: PyValue]>();
  /** Supplies the value of a missing key, for `defaultdict` and `Counter`. */
  missing: ((meter: TemplateEvaluationMeter) => PyValue) | undefined;
  /** The dictionary's class name, as shown by `type()` and `repr()`. */
  kind: 'dict' | 'OrderedDict' | 'defaultdict' | 'Counter' = 'dict';
  /** Further keys that lookups find but iteration omits: the parameters of a group's inner groups. */
  shortNames: ReadonlyMap<string, PyValue> | undefined;

  constructor(pairs: Iterable<readonly [PyValue, PyValue]> = []) {
    for (const [key, value] of pairs) this.set(key, value);
  }
  get size(): number {
    return this.entries.size;
  }
  get(key: PyValue): PyValue | undefined {
    const entry = this.entries.get(toHashKey(key));
    return entry ? entry[1] : typeof key === 'string' ? this.shortNames?.get(key) : undefined;
  }
  has(key: PyValue): boolean {
    return this.get(key) !== undefined;
  }
  set(key: PyValue, value: PyValue): void {
    const inner = toHashKey(key);
    const existing = this.entries.get(inner);
    if (existing) existing[1] = value;
    else this.entries.set(inner, [key, value]);
  }
  delete(key: PyValue): boolean {
    return this.entries.delete(toHashKey(key));
  }
  keys(): PyValue[] {
    return Array.from(this.entries.values(), ([key]) => key);
  }
  values(): PyValue[] {
    return Array.from(this.entries.values(), ([, value]) => value);
  }
  items(): PyTuple[] {
    return Array.from(this.entries.values(), ([key, value]) => new PyTuple([key, value]));
  }
}

export class PySet {
  readonly items = new Map<PyHashKey, PyValue>();
  constructor(
    items: Iterable<PyValue> = [],
    readonly frozen = false,
  ) {
    for (const item of items) this.add(item);
  }
  add(item: PyValue): void {
    const key = toHashKey(item);
    if (!this.items.has(key)) this.items.set(key, item);
  }
  has(item: PyValue): boolean {
    return this.items.has(toHashKey(item));
  }
}

/** Python's lazy `range`. */
export class PyRange {
  readonly length: number;
  constructor(
    readonly start: number,
    readonly stop: number,
    readonly step: number,
  ) {
    this.length = Math.max(0, Math.ceil((stop - start) / step));
  }
  at(index: number): number {
    return this.start + index * this.step;
  }
}

/** A single-use iterator, as returned by `map`, `zip` and generator expressions. */
export class PyIterator {
  constructor(
    readonly kind: string,
    /** The next item, or undefined at the end. */
    readonly next: () => PyValue | undefined,
  ) {}
}

/** A live, non-indexable view of a dictionary, as returned by `keys()`, `values()` and `items()` in Python 3. */
export class PyDictView {
  constructor(
    readonly kind: 'keys' | 'values' | 'items',
    readonly dict: PyDict,
  ) {}
  list(): PyValue[] {
    return this.dict[this.kind]();
  }
}

export type CallArguments = { positional: PyValue[]; named: Map<string, PyValue> };

/**
 * A Python function or type. A type (`isType`) can be passed to `isinstance` and is not auto-called in placeholders.
 */
export class PyCallable {
  /** The Python type name of this callable, unless it is a type itself. */
  kind = 'function';
  constructor(
    readonly name: string,
    readonly call: (args: CallArguments, meter: TemplateEvaluationMeter) => PyValue,
    readonly isType = false,
    readonly attribute?: (name: string) => PyValue | undefined,
  ) {}
}

/** The only file system view that templates have, behind functions such as `os.path.exists`. Supplied by the caller. */
export interface TemplateFileAccess {
  exists(path: string): boolean;
  isFile(path: string): boolean;
  isFolder(path: string): boolean;
  /** Returns a file's size, or undefined if it is unknown. */
  size?(path: string): number | undefined;
  /** Reads a part of one of the job's inputs. Undefined for any other path. */
  read?(path: string, position: number, bytes: number): Uint8Array | undefined;
}

/** Meters evaluation cost, throwing when a limit is exceeded, and gives built-ins access to the rendering context. */
export interface TemplateEvaluationMeter {
  readonly python: 2 | 3;
  readonly files: TemplateFileAccess;
  readonly scratch: CheetahTemplateScratchSpace;
  /** An attribute or method as Python sees it; undefined when there is none. */
  attribute(value: PyValue, name: string): PyValue | undefined;
  step(count?: number): void;
  /**
   * Checks and charges the size of a string or list before it is built. `weight` is the memory per unit, relative to
   * one list item.
   */
  size(units: number, weight?: number): void;
  /** Checks a value's size against the limit without charging for it. Used when a value grows incrementally. */
  fits(units: number): void;
}

/** Memory weights, relative to a list item, of a character, a set or dictionary entry, and a separate string. */
export const PY_VALUE_MEMORY_WEIGHTS = { character: 1 / 8, entry: 6, text: 4 } as const;

/** Charges one step per hundred characters for scanning a string. */
export function chargeStringSteps(length: number, meter: TemplateEvaluationMeter): void {
  if (length >= 100) meter.step(Math.floor(length / 100));
}

/**
 * Base class of the host objects exposed to templates, such as datasets and parameters. Subclasses define their text,
 * truthiness, attributes, items, iteration and plain value. By default an object is truthy and opaque.
 */
export abstract class TemplateHostObject {
  abstract readonly typeName: string;
  abstract text(): string;
  /** Returns an attribute. If undefined, the interpreter tries the methods of the plain value. */
  abstract attribute(name: string): PyValue | undefined;
  /** Assigns an attribute. Returns false if it is not assignable. */
  assign(_name: string, _value: PyValue): boolean {
    return false;
  }
  truth(): boolean {
    return true;
  }
  /** The plain value that operators and conversions use; `other` is the other operand, where there is one. */
  plain(_other?: PyValue): PyValue {
    return this.text();
  }
  /** The value that `==` compares with `other`. An object that returns itself equals nothing else. */
  comparable(other: PyValue): PyValue {
    return this.plain(other);
  }
  /** Implements `item in value`. If undefined, the interpreter searches the elements or the plain value. */
  contains?(item: PyValue): boolean | undefined;
  /** Implements `value[key]`. If undefined, the interpreter indexes the elements or the plain value. */
  item(_key: PyValue): PyValue | undefined {
    return undefined;
  }
  /** Returns the items for a `for` loop. If undefined, the interpreter iterates over the plain value. */
  iterate(): PyValue[] | undefined {
    return undefined;
  }
  /** Like `iterate`, but only for loops and `in`. Null if the object has no `__iter__`. */
  loopItems(): PyValue[] | null | undefined {
    return this.iterate();
  }
  /** `isinstance(value, type)`, by the name of the type. */
  is(type: string): boolean {
    return type === this.typeName;
  }
  /** Implements `repr()`. If undefined, the interpreter quotes the object's text. */
  repr(): string | undefined {
    return undefined;
  }
}

/** Base class of the interpreter's own objects (exceptions, modules, matches), which do not unwrap to another value. */
export abstract class PyObject extends TemplateHostObject {
  /** Returns the number by which objects of the same type are compared. */
  magnitude?(): number;
  /** The result of `this <operator> other`; undefined if there is no such operation. */
  operate?(operator: string, other: PyValue): PyValue | undefined;
  /** The result of `format(this, spec)`. */
  format?(spec: string, meter: TemplateEvaluationMeter): string;
  override plain(): PyValue {
    return this;
  }
  text(): string {
    return this.repr();
  }
  override repr(): string {
    return `<${this.typeName} object>`;
  }
}

export function isSequence(value: PyValue): value is PyValue[] | PyTuple {
  return Array.isArray(value) || value instanceof PyTuple;
}

export function sequenceItems(value: PyValue[] | PyTuple): readonly PyValue[] {
  return Array.isArray(value) ? value : value.items;
}

export function getPythonTypeName(value: PyValue): string {
  if (value === null) return 'NoneType';
  switch (typeof value) {
    case 'boolean':
      return 'bool';
    case 'number':
    case 'bigint':
      return 'int';
    case 'string':
      return 'str';
    default:
  }
  if (value instanceof PyFloat) return 'float';
  if (Array.isArray(value)) return 'list';
  if (value instanceof PyTuple) return 'tuple';
  if (value instanceof PyDict) return value.kind;
  if (value instanceof PySet) return value.frozen ? 'frozenset' : 'set';
  if (value instanceof PyRange) return 'range';
  if (value instanceof PyIterator) return value.kind;
  if (value instanceof PyDictView) return `dict_${value.kind}`;
  if (value instanceof PyCallable) return value.isType ? 'type' : value.kind;
  return value.typeName;
}

/** Unwraps a host object, such as a parameter, to the plain value that operators work on. */
export function unwrapTemplateHostObject(value: PyValue, other?: PyValue): PyValue {
  return value instanceof TemplateHostObject ? value.plain(other) : value;
}

export function isTruthy(value: PyValue): boolean {
  if (value === null) return false;
  switch (typeof value) {
    case 'boolean':
      return value;
    case 'number':
      return value !== 0;
    case 'bigint':
      return true;
    case 'string':
      return value.length > 0;
    default:
  }
  if (value instanceof PyFloat) return value.value !== 0;
  if (Array.isArray(value) || value instanceof PyRange) return value.length > 0;
  if (value instanceof PyTuple) return value.items.length > 0;
  if (value instanceof PyDict) return value.size > 0;
  if (value instanceof PySet) return value.items.size > 0;
  if (value instanceof PyDictView) return value.dict.size > 0;
  if (value instanceof TemplateHostObject) return value.truth();
  return true;
}

/** Applies `change` to a string, or to the strings in a list, tuple or dictionary that a function has just built. */
export function mapStrings(value: PyValue, change: (text: string) => string): PyValue {
  const inner = (item: PyValue) => mapStrings(item, change);
  if (typeof value === 'string') return change(value);
  if (Array.isArray(value)) return value.map(inner);
  if (value instanceof PyTuple) return new PyTuple(value.items.map(inner));
  if (!(value instanceof PyDict)) return value;
  return new PyDict(Array.from(value.entries.values(), ([key, item]) => [inner(key), inner(item)] as const));
}

/** Returns the first value that is not undefined. Unlike `??`, it treats null (None) as a value. */
export function firstDefined(...values: (PyValue | undefined)[]): PyValue | undefined {
  for (const value of values) if (value !== undefined) return value;
  return undefined;
}

/** Converts an int, float or bool to a JavaScript number or bigint. Undefined for other values. */
export function toJsNumber(value: PyValue): number | bigint | undefined {
  if (typeof value === 'number' || typeof value === 'bigint') return value;
  if (typeof value === 'boolean') return value ? 1 : 0;
  return value instanceof PyFloat ? value.value : undefined;
}

const identities = new WeakMap<object, number>();
let identityLast = 0;

/** Returns a unique number for an object, used by `id()` and in tuple keys. */
export function getPythonObjectId(value: object): number {
  const existing = identities.get(value) ?? ++identityLast;
  identities.set(value, existing);
  return existing;
}

const KEY_DEPTH_MAX = 50;
const KEY_CHARS_MAX = 20_000;

/**
 * Returns the Map key of a hashable value. Strings are their own keys, to avoid copying; those that start with NUL are
 * escaped, since tuple keys use that prefix.
 */
export function toHashKey(given: PyValue, depth = 0): PyHashKey {
  const value = unwrapTemplateHostObject(given);
  if (typeof value === 'string') return unmarkText(value.startsWith('\u0000') ? `\u0000s${value}` : value);
  if (value === null) return null;
  if (value instanceof PyObject && value.magnitude) return `\u0000m${value.typeName}${value.magnitude()}`;
  const number = toJsNumber(value);
  if (number !== undefined) {
    if (typeof number === 'bigint' || Number.isSafeInteger(number) || !Number.isInteger(number)) return number;
    return BigInt(number);
  }
  if (value instanceof PyTuple || (value instanceof PySet && value.frozen)) {
    if (depth > KEY_DEPTH_MAX) throw interpreterLimitError(`a key nested more than ${KEY_DEPTH_MAX} levels deep`);
    const items = value instanceof PyTuple ? value.items : [...value.items.values()];
    const parts = items.map((item) => {
      const key = toHashKey(item, depth + 1);
      return typeof key === 'object' && key !== null
        ? `o${getPythonObjectId(key)}`
        : `${(typeof key)[0]}${String(key)}`;
    });
    if (value instanceof PySet) parts.sort();
    if (parts.reduce((sum, part) => sum + part.length, 0) > KEY_CHARS_MAX)
      throw interpreterLimitError('a key that is too large');
    return `\u0000${value instanceof PyTuple ? 't' : 'f'}${JSON.stringify(parts)}`;
  }
  if (Array.isArray(value) || value instanceof PyDict || value instanceof PySet) {
    throw typeError(`unhashable type: '${getPythonTypeName(value)}'`);
  }
  return value as object;
}
