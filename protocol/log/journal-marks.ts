/**
 * Which stretch of this process's journal holds everything that it applied up to some time. Apply times never fall with journal
 * positions, so one mark per batch tells it, and a thing in a view carries its apply time. Marks are made when a batch is
 * staged, not when it is saved: what somebody sees in memory is never taken for older than it is.
 *
 * Bounded: when there are too many, every second one goes, and the answer for what lay between is a little later than need be.
 */
interface Mark {
  applied: number;
  /** Last position before the batch that was applied then. */
  before: number;
}

export class JournalMarks {
  private marks: Mark[] = [];
  private end = 0;

  constructor(private readonly options: { marksMax: number } = { marksMax: 10_000 }) {}

  /** The last position. */
  get last(): number {
    return this.end;
  }

  /** A batch that was applied at this time ends at `last`. */
  add(applied: number, last: number): void {
    this.marks.push({ applied, before: this.end });
    this.end = last;
    // The first one stays: it tells what is older than the journal.
    if (this.marks.length > this.options.marksMax) this.marks = this.marks.filter((_, index) => index % 2 === 0);
  }

  /** The apply times have gone back to `now`. Later batches count as applied then, so the marks stay in order. */
  rewind(now: number): void {
    for (const mark of this.marks) mark.applied = Math.min(mark.applied, now);
  }

  /** By which position everything is written that was applied up to then; 0 for what is older than the journal. */
  through(applied: number): number {
    let low = 0;
    let high = this.marks.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.marks[middle] as Mark).applied > applied) high = middle;
      else low = middle + 1;
    }
    return this.marks[low]?.before ?? this.end;
  }
}
