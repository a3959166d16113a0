/**
 * The template value of a non-data parameter. It prints as the wrapper specifies, and compares by its underlying value.
 */

import type { JsonValue } from '../../../protocol/account/entry.js';
import { attributeError } from '../cheetah/errors.js';
import { defineBuiltin } from '../cheetah/functions.js';
import { getBoundMethod } from '../cheetah/methods.js';
import { quoteLikePython } from '../cheetah/module-text.js';
import { PYTHON_STRING_METHODS } from '../cheetah/string-methods.js';
import { str } from '../cheetah/template.js';
import {
  isTruthy,
  PyCallable,
  PyFloat,
  PyTuple,
  type PyValue,
  TemplateHostObject,
  toJsNumber,
  unwrapTemplateHostObject,
} from '../cheetah/values.js';
import { toolErrors } from '../errors.js';
import type { LoadedToolParameter } from '../loaded.js';
import {
  type DynamicOptionRows,
  type DynamicOptionsContext,
  getDynamicOptionRows,
  getSelectChoices,
  getUnfilteredOptionRows,
} from '../parameters/dynamic-options.js';
import { flattenOptionTree } from '../parameters/parameter-value.js';
import { decodeFloatFromJson } from '../parameters/python-number.js';
import type { DrillDownOptionNode } from '../tool.js';
import { parseXmlBoolean } from '../wrapper/wrapper-xml.js';
import { jsonToPyValue } from './template-values.js';

const TEXT_TYPES: ReadonlySet<string> = new Set(['text', 'hidden', 'baseurl', 'directory_uri']);
const SELECT_TYPES: ReadonlySet<string> = new Set(['select', 'data_column', 'drill_down', 'group_tag', 'genomebuild']);

