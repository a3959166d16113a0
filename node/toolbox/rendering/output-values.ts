/**
 * The template value of an output collection: `$pair.forward`, `$pair['forward']`, `for $key in $pair.keys()`. An
 * element is found by its position, its raw identifier, or its sanitised identifier from an input's or output's `keys()`.
 */
import { defineBuiltin } from '../cheetah/functions.js';
import { PyCallable, PyTuple, type PyValue, TemplateHostObject } from '../cheetah/values.js';
import { escapeDistinctly, type ToolParameterSanitizer } from '../parameters/sanitizer.js';
import type { TemplateOutputDataset } from './template-values.js';

export type TemplateOutputElement = TemplateOutputDataset | TemplateOutputCollection;

export class TemplateOutputCollection extends TemplateHostObject {
  readonly typeName = 'DatasetCollectionWrapper';
  /** The elements by position. They are complete before a template runs. */
  private ordered: TemplateOutputElement[] | undefined;
  private sanitized: Map<string, TemplateOutputElement> | undefined;

  constructor(
    private readonly collection: { name: string; label: string; collectionType: string },
    readonly elements: Map<string, TemplateOutputElement>,
    private readonly clean: ToolParameterSanitizer,
  ) {
    super();
  }

  text(): string {
    return this.clean(this.collection.label);
  }

  override truth(): boolean {
    return true;
  }

  override iterate(): PyValue[] {
    return [...this.elements.values()];
  }

  override item(key: PyValue): PyValue | undefined {
    if (typeof key !== 'number') return this.find(key);
    this.ordered ??= [...this.elements.values()];
    return this.ordered.at(key);
  }

  override contains(key: PyValue): true | undefined {
    return this.find(key) ? true : undefined;
  }

  attribute(name: string): PyValue | undefined {
    // A sample may be named "keys".
    if (name === 'keys') return new PyCallable(name, () => [...this.bySanitizedIdentifier().keys()]);
    const element = this.find(name);
    if (element) return element;
    switch (name) {
      case 'is_collection':
        return true;
      case 'collection_type':
        return this.collection.collectionType;
      case 'name':
        return this.clean(this.collection.label);
      case 'items':
        return new PyCallable(name, () => Array.from(this.bySanitizedIdentifier(), (pair) => new PyTuple(pair)));
      case 'get':
        return defineBuiltin(name, 'key default?', ([key = null, fallback = null]) => this.find(key) ?? fallback);
      default:
        return undefined;
    }
  }

  private find(key: PyValue): TemplateOutputElement | undefined {
    const text = key instanceof TemplateHostObject ? key.text() : key;
    return typeof text === 'string' ? (this.elements.get(text) ?? this.bySanitizedIdentifier().get(text)) : undefined;
  }

  private bySanitizedIdentifier(): Map<string, TemplateOutputElement> {
    if (this.sanitized) return this.sanitized;
    // The job's sanitiser keeps only the inputs' names apart, and a wrapper can declare others.
    const escaped = escapeDistinctly(new Set(this.elements.keys()), this.clean);
    this.sanitized = new Map(Array.from(this.elements, ([name, element]) => [escaped.get(name) ?? name, element]));
    return this.sanitized;
  }
}
