/**
 * Parses Python expressions, allowing `$name` wherever a name is valid. Unsupported syntax is rejected at compile time.
 * Atoms are parsed in atoms.ts.
 */
import { type PythonAtomParserCallbacks, PythonExpressionAtomParser } from './atoms.js';
import type { CheetahTemplateParseContext } from './context.js';
import { createUnsupportedCheetahError, interpreterLimitError, templateSyntaxError } from './errors.js';
import type { PythonLexer } from './lexer.js';
import type {
  BinaryOperator,
  ComparisonOperator,
  ComprehensionClause,
  PythonAssignmentTarget,
  PythonCallArgumentNode,
  PythonExpressionNode,
  PythonFunctionParameterNode,
} from './syntax.js';

const DEPTH_MAX = 100;
const CLAUSES_MAX = 20;
const PRECEDENCE: ReadonlyMap<string, number> = new Map([
  ['|', 1],
  ['^', 2],
  ['&', 3],
  ['<<', 4],
  ['>>', 4],
  ['+', 5],
  ['-', 5],
  ['*', 6],
  ['/', 6],
  ['//', 6],
  ['%', 6],
]);
const COMPARISONS: ReadonlySet<string> = new Set(['==', '!=', '<', '<=', '>', '>=']);
const CLOSERS: ReadonlySet<string> = new Set([')', ']', '}', ':', '=', ';']);

export class PythonExpressionParser implements PythonAtomParserCallbacks {
  private depth = 0;
  private readonly atoms: PythonExpressionAtomParser;

  constructor(
    readonly lexer: PythonLexer,
    readonly context: CheetahTemplateParseContext,
  ) {
    this.atoms = new PythonExpressionAtomParser(this);
  }

  over(lexer: PythonLexer): PythonExpressionParser {
    return new PythonExpressionParser(lexer, this.context);
  }

  /** Parses a complete expression. A top-level comma creates a tuple. */
  parse(): PythonExpressionNode {
    return this.tupleFrom(this.starred());
  }

  tupleFrom(first: PythonExpressionNode): PythonExpressionNode {
    if (!this.lexer.isOperator(',')) {
      if (first.kind === 'star') throw templateSyntaxError("can't use a starred expression here", first.at);
      return first;
    }
    const items = [first];
    while (this.lexer.accept(',')) {
      if (this.endsHere()) break;
      items.push(this.starred());
    }
    return { kind: 'tuple', items, at: first.at };
  }

  /** Parses a `$name` placeholder in text, with its attributes, calls and indexes, up to the first space. */
  parsePlaceholder(): PythonExpressionNode {
    return this.atoms.chain(this.lexer.take());
  }

  /** Parses `${…}`, `$(…)` or `$[…]` after the opening bracket. A leading name has an implicit `$`. */
  parseEnclosed(close: string): { value: PythonExpressionNode; extra: PythonCallArgumentNode[] } {
    this.lexer.enter();
    const token = this.lexer.peek();
    if (token.kind === 'name' && !token.dollar) this.atoms.dollarAt = token.start;
    const first = this.expression();
    let value = first;
    const extra: PythonCallArgumentNode[] = [];
    if (token.kind === 'name' && !token.dollar && first.at === token.start && this.lexer.isOperator(',')) {
      this.lexer.take();
      if (!this.lexer.isOperator(close)) extra.push(...this.atoms.argumentList(close));
    } else value = this.tupleFrom(first);
    this.lexer.expect(close, 'at the end of the placeholder');
    this.lexer.leave();
    return { value, extra };
  }

  starred(): PythonExpressionNode {
    const token = this.lexer.peek();
    if (!this.lexer.isOperator('*')) return this.expression();
    this.lexer.take();
    return { kind: 'star', value: this.binary(1), at: token.start };
  }

