/** The description that makes of an archive a Research Object Crate: https://w3id.org/ro/crate/1.1 */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { FILES } from './attributes.js';
import type { StoreMember } from './export.js';

export type Reference = { '@id': string };

export interface CrateRoot {
  name: string;
  description: string;
  /** ISO 8601. */
  published: string;
  /** Name of whose things these are. */
  owner: string;
  /** What the archive's author has said: an SPDX identifier, an address or a text. */
  license?: string | undefined;
}

/** What is to be said of a dataset's file. */
export type DescribeDataset = (id: string) => { name: string; mimetype: string };

const DESCRIPTOR = 'ro-crate-metadata.json';
const ROOT = './';
const WITHOUT_LICENSE = 'No license has been stated.';
const LISTS: ReadonlySet<string> = new Set(Object.values(FILES));

/** Things by their ids: each is said once, and others point to it. */
export class Crate {
  readonly owner: Reference;
  private readonly things = new Map<string, Record<string, JsonValue | undefined>>();
  private readonly links = new Map<string, Map<string, Set<string>>>();
  private readonly files = new Map<string, string>();

  constructor(root: CrateRoot, members: readonly StoreMember[], describe: DescribeDataset) {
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
    for (const member of members) this.link(ROOT, 'hasPart', this.file(member, describe));
  }

  /** What is known already stays as it is. */
  add(id: string, type: string | string[], fields: Record<string, JsonValue | undefined> = {}): Reference {
    if (!this.things.has(id)) this.things.set(id, { '@type': type, ...fields });
    return { '@id': id };
  }

  link(from: string, word: string, ...to: readonly Reference[]): void {
    const words = this.links.get(from) ?? new Map<string, Set<string>>();
    this.links.set(from, words);
    const known = words.get(word) ?? new Set<string>();
    words.set(word, known);
    for (const reference of to) known.add(reference['@id']);
  }

  /** Links the crate itself, its root, to these. */
  say(word: string, ...to: readonly Reference[]): void {
    this.link(ROOT, word, ...to);
  }

  /** It keeps to a specification for crates, which readers look for at the root; `isBase`: and in the descriptor. */
  conformsTo(id: string, name: string, version: string, { isBase = false } = {}): void {
    this.say('conformsTo', this.add(id, 'CreativeWork', { name, version }));
    if (isBase) this.link(DESCRIPTOR, 'conformsTo', { '@id': id });
  }

  /** The file of a dataset, when it is in the archive. */
  fileOf(dataset: string): Reference | undefined {
    const id = this.files.get(dataset);
    return id === undefined ? undefined : { '@id': id };
  }

  license(said: string): JsonValue {
    if (/^https?:\/\/\S+$/.test(said)) return this.add(said, 'CreativeWork', { name: said });
    if (!/^[A-Za-z0-9.+-]+$/.test(said)) return said;
    return this.add(`https://spdx.org/licenses/${said}`, 'CreativeWork', { name: said, identifier: said });
  }

  member(): StoreMember {
    const graph = Array.from(this.things, ([id, fields]) => {
      const links = Array.from(this.links.get(id) ?? [], ([word, ids]) => {
        const references = Array.from(ids, (one) => ({ '@id': one }));
        return [word, references.length === 1 ? references[0] : references];
      });
      return { '@id': id, ...fields, ...Object.fromEntries(links) } as JsonObject;
    });
    const crate = { '@context': 'https://w3id.org/ro/crate/1.1/context', '@graph': graph };
    const text = Buffer.from(JSON.stringify(crate));
    return { path: DESCRIPTOR, size: text.length, text };
  }

  private file(member: StoreMember, describe: DescribeDataset): Reference {
    const { path, size } = member;
    const id = addressOf(path);
    const common = { contentSize: String(size) };
    if ('text' in member) {
      const name = LISTS.has(path)
        ? `${path.replace('_attrs.txt', '').replaceAll('_', ' ')}, as Galaxy reads it`
        : path;
      return this.add(id, 'File', {
        name,
        encodingFormat: path.endsWith('.yml') ? 'application/yaml' : 'application/json',
        ...common,
      });
    }
    const { name, mimetype } = describe(member.dataset);
    if (member.file !== undefined) return this.add(id, 'File', { name: `${name}: ${member.file}`, ...common });
    this.files.set(member.dataset, id);
    return this.add(id, 'File', { name, encodingFormat: mimetype, ...common });
  }
}

/** Ids of things are addresses, also those of files. */
export function addressOf(path: string): string {
  return path.split('/').map(encodeURIComponent).join('/');
}
