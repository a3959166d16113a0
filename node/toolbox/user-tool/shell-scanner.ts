/**
 * Scans shell code to find the context of each user value: its quotes, here-document, `$(…)` and command. The scanner
 * need not be perfect: values are inserted as variable references (shell-text.ts), so a mistake yields a wrong word,
 * never a command. Values are rejected where even a variable's content would be executed (arithmetic, `eval`, `bash
 * <<EOF`; shell-readers.ts).
 */
import {
  createHereDocDelimiterScanState,
  createShellPipelineStage,
  describeStdinExecutedAsCode,
  type HereDocDelimiterScanState,
  type HereDocument,
  SHELL_USER_VALUE_PLACEHOLDER,
  type ShellPipelineStage,
  type ShellQuotingContext,
  type ShellScanMode,
  type ShellScannerStackFrame,
  scanHereDocDelimiter,
} from './shell-frames.js';
import { analyzeShellInjectionRisk, type ShellInjectionAnalysis } from './shell-readers.js';

export class ShellQuotingContextScanner {
  private values = 0;
  private readonly modes: ShellScannerStackFrame[] = [];
  private escaped = false;
  private before = '';
  /** The last characters outside of quotes. */
  private recent = '';
  /** Whether the scanner is inside `[[ … ]]`, where bash may evaluate words as arithmetic. */
  private isTest = false;
  /** Whether the last character was `&`, which ends the command unless `>` follows. */
  private isAmpersand = false;
  private pendingDocuments: HereDocument[] = [];
  /** The stack of open here-documents. They nest when an outer one contains `$(…)`. */
  private readonly documents: { document: HereDocument; base: number; next: HereDocument[] }[] = [];
  private line = '';
  /** Set while the here-document delimiter after `<<` is being parsed. */
  private delimiter: HereDocDelimiterScanState | undefined;
  /** The first value that later text, such as `| sh`, showed to be executed as code. */
  private deferredRejection: { value: number; refused: string } | undefined;

  constructor() {
    this.enter('plain');
  }

  /** Scans the next piece of shell code. */
  read(text: string): void {
    for (const char of text) this.char(char);
  }

  isInDocument(): boolean {
    return this.documents.length > 0;
  }

  /** Returns the context for a user value at the current position, and advances past it as an ordinary word. */
  value(text = ''): ShellQuotingContext {
    this.flush('x');
    const place = this.place(text);
    const { stage } = this.shell();
    if (this.top().mode !== 'comment' && this.top().mode !== 'document') this.append('x');
    if (stage.word?.isTarget && stage.redirected === 'here-string') stage.texts.push(this.values);
    for (const { document } of this.documents) document.pipeline.document ??= this.values;
    this.values += 1;
    this.before = 'x';
    this.line += SHELL_USER_VALUE_PLACEHOLDER;
    return place;
  }

  /** Finishes the scan. Returns the index of a value that turned out to be executed as code, with the reason. */
  end(): { value: number; refused: string } | undefined {
    for (const frame of this.modes) this.endPipeline(frame);
    return this.deferredRejection;
  }

  private place(text: string): ShellQuotingContext {
    if (this.delimiter) return { refused: 'as the delimiter of a here-document' };
    const inherited = this.modes.find(({ refused }) => refused !== undefined)?.refused;
    if (inherited !== undefined) return { refused: inherited };
    for (const { document } of this.documents) {
      if (document.quoted) return { refused: 'in a here-document with a quoted delimiter' };
      const runBy = document.stage.runBy ?? document.pipeline.runBy;
      if (runBy !== undefined) return { refused: describeStdinExecutedAsCode(runBy) };
    }
    if (this.escaped) return { refused: 'after a backslash' };
    if (this.modes.some(({ mode }) => mode === 'arithmetic')) return { refused: 'in arithmetic' };
    if (this.modes.some(({ mode }) => mode === 'backquote')) return { refused: 'between backticks' };
    if (this.modes.some(({ mode }) => mode === 'braces')) return { refused: 'inside a shell parameter expansion' };
    const { mode } = this.top();
    if (this.before === '$' && mode !== 'single' && mode !== 'comment') return { refused: 'after a dollar sign' };
    if (mode === 'comment') return { quotes: 'comment' };
    if (mode === 'document') return { quotes: 'here-document' };
    if (this.isTest) return { refused: 'within [[ … ]]; write [ … ]' };
    const { refused } = this.reading(text);
    if (refused !== undefined) return { refused };
    return { quotes: mode === 'plain' ? 'none' : (mode as 'single' | 'double' | 'ansi') };
  }

