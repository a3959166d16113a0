/** Compiles a row expression, and lists its references to columns with their roles. */
import { type CompiledPythonExpression, PythonExpressionCompiler } from '../cheetah/compile-expression.js';
import { PythonError, UnlocatedTemplateError } from '../cheetah/errors.js';
import type { CheetahInterpreterState } from '../cheetah/machine.js';
import { getBoundMethod } from '../cheetah/methods.js';
import type { ComprehensionClause, PythonExpressionNode } from '../cheetah/syntax.js';
import { isTruthy, type PyValue } from '../cheetah/values.js';
import type { CellReader } from './cell-readers.js';
import { decodeByteString } from './lines.js';
import { findOperandRoles, listItems, type OperandRole } from './operand-types.js';

const BUILTINS = new Set(
  `abs all any bin bool chr divmod float format hex int len list map max min oct ord pow range reversed round set sorted
   str sum type True False None`.split(/\s+/),
);
/** Creating and throwing an error costs as much as ten lines, and cells such as `NA` cause the same one many times. */
export const CACHED_ERRORS_MAX = 64;

/** Returns the number of the column that a name stands for, from 1, or undefined if it is no column's name. */
type ColumnFinder = (name: string) => number | undefined;

export const findNumberedColumn: ColumnFinder = (name) =>
  /^c[1-9]\d*$/.test(name) ? Number(name.slice(1)) : undefined;

/** One reference to a column in an expression. */
export interface RowExpressionColumnReference {
  column: number;
  role: OperandRole | undefined;
  read: CellReader;
  /** Whether any cell could be read so far. */
  hasValues: boolean;
  /** The current value. An error counts only if the evaluation gets here, so `c2=='NA' or c2<1` works. */
  value: PyValue | PythonError | undefined;
}

/**
 * Compiles column references and rejects unknown names up front. As per-line errors, they would just give an empty
 * output.
 */
export class RowCompiler extends PythonExpressionCompiler {
  readonly uses: RowExpressionColumnReference[] = [];
  private readonly roles = new Map<PythonExpressionNode, OperandRole>();
  /** A part may be compiled twice, and then has two references. */
  private readonly nodes = new Map<RowExpressionColumnReference, PythonExpressionNode>();
  private readonly read = new Set<string>();
  private readonly callees = new Set<PythonExpressionNode>();
  private readonly loopVariables = new Set<string>();
  /** The role of each loop variable where it was last used. */
  private readonly loopRoles = new Map<string, OperandRole | undefined>();
  /** The enclosing comprehensions. Their variables apply everywhere but in their first source. */
  private scopes: { names: string[]; source: PythonExpressionNode | undefined }[] = [];
  /** Whether a part may depend on a variable other than a column. */
  private hasLocalScopes = false;
  /** The first error of the current evaluation, if it was cached and so not thrown. */
  private error: PythonError | undefined;
  /** The error of the first cell that the current evaluation needed as a number. It precedes `error`. */
  private cellError: PythonError | undefined;

  constructor(
    private readonly machine: CheetahInterpreterState,
    private readonly findColumn: ColumnFinder,
  ) {
    super(3, new Map());
  }

  override compile(node: PythonExpressionNode): CompiledPythonExpression {
    for (const [operand, role] of findOperandRoles(node, this.roles.get(node))) this.roles.set(operand, role);
    const outerScopes = this.scopes;
    const scopes = outerScopes.filter(({ source }) => source !== node);
    if (node.kind === 'name') {
      // An attribute of a GFF file may be named like a function, as `type` is. A loop variable is no attribute either.
      const isLoopVariable =
        scopes.some(({ names }) => names.includes(node.name)) && findNumberedColumn(node.name) === undefined;
      const column = this.callees.has(node) || isLoopVariable ? undefined : this.findColumn(node.name);
      if (column !== undefined) return this.column(node.name, column, node);
      this.read.add(node.name);
      if (isLoopVariable) this.loopRoles.set(node.name, this.roles.get(node));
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
    const run = node.kind === 'or' ? this.compileAlternatives(node.items) : super.compile(node);
    this.scopes = outerScopes;
    if (node.kind === 'comprehension') for (const clause of node.clauses) this.passLoopRole(clause);
    const [use, ...others] = this.uses.slice(earlierUses);
    const isOperation = node.kind === 'compare' || node.kind === 'binary' || node.kind === 'call';
    return use && others.length === 0 && isOperation && !this.hasLocalScopes ? this.cachingErrors(run, use) : run;
  }

  takeError(): PythonError | undefined {
    const error = this.cellError ?? this.error;
    this.cellError = undefined;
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

  /** In `any(x>5 for x in [c2, c3])`, the columns have the role of `x`. */
  private passLoopRole({ target, source }: ComprehensionClause): void {
    if (target.kind !== 'name' || source.kind === 'name') return;
    const items = new Set(listItems(source));
    for (const [use, node] of this.nodes) if (items.has(node)) use.role = this.loopRoles.get(target.name);
  }

  /** Compiles `or`. One true comparison makes it true, even if an earlier one met a cell such as `NA`. */
  private compileAlternatives(items: readonly PythonExpressionNode[]): CompiledPythonExpression {
    const alternatives = items.map((item) => this.compile(item));
    return (frame) => {
      if (this.cellError) return false;
      let undecided: PythonError | undefined;
      let value: PyValue = false;
      for (const alternative of alternatives) {
        value = alternative(frame);
        if (this.error) return false;
        if (this.cellError) {
          undecided ??= this.cellError;
          this.cellError = undefined;
        } else if (value === true) return true;
        else if (isTruthy(value)) break;
      }
      this.cellError = undecided;
      return value;
    };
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
    const role = this.roles.get(node);
    const use: RowExpressionColumnReference = {
      column,
      role,
      read: decodeByteString,
      hasValues: false,
      value: undefined,
    };
    this.uses.push(use);
    this.nodes.set(use, node);
    return () => {
      const { value } = use;
      if (value === undefined) throw new PythonError('NameError', `name '${name}' is not defined`);
      if (!(value instanceof PythonError)) return value;
      // Throwing would be slow, so the evaluation continues with a placeholder.
      if (!this.error) this.cellError ??= value;
      return 1;
    };
  }
}
