/**
 * Parses the atoms of expressions (names, literals, brackets) and their postfix operators. `$name.a.b(…)[…]` follows
 * Cheetah: dots also look up dictionary keys, functions are auto-called, and only a dot may follow a call.
 */
import type { CheetahTemplateParseContext } from './context.js';
import { createUnsupportedCheetahError, interpreterLimitError, templateSyntaxError } from './errors.js';
import { PythonLexer, type PythonToken } from './lexer.js';
import type { FStringFieldRange } from './literals.js';
import { PYTHON_DUNDER_METHODS } from './operator-methods.js';
import type { ComprehensionClause, FStringFieldNode, PythonCallArgumentNode, PythonExpressionNode } from './syntax.js';
import type { PyValue } from './values.js';

/** The methods of the expression parser that the atom parser calls back into. */
export interface PythonAtomParserCallbacks {
  readonly lexer: PythonLexer;
  readonly context: CheetahTemplateParseContext;
  expression(): PythonExpressionNode;
  starred(): PythonExpressionNode;
  tupleFrom(first: PythonExpressionNode): PythonExpressionNode;
  parse(): PythonExpressionNode;
  clauses(): ComprehensionClause[];
  /** Creates a parser for another range of the same template. */
  over(lexer: PythonLexer): { parse(): PythonExpressionNode };
}

const CHAIN_MAX = 500;
const NAME = /[A-Za-z_][A-Za-z0-9_]*/y;
/** Python's keywords that cannot be a name without a `$` or a dot before it. */
const KEYWORDS: ReadonlySet<string> = new Set([
  ...['and', 'as', 'assert', 'break', 'class', 'continue', 'def', 'del', 'elif', 'else', 'except', 'finally', 'for'],
  ...['from', 'global', 'if', 'import', 'in', 'is', 'lambda', 'not', 'or', 'pass', 'raise', 'return', 'try', 'while'],
  ...['with', 'yield', 'async', 'await', 'nonlocal'],
]);
const CONSTANTS: ReadonlyMap<string, PyValue> = new Map<string, PyValue>([
  ['None', null],
  ['True', true],
  ['False', false],
]);

export class PythonExpressionAtomParser {
  /** The offset of the name that `:=` may follow: the first in parentheses, in a block of Python 3. */
  assignableAt = -1;
  /** Offset of a name that has an implicit `$`: the first name in `${…}`. */
  dollarAt = -1;
  private plain = false;

  constructor(private readonly host: PythonAtomParserCallbacks) {}

  private get lexer(): PythonLexer {
    return this.host.lexer;
  }

  /** Runs `work` with `$name` parsed as a plain Python name, as in assignment and `for` targets. */
  plainly<T>(work: () => T): T {
    const before = this.plain;
    this.plain = true;
    const result = work();
    this.plain = before;
    return result;
  }

  atom(): PythonExpressionNode {
    const token = this.lexer.peek();
    if (token.kind === 'string') return this.string();
    if (token.kind === 'number') {
      this.lexer.take();
      return { kind: 'literal', value: token.value, at: token.start };
    }
    if (token.kind === 'name') {
      if (!this.plain && (token.dollar || token.start === this.dollarAt)) return this.chain(this.lexer.take());
      if (!token.dollar && KEYWORDS.has(token.name)) {
        const known = ['yield', 'await', 'async'].includes(token.name);
        throw known
          ? createUnsupportedCheetahError(`'${token.name}'`, token.start)
          : templateSyntaxError(`unexpected '${token.name}'`, token.start);
      }
      this.lexer.take();
      const constant = CONSTANTS.get(token.name);
      if (constant !== undefined) return { kind: 'literal', value: constant, at: token.start };
      if (this.lexer.isOperator('(')) this.host.context.call(token.name, token.start);
      this.host.context.use(token.name);
      return { kind: 'name', name: token.name, search: false, auto: false, at: token.start };
    }
    if (token.kind === 'operator') {
      if (token.text === '(') return this.parenthesis();
      if (token.text === '[') return this.list();
      if (token.text === '{') return this.dictOrSet();
      if (token.text === '`' && this.host.context.python === 2) return this.backticks();
    }
    throw templateSyntaxError(`expected a value, found ${this.lexer.found()}`, token.start);
  }

