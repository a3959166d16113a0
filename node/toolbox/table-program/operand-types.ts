/**
 * Finds the operands of a table column expression that must be text or must be numbers. A column of the wrong type
 * would make Python raise an error on every line, so reading it as the required type changes no valid result. Pure.
 */
import type { PythonExpressionNode } from '../cheetah/syntax.js';
import { toJsNumber } from '../cheetah/values.js';
import { parseFloatCell } from './numbers.js';

export type ColumnExpressionOperandType = 'text' | 'number';

const TAKES_NUMBERS = /^(?:abs|ceil|exp|floor|log|log2|log10|pow|round|sqrt)$/;
/** Operators that only apply to numbers. `+`, `*` and `%` also apply to strings. */
const ARITHMETIC = new Set(['-', '/', '//', '**']);
const ORDERINGS = new Set(['<', '<=', '>', '>=']);

export function findOperandsRequiringText(node: PythonExpressionNode): PythonExpressionNode[] {
  if (node.kind === 'attribute' || node.kind === 'index' || node.kind === 'slice') return [node.object];
  if (node.kind !== 'compare') return calledName(node) === 'len' ? operands(node) : [];
  return node.rest.filter(({ operator }) => operator === 'in' || operator === 'not in').map(({ right }) => right);
}

/** Returns the operands of `node` that must be numbers. `needed` is the type that its parent requires of `node`. */
export function findOperandsRequiringNumbers(
  node: PythonExpressionNode,
  needed: ColumnExpressionOperandType | undefined,
): PythonExpressionNode[] {
  const all = operands(node);
  const passesTypeOn = node.kind === 'binary' || (/^(?:min|max)$/.test(calledName(node)) && all.length > 1);
  const isOrdering = node.kind === 'compare' && node.rest.every(({ operator }) => ORDERINGS.has(operator));
  return isCalculation(node) || (passesTypeOn && needed === 'number') || (isOrdering && all.some(isNumber)) ? all : [];
}

/** The operands of `==`, `!=` or `in` against literals, each with the type of those literals. */
export function findEqualityOperands(
  node: PythonExpressionNode,
): [PythonExpressionNode, ColumnExpressionOperandType][] {
  if (node.kind !== 'compare' || node.rest.some(({ operator }) => ORDERINGS.has(operator))) return [];
  const values = operands(node).flatMap((one) => (one.kind === 'list' || one.kind === 'tuple' ? one.items : [one]));
  if (values.some(isNumber)) return values.map((one) => [one, 'number']);
  return values.some(({ kind }) => kind === 'literal') ? values.map((one) => [one, 'text']) : [];
}

/**
 * The operands whose type a comparison suggests, although either type is valid: text if they are compared with a quoted
 * value, and numbers if they are compared only with numbers or columns, or with a list such as `(1, 2, 'X')`.
 */
export function findSuggestedTypes(node: PythonExpressionNode): [PythonExpressionNode, ColumnExpressionOperandType][] {
  if (node.kind !== 'compare') return [];
  const values = operands(node).flatMap((one) => (one.kind === 'list' || one.kind === 'tuple' ? one.items : [one]));
  const quoted = values.flatMap((one) => (one.kind === 'literal' && typeof one.value === 'string' ? [one.value] : []));
  if (quoted.length > 0) {
    if (values.some(isNumber) && quoted.every((text) => parseFloatCell(text) === undefined))
      return values.map((one) => [one, 'number']);
    return values.flatMap((one) => (calledName(one) === 'str' ? operands(one) : [one])).map((one) => [one, 'text']);
  }
  const terms = values.flatMap(listTerms);
  return terms.every((one) => one.kind === 'name' || isNumber(one)) ? terms.map((one) => [one, 'number']) : [];
}

function listTerms(node: PythonExpressionNode): PythonExpressionNode[] {
  return node.kind === 'binary' || /^(?:min|max)$/.test(calledName(node)) ? operands(node).flatMap(listTerms) : [node];
}

function isCalculation(node: PythonExpressionNode): boolean {
  if (node.kind !== 'binary') return node.kind === 'sign' || TAKES_NUMBERS.test(calledName(node));
  return node.rest.some(({ operator }) =>
    operator === '+' ? operands(node).some(isLiteralNumber) : ARITHMETIC.has(operator),
  );
}

function isLiteralNumber(node: PythonExpressionNode): boolean {
  return node.kind === 'literal' && toJsNumber(node.value) !== undefined;
}

function isNumber(node: PythonExpressionNode): boolean {
  return isLiteralNumber(node) || isCalculation(node) || /^(?:float|int|len)$/.test(calledName(node));
}

function calledName(node: PythonExpressionNode): string {
  return node.kind === 'call' && node.callee.kind === 'name' ? node.callee.name : '';
}

function operands(node: PythonExpressionNode): PythonExpressionNode[] {
  if (node.kind === 'binary' || node.kind === 'compare') return [node.first, ...node.rest.map(({ right }) => right)];
  if (node.kind === 'call') return node.args.map(({ value }) => value);
  return node.kind === 'sign' ? [node.operand] : [];
}