  /** Parses the target of an assignment or a `for` loop. */
  parseTarget(): PythonAssignmentTarget {
    const first = this.oneTarget();
    if (!this.lexer.isOperator(',')) {
      if (first.kind === 'star')
        throw templateSyntaxError('starred assignment target must be in a list or tuple', first.at);
      return first;
    }
    const targets = [first];
    while (this.lexer.accept(',')) {
      if (this.lexer.isWord('in') || this.endsHere()) break;
      targets.push(this.oneTarget());
    }
    if (targets.filter(({ kind }) => kind === 'star').length > 1) {
      throw templateSyntaxError('multiple starred expressions in assignment', first.at);
    }
    return { kind: 'unpack', targets, at: first.at };
  }

  private oneTarget(): PythonAssignmentTarget {
    const token = this.lexer.peek();
    if (this.lexer.accept('*')) return { kind: 'star', target: this.oneTarget(), at: token.start };
    if (token.kind === 'operator' && (token.text === '(' || token.text === '[')) {
      const inner = this.atoms.bracketed(token.text, () => this.deeper(token.start, () => this.parseTarget()));
      return inner.kind === 'unpack' || token.text === '('
        ? inner
        : { kind: 'unpack', targets: [inner], at: token.start };
    }
    const expression = this.atoms.plainly(() => this.atoms.postfix(this.atoms.atom()));
    const { at } = expression;
    if (expression.kind === 'name') {
      this.context.make(expression.name);
      return { kind: 'name', name: expression.name, at };
    }
    if (expression.kind === 'index') return { kind: 'item', object: expression.object, index: expression.index, at };
    if (expression.kind === 'attribute') {
      return { kind: 'attribute', object: expression.object, name: expression.name, at };
    }
    throw createUnsupportedCheetahError('assignment to anything but a name, an item or an attribute', token.start);
  }

  private endsHere(): boolean {
    const token = this.lexer.peek();
    return token.kind === 'end' || (token.kind === 'operator' && CLOSERS.has(token.text));
  }

  private deeper<T>(at: number, work: () => T): T {
    if (++this.depth > DEPTH_MAX) {
      const fault = interpreterLimitError(`an expression nested more than ${DEPTH_MAX} levels deep`);
      fault.offset = at;
      throw fault;
    }
    const result = work();
    this.depth--;
    return result;
  }

  /** Parses a single expression, including conditionals and lambdas but not a bare tuple. */
  expression(): PythonExpressionNode {
    const at = this.lexer.peek().start;
    return this.deeper(at, () => {
      if (this.lexer.acceptWord('lambda')) return this.lambda(at);
      const then = this.or();
      if (!this.lexer.acceptWord('if')) return then;
      const test = this.or();
      this.lexer.expectWord('else');
      return { kind: 'if', test, then, otherwise: this.expression(), at: then.at };
    });
  }

  private lambda(at: number): PythonExpressionNode {
    const parameters = this.parameters(':');
    this.lexer.expect(':', 'after the parameters of a lambda');
    return { kind: 'lambda', parameters, body: this.expression(), at };
  }

  /** Parses a parameter list up to, but not including, `close`. If `plain` is set, `$` in defaults is ignored. */
  parameters(close: string, plain = false): PythonFunctionParameterNode[] {
    const initialValue = () => (plain ? this.atoms.plainly(() => this.expression()) : this.expression());
    const parameters: PythonFunctionParameterNode[] = [];
    while (!this.lexer.isOperator(close)) {
      const at = this.lexer.peek().start;
      const spread = this.lexer.accept('**') ? 2 : this.lexer.accept('*') ? 1 : 0;
      const name = this.lexer.takeName('the name of a parameter');
      if (parameters.some((other) => other.name === name)) {
        throw templateSyntaxError(`duplicate argument '${name}' in function definition`, at);
      }
      this.context.make(name);
      // Skip a type annotation. In a lambda, the colon ends the parameters.
      if (close === ')' && this.lexer.hasComments && this.lexer.accept(':')) this.expression();
      const initial = spread === 0 && this.lexer.accept('=') ? initialValue() : undefined;
      if (initial === undefined && spread === 0 && parameters.some((other) => other.initial)) {
        if (!parameters.some((other) => other.spread > 0)) {
          throw templateSyntaxError('non-default argument follows default argument', at);
        }
      }
      parameters.push({ name, initial, spread });
      if (!this.lexer.accept(',')) break;
    }
    return parameters;
  }

