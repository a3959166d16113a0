/** A plain parameter as templates see it: it prints as the wrapper wants it, and compares as what it holds. */

import type { JsonValue } from '../../../protocol/account/entry.js';
import { attributeError } from '../cheetah/errors.js';
import { methodOf } from '../cheetah/methods.js';
import { STRING_METHODS } from '../cheetah/string-methods.js';
import { str } from '../cheetah/template.js';
import { Callable, Float, numeric, plain, TemplateObject, Tuple, type Value } from '../cheetah/values.js';
import { toolErrors } from '../errors.js';
import type { LoadedParameter } from '../loaded.js';
import { allRowsOf, choicesOf, type OptionSource, type Rows, rowsOf } from '../parameters/dynamic-options.js';
import { flatTree } from '../parameters/parameter-value.js';
import { floatOf } from '../parameters/python-number.js';
import type { Sanitize } from '../parameters/sanitizer.js';
import type { ToolOptionNode } from '../tool.js';
import { flag } from '../wrapper/wrapper-xml.js';
import { jsonValue } from './template-values.js';

const TEXTS: ReadonlySet<string> = new Set(['text', 'hidden', 'baseurl']);
const CHOSEN: ReadonlySet<string> = new Set(['select', 'data_column', 'drill_down', 'group_tag', 'genomebuild']);

