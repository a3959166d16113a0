/**
 * Finds what each part of a row expression does with its operands. A column's type is only a guess, which a single "."
 * turns into text, so the operation decides how a cell is read. Pure.
 */
import type { PythonExpressionNode } from '../cheetah/syntax.js';
import { toJsNumber } from '../cheetah/values.js';
import { parseFloatCell } from './numbers.js';

/** The operands of one operation share one object. */
export type OperandRole =
  /** `sequence`: text or a list, as in `len(c1)`. */
  | { kind: 'text' | 'sequence' | 'number' }
  /** Tested for equality with numbers, and perhaps with the `quoted` texts too, as in `c1 in (1, 'X')`. */
  | { kind: 'listed'; quoted: string[] }
  /** Combined only with other columns, by an operation that applies to both numbers and text. */
  | { kind: 'arithmetic' | 'order' | 'equality' };

type Node = PythonExpressionNode;
type Roles = [Node, OperandRole][];

const TAKES_NUMBERS = /^(?:abs|ceil|divmod|exp|floor|log|log2|log10|pow|round|sqrt|sum)$/;
const METHODS_RETURNING_NUMBERS = /^(?:count|r?find|r?index)$/;
/** Operators that only apply to numbers. `+`, `*` and `%` also apply to strings. */
const ARITHMETIC = new Set(['-', '/', '//', '**']);
const ORDERINGS = new Set(['<', '<=', '>', '>=']);

/** Returns the roles of the operands of `node`, whose own role is `role`. An operand without one has its column's type. */
export function findOperandRoles(node: Node, role: OperandRole | undefined): Roles {
  if (node.kind === 'attribute' || node.kind === 'index' || node.kind === 'slice')
    return assign([node.object], { kind: 'sequence' });
  if (node.kind === 'compare') return findComparedRoles(node);
  if (node.kind === 'if') return role ? assign([node.then, node.otherwise], role) : [];
  const name = calledName(node);
  const all = operands(node);
  if (isCalculation(node)) return assign(all.flatMap(listItems), { kind: 'number' });
  if (node.kind === 'binary') return findBinaryRoles(node, role);
  if (name === 'len') return assign(all, { kind: 'sequence' });
  if (name === 'str' && role?.kind === 'text') return assign(all, role);
  const items = all.flatMap(listItems);
  if (!/^(?:min|max|sorted)$/.test(name) || items.length < 2) return [];
  return role?.kind === 'number' ? assign(items, role) : findOrderedRoles(items);
}

function findBinaryRoles(node: Node & { kind: 'binary' }, role: OperandRole | undefined): Roles {
  const all = operands(node);
  const isJoining = node.rest.every(({ operator }) => operator === '+');
  // `str(c2)` stays as Python prints it, unless it is compared with text.
  if (isJoining && (all.some(isText) || role?.kind === 'text' || role?.kind === 'sequence'))
    return assign(
      all.filter((one) => calledName(one) !== 'str'),
      { kind: 'sequence' },
    );
  if (all.some(isText)) return [];
  if (role?.kind === 'number' || role?.kind === 'listed') return assign(all, { kind: 'number' });
  return assign(all, { kind: 'arithmetic' });
}

function findComparedRoles(node: Node & { kind: 'compare' }): Roles {
  const values = operands(node).flatMap(listItems);
  if (node.rest.some(({ operator }) => ORDERINGS.has(operator))) return findOrderedRoles(values);
  const searched = node.rest.filter(({ operator, right }) => operator.endsWith('in') && right.kind === 'name');
  if (searched.length > 0) {
    const sequences = searched.map(({ right }) => right);
    return [...assign(values, { kind: 'text' }), ...assign(sequences, { kind: 'sequence' })];
  }
  if (values.some(isNumber)) return assign(values, { kind: 'listed', quoted: values.flatMap(listQuoted) });
  if (values.some(isText)) return assign(values, { kind: 'text' });
  return values.every(isColumnTerm) ? assign(values, { kind: 'equality' }) : [];
}

function findOrderedRoles(values: Node[]): Roles {
  if (values.some(isNumber)) return assign(values, { kind: 'number' });
  // In `c2<'0.05'`, a numeric column must stay numeric and fail, because as text, 1e-9 would be the larger.
  if (values.flatMap(listQuoted).some((text) => parseFloatCell(text) !== undefined)) return [];
  return assign(values, { kind: values.some(isText) ? 'text' : 'order' });
}

function assign(nodes: Node[], role: OperandRole): Roles {
  return nodes.map((node) => [node, role]);
}

export function listItems(node: Node): Node[] {
  return node.kind === 'list' || node.kind === 'tuple' || node.kind === 'set' ? node.items : [node];
}

function listQuoted(node: Node): string[] {
  return node.kind === 'literal' && typeof node.value === 'string' ? [node.value] : [];
}

function isCalculation(node: Node): boolean {
  if (node.kind !== 'binary') return node.kind === 'sign' || TAKES_NUMBERS.test(calledName(node));
  return node.rest.some(({ operator }) =>
    operator === '+' ? operands(node).some(isNumber) : ARITHMETIC.has(operator),
  );
}

function isNumber(node: Node): boolean {
  if (node.kind === 'literal') return toJsNumber(node.value) !== undefined;
  const isCounted = METHODS_RETURNING_NUMBERS.test(calledMethod(node));
  return isCounted || isCalculation(node) || /^(?:float|int|len|range)$/.test(calledName(node));
}

/** Whether a part has the type of the columns in it. */
function isColumnTerm(node: Node): boolean {
  if (node.kind !== 'binary' && !/^(?:min|max)$/.test(calledName(node))) return node.kind === 'name';
  return operands(node).every((one) => isNumber(one) || isColumnTerm(one));
}

/** Whether a part gives text, or a list of texts. */
function isText(node: Node): boolean {
  if (node.kind === 'index' || node.kind === 'slice') return node.object.kind === 'name' || isText(node.object);
  if (node.kind === 'binary') return operands(node).flatMap(listItems).some(isText);
  if (calledMethod(node) !== '') return !/^is|swith$/.test(calledMethod(node)) && !isNumber(node);
  return node.kind === 'format' || calledName(node) === 'str' || listQuoted(node).length > 0;
}

function calledName(node: Node): string {
  return node.kind === 'call' && node.callee.kind === 'name' ? node.callee.name : '';
}

function calledMethod(node: Node): string {
  return node.kind === 'call' && node.callee.kind === 'attribute' ? node.callee.name : '';
}

function operands(node: Node): Node[] {
  if (node.kind === 'binary' || node.kind === 'compare') return [node.first, ...node.rest.map(({ right }) => right)];
  if (node.kind === 'call') return node.args.flatMap(({ name, value }) => (name === undefined ? [value] : []));
  return node.kind === 'sign' ? [node.operand] : [];
}