  /** Analyses whether the current command would execute a value at this position. */
  private reading(text: string): ShellInjectionAnalysis {
    const { stage } = this.shell();
    return analyzeShellInjectionRisk(stage.words, stage.word ?? { text: '', isTarget: stage.redirected !== '' }, text);
  }

  private top(): ShellScannerStackFrame {
    return this.modes.at(-1) as ShellScannerStackFrame;
  }

  /** Returns the innermost frame that can contain commands. */
  private shell(): ShellScannerStackFrame {
    return this.modes.findLast(({ mode }) => mode === 'plain' || mode === 'arithmetic') as ShellScannerStackFrame;
  }

  private char(char: string): void {
    const isLine = char === '\n';
    if (isLine && this.endsDocument()) return;
    this.line = isLine ? '' : this.line + char;
    if (this.documents.at(-1)?.document.quoted) return;
    if (this.delimiter) this.inDelimiter(char, this.delimiter);
    else this.inCode(char);
  }

  private inCode(char: string): void {
    this.flush(char);
    const before = this.before;
    this.before = char;
    const { mode } = this.top();
    if (this.escaped) {
      this.escaped = false;
      this.before = 'x';
      // A backslash followed by a newline continues the line.
      if (char === '\n') this.before = before === '\\' ? ' ' : before;
      else this.append(char);
      return;
    }
    if (char === '\\' && mode !== 'single' && mode !== 'comment') {
      this.escaped = true;
      return;
    }
    switch (mode) {
      case 'single':
      case 'ansi':
        if (char === "'") this.leave();
        else this.append(char);
        break;
      case 'comment':
        if (char !== '\n') return;
        this.leave();
        this.lineEnd();
        break;
      case 'double':
        if (char === '"') this.leave();
        else if (!this.expansion(char, before)) this.append(char);
        break;
      case 'document':
        this.expansion(char, before);
        break;
      case 'plain':
        this.plain(char, before);
        break;
      default:
        this.within(char, before);
    }
  }

