/** Compiles comprehensions to closures. Each runs in its own frame, as in Python 3. */
import type {
  CompiledPythonAssignment,
  CompiledPythonExpression,
  PythonExpressionCompiler,
} from './compile-expression.js';
import { templateSyntaxError } from './errors.js';
import { createPythonIterator, generatorToIterator } from './iterate.js';
import type { CheetahVariableFrame } from './machine.js';
import { setPyItem } from './subscript.js';
import type { PythonExpressionNode } from './syntax.js';
import { isTruthy, PyDict, PyIterator, PySet, type PyValue } from './values.js';

interface CompiledClause {
  target: CompiledPythonAssignment;
  source: CompiledPythonExpression;
  tests: CompiledPythonExpression[];
}

export function compileComprehension(
  e: Extract<PythonExpressionNode, { kind: 'comprehension' }>,
  compiler: PythonExpressionCompiler,
  python: 2 | 3,
): CompiledPythonExpression {
  const [first] = e.clauses;
  if (!first) throw templateSyntaxError('a comprehension without a for', e.at);
  const source = compiler.compile(first.source);
  const clauses = e.clauses.map(
    (clause): CompiledClause => ({
      target: compiler.store(clause.target),
      source: compiler.compile(clause.source),
      tests: clause.tests.map((test) => compiler.compile(test)),
    }),
  );
  const item = compiler.compile(e.item);
  const value = e.value && compiler.compile(e.value);
  // Python 2 list comprehensions share the variables of the enclosing function.
  const shared = python === 2 && e.of === 'list';
  const { at } = e;
  return (frame) => {
    const { machine } = frame;
    const outer = source(frame);
    machine.at = at;
    const next = createPythonIterator(outer);
    const inner = shared ? frame : machine.frame(frame);
    if (e.of === 'generator')
      return new PyIterator('generator', generatorToIterator(generate(clauses, inner, item, next)));
    if (e.of === 'dict') {
      const dict = new PyDict();
      each(clauses, 0, inner, next, () => {
        const key = item(inner);
        setPyItem(dict, key, value ? value(inner) : null, machine);
      });
      return dict;
    }
    const items: PyValue[] = [];
    each(clauses, 0, inner, next, () => {
      machine.fits(items.length + 1);
      items.push(item(inner));
    });
    return e.of === 'set' ? new PySet(items) : items;
  };
}

function each(
  clauses: readonly CompiledClause[],
  depth: number,
  frame: CheetahVariableFrame,
  next: () => PyValue | undefined,
  work: () => void,
): void {
  const clause = clauses[depth];
  if (!clause) return;
  const { machine } = frame;
  for (let item = next(); item !== undefined; item = next()) {
    machine.step();
    clause.target(frame, item);
    if (!clause.tests.every((test) => isTruthy(test(frame)))) continue;
    const inner = clauses[depth + 1];
    if (inner) each(clauses, depth + 1, frame, createPythonIterator(inner.source(frame)), work);
    else work();
  }
}

function* generate(
  clauses: readonly CompiledClause[],
  frame: CheetahVariableFrame,
  item: CompiledPythonExpression,
  next: () => PyValue | undefined,
  depth = 0,
): Generator<PyValue, undefined> {
  const clause = clauses[depth];
  if (!clause) return;
  for (let one = next(); one !== undefined; one = next()) {
    frame.machine.step();
    clause.target(frame, one);
    if (!clause.tests.every((test) => isTruthy(test(frame)))) continue;
    const inner = clauses[depth + 1];
    if (inner) yield* generate(clauses, frame, item, createPythonIterator(inner.source(frame)), depth + 1);
    else yield item(frame);
  }
}
