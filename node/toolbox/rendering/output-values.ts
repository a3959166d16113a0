/** The template value of an output collection: `$pair.forward`, `$pair['forward']`, `for $key in $pair.keys()`. */
import { PyCallable, type PyValue, TemplateHostObject } from '../cheetah/values.js';
import { sanitizeDatasetName } from '../parameters/sanitizer.js';
import type { TemplateOutputDataset } from './template-values.js';

export type TemplateOutputElement = TemplateOutputDataset | TemplateOutputCollection;

export class TemplateOutputCollection extends TemplateHostObject {
  readonly typeName = 'DatasetCollectionWrapper';
  /** The elements by position. They are complete before a template runs. */
  private ordered: TemplateOutputElement[] | undefined;

  constructor(
    private readonly collection: { name: string; label: string; collectionType: string },
    readonly elements: Map<string, TemplateOutputElement>,
  ) {
    super();
  }

  text(): string {
    return sanitizeDatasetName(this.collection.label);
  }

  override truth(): boolean {
    return true;
  }

  override iterate(): PyValue[] {
    return [...this.elements.values()];
  }

  override item(key: PyValue): PyValue | undefined {
    if (typeof key === 'string') return this.elements.get(key);
    this.ordered ??= [...this.elements.values()];
    return typeof key === 'number' ? this.ordered.at(key) : undefined;
  }

  attribute(name: string): PyValue | undefined {
    const element = this.elements.get(name);
    if (element) return element;
    switch (name) {
      case 'is_collection':
        return true;
      case 'collection_type':
        return this.collection.collectionType;
      case 'name':
        return sanitizeDatasetName(this.collection.label);
      case 'keys':
        return new PyCallable('keys', () => [...this.elements.keys()].map(sanitizeDatasetName));
      default:
        return undefined;
    }
  }
}