/** `#rrggbb`, which no shell reads as anything else; as three numbers where the wrapper wants these. */
export function colorText({ attributes, sanitize }: LoadedParameter, held: string): string {
  if (!/^#[0-9a-fA-F]{6}$/.test(held)) return sanitize(held);
  if (!flag(attributes.rgb, false)) return held;
  return `(${[1, 3, 5].map((at) => Number.parseInt(held.slice(at, at + 2), 16)).join(', ')})`;
}

export class ParameterValue extends TemplateObject {
  readonly typeName: string;
  constructor(
    private readonly parameter: LoadedParameter,
    private readonly held: JsonValue,
    private readonly source: OptionSource,
  ) {
    super();
    this.typeName = CHOSEN.has(parameter.type) ? 'SelectToolParameterWrapper' : 'InputValueWrapper';
  }

  text(): string {
    const { parameter, held } = this;
    switch (parameter.type) {
      case 'boolean': {
        const { truevalue = 'true', falsevalue = 'false' } = parameter.attributes;
        return held === true ? truevalue : falsevalue;
      }
      case 'integer':
        return held === null ? '' : String(held);
      case 'float':
        return held === null ? '' : str(new Float(floatOf(held)));
      case 'color':
        return held === null ? '' : colorText(parameter, String(held));
      case 'select':
      case 'data_column':
      case 'drill_down':
      case 'group_tag':
      case 'genomebuild':
        if (held === null || (Array.isArray(held) && held.length === 0)) return 'None';
        return this.texts().join(parameter.attributes.separator ?? ',');
      default:
        return held === null ? '' : parameter.sanitize(String(held));
    }
  }

  private texts(): string[] {
    return this.values().map((value) => this.parameter.sanitize(value));
  }

  /** One of several: as the wrapper wrote it where it is the wrapper's own word, and else without what a shell reads. */
  private one(value: string): string {
    const { parameter } = this;
    const isOwn = parameter.dynamic === undefined && parameter.options?.some((option) => option.value === value);
    return parameter.type === 'select' && isOwn ? value : parameter.sanitize(value);
  }

  private values(): string[] {
    const { parameter, held } = this;
    const values = (Array.isArray(held) ? held : [held]).map((value) => String(value ?? ''));
    if (parameter.type !== 'drill_down' || parameter.attributes.hierarchy !== 'recurse') return values;
    return [...new Set(values.flatMap((value) => leavesOf(parameter.tree ?? [], value)))];
  }

  override truth(): boolean {
    if (Array.isArray(this.held)) return this.held.length > 0;
    return this.held !== null && this.held !== '' && this.held !== false && this.held !== 0;
  }

  override plain(other?: Value): Value {
    const { parameter, held } = this;
    if (parameter.type === 'boolean') {
      if (typeof other !== 'string') return held === true;
      const { truevalue = 'true', falsevalue = 'false' } = parameter.attributes;
      if (other === truevalue || other === falsevalue) return this.text();
      // Any other text is read as Galaxy reads one: "true", "yes", "on" and "1" are true.
      if ((held === true) === flag(other, false)) return other;
      return other === '' ? 'False' : '';
    }
    // A choice that was not made prints None, and is equal to no text as well.
    if (other === '' && CHOSEN.has(parameter.type) && this.isNothing()) return '';
    if (typeof other === 'string' || (Array.isArray(held) && !Array.isArray(other))) return this.text();
    if (Array.isArray(held)) return this.texts();
    if (held === null) return other === undefined ? this.text() : null;
    if (parameter.type === 'integer') return Number(held);
    if (parameter.type === 'float') return new Float(floatOf(held));
    // A text that is a number compares and counts with numbers, as in Galaxy.
    const text = this.text();
    if (other !== undefined && numeric(plain(other)) !== undefined && /^[+-]?\d+(?:\.\d+)?$/.test(text)) {
      return text.includes('.') ? new Float(Number(text)) : Number(text);
    }
    return text;
  }

  private isNothing(): boolean {
    return this.held === null || (Array.isArray(this.held) && this.held.length === 0);
  }

  override iterate(): Value[] | undefined {
    if (Array.isArray(this.held)) return this.values().map((value) => this.one(value));
    return this.parameter.multiple ? [] : undefined;
  }

  attribute(name: string): Value | undefined {
    const { parameter, held } = this;
    switch (name) {
      case 'value':
        if (Array.isArray(held)) return this.values().map((value) => this.one(value));
        if (typeof held === 'string' && parameter.type !== 'float') {
          return parameter.type === 'color' ? colorText(parameter, held) : parameter.sanitize(held);
        }
        return parameter.type === 'float' && held !== null ? new Float(floatOf(held)) : jsonValue(held);
      case 'unsanitized':
        // The wrapper's author asks for what the user wrote, and answers for what becomes of it.
        return parameter.type === 'float' && held !== null ? new Float(floatOf(held)) : jsonValue(held);
      case 'fields':
        return parameter.dynamic ? new FieldsValue(parameter, this.rawValues(), this.source) : undefined;
      case 'value_label':
        return CHOSEN.has(parameter.type) ? this.labels() : undefined;
      case 'name':
        return CHOSEN.has(parameter.type) ? parameter.name : undefined;
      default:
        return TEXTS.has(parameter.type) && typeof held === 'string' ? this.method(name, held) : undefined;
    }
  }

  /**
   * A method of the text works on what the user wrote, as in Galaxy, so that a line end can be split at; what it gives
   * is sanitized before anything else sees it.
   */
  private method(name: string, held: string): Value | undefined {
    const { sanitize } = this.parameter;
    if (!STRING_METHODS.has(name) || sanitize(held) === held) return undefined;
    return new Callable(name, (args, meter) => {
      const method = methodOf(held, name, meter);
      if (!method) throw attributeError(`'str' object has no attribute '${name}'`);
      return cleaned(method.call(args, meter), sanitize);
    });
  }

  private rawValues(): string[] {
    if (this.held === null) return [];
    return (Array.isArray(this.held) ? this.held : [this.held]).map((value) => String(value ?? ''));
  }

  private labels(): string {
    const { parameter } = this;
    const options =
      parameter.type === 'drill_down' ? flatTree(parameter.tree ?? []) : choicesOf(parameter, this.source).options;
    return this.rawValues()
      .map((value) => parameter.sanitize(options.find((option) => option.value === value)?.label ?? value))
      .join(',');
  }
}

/** Every text in what a method of texts gives: a text, a list or a tuple of them. */
function cleaned(value: Value, sanitize: Sanitize): Value {
  if (typeof value === 'string') return sanitize(value);
  if (Array.isArray(value)) return value.map((one) => cleaned(one, sanitize));
  return value instanceof Tuple ? new Tuple(value.items.map((one) => cleaned(one, sanitize))) : value;
}

/** The values of the leaves below a choice; of a leaf, its own. */
function leavesOf(tree: readonly ToolOptionNode[], value: string): string[] {
  for (const node of tree) {
    if (node.value === value) return node.children.length === 0 ? [value] : flatLeaves(node.children);
    const found = leavesOf(node.children, value);
    if (found.length > 0) return found;
  }
  return [];
}

function flatLeaves(tree: readonly ToolOptionNode[]): string[] {
  return tree.flatMap(({ value, children }) => (children.length === 0 ? [value] : flatLeaves(children)));
}

/**
 * `$ref.fields.path`: the other columns of the line that was chosen. They are what the operator of the node wrote, so
 * they are not sanitized. A line that is gone is an error, because a command with an empty path may still succeed.
 */
class FieldsValue extends TemplateObject {
  readonly typeName = 'FieldAttributes';
  constructor(
    private readonly parameter: LoadedParameter,
    private readonly values: readonly string[],
    private readonly source: OptionSource,
  ) {
    super();
  }
  text(): string {
    return this.values.join(',');
  }
  override truth(): boolean {
    return this.values.length > 0;
  }
  attribute(name: string): Value | undefined {
    const { dynamic } = this.parameter;
    if (!dynamic) return undefined;
    const { rows, columns } = rowsOf(dynamic, this.source);
    const place = columns.place(name);
    if (place === undefined) return undefined;
    const lineOf = (value: string, among: Rows['rows']) => among.find((row) => row[columns.value] === value);
    const isHere = this.values.every((value) => lineOf(value, rows) !== undefined);
    const among = isHere ? rows : allRowsOf(dynamic, this.source);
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
