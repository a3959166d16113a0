/** Compiles a Python program whose value is that of its last expression, such as a block in a job routing rule. */
import { PythonExpressionCompiler } from './compile-expression.js';
import { TemplateStatementCompiler } from './compile-statement.js';
import { CheetahTemplateParseContext } from './context.js';
import { type TemplateLocation, templateSyntaxError, withTemplateLocation } from './errors.js';
import { type CheetahInterpreterLimits, CheetahInterpreterState, type TemplateVariables } from './machine.js';
import { parsePythonProgram } from './statement.js';
import type { CheetahSyntaxNode, PythonImport } from './syntax.js';
import type { PyValue } from './values.js';

export interface CompiledPythonProgram {
  nodes: readonly CheetahSyntaxNode[];
  /** The program's imports. The caller decides what they mean, and supplies them among the variables. */
  imports: readonly PythonImport[];
  /** Whether the program assigns or defines the name anywhere. */
  defines(name: string): boolean;
  /** @throws `TemplateError` */
  run(names: TemplateVariables, limits: CheetahInterpreterLimits): PyValue;
}

/**
 * Compiles a program. Unless `hasValue` is set, it may end with any statement and evaluates to None.
 * @throws `TemplateError`
 */
export function compilePythonProgram(
  source: string,
  place: TemplateLocation,
  hasValue: boolean,
): CompiledPythonProgram {
  const compile = (): CompiledPythonProgram => {
    const context = new CheetahTemplateParseContext(3);
    const { imports, nodes } = parsePythonProgram(source, context);
    context.finish();
    const last = nodes.at(-1);
    if (hasValue && last?.kind !== 'silent') throw templateSyntaxError('it must end with an expression', last?.at);
    const expressions = new PythonExpressionCompiler(3, new Map());
    const body = new TemplateStatementCompiler(expressions).body(hasValue ? nodes.slice(0, -1) : nodes);
    const value = hasValue && last?.kind === 'silent' ? expressions.compile(last.value) : () => null;
    return {
      nodes,
      imports,
      defines: (name) => context.defines(name),
      run: (names, limits) => {
        const machine = new CheetahInterpreterState(names, { limits, python: 3, bareNames: true });
        const evaluate = () => {
          const frame = machine.frame();
          if (body(frame) !== 'next') throw templateSyntaxError("'return' outside a function");
          return value(frame);
        };
        return withTemplateLocation(source, place, () => machine.at, evaluate);
      },
    };
  };
  return withTemplateLocation(source, place, () => 0, compile);
}
