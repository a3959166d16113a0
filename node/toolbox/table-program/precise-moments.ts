/**
 * The sum, mean and variance for the tool versions that print every digit. Plain addition would show its rounding errors
 * there: three cells of 0.1 would have a mean above 0.1, and a standard deviation other than 0.
 */

/** A list of numbers that can be read several times. */
export interface NumberSeries {
  readonly length: number;
  forEach(visit: (value: number) => void): void;
}

/** Neumaier's summation, which adds up the rounding errors separately. */
class CompensatedSum {
  private total = 0;
  private error = 0;

  add(value: number): void {
    const { total } = this;
    this.total += value;
    this.error += Math.abs(total) >= Math.abs(value) ? total - this.total + value : value - this.total + total;
  }

  get value(): number {
    return Number.isFinite(this.total) ? this.total + this.error : this.total;
  }
}

function addAll(values: NumberSeries): CompensatedSum {
  const total = new CompensatedSum();
  values.forEach((value) => {
    total.add(value);
  });
  return total;
}

export function computePreciseSum(values: NumberSeries): number {
  return addAll(values).value;
}

export function computePreciseMean(values: NumberSeries): number {
  const { length } = values;
  const total = addAll(values);
  const estimate = total.value / length;
  if (!Number.isFinite(estimate)) return estimate;
  // Find what the division left over. Multiplying the estimate by the length would round it away.
  for (let done = 0; done < length; done++) total.add(-estimate);
  return estimate + total.value / length;
}

/** Returns the sum of the squared deviations from the mean. */
export function computePreciseSquares(values: NumberSeries, mean = computePreciseMean(values)): number {
  const squares = new CompensatedSum();
  const residual = new CompensatedSum();
  values.forEach((value) => {
    squares.add((value - mean) * (value - mean));
    residual.add(value - mean);
  });
  if (!Number.isFinite(squares.value)) return squares.value;
  // The true mean may lie between two floats, which matters if the values differ only in their last digits.
  return Math.max(0, squares.value - residual.value * (residual.value / values.length));
}
