/** Measures a rate of progress over the last 30 seconds, which smooths out bursts and ignores old pauses. */
const WINDOW_MS = 30_000;
const SAMPLE_MS = 500;

export class ProgressRateMeter {
  private samples: { at: number; done: number }[] = [];

  /** Records the total amount done at the monotonic time `at`, in milliseconds. */
  record(at: number, done: number): void {
    const last = this.samples.at(-1);
    // A lower total means that a new round of work has started, so restart the measurement.
    if (last !== undefined && done < last.done) this.samples = [];
    if (last !== undefined && at - last.at < SAMPLE_MS && this.samples.length > 1) this.samples.pop();
    this.samples.push({ at, done });
    while (this.samples.length > 2 && at - (this.samples[0]?.at ?? at) > WINDOW_MS) this.samples.shift();
  }

  clear(): void {
    this.samples = [];
  }

  /** Returns the unrounded rate per second, or undefined if there is no measurable progress yet. */
  perSecond(): number | undefined {
    const first = this.samples[0];
    const last = this.samples.at(-1);
    if (first === undefined || last === undefined || last.at - first.at < SAMPLE_MS || last.done <= first.done) {
      return undefined;
    }
    return ((last.done - first.done) * 1000) / (last.at - first.at);
  }
}
