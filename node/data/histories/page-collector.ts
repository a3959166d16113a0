/** Collects one page of a sorted list that arrives in parts. It retains only the items that can still reach the page. */
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';

export class PageCollector<T> {
  /** No item that sorts after this one is on the page. Undefined until enough items have arrived. */
  cutoff: T | undefined;
  private items: T[] = [];
  private readonly slices = new EventLoopYielder('collecting a page');
  private readonly end: number;

  constructor(
    private readonly compare: (a: T, b: T) => number,
    private readonly offset = 0,
    limit = Number.POSITIVE_INFINITY,
  ) {
    this.end = offset + limit;
  }

  async add(items: readonly T[]): Promise<void> {
    await this.slices.each(items, (item) => {
      if (this.cutoff === undefined || this.compare(item, this.cutoff) < 0) this.items.push(item);
    });
    // Sorting after each part would be quadratic for a late page.
    if (this.items.length >= (this.cutoff === undefined ? this.end : 2 * this.end)) await this.trim();
    if (this.slices.isDue()) await this.slices.pause();
  }

  async finish(): Promise<T[]> {
    await this.trim();
    return this.items.slice(this.offset);
  }

  private async trim(): Promise<void> {
    this.items = (await this.slices.sorted(this.items, this.compare)).slice(0, this.end);
    this.cutoff = this.items[this.end - 1];
  }
}
