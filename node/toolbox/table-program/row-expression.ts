/**
 * A user's Python expression over the columns c1, c2, … of one line. It runs in the bounded interpreter of the
 * templates, which generates no code and reaches nothing but the values that it is given.
 */
import { type CompiledPythonExpression, PythonExpressionCompiler } from '../cheetah/compile-expression.js';
import { PythonError, UnlocatedTemplateError, valueError } from '../cheetah/errors.js';
import { CheetahInterpreterState, type CheetahVariableFrame } from '../cheetah/machine.js';
import { getBoundMethod } from '../cheetah/methods.js';
import { PYTHON_MATH_MODULE } from '../cheetah/module-math.js';
import type { PythonExpressionNode } from '../cheetah/syntax.js';
import { DEFAULT_CHEETAH_LIMITS, parseExpression } from '../cheetah/template.js';
import { PyFloat, type PyValue } from '../cheetah/values.js';
import { decodeByteString, getTabularCell, quoteExcerptForMessage } from './lines.js';
import { parseFloatCell, parseIntegerCell } from './numbers.js';
import {
  type ColumnExpressionOperandType,
  findEqualityOperands,
  findOperandsRequiringNumbers,
  findOperandsRequiringText,
  findSuggestedTypes,
} from './operand-types.js';

const BUILTINS = new Set(
  `abs all any bin bool chr divmod float format hex int len list map max min oct ord pow range reversed round set sorted
   str sum type True False None`.split(/\s+/),
);
const MATH_FUNCTIONS = PYTHON_MATH_MODULE.filter(([name]) => /^(?:ceil|exp|floor|log|log2|log10|sqrt)$/.test(name));
/** Interpreter limits per line. A cell may hold a whole sequence, so values may be longer than in a template. */
const LIMITS = { ...DEFAULT_CHEETAH_LIMITS, valueUnitsMax: 16_000_000 };
/** Creating and throwing an error costs as much as ten lines, and cells such as `NA` cause the same one many times. */
const CACHED_ERRORS_MAX = 64;

/** A line of a table, or its cells. A cell that is null has the value None, and using an undefined one is an error. */
export type ExpressionRow = string | readonly (string | null | undefined)[];
/** Returns the number of the column that a name stands for, from 1, or undefined if it is no column's name. */
type ColumnFinder = (name: string) => number | undefined;

const findNumberedColumn: ColumnFinder = (name) => (/^c[1-9]\d*$/.test(name) ? Number(name.slice(1)) : undefined);

/** One reference to a column in an expression. The caller sets `value` before each evaluation. */
export interface RowExpressionColumnReference {
  name: string;
  column: number;
  needs: ColumnExpressionOperandType | undefined;
  /** The type of the literals with which this column reference is compared for equality. */
  equals: ColumnExpressionOperandType | undefined;
  /** The type that the user probably means in this comparison, whatever the type of the column. */
  suggested: ColumnExpressionOperandType | undefined;
  value: PyValue | undefined;
}

export class TabularRowExpression {
  readonly uses: RowExpressionColumnReference[];
  private readonly frame: CheetahVariableFrame;
  private readonly compiler: RowCompiler;
  private readonly cellErrors = new Map<string | number, PythonError>();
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
    // In `c2>5 and c2!=9`, both uses must see a number, or the second would be true for every line.
    const numbers = new Set(this.uses.filter(({ needs }) => needs === 'number').map(({ column }) => column));
    for (const use of this.uses) if (use.equals === 'number' && numbers.has(use.column)) use.needs ??= 'number';
    this.frame = machine.frame();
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

