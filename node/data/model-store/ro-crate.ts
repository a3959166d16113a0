/** Builds the metadata file that turns an archive into a Research Object Crate: https://w3id.org/ro/crate/1.1 */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { NOTE_PATH } from '../exports/omissions.js';
import { MODEL_STORE_FILES } from './attributes.js';
import type { ExportArchiveFile } from './export.js';
import { appendJsonList, PackedText } from './packed.js';

export type RoCrateEntityRef = { '@id': string };

export interface RoCrateRoot {
  name: string;
  description: string;
  /** Publication date, in ISO 8601 format. */
  published: string;
  /** Name of the user who owns the data. */
  owner: string;
  /** Licence stated by the author: an SPDX identifier, a URL or free text. */
  license?: string | undefined;
}

/** Returns the name and MIME type to record for a dataset's file. */
export type RoCrateDatasetDescriber = (id: string) => { name: string; mimetype: string };

const DESCRIPTOR = 'ro-crate-metadata.json';
const ROOT = './';
const WITHOUT_LICENSE = 'No license has been stated.';
const LISTS: ReadonlySet<string> = new Set(Object.values(MODEL_STORE_FILES));

/**
 * Builds the JSON-LD graph of an RO-Crate. Each entity is defined once, and referenced by its id. The generators yield
 * after each entity.
 */
export class RoCrateBuilder {
  readonly owner: RoCrateEntityRef;
  private readonly entities = new Map<string, Record<string, JsonValue | undefined>>();
  private readonly links = new Map<string, Map<string, Set<string>>>();
  private readonly files = new Map<string, string>();

  constructor(root: RoCrateRoot) {
    this.add(DESCRIPTOR, 'CreativeWork', { about: { '@id': ROOT } });
    this.link(DESCRIPTOR, 'conformsTo', { '@id': 'https://w3id.org/ro/crate/1.1' });
    this.add(ROOT, 'Dataset', {
      name: root.name,
      description: root.description,
      datePublished: root.published,
      license: root.license ? this.license(root.license) : WITHOUT_LICENSE,
    });
    this.owner = this.add('#owner', 'Person', { name: root.owner });
    this.link(ROOT, 'author', this.owner);
  }

  *addFiles(members: readonly ExportArchiveFile[], describe: RoCrateDatasetDescriber): Generator<void> {
    for (const member of members) yield this.link(ROOT, 'hasPart', this.file(member, describe));
  }

  /** Adds an entity and returns a reference to it. An existing entity with this id is left unchanged. */
  add(id: string, type: string | string[], fields: Record<string, JsonValue | undefined> = {}): RoCrateEntityRef {
    if (!this.entities.has(id)) this.entities.set(id, { '@type': type, ...fields });
    return { '@id': id };
  }

  /** Replaces a field of an existing entity. */
  set(id: string, field: string, value: JsonValue): void {
    Object.assign(this.entities.get(id) ?? {}, { [field]: value });
  }

  linked(from: string, property: string): RoCrateEntityRef[] {
    return Array.from(this.links.get(from)?.get(property) ?? [], (id) => ({ '@id': id }));
  }

  link(from: string, property: string, ...to: readonly RoCrateEntityRef[]): void {
    const properties = this.links.get(from) ?? new Map<string, Set<string>>();
    this.links.set(from, properties);
    const known = properties.get(property) ?? new Set<string>();
    properties.set(property, known);
    for (const reference of to) known.add(reference['@id']);
  }

  /** Adds references to a property of the crate's root entity. */
  say(property: string, ...to: readonly RoCrateEntityRef[]): void {
    this.link(ROOT, property, ...to);
  }

  /**
   * Declares on the root entity that the crate conforms to a profile. With `isBase`, also declares it in the
   * descriptor.
   */
  conformsTo(id: string, name: string, version: string, { isBase = false } = {}): void {
    this.say('conformsTo', this.add(id, 'CreativeWork', { name, version }));
    if (isBase) this.link(DESCRIPTOR, 'conformsTo', { '@id': id });
  }

  /** Returns a reference to a dataset's file, if the file is in the archive. */
  fileOf(dataset: string): RoCrateEntityRef | undefined {
    const id = this.files.get(dataset);
    return id === undefined ? undefined : { '@id': id };
  }

  license(license: string): JsonValue {
    if (/^https?:\/\/\S+$/.test(license)) return this.add(license, 'CreativeWork', { name: license });
    if (!/^[A-Za-z0-9.+-]+$/.test(license)) return license;
    return this.add(`https://spdx.org/licenses/${license}`, 'CreativeWork', { name: license, identifier: license });
  }

  *member(): Generator<void, ExportArchiveFile> {
    const text = new PackedText();
    text.append('{"@context":"https://w3id.org/ro/crate/1.1/context","@graph":');
    yield* appendJsonList(text, this.entities, ([id, fields]) => {
      const links = Array.from(this.links.get(id) ?? [], ([property, ids]) => [property, toRoCrateReferences(ids)]);
      return { '@id': id, ...fields, ...Object.fromEntries(links) };
    });
    text.append('}');
    return { path: DESCRIPTOR, size: text.size, text };
  }

  private file(member: ExportArchiveFile, describe: RoCrateDatasetDescriber): RoCrateEntityRef {
    const { path, size } = member;
    const id = pathToRoCrateId(path);
    const common = { contentSize: String(size) };
    if ('text' in member) {
      const name = LISTS.has(path)
        ? `${path.replace('_attrs.txt', '').replaceAll('_', ' ')}, as Galaxy reads it`
        : path;
      return this.add(id, 'File', {
        name,
        encodingFormat:
          path === NOTE_PATH || size === 0 ? 'text/plain' : `application/${path.endsWith('.yml') ? 'yaml' : 'json'}`,
        ...common,
      });
    }
    const { name, mimetype } = describe(member.dataset);
    if (member.file !== undefined) return this.add(id, 'File', { name: `${name}: ${member.file}`, ...common });
    this.files.set(member.dataset, id);
    return this.add(id, 'File', { name, encodingFormat: mimetype, ...common });
  }
}

/** Returns the value of a property that refers to these entities. A single reference is not put into a list. */
export function toRoCrateReferences(ids: ReadonlySet<string>): JsonValue {
  const references = Array.from(ids, (id) => ({ '@id': id }));
  return references.length === 1 ? (references[0] as RoCrateEntityRef) : references;
}

/** Percent-encodes a file path for use as an RO-Crate entity id, which must be a URI. */
export function pathToRoCrateId(path: string): string {
  return path.split('/').map(encodeURIComponent).join('/');
}