  or(): PythonExpressionNode {
    const first = this.and();
    if (!this.lexer.isWord('or')) return first;
    const items = [first];
    while (this.lexer.acceptWord('or')) items.push(this.and());
    return { kind: 'or', items, at: first.at };
  }

  private and(): PythonExpressionNode {
    const first = this.not();
    if (!this.lexer.isWord('and')) return first;
    const items = [first];
    while (this.lexer.acceptWord('and')) items.push(this.not());
    return { kind: 'and', items, at: first.at };
  }

  private not(): PythonExpressionNode {
    const at = this.lexer.peek().start;
    if (!this.lexer.acceptWord('not')) return this.comparison();
    return { kind: 'not', operand: this.deeper(at, () => this.not()), at };
  }

  private comparison(): PythonExpressionNode {
    const first = this.binary(1);
    const rest: { operator: ComparisonOperator; right: PythonExpressionNode }[] = [];
    for (let operator = this.comparisonOperator(); operator; operator = this.comparisonOperator()) {
      rest.push({ operator, right: this.binary(1) });
    }
    return rest.length === 0 ? first : { kind: 'compare', first, rest, at: first.at };
  }

  private comparisonOperator(): ComparisonOperator | undefined {
    const token = this.lexer.peek();
    if (token.kind === 'operator') {
      if (token.text === '<>') {
        if (this.context.python === 3) throw createUnsupportedCheetahError("the operator '<>' (write !=)", token.start);
        this.lexer.take();
        return '!=';
      }
      if (!COMPARISONS.has(token.text)) return undefined;
      this.lexer.take();
      return token.text as ComparisonOperator;
    }
    if (this.lexer.acceptWord('in')) return 'in';
    if (this.lexer.acceptWord('is')) return this.lexer.acceptWord('not') ? 'is not' : 'is';
    if (!this.lexer.acceptWord('not')) return undefined;
    this.lexer.expectWord('in');
    return 'not in';
  }

  binary(least: number): PythonExpressionNode {
    let left = this.unary();
    while (true) {
      const token = this.lexer.peek();
      if (token.kind !== 'operator') return left;
      if (token.text === ':=' && left.kind === 'name' && left.at === this.atoms.assignableAt) return left;
      if (token.text === '@' || token.text === ':=')
        throw createUnsupportedCheetahError(`the operator '${token.text}'`, token.start);
      const level = PRECEDENCE.get(token.text);
      if (level === undefined || level < least) return left;
      this.lexer.take();
      const right = this.binary(level + 1);
      // Flatten operators of equal precedence into one node, so that long sums do not nest deeply.
      const step = { operator: token.text as BinaryOperator, right, at: token.start };
      if (left.kind === 'binary' && left.level === level) left.rest.push(step);
      else left = { kind: 'binary', level, first: left, rest: [step], at: left.at };
    }
  }

  private unary(): PythonExpressionNode {
    const token = this.lexer.peek();
    if (token.kind === 'operator' && (token.text === '-' || token.text === '+' || token.text === '~')) {
      this.lexer.take();
      const operand = this.deeper(token.start, () => this.unary());
      return { kind: 'sign', operator: token.text, operand, at: token.start };
    }
    const base = this.atoms.postfix(this.atoms.atom());
    const at = this.lexer.peek().start;
    if (!this.lexer.accept('**')) return base;
    const right = this.deeper(at, () => this.unary());
    return { kind: 'binary', level: 7, first: base, rest: [{ operator: '**', right, at }], at: base.at };
  }

  /** Parses the `for x in y if z …` clauses of a comprehension. */
  clauses(): ComprehensionClause[] {
    const clauses: ComprehensionClause[] = [];
    while (this.lexer.acceptWord('for')) {
      if (clauses.length === CLAUSES_MAX)
        throw interpreterLimitError(`a comprehension with more than ${CLAUSES_MAX} 'for'`);
      const target = this.parseTarget();
      this.lexer.expectWord('in');
      const source = this.or();
      const tests: PythonExpressionNode[] = [];
      while (this.lexer.acceptWord('if')) tests.push(this.or());
      clauses.push({ target, source, tests });
    }
    return clauses;
  }
}