  /** Parses Python postfix operators (`.name`, `(…)`, `[…]`), which may be separated by spaces. */
  postfix(start: PythonExpressionNode): PythonExpressionNode {
    let value = start;
    for (let count = 0; ; count++) {
      const token = this.lexer.peek();
      if (token.kind !== 'operator') return value;
      if (count > CHAIN_MAX) throw tooLong(token.start);
      if (token.text === '.') {
        this.lexer.take();
        const at = this.lexer.peek().start;
        const name = this.lexer.takeName('a name after the dot');
        value = {
          kind: 'attribute',
          object: value,
          name: checkAttributeName(name, at),
          mapped: false,
          auto: false,
          at,
        };
      } else if (token.text === '(') value = this.call(value);
      else if (token.text === '[') value = this.index(value);
      else return value;
    }
  }

  /** Parses `$name` and the attributes, calls and indexes that follow it without a space. */
  chain(token: PythonToken): PythonExpressionNode {
    if (token.kind !== 'name') throw templateSyntaxError('expected a name', token.start);
    const { source, limit } = this.lexer;
    const { search } = this.host.context;
    const called = source[token.end] === '(' && token.end < limit;
    if (called) this.host.context.call(token.name, token.start);
    this.host.context.use(token.name);
    const at = token.start;
    let value: PythonExpressionNode = { kind: 'name', name: token.name, search, auto: search && !called, at };
    value = this.brackets(value);
    for (let count = 0; ; count++) {
      const dot = this.lexer.position;
      if (dot >= limit || source[dot] !== '.' || !/[A-Za-z_]/.test(source[dot + 1] ?? '')) return value;
      if (count > CHAIN_MAX) throw tooLong(dot);
      NAME.lastIndex = dot + 1;
      const name = NAME.exec(source)?.[0] ?? '';
      this.lexer.moveTo(dot + 1 + name.length);
      const auto = source[this.lexer.position] !== '(' || this.lexer.position >= limit;
      value = {
        kind: 'attribute',
        object: value,
        name: checkAttributeName(name, dot + 1),
        mapped: true,
        auto,
        at: dot + 1,
      };
      value = this.brackets(value);
    }
  }

  /** Parses the brackets after a name: a single call, or any sequence of brackets that starts with an index. */
  private brackets(start: PythonExpressionNode): PythonExpressionNode {
    const { source, limit } = this.lexer;
    const next = () => (this.lexer.position < limit ? (source[this.lexer.position] ?? '') : '');
    if (next() === '(') return this.call(start);
    let value = start;
    if (next() !== '[') return value;
    for (let count = 0; ; count++) {
      if (count > CHAIN_MAX) throw tooLong(this.lexer.position);
      if (next() === '[') value = this.index(value);
      else if (next() === '(') value = this.call(value);
      else if (next() === '{') throw templateSyntaxError("unexpected '{' after an index", this.lexer.position);
      else return value;
    }
  }

  bracketed<T>(open: string, work: () => T): T {
    const close = open === '(' ? ')' : open === '[' ? ']' : '}';
    const token = this.lexer.expect(open, '');
    this.lexer.enter();
    const result = work();
    if (this.lexer.peek().kind === 'end')
      throw templateSyntaxError(`'${open}' has no matching '${close}'`, token.start);
    this.lexer.expect(close, `for the '${open}'`);
    this.lexer.leave();
    return result;
  }

  private call(callee: PythonExpressionNode): PythonExpressionNode {
    const at = this.lexer.peek().start;
    return { kind: 'call', callee, args: this.bracketed('(', () => this.argumentList(')')), at };
  }

