/**
 * Parses a script of the POSIX shell or bash far enough to know where each command begins and ends, and what tests its
 * status. Pure. https://pubs.opengroup.org/onlinepubs/9799919799/utilities/V3_chap02.html#tag_19_10
 */

export interface SimpleCommand {
  kind: 'simple';
  start: number;
  end: number;
  /** The program and its arguments as written, without assignments and redirections. */
  words: string[];
  /** The command and process substitutions in any part of the command. */
  substitutions: CommandList[];
}

export type ShellCommand =
  | SimpleCommand
  | { kind: 'compound'; conditions: CommandList[]; bodies: CommandList[]; substitutions: CommandList[] }
  | { kind: 'function'; name: string; body: ShellCommand };

export interface Pipeline {
  stages: ShellCommand[];
  isNegated: boolean;
  /** The operator that follows the pipeline. */
  next: '&&' | '||' | undefined;
}

/** Pipelines that are joined by `&&` and `||`. */
export interface AndOrList {
  pipelines: Pipeline[];
  isInBackground: boolean;
}

export type CommandList = AndOrList[];

/** Returns undefined if the script has a syntax error, or syntax that shells read differently. */
export function parseShellScript(script: string): CommandList | undefined {
  try {
    return new ShellParser(script, 0, 0).parseAll();
  } catch (error) {
    if (error instanceof ShellSyntaxError) return undefined;
    throw error;
  }
}

class ShellSyntaxError extends Error {}

const DEPTH_MAX = 200;
const BLANKS = /(?:[ \t]|\\\n)+|#[^\n]*/y;
const RESERVED_WORD =
  /(?:[!{}]|\[\[|\]\]|if|then|elif|else|fi|while|until|for|select|in|do|done|case|esac|function|time|coproc)(?=[ \t\n;&|()<>]|$)/y;
