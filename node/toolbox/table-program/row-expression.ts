/**
 * A user's Python expression over the columns c1, c2, … of one line. It runs in the bounded interpreter of the
 * templates, which generates no code and reaches nothing but the values that it is given.
 */
import type { CompiledPythonExpression } from '../cheetah/compile-expression.js';
import { PythonError, UnlocatedTemplateError, valueError } from '../cheetah/errors.js';
import { CheetahInterpreterState, type CheetahVariableFrame } from '../cheetah/machine.js';
import { PYTHON_MATH_MODULE } from '../cheetah/module-math.js';
import { DEFAULT_CHEETAH_LIMITS, parseExpression } from '../cheetah/template.js';
import type { PyValue } from '../cheetah/values.js';
import { chooseCellReader, type ExpressionColumn, isNumericType } from './cell-readers.js';
import { explainMisspeltNumber } from './cells.js';
import { decodeByteString, getTabularCell, quoteExcerptForMessage } from './lines.js';
import {
  CACHED_ERRORS_MAX,
  findNumberedColumn,
  RowCompiler,
  type RowExpressionColumnReference,
} from './row-compiler.js';

const MATH_FUNCTIONS = PYTHON_MATH_MODULE.filter(([name]) => /^(?:ceil|exp|floor|log|log2|log10|sqrt)$/.test(name));
/** Interpreter limits per line. A cell may hold a whole sequence, so values may be longer than in a template. */
const LIMITS = { ...DEFAULT_CHEETAH_LIMITS, valueUnitsMax: 16_000_000 };

/** A line of a table, or its cells. A cell that is null has the value None, and using an undefined one is an error. */
export type ExpressionRow = string | readonly (string | null | undefined)[];

export class TabularRowExpression {
  readonly uses: RowExpressionColumnReference[];
  private readonly frame: CheetahVariableFrame;
  private readonly compiler: RowCompiler;
  private readonly cellErrors = new Map<string | number, PythonError>();
  /** The text columns of each comparison of their order. Their cells are numbers only on lines where all of them are. */
  private orderedTexts: RowExpressionColumnReference[][] = [];
  private readonly run: CompiledPythonExpression;

  constructor(source: string, functions: Iterable<readonly [string, PyValue]> = [], findColumn = findNumberedColumn) {
    const names = new Map([...MATH_FUNCTIONS, ...functions]);
    const machine = new CheetahInterpreterState(names, { limits: LIMITS, python: 3, bareNames: true });
    const compiler = new RowCompiler(machine, findColumn);
    try {
      this.run = compiler.compile(parseExpression(source.trim(), 3));
      compiler.checkNames();
    } catch (error) {
      if (!(error instanceof UnlocatedTemplateError)) throw error;
      const reason = error.fault === 'unsupported' ? `${error.reason} is not known` : error.reason;
      throw new Error(`The expression cannot be used: ${reason}. The tool's help describes the syntax.`);
    }
    this.compiler = compiler;
    this.uses = compiler.uses;
    this.frame = machine.frame();
    this.setColumns(() => ({ type: undefined, holdsText: () => false }));
  }

  /** Chooses how cells are read. Until it is called, the columns have no types and are taken to hold numbers. */
  setColumns(describe: (column: number) => ExpressionColumn): void {
    const columns = new Map(this.uses.map(({ column }) => [column, describe(column)]));
    const columnOf = ({ column }: RowExpressionColumnReference) => columns.get(column) as ExpressionColumn;
    this.orderedTexts = [];
    for (const [role, uses] of Map.groupBy(this.uses, ({ role }) => role)) {
      const isAmongText = () => uses.some((use) => columnOf(use).holdsText());
      for (const use of uses) use.read = chooseCellReader(role, columnOf(use), isAmongText);
      if (role?.kind === 'order' && !uses.some((use) => isNumericType(columnOf(use).type)) && isAmongText())
        this.orderedTexts.push(uses);
    }
  }

  /**
   * Evaluates the expression. A Python exception affects one line and is returned; an exceeded limit throws and fails
   * the job.
   */
  evaluate(): PyValue | PythonError {
    this.frame.machine.resetCounts();
    try {
      const value = this.run(this.frame);
      return this.compiler.takeError() ?? value;
    } catch (thrown) {
      const error = this.compiler.takeError() ?? thrown;
      if (error instanceof PythonError) return error;
      if (error instanceof UnlocatedTemplateError)
        throw new Error(`The expression cannot be used: it needs ${error.reason}.`);
      throw error;
    }
  }

  evaluateLine(row: ExpressionRow): PyValue | PythonError {
    return this.readRow(row) ?? this.evaluate();
  }

  /** Sets the value of each reference. Returns an error if a line lacks a column. */
  readRow(row: ExpressionRow): PythonError | undefined {
    for (const use of this.uses) {
      const cell = getRowCell(row, use.column);
      if (typeof cell === 'string') {
        const value = use.read(cell);
        use.hasValues ||= value !== undefined;
        use.value = value ?? this.getCellError(cell);
      } else if (typeof row === 'string') return this.getCellError(use.column);
      else use.value = cell;
    }
    for (const uses of this.orderedTexts) {
      if (!uses.some(({ value }) => typeof value === 'string')) continue;
      for (const use of uses) {
        const cell = getRowCell(row, use.column);
        if (typeof cell === 'string') use.value = decodeByteString(cell);
      }
    }
    return undefined;
  }

  /**
   * Call it before skipping a line that could not be evaluated.
   * @throws If a cell of the line was not read only because its number is misspelt.
   */
  rejectMisspeltNumbers(line: string, number: number): void {
    for (const { column, role } of this.uses) {
      const cell = role?.kind === 'text' || role?.kind === 'sequence' ? undefined : getTabularCell(line, column);
      const misspelling = cell && explainMisspeltNumber(cell, column);
      if (misspelling) throw new Error(`Line ${number}: ${misspelling}`);
    }
  }

  /** Returns a column in which the expression needs numbers, and has met none. */
  findColumnWithoutNumbers(): number | undefined {
    return this.uses.find(({ hasValues }) => !hasValues)?.column;
  }

  /** Returns the error for the number of a missing column, or for the text of a cell that should be a number. */
  private getCellError(cause: string | number): PythonError {
    let error = this.cellErrors.get(cause);
    if (error) return error;
    error = valueError(
      typeof cause === 'number' ? `there is no column ${cause}` : `${quoteExcerptForMessage(cause)} is not a number`,
    );
    if (this.cellErrors.size < CACHED_ERRORS_MAX) this.cellErrors.set(cause, error);
    return error;
  }
}

function getRowCell(row: ExpressionRow, column: number): string | null | undefined {
  return typeof row === 'string' ? getTabularCell(row, column) : row[column - 1];
}
