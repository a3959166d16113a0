/** Who wants to know what changes in one view: protocol/account/changes.ts. A set of ids is never larger than what it follows. */
import type { ChangedItems, PlacedItem, ViewChanges } from '../account/changes.js';
import { isItem, type Outlines } from './outline.js';

export class Followers implements ViewChanges {
  private readonly ofItems = new Map<string, ChangedItems[]>();
  private readonly ofJobs: Set<string>[] = [];

  constructor(private readonly outlines: Outlines) {}

  get isFollowed(): boolean {
    return this.ofItems.size > 0 || this.ofJobs.length > 0;
  }

  prepareSome(): boolean {
    return this.outlines.indexSome();
  }

  followItems(history: string): ChangedItems {
    const items = this.outlines.itemsOf(history);
    const changed = { dataset: new Set(items?.datasets), collection: new Set(items?.collections) };
    this.ofItems.set(history, [...(this.ofItems.get(history) ?? []), changed]);
    return changed;
  }

  followJobs(): Set<string> {
    const changed = new Set(this.outlines.inOrder('job'));
    this.ofJobs.push(changed);
    return changed;
  }

  openJobIds(): Iterable<string> {
    return this.outlines.openJobIds();
  }

  collectionsMadeBy(job: string): string[] {
    const names = [...this.outlines.derivedFrom(`job/${job}`)];
    return names.filter((name) => name.startsWith('collection/')).map((name) => name.slice('collection/'.length));
  }

  itemsBehind(job: string): PlacedItem[] {
    const items: PlacedItem[] = [];
    // A set is walked to its end while it grows, and a collection that holds itself is in it once.
    const names = new Set(this.outlines.derivedFrom(`job/${job}`));
    for (const name of names) {
      const [kind, id] = name.split('/') as [PlacedItem['kind'], string];
      const outline = this.outlines.get(kind, id);
      if (outline?.history === undefined || outline.hidden) continue;
      if (!outline.nested) items.push({ kind, id, history: outline.history });
      for (const outer of this.outlines.derivedFrom(name)) names.add(outer);
    }
    return items;
  }

  /** `history`: the one that it is in, or has just left. */
  note(kind: string, id: string, history: string | undefined): void {
    if (kind === 'job') for (const changed of this.ofJobs) changed.add(id);
    const following = history === undefined ? undefined : this.ofItems.get(history);
    if (following !== undefined && isItem(kind)) for (const changed of following) changed[kind].add(id);
  }
}