const LIST_ENDS = new Set(['}', 'then', 'elif', 'else', 'fi', 'do', 'done', 'esac']);
const CASE_ITEM_END = /;;&?|;&/y;
const REDIRECTION = /(?:\d+|\{\w+\})?(?:<<<|<<-?|>>|>\||[<>]&|<>|[<>](?!\())|&>>?/y;
const FUNCTION_HEAD = /[\w.:-]+[ \t]*\([ \t]*\)/y;
const ASSIGNMENT = /^[A-Za-z_]\w*(?:\[[^\]]*\])?\+?=/;
const PLAIN_TEXT = /[^ \t\n;&|()<>'"`$\\]+/y;

class ShellParser {
  private readonly hereDocuments: { delimiter: string; stripsTabs: boolean; substitutions?: CommandList[] }[] = [];
  /** The places of `((` that begin two subshells. Trying each of them once keeps the time linear. */
  private readonly notArithmetic = new Set<number>();

  constructor(
    private readonly text: string,
    private at: number,
    private depth: number,
  ) {}

  parseAll(): CommandList {
    const list = this.parseList();
    if (this.at < this.text.length) throw new ShellSyntaxError();
    return list;
  }

  private parseList(): CommandList {
    const list: CommandList = [];
    for (this.skipLines(); !this.isAtListEnd(); this.skipLines()) {
      const pipelines: Pipeline[] = [];
      do pipelines.push(this.parsePipeline());
      while (pipelines.at(-1)?.next);
      list.push({ pipelines, isInBackground: this.take(/&|;(?![;&])/y) === '&' });
    }
    return list;
  }

  private isAtListEnd(): boolean {
    return this.peek(/\)|;[;&]|$/y) !== undefined || LIST_ENDS.has(this.peek(RESERVED_WORD) ?? '');
  }

  private parsePipeline(): Pipeline {
    this.skipLines();
    const isNegated = this.takeReserved('!');
    // Before a simple command, `time` is a program in some shells.
    this.take(/time(?:[ \t]+-p)?[ \t]*(?=\(|(?:\{|if|for|while)[ \t\n])/y);
    const stages: ShellCommand[] = [];
    do stages.push(this.nest(() => this.parseCommand()));
    while (this.take(/\|&|\|(?!\|)/y));
    return { stages, isNegated, next: this.take(/&&|\|\|/y) as Pipeline['next'] };
  }

  private parseCommand(): ShellCommand {
    this.skipLines();
    const head = this.takeReserved('function')
      ? this.expect(/[\w.:-]+(?:[ \t]*\([ \t]*\))?/y)
      : this.take(FUNCTION_HEAD);
    if (head)
      return { kind: 'function', name: head.replace(/[ \t(].*/, ''), body: this.nest(() => this.parseCommand()) };
    const reserved = this.peek(RESERVED_WORD);
    if ((reserved === undefined || reserved === 'time') && this.text[this.at] !== '(') return this.parseSimpleCommand();
    const command: ShellCommand = { kind: 'compound', conditions: [], bodies: [], substitutions: [] };
    this.parseCompound(command);
    while (this.takeRedirection(command.substitutions));
    return command;
  }

  private parseCompound({ conditions, bodies, substitutions }: Extract<ShellCommand, { kind: 'compound' }>): void {
    const parseUntil = (lists: CommandList[], end: RegExp) => {
      lists.push(this.parseList());
      return this.expect(end);
    };
    if (this.takeArithmetic(substitutions)) return;
    switch (this.take(/\(/y) ?? this.take(RESERVED_WORD)) {
      case '(':
        return void parseUntil(bodies, /\)/y);
      case '{':
        return void parseUntil(bodies, /\}/y);
      case 'if':
        for (let word = 'elif'; word !== 'fi'; word = parseUntil(bodies, /elif|else|fi/y))
          if (word === 'elif') parseUntil(conditions, /then/y);
        return;
      case 'while':
      case 'until':
        parseUntil(conditions, /do/y);
        return void parseUntil(bodies, /done/y);
      case 'for':
      case 'select':
        if (!this.takeArithmetic(substitutions)) this.expectWord(substitutions);
        this.skipLines();
        if (this.takeReserved('in')) while (this.takeWord(substitutions));
        this.take(/;/y);
        this.skipLines();
        return void parseUntil(bodies, this.expect(/do|\{/y) === 'do' ? /done/y : /\}/y);
      case 'case':
        this.expectWord(substitutions);
        this.skipLines();
        this.expect(/in/y);
        for (this.skipLines(); !this.takeReserved('esac'); this.skipLines()) {
          this.take(/\(/y);
          do this.expectWord(substitutions);
          while (this.expect(/[|)]/y) === '|');
          bodies.push(this.parseList());
          this.take(CASE_ITEM_END);
        }
        return;
      case '[[':
        while (!this.takeReserved(']]')) if (!this.take(/[&|()<>\n]/y)) this.expectWord(substitutions);
        return;
      default:
        throw new ShellSyntaxError();
    }
  }

  private parseSimpleCommand(): SimpleCommand {
    const command: SimpleCommand = { kind: 'simple', start: this.at, end: this.at, words: [], substitutions: [] };
    for (; ; command.end = this.at) {
      if (this.takeRedirection(command.substitutions)) continue;
      const word = this.takeWord(command.substitutions);
      if (word === undefined) break;
      if (command.words.length > 0 || !ASSIGNMENT.test(word)) command.words.push(word);
    }
    if (command.end === command.start || this.text[this.at] === '(') throw new ShellSyntaxError();
    return command;
  }

  private takeRedirection(substitutions: CommandList[]): boolean {
    const operator = this.take(REDIRECTION);
    if (operator === undefined) return false;
    const word = this.expectWord(substitutions);
    if (/(?<!<)<<-?$/.test(operator)) {
      const delimiter = word.replace(/['"\\]/g, '');
      this.hereDocuments.push({
        delimiter,
        stripsTabs: operator.endsWith('-'),
        ...(delimiter === word && { substitutions }),
      });
    }
    return true;
  }

  private expectWord(substitutions: CommandList[]): string {
    const word = this.takeWord(substitutions);
    if (word === undefined) throw new ShellSyntaxError();
    return word;
  }

  private takeWord(substitutions: CommandList[]): string | undefined {
    this.skipBlanks();
    const start = this.at;
    for (let plain = ''; ;) {
      const isAfterPlain = (end: RegExp) => this.text[this.at] === '(' && end.test(plain);
      if (isAfterPlain(/[?*+@!]$/)) this.skipBracketed('(', ')', substitutions);
      else if (isAfterPlain(/=$/)) this.nest(() => this.skipArray(substitutions));
      else if (this.takeHere(/[<>]\(/y)) this.parseSubstitution(substitutions);
      else if (!this.skipQuoted(substitutions)) {
        plain = this.takeHere(PLAIN_TEXT) ?? '';
        if (plain === '') return this.at > start ? this.text.slice(start, this.at) : undefined;
        continue;
      }
      plain = '';
    }
  }

  private skipArray(substitutions: CommandList[]): void {
    this.at++;
    for (this.skipLines(); !this.take(/\)/y); this.skipLines()) this.expectWord(substitutions);
  }

  /** Skips one quoted text or expansion, if one begins here. */
  private skipQuoted(substitutions: CommandList[]): boolean {
    if (this.takeHere(/\$'/y)) {
      while (!this.takeHere(/'/y)) this.expectHere(/[^'\\]+|\\./sy);
    } else if (this.text[this.at] === "'") this.expectHere(/'[^']*'/y);
    else if (this.takeHere(/"/y)) {
      while (!this.takeHere(/"/y)) if (!this.skipExpansion(substitutions)) this.expectHere(/[^"`$\\]+/y);
    } else return this.skipExpansion(substitutions);
    return true;
  }

  /** Skips one of the constructs that are special inside double quotes too, if one begins here. */
  private skipExpansion(substitutions: CommandList[]): boolean {
    if (this.text[this.at] === '`') this.parseBackquoted(substitutions);
    else if (!this.takeHere(/\$/y)) return this.takeHere(/\\./sy) !== undefined;
    else if (this.text[this.at] === '{') this.skipBracketed('{', '}', substitutions);
    else if (this.text[this.at] === '[') this.skipBracketed('[', ']', substitutions);
    else if (this.text[this.at] !== '(') this.takeHere(/[$?!*@#]/y);
    else if (!this.takeArithmetic(substitutions) && this.takeHere(/\(/y)) this.parseSubstitution(substitutions);
    return true;
  }

  private parseSubstitution(substitutions: CommandList[]): void {
    // The here-documents of the outer command begin after the substitution.
    const outer = this.hereDocuments.splice(0);
    substitutions.push(this.parseList());
    this.expect(/\)/y);
    this.hereDocuments.unshift(...outer);
  }

  private parseBackquoted(substitutions: CommandList[]): void {
    const start = ++this.at;
    while (!this.takeHere(/`/y)) this.expectHere(/[^`\\]+|\\./sy);
    // The shell removes these backslashes before it parses the text.
    if (/\\(?:[`\\"]|\$[({'])/.test(this.text.slice(start, this.at))) return;
    substitutions.push(new ShellParser(this.text.slice(0, this.at - 1), start, this.depth).parseAll());
  }

  private skipBracketed(open: string, close: string, substitutions: CommandList[]): void {
    this.nest(() => {
      for (this.at++; this.text[this.at] !== close;) {
        // Inside double quotes, only bash takes such a single quote for one.
        if (open === '{' && this.peekHere(/'[^'"}]*["}]/y)) throw new ShellSyntaxError();
        if (open !== '{' && this.text[this.at] === open) this.skipBracketed(open, close, substitutions);
        else if (!this.skipQuoted(substitutions)) this.expectHere(/./sy);
      }
      this.at++;
    });
  }

  /** As in bash, `((` begins arithmetic if its inner parenthesis ends together with the outer one. */
  private takeArithmetic(substitutions: CommandList[]): boolean {
    if (!this.peek(/\(\(/y) || this.notArithmetic.has(this.at)) return false;
    const start = this.at++;
    const inner: CommandList[] = [];
    this.skipBracketed('(', ')', inner);
    if (this.takeHere(/\)/y)) {
      substitutions.push(...inner);
      return true;
    }
    this.notArithmetic.add(start);
    this.at = start;
    return false;
  }

  private skipLines(): void {
    while (this.take(/\n/y)) {
      for (const { delimiter, stripsTabs, substitutions } of this.hereDocuments.splice(0)) {
        const start = this.at;
        let end = start;
        for (; end < this.text.length; end = this.at) {
          const line = this.expectHere(/[^\n]*\n?/y).replace('\n', '');
          if ((stripsTabs ? line.replace(/^\t+/, '') : line) === delimiter) break;
        }
        if (substitutions) new ShellParser(this.text.slice(0, end), start, this.depth).skipText(substitutions);
      }
    }
  }

  private skipText(substitutions: CommandList[]): void {
    while (this.at < this.text.length) if (!this.skipExpansion(substitutions)) this.expectHere(/[^`$\\]+|\\/y);
  }

  private nest<T>(parse: () => T): T {
    if (++this.depth > DEPTH_MAX) throw new ShellSyntaxError();
    const parsed = parse();
    this.depth--;
    return parsed;
  }

  private skipBlanks(): void {
    while (this.takeHere(BLANKS));
  }

  private takeReserved(word: string): boolean {
    return this.peek(RESERVED_WORD) === word && this.takeHere(RESERVED_WORD) !== undefined;
  }

  /** `peek`, `take` and `expect` first skip blanks and comments. Their `Here` variants, for the inside of a word, do not. */
  private peek(token: RegExp): string | undefined {
    this.skipBlanks();
    return this.peekHere(token);
  }

  private take(token: RegExp): string | undefined {
    this.skipBlanks();
    return this.takeHere(token);
  }

  private expect(token: RegExp): string {
    this.skipBlanks();
    return this.expectHere(token);
  }

  private peekHere(token: RegExp): string | undefined {
    token.lastIndex = this.at;
    return token.exec(this.text)?.[0];
  }

  private takeHere(token: RegExp): string | undefined {
    const found = this.peekHere(token);
    this.at += found?.length ?? 0;
    return found;
  }

  private expectHere(token: RegExp): string {
    const found = this.takeHere(token);
    if (found === undefined) throw new ShellSyntaxError();
    return found;
  }
}
