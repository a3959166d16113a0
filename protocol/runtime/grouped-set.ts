/** A set whose items each belong to one group, and can be listed by group. */
export class GroupedSet<T> {
  private readonly groupOf = new Map<T, string>();
  private readonly groups = new Map<string, Set<T>>();

  has(item: T): boolean {
    return this.groupOf.has(item);
  }

  all(): Iterable<T> {
    return this.groupOf.keys();
  }

  of(group: string): Iterable<T> {
    return this.groups.get(group) ?? [];
  }

  add(item: T, group: string): void {
    this.delete(item);
    this.groupOf.set(item, group);
    this.groups.set(group, (this.groups.get(group) ?? new Set<T>()).add(item));
  }

  delete(item: T): boolean {
    const group = this.groupOf.get(item);
    if (group === undefined) return false;
    const items = this.groups.get(group);
    if (items?.delete(item) && items.size === 0) this.groups.delete(group);
    return this.groupOf.delete(item);
  }
}
