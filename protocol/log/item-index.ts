/**
 * An index over the outlines of datasets and collections. It is begun when it is first wanted, and can be made in pieces while
 * the outlines change: so placing an outline twice must do no harm, and neither must taking out one that was never placed.
 */
import type { Outline } from './outline.js';

export type ItemKind = 'dataset' | 'collection';

export class ItemIndex<T> {
  private readonly index = new Map<string, T>();
  private state: 'unwanted' | 'begun' | 'whole' = 'unwanted';

  /** `rest` gives each outline as it is when its turn comes. */
  constructor(
    private readonly rest: Iterator<[ItemKind, Outline]>,
    private readonly place: (index: Map<string, T>, kind: ItemKind, before: Outline | undefined, now: Outline) => void,
  ) {}

  whole(): Map<string, T> {
    this.build(Number.POSITIVE_INFINITY);
    return this.index;
  }

  /** Places so many more. True while some may be left. */
  build(count: number): boolean {
    if (this.state === 'whole') return false;
    this.state = 'begun';
    for (let left = count; left > 0; left--) {
      const { done, value } = this.rest.next();
      if (done) {
        this.state = 'whole';
        return false;
      }
      this.place(this.index, value[0], undefined, value[1]);
    }
    return true;
  }

  change(kind: ItemKind, before: Outline | undefined, now: Outline): void {
    if (this.state !== 'unwanted') this.place(this.index, kind, before, now);
  }
}
