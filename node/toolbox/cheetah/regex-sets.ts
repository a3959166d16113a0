/** Regex character sets. They are tested for every input character, so lookups must be fast even for large sets. */

/** Tests whether a code point is in a character set. */
export type CodePointTest = (code: number) => boolean;

const negations = new Map<CodePointTest, CodePointTest>();

/** Returns the memoised negation of a built-in class such as `\w`, so that sets can deduplicate it by identity. */
export function negateCharClass(test: CodePointTest): CodePointTest {
  const negation = negations.get(test) ?? ((code: number) => !test(code));
  negations.set(test, negation);
  return negation;
}

/** Creates a membership test for code point ranges. Uses binary search, because a set may have thousands. */
export function createCharRangeTest(ranges: [low: number, high: number][]): CodePointTest {
  const lows: number[] = [];
  const highs: number[] = [];
  for (const [low, high] of ranges.sort((a, b) => a[0] - b[0])) {
    const last = highs.at(-1);
    if (last !== undefined && low <= last + 1) highs[highs.length - 1] = Math.max(last, high);
    else {
      lows.push(low);
      highs.push(high);
    }
  }
  return (code) => {
    let [from, to] = [0, lows.length];
    while (from < to) {
      const middle = (from + to) >> 1;
      if ((highs[middle] as number) < code) from = middle + 1;
      else to = middle;
    }
    return from < lows.length && (lows[from] as number) <= code;
  };
}
