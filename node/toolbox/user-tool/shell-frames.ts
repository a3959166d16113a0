/** The state of the shell scanner: the stack of nested contexts, and the commands being parsed. */
import type { ShellWord } from './shell-readers.js';

export type ShellScanMode =
  'plain' | 'single' | 'double' | 'ansi' | 'comment' | 'backquote' | 'arithmetic' | 'braces' | 'document';

/** One simple command of a pipeline, as parsed so far. */
export interface ShellPipelineStage {
  words: ShellWord[];
  word: ShellWord | undefined;
  /** Set if the next word is the target of a redirection or a here-string. */
  redirected: '' | 'other' | 'here-string';
  /** Whether the command's standard input is redirected. */
  hasInput: boolean;
  isPiped: boolean;
  /** Indexes of the user-supplied values that are inserted into the command's here-strings. */
  texts: number[];
  /** Index, among the user-supplied values inserted into the script, of the first one in this command. */
  from: number;
  /** The interpreter that executes this command's standard input as code, if any. */
  runBy?: string;
}

/** A sequence of commands joined by `|`. */
export interface ShellPipeline {
  from: number;
  /** Index of the first user-supplied value that is inserted into the pipeline's here-documents. */
  document?: number;
  runBy?: string;
}

export interface ShellScannerStackFrame {
  mode: ShellScanMode;
  depth: number;
  /** If set, the reason why no user-supplied value may be inserted in this shell context. */
  refused: string | undefined;
  stage: ShellPipelineStage;
  pipeline: ShellPipeline;
  /** Index, among the user-supplied values inserted into the script, of the first one in this shell context. */
  from: number;
  /** Number of open `case` statements. */
  cases: number;
  /** Whether a compound command has just ended, so that a following `|` applies to all of it. */
  isCompound: boolean;
}

export interface HereDocument {
  delimiter: string;
  quoted: boolean;
  /** Whether leading tabs are stripped, as with `<<-`. */
  tabs: boolean;
  stage: ShellPipelineStage;
  pipeline: ShellPipeline;
}

export type ShellQuotingContext =
  { quotes: 'none' | 'single' | 'ansi' | 'double' | 'here-document' | 'comment' } | { refused: string };

/**
 * Placeholder for a user value in a scanned line. NUL never occurs in text, so the line cannot match a here-document
 * delimiter.
 */
export const SHELL_USER_VALUE_PLACEHOLDER = '\u0000';

/** The state of parsing the here-document delimiter after `<<`. */
export interface HereDocDelimiterScanState {
  tabs: boolean;
  text: string;
  begun: boolean;
  quoted: boolean;
  quote: string;
}

export function describeStdinExecutedAsCode(name: string): string {
  return `in text that ${name} executes as code`;
}

export function createShellPipelineStage(from: number, isPiped: boolean): ShellPipelineStage {
  return { words: [], word: undefined, redirected: '', hasInput: false, isPiped, texts: [], from };
}

export function createHereDocDelimiterScanState(): HereDocDelimiterScanState {
  return { tabs: false, text: '', begun: false, quoted: false, quote: '' };
}

/**
 * Consumes one character of a here-document delimiter. Returns `text` for `<<<`, `none` if this is not a here-document,
 * and `end` if the delimiter ended before this character.
 */
export function scanHereDocDelimiter(
  char: string,
  reading: HereDocDelimiterScanState,
): 'more' | 'text' | 'none' | 'end' {
  const isFirst = !reading.begun && reading.text === '';
  if (isFirst && char === '<' && !reading.tabs) return 'text';
  if (isFirst && char === '(') return 'none';
  if (isFirst && char === '-' && !reading.tabs) reading.tabs = true;
  else if (isFirst && (char === ' ' || char === '\t')) return 'more';
  else if (reading.quote !== '' && char === reading.quote) reading.quote = '';
  else if (reading.quote === '' && /['"\\]/.test(char)) {
    reading.begun = true;
    reading.quoted = true;
    if (char !== '\\') reading.quote = char;
  } else if (reading.quote === '' && /[\s;&|<>()]/.test(char)) return 'end';
  else {
    reading.begun = true;
    reading.text += char;
  }
  return 'more';
}
