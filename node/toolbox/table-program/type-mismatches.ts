/**
 * Finds the lines on which the type of a column decided a condition. One cell such as `.` makes a column text, and
 * `c2==9` is then false on every line, without an error.
 */
import { PythonError } from '../cheetah/errors.js';
import { isTruthy, type PyValue, toJsNumber } from '../cheetah/values.js';
import {
  type ExpressionRow,
  getRowCell,
  parseTabularCell,
  type RowExpressionColumnReference,
  type TabularRowExpression,
} from './row-expression.js';

/** Keeps the note within a dataset's Info. */
const NAMED_COLUMNS_MAX = 3;

export class TypeMismatches {
  private uses: RowExpressionColumnReference[];
  private count = 0;
  /** The mismatched columns of the first affected line. */
  private first: RowExpressionColumnReference[] = [];

  constructor(private readonly condition: TabularRowExpression) {
    this.uses = condition.uses.filter(({ needs, suggested }) => needs === undefined && suggested !== undefined);
  }

  /** Evaluates the condition again with the suggested types, if they differ. Call it right after `evaluateLine`. */
  check(row: ExpressionRow, isKept: boolean): void {
    let mismatched: RowExpressionColumnReference[] | undefined;
    for (const use of this.uses) {
      const value = retypeCell(use, row);
      if (value === undefined) continue;
      use.value = value;
      mismatched ??= [];
      mismatched.push(use);
    }
    if (mismatched && this.hasOtherResult(isKept) && this.count++ === 0) this.first = mismatched;
  }

  private hasOtherResult(isKept: boolean): boolean {
    try {
      const result = this.condition.evaluate();
      return !(result instanceof PythonError) && isTruthy(result) !== isKept;
    } catch {
      // Only the real evaluation may fail the job for exceeding a limit. The check ends, as it would be slow.
      this.uses = [];
      return false;
    }
  }

  notes(): string[] {
    if (this.count === 0) return [];
    const asText = this.first.filter(({ suggested }) => suggested === 'number');
    const columns = new Set((asText.length > 0 ? asText : this.first).map(({ name }) => name));
    const names = [...columns].slice(0, NAMED_COLUMNS_MAX);
    const subject = `${names.join(', ')} ${names.length === 1 ? 'was' : 'were'}`;
    const effect = `which changed the result for ${this.count} line(s)`;
    // `float()` omits the lines with text, which a condition such as `c1 in (1, 'X')` is meant to keep.
    const advice = asText.some(({ equals }) => equals === 'number') ? 'Quote the numbers, or' : 'To compare numbers,';
    return [
      asText.length > 0
        ? `${subject} compared as text, ${effect}. One cell such as "." makes a column text. ${advice} write ${names.map((name) => `float(${name})`).join(', ')}.`
        : `${subject} read as numbers but compared with text, ${effect}. Compare with a number without quotes.`,
    ];
  }
}

/** Returns the cell as the suggested type, or undefined if it has that type already or cannot have it. */
function retypeCell(
  { column, suggested, value }: RowExpressionColumnReference,
  row: ExpressionRow,
): PyValue | undefined {
  if (suggested === 'text') return typeof value === 'string' ? undefined : (getRowCell(row, column) ?? undefined);
  if (typeof value !== 'string') return undefined;
  const parsed = parseTabularCell(value, undefined) ?? null;
  // "nan" stays text: as a number, it would not equal itself.
  return Number.isNaN(toJsNumber(parsed) ?? Number.NaN) ? undefined : parsed;
}
