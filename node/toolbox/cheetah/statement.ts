/**
 * Parses indented Python blocks, between `<%` and `%>` or in a `<code>` file, into the same syntax tree as directives.
 */
import type { CheetahTemplateParseContext } from './context.js';
import { createUnsupportedCheetahError, templateSyntaxError } from './errors.js';
import { PythonExpressionParser } from './expression.js';
import { PythonLexer } from './lexer.js';
import { readStatement } from './simple-statement.js';
import type { CheetahSyntaxNode, ExceptClause, PythonExpressionNode, PythonImport } from './syntax.js';

const DEPTH_MAX = 100;
const TAB = ' '.repeat(8);
const UNSUPPORTED = ['class', 'global', 'nonlocal', 'async', 'yield'];

export function parsePythonBlock(
  source: string,
  { from, to }: { from: number; to: number },
  context: CheetahTemplateParseContext,
): { imports: PythonImport[]; nodes: CheetahSyntaxNode[] } {
  const lexer = new PythonLexer(source, from, to, context.python);
  lexer.hasComments = true;
  const parser = new PythonExpressionParser(lexer, context);
  if (source[from] !== '=') return new BlockReader(lexer, parser, context).read();
  lexer.moveTo(from + 1);
  lexer.enter();
  const value = parser.parse();
  if (lexer.peek().kind !== 'end') throw templateSyntaxError(`unexpected ${lexer.found()}`, lexer.peek().start);
  return { imports: [], nodes: [{ kind: 'print', value, at: from }] };
}

/** Parses a whole Python program, in which, unlike after `<%`, top-level statements must not be indented. */
export function parsePythonProgram(
  source: string,
  context: CheetahTemplateParseContext,
): ReturnType<typeof parsePythonBlock> {
  const lexer = new PythonLexer(source, 0, source.length, context.python);
  lexer.hasComments = true;
  return new BlockReader(lexer, new PythonExpressionParser(lexer, context), context).read(0);
}

class BlockReader {
  private readonly imports: PythonImport[] = [];
  /** The indentation of the next statement; -1 at the end. */
  private indent = 0;
  private depth = 0;

  constructor(
    private readonly lexer: PythonLexer,
    private readonly parser: PythonExpressionParser,
    private readonly context: CheetahTemplateParseContext,
  ) {}

  read(indentMax = Number.POSITIVE_INFINITY): { imports: PythonImport[]; nodes: CheetahSyntaxNode[] } {
    const nodes: CheetahSyntaxNode[] = [];
    this.skipEmptyLines();
    while (this.indent >= 0) {
      if (this.indent > indentMax) throw templateSyntaxError('unexpected indentation', this.lexer.peek().start);
      nodes.push(...this.statement());
    }
    return { imports: this.imports, nodes };
  }

  private skipEmptyLines(): void {
    const { lexer } = this;
    while (lexer.peek().kind === 'end') {
      const end = lexer.source.indexOf('\n', lexer.peek().start);
      if (end < 0 || end >= lexer.limit) {
        this.indent = -1;
        return;
      }
      lexer.moveTo(end + 1);
      this.indent = lexer.source.slice(end + 1, lexer.peek().start).replaceAll('\t', TAB).length;
    }
  }

  private statement(): CheetahSyntaxNode[] {
    const { lexer, parser, indent } = this;
    const at = lexer.peek().start;
    const follows = (word: string) => this.indent === indent && lexer.acceptWord(word);
    const clause = (word: string) => (follows(word) ? this.body() : []);
    if (lexer.acceptWord('if')) {
      const branches = [];
      do branches.push({ test: parser.expression(), body: this.body() });
      while (follows('elif'));
      return [{ kind: 'if', branches, otherwise: clause('else'), at }];
    }
    if (lexer.acceptWord('for')) {
      const target = parser.parseTarget();
      lexer.expectWord('in');
      return [{ kind: 'for', target, source: parser.parse(), body: this.body(), otherwise: clause('else'), at }];
    }
    if (lexer.acceptWord('while')) {
      return [{ kind: 'while', test: parser.expression(), body: this.body(), otherwise: clause('else'), at }];
    }
    if (lexer.acceptWord('try')) {
      const body = this.body();
      const handlers: ExceptClause[] = [];
      while (follows('except')) {
        const type = lexer.isOperator(':') ? undefined : parser.expression();
        handlers.push({ type, name: lexer.acceptWord('as') ? this.newName() : undefined, body: this.body() });
      }
      return [{ kind: 'try', body, handlers, otherwise: clause('else'), last: clause('finally'), at }];
    }
    if (lexer.acceptWord('with')) return this.withBlock(at);
    return lexer.isWord('def') || lexer.isOperator('@') ? this.definition(at) : this.line();
  }