/** Formats a colour as a name or `#rrggbb`, which need no sanitising, or as `(r, g, b)` if the wrapper sets `rgb`. */
export function formatColorParameter({ attributes, sanitize }: LoadedToolParameter, stored: string): string {
  if (!/^#?[0-9a-fA-F]{6}$/.test(stored)) return /^#\w+$/.test(stored) ? stored : sanitize(stored);
  if (!parseXmlBoolean(attributes.rgb, false)) return stored;
  return `(${[0, 2, 4].map((at) => Number.parseInt(stored.slice(-6).slice(at, at + 2), 16)).join(', ')})`;
}

/** Records that a template got a parameter's text without its sanitiser, and returns the text to use. */
export type RawTextTracer = (text: string, parameter: LoadedToolParameter) => string;

export class TemplateParameterValue extends TemplateHostObject {
  readonly typeName: string;
  private readonly stored: JsonValue;
  constructor(
    private readonly parameter: LoadedToolParameter,
    stored: JsonValue,
    private readonly source: DynamicOptionsContext,
    private readonly traceRawText?: RawTextTracer,
  ) {
    super();
    this.stored = stored === null && parameter.optionalInferred && !parameter.emptyIsNone ? '' : stored;
    this.typeName = SELECT_TYPES.has(parameter.type) ? 'SelectToolParameterWrapper' : 'InputValueWrapper';
  }

  text(): string {
    const { parameter, stored } = this;
    switch (parameter.type) {
      case 'boolean': {
        const { truevalue = 'true', falsevalue = 'false' } = parameter.attributes;
        return stored === true ? truevalue : falsevalue;
      }
      case 'integer':
        return stored === null ? '' : String(stored);
      case 'float':
        return stored === null ? '' : str(new PyFloat(decodeFloatFromJson(stored)));
      case 'color':
        return stored === null ? '' : formatColorParameter(parameter, String(stored));
      case 'select':
      case 'data_column':
      case 'drill_down':
      case 'group_tag':
      case 'genomebuild':
        if (stored === null || (Array.isArray(stored) && stored.length === 0)) return 'None';
        return this.texts().join(parameter.attributes.separator ?? ',');
      default:
        return stored === null ? '' : parameter.sanitize(String(stored));
    }
  }

  private texts(): string[] {
    return this.values().map((value) => this.parameter.sanitize(value));
  }

  /** Returns one selected value: unchanged if it is a static option of the wrapper, which needs no check. */
  private one(value: string): string {
    const { parameter } = this;
    const isOwn = parameter.dynamic === undefined && parameter.options?.some((option) => option.value === value);
    return parameter.type === 'select' && isOwn ? value : this.raw(value);
  }

  /** Returns text that Galaxy does not sanitise. It is sanitised only if no tracer follows it. */
  private raw(text: string): string {
    const sanitized = this.parameter.sanitize(text);
    return sanitized === text ? text : (this.traceRawText?.(text, this.parameter) ?? sanitized);
  }

  private values(): string[] {
    const { parameter, stored } = this;
    const values = (Array.isArray(stored) ? stored : [stored]).map((value) => String(value ?? ''));
    if (parameter.type !== 'drill_down' || parameter.attributes.hierarchy !== 'recurse') return values;
    return [...new Set(values.flatMap((value) => leavesOf(parameter.tree ?? [], value)))];
  }

  override truth(): boolean {
    if (Array.isArray(this.stored)) return this.stored.length > 0;
    return this.stored !== null && this.stored !== '' && this.stored !== false && this.stored !== 0;
  }

  override plain(other?: PyValue): PyValue {
    const { parameter, stored } = this;
    if (parameter.type === 'boolean') {
      if (typeof other !== 'string') return stored === true;
      const { truevalue = 'true', falsevalue = 'false' } = parameter.attributes;
      if (other === truevalue || other === falsevalue) return this.text();
      // Parse any other string as a Galaxy boolean: "true", "yes", "on" and "1" are true.
      if ((stored === true) === parseXmlBoolean(other, false)) return other;
      return other === '' ? 'False' : '';
    }
    // An empty selection prints as None, but also compares equal to the empty string.
    if (other === '' && SELECT_TYPES.has(parameter.type) && this.isEmpty()) return '';
    if (typeof other === 'string' || (Array.isArray(stored) && !Array.isArray(other))) return this.text();
    if (Array.isArray(stored)) return this.texts();
    if (stored === null) return other === undefined ? this.text() : null;
    if (parameter.type === 'integer') return Number(stored);
    if (parameter.type === 'float') return new PyFloat(decodeFloatFromJson(stored));
    // Numeric text acts as a number in a calculation or an ordering, where Galaxy would fail.
    const text = this.text();
    if (
      other !== undefined &&
      toJsNumber(unwrapTemplateHostObject(other)) !== undefined &&
      /^[+-]?\d+(?:\.\d+)?$/.test(text)
    ) {
      return text.includes('.') ? new PyFloat(Number(text)) : Number(text);
    }
    return text;
  }

  /** As in Galaxy, a number equals no text, and a selection equals only text. */
  override comparable(other: PyValue): PyValue {
    const { parameter, stored } = this;
    const isSelect = SELECT_TYPES.has(parameter.type);
    if (isSelect && other instanceof TemplateParameterValue && other.typeName === this.typeName) return this;
    const operand = other instanceof TemplateHostObject && isSelect ? other.comparable('') : other;
    const text = operand instanceof TemplateHostObject && operand.typeName === 'str' ? operand.text() : operand;
    if (isSelect) return typeof text === 'string' ? this.plain(text) : this;
    if (parameter.type === 'boolean' && typeof text === 'string') return this.plain(text);
    if (stored === null) return typeof text === 'string' ? '' : null;
    return TEXT_TYPES.has(parameter.type) ? this.text() : this.plain();
  }

  /** As in Galaxy, a value that is no selection is one item, not a sequence of characters. */
  override loopItems(): PyValue[] | undefined {
    return SELECT_TYPES.has(this.parameter.type) ? this.iterate() : [this.text()];
  }

  private isEmpty(): boolean {
    return this.stored === null || (Array.isArray(this.stored) && this.stored.length === 0);
  }

  override iterate(): PyValue[] | undefined {
    if (Array.isArray(this.stored)) return this.values().map((value) => this.one(value));
    return this.parameter.multiple ? [] : undefined;
  }

  attribute(name: string): PyValue | undefined {
    const { parameter, stored } = this;
    switch (name) {
      case 'value':
        if (Array.isArray(stored)) return this.values().map((value) => this.one(value));
        if (typeof stored === 'string' && parameter.type !== 'float') {
          if (parameter.type === 'color') return formatColorParameter(parameter, stored);
          return this.one(stored);
        }
        return parameter.type === 'float' && stored !== null
          ? new PyFloat(decodeFloatFromJson(stored))
          : jsonToPyValue(stored);
      case 'unsanitized':
        // The wrapper explicitly requests the raw user input, and is responsible for using it safely.
        return parameter.type === 'float' && stored !== null
          ? new PyFloat(decodeFloatFromJson(stored))
          : jsonToPyValue(stored);
      case 'fields':
        return parameter.dynamic ? new FieldsValue(parameter, this.rawValues(), this.source) : undefined;
      case 'value_label':
        return SELECT_TYPES.has(parameter.type) ? this.labels() : undefined;
      case 'get_display_text':
        return defineBuiltin(name, 'quote?', ([quote = true]) =>
          isTruthy(quote) ? quoteLikePython(this.displayText()) : this.displayText(),
        );
      case 'name':
        return SELECT_TYPES.has(parameter.type) ? parameter.name : undefined;
      default:
        return TEXT_TYPES.has(parameter.type) && typeof stored === 'string' ? this.method(name, stored) : undefined;
    }
  }

  /** Returns a string method that runs on the raw input, as in Galaxy, so that it can split at newlines. */
  private method(name: string, stored: string): PyValue | undefined {
    const { sanitize } = this.parameter;
    if (!PYTHON_STRING_METHODS.has(name) || sanitize(stored) === stored) return undefined;
    return new PyCallable(name, (args, meter) => {
      const method = getBoundMethod(stored, name, meter);
      if (!method) throw attributeError(`'str' object has no attribute '${name}'`);
      return mapResultTexts(method.call(args, meter), (text) => this.raw(text));
    });
  }

  private rawValues(): string[] {
    if (this.stored === null) return [];
    return (Array.isArray(this.stored) ? this.stored : [this.stored]).map((value) => String(value ?? ''));
  }

  private displayText(): string {
    const { parameter, stored } = this;
    if (!SELECT_TYPES.has(parameter.type)) {
      if (stored === null) return 'Not available.';
      return typeof stored === 'boolean' ? str(stored) : this.text() || 'Empty.';
    }
    const values = this.rawValues();
    const own = parameter.options?.flatMap(({ value, label }) => (values.includes(value) ? label : []));
    const labels = own && !parameter.dynamic ? own : values.map(parameter.sanitize);
    return labels.join('\n') || 'Nothing selected.';
  }

  private labels(): string {
    const { parameter } = this;
    const options =
      parameter.type === 'drill_down'
        ? flattenOptionTree(parameter.tree ?? [])
        : getSelectChoices(parameter, this.source).options;
    return this.rawValues()
      .map((value) => parameter.sanitize(options.find((option) => option.value === value)?.label ?? value))
      .join(',');
  }
}

/** Changes the result of a string method: a string, or a list or tuple of strings. */
function mapResultTexts(value: PyValue, change: (text: string) => string): PyValue {
  if (typeof value === 'string') return change(value);
  if (Array.isArray(value)) return value.map((one) => mapResultTexts(one, change));
  return value instanceof PyTuple ? new PyTuple(value.items.map((one) => mapResultTexts(one, change))) : value;
}

/** Returns the leaf values below a drill_down option, or its own value if it is a leaf. */
function leavesOf(tree: readonly DrillDownOptionNode[], value: string): string[] {
  for (const node of tree) {
    if (node.value === value) return node.children.length === 0 ? [value] : flatLeaves(node.children);
    const found = leavesOf(node.children, value);
    if (found.length > 0) return found;
  }
  return [];
}

function flatLeaves(tree: readonly DrillDownOptionNode[]): string[] {
  return tree.flatMap(({ value, children }) => (children.length === 0 ? [value] : flatLeaves(children)));
}

/**
 * The columns of the selected data table row, as in `$ref.fields.path`. The operator wrote them, so they are not
 * sanitised. A missing row is an error, because a command with an empty path might still succeed.
 */
class FieldsValue extends TemplateHostObject {
  readonly typeName = 'FieldAttributes';
  constructor(
    private readonly parameter: LoadedToolParameter,
    private readonly values: readonly string[],
    private readonly source: DynamicOptionsContext,
  ) {
    super();
  }
  text(): string {
    return this.values.join(',');
  }
  override truth(): boolean {
    return this.values.length > 0;
  }
  attribute(name: string): PyValue | undefined {
    const { dynamic } = this.parameter;
    if (!dynamic) return undefined;
    const { rows, columns } = getDynamicOptionRows(dynamic, this.source);
    const place = columns.place(name);
    if (place === undefined) return undefined;
    const lineOf = (value: string, among: DynamicOptionRows['rows']) =>
      among.find((row) => row[columns.value] === value);
    const allFound = this.values.every((value) => lineOf(value, rows) !== undefined);
    const among = allFound ? rows : getUnfilteredOptionRows(dynamic, this.source);
    const isOfWrapper = (value: string) =>
      dynamic.addedValues?.includes(value) || this.parameter.options?.some((option) => option.value === value);
    const key = this.values.find((value) => value !== '' && !lineOf(value, among) && !isOfWrapper(value));
    const { source } = dynamic;
    if (key !== undefined && (source.kind === 'table' || source.kind === 'file')) {
      throw toolErrors('line-missing', { table: source.kind === 'table' ? source.table : source.file, key });
    }
    const found = this.values.map((value) => lineOf(value, among)?.[place]);
    if (found.length === 0 || found.includes(undefined)) return null;
    const text = found.join(this.parameter.attributes.separator ?? ',');
    return dynamic.source.kind === 'table' ? text : this.parameter.sanitize(text);
  }
}