  argumentList(close: string): PythonCallArgumentNode[] {
    const args: PythonCallArgumentNode[] = [];
    while (!this.lexer.isOperator(close) && this.lexer.peek().kind !== 'end') {
      args.push(this.argument(args));
      if (!this.lexer.accept(',')) break;
    }
    return args;
  }

  private argument(before: readonly PythonCallArgumentNode[]): PythonCallArgumentNode {
    if (this.lexer.accept('**')) return { value: this.host.expression(), spread: 2 };
    if (this.lexer.accept('*')) return { value: this.host.expression(), spread: 1 };
    const token = this.lexer.peek();
    if (token.kind === 'name') {
      // A name before a single '=' is the name of an argument, with or without a '$'.
      const found = /\s*=(?!=)/y;
      found.lastIndex = token.end;
      if (found.test(this.lexer.source)) {
        this.lexer.take();
        this.lexer.expect('=', 'after the name of an argument');
        return { name: token.name, value: this.host.expression() };
      }
    }
    const value = this.host.expression();
    if (this.lexer.isWord('for')) {
      return {
        value: { kind: 'comprehension', of: 'generator', item: value, clauses: this.host.clauses(), at: value.at },
      };
    }
    if (before.some(({ name }) => name !== undefined)) {
      throw templateSyntaxError('positional argument follows keyword argument', value.at);
    }
    return { value };
  }

  private index(object: PythonExpressionNode): PythonExpressionNode {
    const at = this.lexer.peek().start;
    return this.bracketed('[', (): PythonExpressionNode => {
      const first = this.lexer.isOperator(':') ? undefined : this.host.starred();
      if (!this.lexer.isOperator(':')) {
        if (!first) throw templateSyntaxError('an empty index', at);
        return { kind: 'index', object, index: this.host.tupleFrom(first), at };
      }
      const bounds: (PythonExpressionNode | undefined)[] = [first];
      while (bounds.length < 3 && this.lexer.accept(':')) {
        const empty = this.lexer.isOperator(':') || this.lexer.isOperator(']');
        bounds.push(empty ? undefined : this.host.expression());
      }
      return { kind: 'slice', object, bounds, at };
    });
  }

  private parenthesis(): PythonExpressionNode {
    const at = this.lexer.peek().start;
    return this.bracketed('(', (): PythonExpressionNode => {
      if (this.lexer.isOperator(')')) return { kind: 'tuple', items: [], at };
      if (this.lexer.hasComments && this.host.context.python === 3) this.assignableAt = this.lexer.peek().start;
      const first = this.host.starred();
      if (first.kind === 'name' && this.lexer.accept(':=')) {
        this.host.context.make(first.name);
        const target = { kind: 'name', name: first.name, at: first.at } as const;
        return this.host.tupleFrom({ kind: 'assignment', target, value: this.host.expression(), at: first.at });
      }
      if (this.lexer.isWord('for')) {
        return { kind: 'comprehension', of: 'generator', item: first, clauses: this.host.clauses(), at };
      }
      return this.host.tupleFrom(first);
    });
  }

  private list(): PythonExpressionNode {
    const at = this.lexer.peek().start;
    return this.bracketed('[', (): PythonExpressionNode => {
      if (this.lexer.isOperator(']')) return { kind: 'list', items: [], at };
      const first = this.host.starred();
      if (this.lexer.isWord('for')) {
        return { kind: 'comprehension', of: 'list', item: first, clauses: this.host.clauses(), at };
      }
      return { kind: 'list', items: this.items(first, ']'), at };
    });
  }

  private items(first: PythonExpressionNode, close: string): PythonExpressionNode[] {
    const items = [first];
    while (this.lexer.accept(',')) {
      if (this.lexer.isOperator(close)) break;
      items.push(this.host.starred());
    }
    return items;
  }