  /** Parses a function. Each decorator becomes an assignment after it, and type annotations are skipped. */
  private definition(at: number): CheetahSyntaxNode[] {
    const { lexer, parser } = this;
    const decorators: PythonExpressionNode[] = [];
    while (lexer.accept('@')) {
      decorators.unshift(parser.expression());
      this.skipEmptyLines();
    }
    lexer.expectWord('def');
    const name = this.newName();
    lexer.expect('(', 'after the name of the function');
    lexer.enter();
    const parameters = parser.parameters(')', true);
    lexer.expect(')', 'after the names of the parameters');
    lexer.leave();
    if (lexer.accept('->')) parser.expression();
    const target = { kind: 'name', name, at } as const;
    const args = [{ value: { ...target, search: false, auto: false } }];
    const decorations = decorators.map((callee): CheetahSyntaxNode => {
      return { kind: 'set', target, operator: undefined, value: { kind: 'call', callee, args, at }, global: false, at };
    });
    return [{ kind: 'def', definition: { name, parameters, body: this.body(), at }, at }, ...decorations];
  }

  /** Parses `with` as a plain assignment, since the only context managers are files that need no closing. */
  private withBlock(at: number): CheetahSyntaxNode[] {
    const nodes: CheetahSyntaxNode[] = [];
    do {
      const value = this.parser.expression();
      const target = this.lexer.acceptWord('as') && ({ kind: 'name', name: this.newName(), at } as const);
      nodes.push(
        target ? { kind: 'set', target, operator: undefined, value, global: false, at } : { kind: 'silent', value, at },
      );
    } while (this.lexer.accept(','));
    return [...nodes, ...this.body()];
  }

  private newName(): string {
    const name = this.lexer.takeName('a name');
    this.context.make(name);
    return name;
  }

  /** Parses the statements after a colon, on the same line or indented below it. */
  private body(): CheetahSyntaxNode[] {
    const { lexer, indent: outer } = this;
    const { start } = lexer.expect(':', 'before the block');
    if (lexer.peek().kind !== 'end') return this.line();
    this.skipEmptyLines();
    const inner = this.indent;
    if (inner < 0) throw createUnsupportedCheetahError('a Python block that continues after %>', start);
    if (inner <= outer) throw templateSyntaxError('expected an indented block', start);
    if (++this.depth > DEPTH_MAX) throw templateSyntaxError(`more than ${DEPTH_MAX} nested blocks`, start);
    const nodes: CheetahSyntaxNode[] = [];
    while (this.indent === inner) nodes.push(...this.statement());
    if (this.indent > outer) throw templateSyntaxError('unexpected indentation', lexer.peek().start);
    this.depth -= 1;
    return nodes;
  }

  private line(): CheetahSyntaxNode[] {
    const { lexer } = this;
    const nodes: CheetahSyntaxNode[] = [];
    do nodes.push(this.simple());
    while (lexer.accept(';') && lexer.peek().kind !== 'end');
    if (lexer.peek().kind !== 'end') throw templateSyntaxError(`unexpected ${lexer.found()}`, lexer.peek().start);
    this.skipEmptyLines();
    return nodes;
  }

  private simple(): CheetahSyntaxNode {
    const { lexer, parser } = this;
    const at = lexer.peek().start;
    const optional = (): PythonExpressionNode | undefined =>
      lexer.peek().kind === 'end' || lexer.isOperator(';') ? undefined : parser.parse();
    const refused = UNSUPPORTED.find((word) => lexer.isWord(word));
    if (refused) throw createUnsupportedCheetahError(`the Python statement '${refused}'`, at);
    for (const kind of ['break', 'continue'] as const) if (lexer.acceptWord(kind)) return { kind, at };
    if (lexer.acceptWord('return')) return { kind: 'return', value: optional(), at };
    if (lexer.acceptWord('raise')) {
      const value = optional();
      if (lexer.acceptWord('from')) parser.expression();
      return { kind: 'raise', value, message: undefined, at };
    }
    if (lexer.acceptWord('assert')) {
      return {
        kind: 'assert',
        test: parser.expression(),
        message: lexer.accept(',') ? parser.expression() : undefined,
        at,
      };
    }
    const { imports = [], node = { kind: 'pass', at } } = readStatement(parser, lexer, at);
    this.imports.push(...imports);
    return node;
  }
}
