/**
 * Maps a record's apply time to the journal position that covers it. Apply times increase with position, so one mark
 * per batch suffices. Marks are added when a batch is staged, so unsaved changes are covered too.
 * When there are too many marks, every second one is dropped, which makes some results slightly later than necessary.
 */
interface Mark {
  applied: number;
  /** The journal position just before this batch of log entries. */
  before: number;
}

export class AccountLogJournalTimeIndex {
  private marks: Mark[] = [];
  private end = 0;

  constructor(private readonly options: { marksMax: number } = { marksMax: 10_000 }) {}

  /** The last position in the journal. */
  get last(): number {
    return this.end;
  }

  /** Records that the batch applied at the given time ends at position `last`. */
  add(applied: number, last: number): void {
    this.marks.push({ applied, before: this.end });
    this.end = last;
    // Thin out the (time, position) samples, but retain the first, which identifies times before the journal's start.
    if (this.marks.length > this.options.marksMax) this.marks = this.marks.filter((_, index) => index % 2 === 0);
  }

  /** Clamps all recorded batch times to `now` after the clock was set back, so that they stay sorted. */
  rewind(now: number): void {
    for (const mark of this.marks) mark.applied = Math.min(mark.applied, now);
  }

  /** Returns the position that covers all changes applied up to the given time, or 0 if that precedes the journal. */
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