  private dictOrSet(): PythonExpressionNode {
    const at = this.lexer.peek().start;
    return this.bracketed('{', (): PythonExpressionNode => {
      if (this.lexer.isOperator('}')) return { kind: 'dict', entries: [], at };
      if (!this.lexer.isOperator('**')) {
        const first = this.host.starred();
        if (!this.lexer.isOperator(':')) {
          if (this.lexer.isWord('for')) {
            return { kind: 'comprehension', of: 'set', item: first, clauses: this.host.clauses(), at };
          }
          return { kind: 'set', items: this.items(first, '}'), at };
        }
        this.lexer.take();
        const value = this.host.expression();
        if (this.lexer.isWord('for')) {
          return { kind: 'comprehension', of: 'dict', item: first, value, clauses: this.host.clauses(), at };
        }
        return { kind: 'dict', entries: this.entries([{ key: first, value }]), at };
      }
      return { kind: 'dict', entries: this.entries([]), at };
    });
  }

  private entries(entries: { key: PythonExpressionNode | undefined; value: PythonExpressionNode }[]) {
    while (entries.length === 0 || this.lexer.accept(',')) {
      if (this.lexer.isOperator('}')) break;
      if (this.lexer.accept('**')) entries.push({ key: undefined, value: this.host.expression() });
      else {
        const key = this.host.expression();
        this.lexer.expect(':', 'in a dictionary');
        entries.push({ key, value: this.host.expression() });
      }
    }
    return entries;
  }

  /** Parses Python 2's backtick syntax for `repr`. */
  private backticks(): PythonExpressionNode {
    const at = this.lexer.take().start;
    const value = this.host.parse();
    this.lexer.expect('`', 'after the expression');
    const callee: PythonExpressionNode = { kind: 'name', name: 'repr', search: false, auto: false, at };
    return { kind: 'call', callee, args: [{ value }], at };
  }

  /** Parses a string literal, concatenating adjacent literals. */
  private string(): PythonExpressionNode {
    const at = this.lexer.peek().start;
    const parts: (string | FStringFieldNode)[] = [];
    let isFormat = false;
    for (let token = this.lexer.peek(); token.kind === 'string'; token = this.lexer.peek()) {
      this.lexer.take();
      if (typeof token.body === 'string') parts.push(token.body);
      else {
        isFormat = true;
        parts.push(...token.body.map((part) => this.field(part)));
      }
    }
    if (isFormat) return { kind: 'format', parts, at };
    return { kind: 'literal', value: parts.join(''), at };
  }

  private field(part: string | FStringFieldRange): string | FStringFieldNode {
    if (typeof part === 'string') return part;
    const lexer = new PythonLexer(this.lexer.source, part.start, part.end, this.lexer.python);
    lexer.enter();
    const value = this.host.over(lexer).parse();
    const rest = lexer.peek();
    if (rest.kind !== 'end') throw templateSyntaxError(`unexpected ${lexer.found()} in an f-string`, rest.start);
    return { value, conversion: part.conversion, spec: part.spec.map((inner) => this.field(inner)) };
  }
}

function tooLong(at: number): Error {
  const fault = interpreterLimitError(`more than ${CHAIN_MAX} attributes, calls and indexes in a row`);
  fault.offset = at;
  return fault;
}

/** Dunder attributes that templates may read. The last two are keys that Galaxy adds to repeats and conditionals. */
const SAFE_DUNDERS = new Set(['__name__', '__index__', '__current_case__']);

/** Rejects dunder attributes, which expose interpreter internals in Python, except for a few safe ones. */
function checkAttributeName(name: string, at: number): string {
  if (/^__.*__$/.test(name) && !SAFE_DUNDERS.has(name) && !PYTHON_DUNDER_METHODS.has(name))
    throw createUnsupportedCheetahError(`the attribute '${name}'`, at);
  return name;
}