  /**
   * Evaluates the expression for a line with the given column types. With `byCell`, types are inferred per cell, except
   * in comparisons with text.
   */
  evaluateLine(row: ExpressionRow, types: readonly (string | undefined)[], byCell = false): PyValue | PythonError {
    for (const use of this.uses) {
      const cell = getRowCell(row, use.column);
      if (typeof cell !== 'string') {
        if (typeof row === 'string') return this.getCellError(use.column);
        use.value = cell;
        continue;
      }
      use.value = parseTabularCell(
        cell,
        typeFor(use, byCell && use.equals !== 'text' ? undefined : types[use.column - 1]),
      );
      if (use.value === undefined) return this.getCellError(cell);
    }
    return this.evaluate();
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

export function getRowCell(row: ExpressionRow, column: number): string | null | undefined {
  return typeof row === 'string' ? getTabularCell(row, column) : row[column - 1];
}

/**
 * Chooses the type to parse a cell as. A single "." makes a whole column text, yet `c2>5` must still see its numbers.
 */
function typeFor({ needs }: RowExpressionColumnReference, declared: string | undefined): string | undefined {
  if (needs === 'text') return 'str';
  return needs === 'number' && (declared === 'str' || declared === 'list') ? undefined : declared;
}

/**
 * Parses a cell as the column type, or infers it if undefined. An `int` column may contain floats, since types are
 * sampled.
 */
export function parseTabularCell(cell: string, type: string | undefined): PyValue | undefined {
  if (type === 'str' || type === 'list') return decodeByteString(cell);
  const whole = type === 'float' ? undefined : parseIntegerCell(cell);
  if (whole !== undefined) return whole;
  const number = parseFloatCell(cell);
  if (number !== undefined) return new PyFloat(number);
  return type === 'int' || type === 'float' ? undefined : decodeByteString(cell);
}

/**
 * Compiles column references and rejects unknown names up front. As per-line errors, they would just give an empty
 * output.
 */
class RowCompiler extends PythonExpressionCompiler {
  readonly uses: RowExpressionColumnReference[] = [];
  private readonly needs = new Map<PythonExpressionNode, ColumnExpressionOperandType>();
  private readonly equals = new Map<PythonExpressionNode, ColumnExpressionOperandType>();
  private readonly suggested = new Map<PythonExpressionNode, ColumnExpressionOperandType>();
  private readonly read = new Set<string>();
  private readonly callees = new Set<PythonExpressionNode>();
  private readonly loopVariables = new Set<string>();
  /** The enclosing comprehensions. Their variables apply everywhere but in their first source. */
  private scopes: { names: string[]; source: PythonExpressionNode | undefined }[] = [];
  /** Whether a part may depend on a variable other than a column. */
  private hasLocalScopes = false;
  /** The first error of the current evaluation, if it was cached and so not thrown. */
  private error: PythonError | undefined;

  constructor(
    private readonly machine: CheetahInterpreterState,
    private readonly findColumn: ColumnFinder,
  ) {
    super(3, new Map());
  }

  override compile(node: PythonExpressionNode): CompiledPythonExpression {
    for (const operand of findOperandsRequiringText(node)) this.needs.set(operand, 'text');
    for (const operand of findOperandsRequiringNumbers(node, this.needs.get(node))) this.needs.set(operand, 'number');
    for (const [operand, type] of findEqualityOperands(node)) this.equals.set(operand, type);
    for (const [operand, type] of findSuggestedTypes(node)) this.suggested.set(operand, type);
    const outerScopes = this.scopes;
    const scopes = outerScopes.filter(({ source }) => source !== node);
    if (node.kind === 'name') {
      // An attribute of a GFF file may be named like a function, as `type` is. A loop variable is no attribute either.
      const isLoopVariable =
        scopes.some(({ names }) => names.includes(node.name)) && findNumberedColumn(node.name) === undefined;
      const column = this.callees.has(node) || isLoopVariable ? undefined : this.findColumn(node.name);
      if (column !== undefined) return this.column(node.name, column, node);
      this.read.add(node.name);
    } else if (node.kind === 'call') {
      this.callees.add(node.callee);
    } else if (node.kind === 'attribute') {
      const isMethod = getBoundMethod('', node.name, this.machine) ?? getBoundMethod([], node.name, this.machine);
      if (!isMethod || node.name.startsWith('_'))
        throw new UnlocatedTemplateError('unsupported', `the method "${node.name}"`);
    } else if (node.kind === 'comprehension') {
      const names = node.clauses.flatMap(({ target }) => (target.kind === 'name' ? target.name : []));
      for (const name of names) this.loopVariables.add(name);
      scopes.push({ names, source: node.clauses[0]?.source });
    }
    this.hasLocalScopes ||= node.kind === 'comprehension' || node.kind === 'lambda';
    const earlierUses = this.uses.length;
    this.scopes = scopes;
    const run = super.compile(node);
    this.scopes = outerScopes;
    const [use, ...others] = this.uses.slice(earlierUses);
    const isOperation = node.kind === 'compare' || node.kind === 'binary' || node.kind === 'call';
    return use && others.length === 0 && isOperation && !this.hasLocalScopes ? this.cachingErrors(run, use) : run;
  }

  takeError(): PythonError | undefined {
    const { error } = this;
    this.error = undefined;
    return error;
  }

  checkNames(): void {
    for (const name of this.read) {
      if (BUILTINS.has(name) || this.machine.names.has(name) || this.loopVariables.has(name)) continue;
      throw new UnlocatedTemplateError(
        'missing',
        `the name "${name}" is not known; columns are c1, c2, …, and text needs quotes`,
      );
    }
  }

  /**
   * Wraps a part that depends on one cell only. For a text that failed before, it notes the error and returns a
   * placeholder. The evaluation continues without effect, and the error replaces its result.
   */
  private cachingErrors(run: CompiledPythonExpression, use: RowExpressionColumnReference): CompiledPythonExpression {
    const errors = new Map<string, PythonError>();
    return (frame) => {
      const { value } = use;
      if (typeof value !== 'string') return run(frame);
      if (errors.size > 0) this.error ??= errors.get(value);
      if (this.error) return false;
      try {
        return run(frame);
      } catch (error) {
        if (error instanceof PythonError && errors.size < CACHED_ERRORS_MAX) errors.set(value, this.error ?? error);
        throw error;
      }
    };
  }

  private column(name: string, column: number, node: PythonExpressionNode): CompiledPythonExpression {
    const use: RowExpressionColumnReference = {
      name,
      column,
      needs: this.needs.get(node),
      equals: this.equals.get(node),
      suggested: this.suggested.get(node),
      value: undefined,
    };
    this.uses.push(use);
    return () => {
      if (use.value === undefined) throw new PythonError('NameError', `name '${name}' is not defined`);
      return use.value;
    };
  }
}
