/** The subclasses that sites have added to the built-in datatypes. See docs/tools/datatypes.md. */
import { SITE_DATATYPES_MAX, type SiteDatatype } from '../../../protocol/account/kinds/site-datatypes.js';
import type { Datatype } from './datatypes.js';

/** Only the declaring node has the descriptive fields. */
export type DescribedSiteDatatype = SiteDatatype & Partial<Pick<Datatype, 'description' | 'edamFormat' | 'edamData'>>;

const DATATYPE_ANCESTORS_MAX = 10;
const COMPRESSED = /\.(gz|bz2)$/;

function isSameDatatype(a: SiteDatatype, b: SiteDatatype): boolean {
  return a.parent === b.parent && a.isAlias === b.isAlias;
}

/** A built-in datatype is never replaced. */
export class SiteDatatypes {
  private declared = new Map<string, DescribedSiteDatatype>();
  /** Those that came with jobs. They count only where nothing is declared. */
  private readonly borrowed = new Map<string, SiteDatatype>();
  private readonly resolved = new Map<string, Datatype>();

  constructor(private readonly builtIn: ReadonlyMap<string, Datatype>) {}

  /** Replaces the declared datatypes. The first of each extension counts. Returns the extensions that others define differently. */
  declare(rows: readonly DescribedSiteDatatype[]): string[] {
    const conflicts = new Set<string>();
    this.declared = new Map();
    for (const row of rows) {
      const first = this.declared.get(row.extension);
      if (first === undefined && this.declared.size < SITE_DATATYPES_MAX) this.declared.set(row.extension, row);
      if (first !== undefined && !isSameDatatype(first, row)) conflicts.add(row.extension);
    }
    this.resolved.clear();
    return [...conflicts];
  }

  /** Adds the datatypes of a job. Returns an extension that means something else here, or for the jobs that have `inUse`. */
  borrow(rows: readonly SiteDatatype[] = [], inUse: readonly SiteDatatype[] = []): string | undefined {
    if (rows.length === 0) return undefined;
    const used = new Map(inUse.map((row) => [row.extension, row]));
    const differing = rows.find(
      (row) => !isSameDatatype(row, this.declared.get(row.extension) ?? used.get(row.extension) ?? row),
    );
    if (differing !== undefined) return differing.extension;
    for (const row of [...used.values(), ...rows]) {
      this.borrowed.delete(row.extension);
      this.borrowed.set(row.extension, row);
    }
    for (const oldest of this.borrowed.keys())
      if (this.borrowed.size > 2 * SITE_DATATYPES_MAX + used.size) this.borrowed.delete(oldest);
    this.resolved.clear();
    return undefined;
  }

  isDeclared(extension: string): boolean {
    return this.builtIn.has(extension) || this.declared.has(extension);
  }

  listDeclared(): Datatype[] {
    return [...this.declared.keys()].flatMap(
      (extension) => (!this.builtIn.has(extension) && this.get(extension)) || [],
    );
  }

  /** Returns what another process needs to know these extensions, or without any, all of them. */
  select(extensions: Iterable<string> = [...this.declared.keys(), ...this.borrowed.keys()]): SiteDatatype[] {
    const wanted = new Set(Array.from(extensions, (extension) => extension.toLowerCase()));
    const rows: SiteDatatype[] = [];
    for (const extension of wanted) {
      const { base, parents: [parent] = [], isAlias } = this.get(extension) ?? {};
      if (base === undefined || parent === undefined) continue;
      rows.push({ extension, parent, ...(isAlias && { isAlias }) });
      wanted.add(parent).add(extension.replace(COMPRESSED, ''));
    }
    return rows;
  }

  /** Returns a built-in datatype, or else a site's. One with an unknown ancestor is unknown. */
  get(extension: string, depth = 0): Datatype | undefined {
    const known = this.builtIn.get(extension) ?? this.resolved.get(extension);
    if (known !== undefined) return known;
    const row: DescribedSiteDatatype | undefined = this.declared.get(extension) ?? this.borrowed.get(extension);
    // The limit also ends a cycle.
    const parent = row && depth < DATATYPE_ANCESTORS_MAX ? this.get(row.parent, depth + 1) : undefined;
    if (row === undefined || parent === undefined) return undefined;
    const { parent: _, isUploadable = false, isAlias, ...described } = row;
    const { isAlias: __, ...inherited } = parent;
    const [suffix] = COMPRESSED.exec(extension) ?? [];
    const plain = suffix && this.get(extension.slice(0, -suffix.length), depth + 1);
    const datatype: Datatype = {
      ...inherited,
      description: '',
      ...described,
      ...(isAlias && { isAlias }),
      // The web client compares classes to decide which steps of a workflow can be connected.
      className: isAlias ? parent.className : `galaxy.datatypes.registry.${extension}`,
      parents: [parent.extension, ...parent.parents],
      displayInUpload: isUploadable,
      base: plain ? (plain.base ?? plain.extension) + suffix : (parent.base ?? parent.extension),
    };
    this.resolved.set(extension, datatype);
    return datatype;
  }
}