  private plain(char: string, before: string): void {
    const top = this.top();
    this.recent = `${this.recent}${char}`.slice(-4);
    if (/(?:^|[\s;&|(!])\[\[\s$/.test(this.recent)) this.isTest = true;
    if (/\s\]\]$/.test(this.recent)) this.isTest = false;
    if (char === "'") this.quote(before === '$' ? 'ansi' : 'single');
    else if (char === '"') this.quote('double');
    else if (char === '#' && /^[\s;&|(]?$/.test(before)) this.enter('comment');
    else if (char === ')') this.close();
    else if (char === '(' && /[<>]/.test(before)) this.substitution();
    else if (char === '(' && before !== '$') {
      top.depth += 1;
      // `((` begins arithmetic, with and without a dollar sign before it.
      if (before === '(') top.mode = 'arithmetic';
      else if (before !== '=') this.restart(top);
    } else if (char === '<' && before === '<') this.delimiter = createHereDocDelimiterScanState();
    else if (char === '&' && /[<>|]/.test(before)) return;
    else if (char === '|' && before === '>') return;
    else if (/[<>]/.test(char)) this.redirection(char);
    else if (char === '&') this.isAmpersand = true;
    else if (char === '|') this.pipe(top, before);
    else if (char === ';') this.endPipeline(top);
    else if (char === '\n') this.lineEnd();
    else if (/\s/.test(char)) this.endWord(top.stage);
    else if (!this.expansion(char, before)) this.append(char);
  }

  /** Scans inside backticks, arithmetic or `${…}`. Values are not allowed there, so only the end needs to be found. */
  private within(char: string, before: string): void {
    const top = this.top();
    this.append(char);
    if (char === "'" && top.mode !== 'braces') this.enter(before === '$' ? 'ansi' : 'single');
    else if (char === '"') this.enter('double');
    else if (char === '`' && top.mode === 'backquote') this.leave();
    else if (char === '}' && top.mode === 'braces') this.leave();
    else if (char === ')') this.close();
    else if (char === '(' && (before !== '$' || top.mode === 'arithmetic')) top.depth += 1;
    else this.expansion(char, before);
  }

  /**
   * Enters a backtick, `${` or `$(` expansion if one starts here. These also apply in double quotes and here-documents.
   */
  private expansion(char: string, before: string): boolean {
    if (char === '`') this.enter('backquote');
    else if (char === '{' && before === '$') {
      this.append('{');
      this.enter('braces');
    } else if (char === '(' && before === '$') {
      // A command substitution inherits the restrictions of its position: inside code, its output becomes code.
      const refused = this.top().mode === 'document' ? undefined : this.reading('').refused;
      this.append('x');
      this.enter('plain', refused === 'as the name of a command' ? undefined : refused);
      this.before = '(';
    } else return false;
    return true;
  }

  /** Enters a process substitution `<(…)`, whose output the command may read as its script. */
  private substitution(): void {
    const { stage } = this.shell();
    stage.redirected = '';
    const { input, name } = analyzeShellInjectionRisk(stage.words);
    const isSource = stage.words.some(({ text }) => text === '.' || text === 'source');
    this.append('x');
    this.enter('plain', input || isSource ? describeStdinExecutedAsCode(name) : undefined);
    this.before = '(';
  }

  private close(): void {
    const top = this.top();
    if (top.mode === 'plain') {
      this.endWord(top.stage);
      const isCase = top.cases > 0 || top.stage.words.some(({ text }) => text === 'case');
      if (isCase && top.depth === 0 && top.stage.words[0]?.text !== 'esac') {
        if (top.stage.words.some(({ text }) => text === 'case')) top.cases += 1;
        this.restart(top);
        return;
      }
      this.endPipeline(top);
      top.isCompound = true;
    }
    if (top.depth > 0) top.depth -= 1;
    else if (this.modes.length > 1 && (top.mode === 'plain' || top.mode === 'arithmetic')) this.leave();
    if (top.mode === 'arithmetic' && top.depth === 0) top.mode = 'plain';
  }

  private quote(mode: 'single' | 'ansi' | 'double'): void {
    this.append('');
    // In `$'…'` and `$"…"`, the dollar sign is not part of the word.
    const { word } = this.shell().stage;
    if (word?.text.endsWith('$')) word.text = word.text.slice(0, -1);
    this.enter(mode);
  }

  private append(text: string): void {
    const { stage } = this.shell();
    stage.word ??= { text: '', isTarget: stage.redirected !== '' };
    stage.word.text += text;
  }

  private endWord(stage: ShellPipelineStage): void {
    if (stage.word === undefined) return;
    if (stage.word.isTarget) stage.redirected = '';
    stage.words.push(stage.word);
    stage.word = undefined;
  }

  private redirection(char: string): void {
    const { stage } = this.shell();
    // In `2>`, the file descriptor number is not an argument.
    if (stage.word && /^\d+$/.test(stage.word.text)) stage.word = undefined;
    this.endWord(stage);
    stage.redirected = 'other';
    if (char === '<') stage.hasInput = true;
  }

  /** Ends the pipeline after a pending `&`, unless it is part of `&>`. */
  private flush(char: string): void {
    if (!this.isAmpersand) return;
    this.isAmpersand = false;
    if (char !== '>') this.endPipeline(this.shell());
  }

  private pipe(frame: ShellScannerStackFrame, before: string): void {
    if (before === '|') {
      this.endPipeline(frame);
      return;
    }
    this.endStage(frame);
    const isCompound = frame.isCompound || /^(?:\}|done|fi|esac)$/.test(frame.stage.words[0]?.text ?? '');
    if (isCompound) frame.pipeline.from = frame.from;
    frame.isCompound = false;
    frame.stage = createShellPipelineStage(this.values, true);
  }

  private endPipeline(frame: ShellScannerStackFrame): void {
    this.endStage(frame);
    frame.isCompound = false;
    this.restart(frame);
  }

  private restart(frame: ShellScannerStackFrame): void {
    frame.stage = createShellPipelineStage(this.values, false);
    frame.pipeline = { from: this.values };
  }

  private endStage(frame: ShellScannerStackFrame): void {
    const { stage, pipeline } = frame;
    this.endWord(stage);
    if (stage.words[0]?.text === 'esac') frame.cases -= 1;
    const { input, isOwn, name } = analyzeShellInjectionRisk(stage.words);
    if (!input) return;
    stage.runBy = name;
    for (const value of stage.texts) this.deferRejection(value, name);
    if (stage.hasInput) return;
    if (stage.isPiped) {
      pipeline.runBy = name;
      const first = stage.from > pipeline.from ? pipeline.from : pipeline.document;
      if (first !== undefined) this.deferRejection(first, name);
    } else if (isOwn) {
      // The interpreter inherits the standard input of its enclosing command group, which could contain any
      // user-supplied value, as in `echo … | (cd dir && sh)`.
      const root = this.modes[0] as ShellScannerStackFrame;
      root.refused ??= describeStdinExecutedAsCode(name);
      if (this.values > 0) this.deferRejection(0, name);
    }
  }

  private deferRejection(value: number, name: string): void {
    this.deferredRejection ??= { value, refused: describeStdinExecutedAsCode(name) };
  }

  private inDelimiter(char: string, reading: HereDocDelimiterScanState): void {
    const what = scanHereDocDelimiter(char, reading);
    if (what === 'more') return;
    const { stage, pipeline } = this.shell();
    this.delimiter = undefined;
    if (what === 'text') {
      stage.redirected = 'here-string';
      this.before = ' ';
      return;
    }
    if (what === 'end') {
      this.pendingDocuments.push({
        delimiter: reading.text,
        quoted: reading.quoted,
        tabs: reading.tabs,
        stage,
        pipeline,
      });
      stage.redirected = '';
      this.before = 'x';
    }
    this.inCode(char);
  }

  private lineEnd(): void {
    const frame = this.shell();
    this.endWord(frame.stage);
    // After a trailing `|`, the pipeline continues on the next line, following any here-documents.
    if (!(frame.stage.isPiped && frame.stage.words.length === 0)) this.endPipeline(frame);
    const next = this.pendingDocuments;
    this.pendingDocuments = [];
    this.begin(next);
  }

  private begin([document, ...next]: HereDocument[]): void {
    this.line = '';
    if (document === undefined) return;
    this.documents.push({ document, base: this.modes.length, next });
    this.enter('document');
  }

  /** Closes a here-document and returns true if the line that just ended is its delimiter. */
  private endsDocument(): boolean {
    for (const [index, { document, base, next }] of this.documents.entries()) {
      const line = document.tabs ? this.line.replace(/^\t+/, '') : this.line;
      if (line !== document.delimiter) continue;
      this.documents.length = index;
      this.modes.length = base;
      this.escaped = false;
      this.isAmpersand = false;
      this.delimiter = undefined;
      this.pendingDocuments = [];
      this.before = '\n';
      const frame = this.shell();
      if (frame.stage.words.length === 0 && !frame.stage.isPiped) this.restart(frame);
      this.begin(next);
      return true;
    }
    return false;
  }

  private enter(mode: ShellScanMode, refused?: string): void {
    const from = this.values;
    const stage = createShellPipelineStage(from, false);
    this.modes.push({ mode, depth: 0, refused, stage, pipeline: { from }, from, cases: 0, isCompound: false });
  }

  private leave(): void {
    this.modes.pop();
  }
}
