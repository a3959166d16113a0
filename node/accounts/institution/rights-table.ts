/** The roles, the groups or the quotas of an institution by id, with an index of the fields by which they are sought. */
import { IdsByKey } from '../../../protocol/account/record-groups.js';

const INDEXED_FIELDS = ['name', 'users', 'groups', 'defaultFor'] as const;
type IndexedField = (typeof INDEXED_FIELDS)[number];
type IndexedRecord = { readonly id: string } & { readonly [F in IndexedField]?: string | readonly string[] | null };

export class RoleGroupQuotaTable<T extends IndexedRecord> extends Map<string, T> {
  private readonly indexes = new Map(INDEXED_FIELDS.map((field) => [field, new IdsByKey()]));

  override set(id: string, record: T): this {
    this.reindex(id, record);
    return super.set(id, record);
  }

  override delete(id: string): boolean {
    this.reindex(id, undefined);
    return super.delete(id);
  }

  /** Returns the records whose field equals or lists the value, in order of creation. */
  find(field: IndexedField, value: string): T[] {
    return [...(this.indexes.get(field)?.get(value) ?? [])].sort().map((id) => this.get(id) as T);
  }

  private reindex(id: string, after: T | undefined): void {
    const before = this.get(id);
    for (const [field, index] of this.indexes) {
      const [removed, added] = [new Set(valuesOf(before, field)), valuesOf(after, field)];
      for (const value of added) if (!removed.delete(value)) index.add(value, id);
      for (const value of removed) index.delete(value, id);
    }
  }
}

function valuesOf(record: IndexedRecord | undefined, field: IndexedField): readonly string[] {
  const value = record?.[field] ?? [];
  return typeof value === 'string' ? [value] : value;
}
