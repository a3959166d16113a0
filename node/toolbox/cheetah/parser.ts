/**
 * Parses template text with `$placeholders` and `#directives` (directives.ts), following Cheetah's whitespace rules. A
 * directive alone on its line consumes the indentation and the newline; `#` ends a directive early; a one-line `#if
 * test: text` needs no `#end`. An unknown `#word`, or a `$` that starts no name, is literal text.
 */
import { TemplateTreeBuilder } from './blocks.js';
import type { CheetahTemplateParseContext } from './context.js';
import { CHEETAH_DIRECTIVES, CheetahDirectiveParser } from './directives.js';
import { createUnsupportedCheetahError, interpreterLimitError, templateSyntaxError } from './errors.js';
import { PythonExpressionParser } from './expression.js';
import { PythonLexer } from './lexer.js';
import { parsePythonBlock } from './statement.js';
import type { ParsedCheetahTemplate } from './syntax.js';

const NESTED_LINES_MAX = 50;
const SPECIAL = /[\\$#<]/g;
const WORD = /[A-Za-z0-9_@-]+/y;
/** Matches the start of a placeholder: `$`, optional silent and cache markers, an optional bracket, then a name. */
const MARKED = /\$(!?)((?:\*[0-9.]+[smhdw]?\*|\*)?)(?:[{([][ \t\f]*)?(?=[A-Za-z_])/y;
const BRACKETED = /\$((?:\*[0-9.]+[smhdw]?\*|\*)?)[{([][ \t\f]*(?=[^)}\]])/y;
const LINE_SWALLOW = /#[ \t\f]*(?:\r\n|\n|\r)/y;
/** Matches `open()` with a literal path. Such a path cannot be a job input, so it is rejected at compile time. */
const OPENS_FIXED_PATH = /^\$?open\(\s*(?:'[^']*'|"[^"]*")\s*[,)]/;
const LINE_END = /\r\n|\n|\r/g;
/** Matches separator bars and special comments (`doc:`, `header:`), which Cheetah does not emit in place. */
const OTHER_COMMENT = /^(?:#+\n?$|[A-z_]+@|doc:|doc-method:|doc-module:|doc-class:|header:)/;

export class CheetahTemplateParser {
  position = 0;
  /** Offset at which parsing stops: the end of the source, or of a one-line directive. */
  limit: number;
  readonly blocks = new TemplateTreeBuilder();
  private readonly directives: CheetahDirectiveParser;
  private nestedLines = 0;

  constructor(
    readonly source: string,
    readonly context: CheetahTemplateParseContext,
  ) {
    this.limit = source.length;
    this.directives = new CheetahDirectiveParser(this);
  }

  parse(): ParsedCheetahTemplate {
    const indent = this.source.indexOf('#indent');
    if (indent >= 0) throw createUnsupportedCheetahError('the directive #indent', indent);
    this.run();
    const body = this.blocks.finish();
    this.context.finish((at) => !OPENS_FIXED_PATH.test(this.source.slice(at)));
    return { body, definitions: this.blocks.definitions, imports: this.directives.imports };
  }

  run(): void {
    while (this.position < this.limit) this.next();
  }

  /** Parses up to `end` as the body of a one-line directive. */
  runLine(end: number, at: number): void {
    if (++this.nestedLines > NESTED_LINES_MAX) {
      const fault = interpreterLimitError(`more than ${NESTED_LINES_MAX} nested directives on one line`);
      fault.offset = at;
      throw fault;
    }
    const { limit } = this;
    this.limit = Math.min(end, limit);
    this.run();
    this.limit = limit;
    this.nestedLines--;
  }

  private next(): void {
    const free = this.position === 0 || this.source[this.position - 1] !== '\\';
    if (!(free && this.construct()) && !this.swallow()) this.plain();
  }

  /**
   * Parses a placeholder, directive, comment or Python block at the current position. Returns false if there is none.
   */
  private construct(): boolean {
    const { source, position } = this;
    const char = source[position];
    const after = source[position + 1];
    if (char === '$') return this.placeholder();
    if (char === '<' && after === '%') {
      this.python();
      return true;
    }
    if (char !== '#') return false;
    if (after === '#') this.comment();
    else if (after === '*') this.blockComment();
    else {
      const word = this.directiveAt(position);
      if (word === undefined) return false;
      this.directives.read(word, position);
    }
    return true;
  }

  /** Parses a Python block such as `<% import re %>` or `<%= value %>`. Without `%>`, it runs to the end. */
  private python(): void {
    const { source, position } = this;
    const found = source.indexOf('%>', position + 2);
    const end = found < 0 || found > this.limit ? this.limit : found;
    const { imports, nodes } = parsePythonBlock(source, { from: position + 2, to: end }, this.context);
    this.blocks.commit();
    this.directives.bring(imports);
    for (const node of nodes) this.blocks.push(node);
    this.position = Math.min(end + 2, this.limit);
  }

  /** The name of the directive that starts at `at`, if one does. */
  directiveAt(at: number): string | undefined {
    if (this.source[at] !== '#') return undefined;
    WORD.lastIndex = at + 1;
    const word = WORD.exec(this.source)?.[0];
    if (word === undefined || !/^[A-Za-z_@]/.test(word)) return undefined;
    if (/^@[A-Za-z_]/.test(word)) return '@';
    return CHEETAH_DIRECTIVES.has(word) ? word : undefined;
  }

  /** Consumes literal text up to the next special character. */
  private plain(): void {
    const start = this.position;
    SPECIAL.lastIndex = start + 1;
    const found = SPECIAL.exec(this.source);
    this.position = Math.min(found?.index ?? this.limit, this.limit);
    const text = this.source.slice(start, this.position);
    // For '\$' and '\#', drop the backslash and emit the following character as text.
    const escapes =
      text.endsWith('\\') && this.position < this.limit && '$#'.includes(this.source[this.position] ?? '');
    if (!escapes || this.swallowsAt(this.position)) this.blocks.text(text, start);
    else {
      const escaped = this.source[this.position] ?? '';
      this.position++;
      this.blocks.text(text.slice(0, -1) + escaped, start);
    }
  }

  /** Whether there is a '#' at the end of a line, which removes the newline even after a backslash. */
  private swallowsAt(at: number): boolean {
    LINE_SWALLOW.lastIndex = at;
    return LINE_SWALLOW.test(this.source);
  }

  private placeholder(): boolean {
    const { source, position } = this;
    MARKED.lastIndex = position;
    BRACKETED.lastIndex = position;
    const marked = MARKED.exec(source);
    const found = marked ?? BRACKETED.exec(source);
    if (!found) return false;
    if (marked?.[1] === '!') throw createUnsupportedCheetahError('a silent placeholder ($!name)', position);
    if ((marked ? marked[2] : found[1]) !== '')
      throw createUnsupportedCheetahError('a cached placeholder ($*name)', position);
    const lexer = new PythonLexer(source, position, this.limit, this.context.python);
    const parser = new PythonExpressionParser(lexer, this.context);
    const open = source[position + 1] ?? '';
    if ('{(['.includes(open)) {
      lexer.moveTo(position + 2);
      const close = open === '{' ? '}' : open === '(' ? ')' : ']';
      const { value, extra } = parser.parseEnclosed(close);
      this.blocks.push({ kind: 'print', value, at: position, ...(extra.length > 0 ? { extra } : {}) });
    } else this.blocks.push({ kind: 'print', value: parser.parsePlaceholder(), at: position });
    this.position = lexer.position;
    return true;
  }

  lineEnd(from: number): number {
    LINE_END.lastIndex = from;
    return LINE_END.exec(this.source)?.index ?? this.source.length;
  }

  /** Returns the offset where the line after offset `from` starts. */
  nextLine(from: number): number {
    LINE_END.lastIndex = from;
    const found = LINE_END.exec(this.source);
    return found ? found.index + found[0].length : this.source.length;
  }

  /** Whether only whitespace precedes `at` on its line. */
  clearBefore(at: number): boolean {
    for (let i = at - 1; i >= 0; i--) {
      const char = this.source[i];
      if (char === '\n' || char === '\r') return true;
      if (char !== ' ' && char !== '\t' && !/\s/.test(char ?? '')) return false;
    }
    return true;
  }

  /** Consumes a '#' at the end of a line together with the newline. Returns false if there is none. */
  private swallow(): boolean {
    if (!this.swallowsAt(this.position)) return false;
    if (this.clearBefore(this.position)) this.blocks.dropLine();
    this.blocks.commit();
    this.position = Math.min(this.nextLine(this.position), this.limit);
    return true;
  }

  private comment(): void {
    const clear = this.clearBefore(this.position);
    if (clear) this.blocks.dropLine();
    const start = this.position + 2;
    this.position = Math.min(clear ? this.nextLine(start) : this.lineEnd(start), this.limit);
    this.commitBeforeComment(this.source.slice(start, this.position));
  }

  /**
   * Commits the pending text before an ordinary comment, as Cheetah does when it emits the comment as a line of Python.
   */
  private commitBeforeComment(text: string): void {
    if (text !== '' && !OTHER_COMMENT.test(text)) this.blocks.commit();
  }

  private blockComment(): void {
    const start = this.position;
    const clear = this.clearBefore(start);
    const firstLineEnd = this.lineEnd(start);
    const marks = /(?<!\\)(?:#\*|\*#)/g;
    marks.lastIndex = start;
    let open = 0;
    do {
      const found = marks.exec(this.source);
      // An unclosed block comment runs to the end of the template, as in Cheetah.
      open += !found ? -open : found[0] === '#*' ? 1 : -1;
      this.position = found ? Math.min(found.index + 2, this.limit) : this.limit;
    } while (open > 0);
    const comment = this.source.slice(start + 2, Math.max(start + 2, this.position - 2));
    if (this.position < this.limit) {
      const end = this.lineEnd(this.position);
      if (this.source.slice(this.position, end).trim() === '') {
        this.position = Math.min(clear ? this.nextLine(this.position) : end, this.limit);
      }
      if (clear && (this.position >= this.limit || this.position > firstLineEnd)) this.blocks.dropLine();
    }
    this.commitBeforeComment(comment);
  }

  /** Consumes a directive's closing `#`, or the rest of its line if the directive is alone on it. */
  finishLine(clear: boolean, firstLineEnd: number): void {
    const { source } = this;
    let commented = false;
    if (source.startsWith('##', this.position) && this.directiveAt(this.position + 1) === undefined) {
      commented = true;
      const start = this.position + 2;
      this.position = Math.min(this.lineEnd(start), this.limit);
      this.commitBeforeComment(this.source.slice(start, this.position));
    }
    const char = this.position < this.limit ? source[this.position] : undefined;
    if (!commented && char === '#') this.position++;
    else if (clear && (char === '\n' || char === '\r')) {
      this.position = Math.min(this.nextLine(this.position), this.limit);
    } else if (!commented && char !== undefined && char !== '\n' && char !== '\r') {
      throw templateSyntaxError(
        `unexpected '${source.slice(this.position, this.position + 20).split(/[\r\n]/)[0]}'`,
        this.position,
      );
    }
    if (clear && (this.position >= this.limit || this.position > firstLineEnd)) this.blocks.dropLine();
  }

  skipBlanks(most = Number.POSITIVE_INFINITY): void {
    for (let i = 0; i < most && this.position < this.limit; i++) {
      if (!' \t\f'.includes(this.source[this.position] ?? '')) return;
      this.position++;
    }
  }
}
