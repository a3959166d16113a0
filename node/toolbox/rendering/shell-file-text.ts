/**
 * Decides whether the marked characters in shell code (cheetah/file-text.ts) are sure to stay text. The scanner follows
 * only the wrapper's own quotes and separators, because a marked one is a reason to reject the job.
 */
import { basename } from 'node:path';
import { hasMarks, hasSpecialMarks, unmarkText, withoutMarks } from '../cheetah/file-text.js';

/** Programs that run their arguments or their input as shell code, in which the outer quotes no longer protect. */
const RUNS_SHELL =
  /(?<![\w.-])(?:(?:ba|da|z|k|a)?sh|eval|source|chmod|ssh|su|xargs|parallel|trap|watch|flock)(?![\w./-])/;
const TAKES_PROGRAM = /(?:^|\/)(?:[gmn]?awk|bioawk|sed)$/;
const LANGUAGES = '(?:python[\\d.]*|perl|ruby|R|Rscript|node|php|julia|octave|gnuplot|sqlite3)';
const INTERPRETER = new RegExp(`(?:^|/)${LANGUAGES}$`);
/** An interpreter with its first operand. Without one, it runs its standard input. */
const RUNS_SCRIPT = new RegExp(
  `(\\|\\s*(?:[\\w.-]*/)*|(?<![\\w.-]))${LANGUAGES}(?![\\w./-])(?:\\s+-[\\w-]+)*[\\s<]*['"]?([^\\s'";&|)<>]*)`,
  'g',
);
/** The file from which awk or sed reads its program. */
const PROGRAM_FILE = /(?:awk|sed)\s(?:[^;&|]{0,200}\s)?-f\s*['"]?([^\s'";&|)<>]+)/g;
const REDIRECTION = />\s*['"]?([^\s'";&|)<>]+)/g;
/** A word in the middle or at an end of quoted file text, such as "source" in a column's title. */
const WORD_OF_FILE = /(?<=[\ufdd0-\ufdef])\w+(?=[\ufdd0-\ufdef'"])|(?<=['"])\w+(?=[\ufdd0-\ufdef])/g;
/** Programs in whose code words and spaces are enough to start a command. */
const RUNS_WORDS = /(?:^|\/)(?:sed|perl|ruby|sqlite3)$/;
/** A program for sed that only substitutes, selects lines and adds text, so that it has no command `e` or `w`. */
const PLAIN_SED = /^(?:(?:\d*s(.)(?:(?!\1).)*\1(?:(?!\1).)*\1[gIip\d]*|\/[^/]*\/!?[dp])[\s;]*)*(?:[\d$]+\s*[aic].*)?$/s;
const CODE_OPTION = /^(?:-[a-zA-Z]*[ceEpr]|--eval|-cmd)$/;
/** Words after which the next one is still a command. */
const BEFORE_COMMAND =
  /^(?:\w+\+?=.*|-.*|[!{]|if|then|elif|else|while|until|do|time|exec|command|env|export|declare|nohup|nice|timeout|stdbuf|taskset|srun|\d[\d.,-]*[smhd]?)$/s;
/** What the wrapper's own part of a word may contain if the word is a name or a label, and not a program. */
const PLAIN = /^[\w\s.,:=/@%+'"\u0080-\uffff-]*$/;
const NEVER_SAFE: Record<string, string> = { "'": "'`$", '"': '"\'`$\\' };

/** A simple command, at the top level or in a substitution. */
interface Command {
  /** The character that ends the substitution. */
  closer: string;
  quote: string;
  word: string;
  previous: string;
  hasProgram: boolean;
  /** Whether an equals sign has come since the last quote or the wrapper's last white space. */
  isAssigning: boolean;
  /** Whether the program is like awk, which takes code without an option, or like Python, which needs one. */
  takesCode: 'word' | 'option' | undefined;
  runsWords: boolean;
  /** Whether the word has a marked character other than white space. */
  hasSpecial: boolean;
  /** Whether that character is safe only in a plain word. */
  needsPlain: boolean;
}

const newCommand = (closer: string): Command => ({
  ...{ closer, quote: '', word: '', previous: '', hasSpecial: false },
  ...{ hasProgram: false, isAssigning: false, takesCode: undefined, runsWords: false, needsPlain: false },
});

/**
 * `isScript` says that line breaks end commands. A wrapper's command is joined into one line instead. `isRequested` says
 * that the text is a parameter's raw value. It may have the semicolons and brackets of a taxon outside a plain word, and
 * the `$` that ends a pattern.
 */
export function isFileTextSafeInShell(code: string, isScript: boolean, isRequested = false): boolean {
  if (!hasMarks(code)) return true;
  const runsShell = runsShellCode(code);
  // The scanner does not know here-documents, in which quotes protect nothing.
  const isStrict = isScript || runsShell || runsOwnOutput(code);
  const outer: Command[] = [];
  let command = newCommand('');
  let blanksEnd = 0;
  for (let at = 0; at < code.length; at++) {
    const char = code.charAt(at);
    const { quote, closer, word } = command;
    if (/[=\s'"]/.test(char)) command.isAssigning = char === '=';
    if (hasMarks(char)) {
      const plain = unmarkText(char);
      if (!/\s/.test(plain)) {
        const isAnchor = isRequested && quote === "'" && /^\$[|)']/.test(unmarkText(code.slice(at, at + 2)));
        if (isStrict || (!isAnchor && (NEVER_SAFE[quote] ?? plain).includes(plain))) return false;
        if (isRequested && plain === '"') return false;
        command.hasSpecial = true;
        command.needsPlain ||= !isRequested || !';[]'.includes(plain);
      } else if (at >= blanksEnd) {
        for (blanksEnd = at; /\s/.test(unmarkText(code.charAt(blanksEnd)));) blanksEnd++;
        const [blanks, next] = [code.slice(at, blanksEnd), code.slice(blanksEnd, blanksEnd + 3)];
        if (!areBlanksSafe(command, blanks, next, { isScript, runsShell })) return false;
      }
      command.word += char;
    } else if (quote === "'") {
      command.word += char;
      if (char === "'") command.quote = '';
    } else if (char === '\\') {
      command.word += hasMarks(code.charAt(at + 1)) ? char : char + code.charAt(++at);
    } else if (char === closer && quote === '') {
      if (!endWord(command)) return false;
      command = outer.pop() ?? newCommand('');
    } else if (char === '`' || (char === '(' && (quote === '' || code[at - 1] === '$'))) {
      command.word += char;
      outer.push(command);
      command = newCommand(char === '(' ? ')' : char);
    } else if (char === '"' || (char === "'" && quote === '')) {
      command.word += char;
      command.quote = quote === '' ? char : '';
    } else if (quote === '' && char === '#' && word === '' && isScript) {
      const end = code.indexOf('\n', at);
      const comment = code.slice(at, end < 0 ? undefined : end);
      if (hasSpecialMarks(comment) || unmarkText(comment).trimEnd().includes('\n')) return false;
      at += comment.length - 1;
    } else if (quote === '' && /[\s;&|)]/.test(char) && !/[<>]&/.test(code.charAt(at - 1) + char)) {
      if (!endWord(command)) return false;
      if (!/\s/.test(char) || (isScript && char === '\n')) command = newCommand(closer);
    } else command.word += char;
  }
  return [command, ...outer].every(endWord);
}

export function runsShellCode(code: string): boolean {
  return RUNS_SHELL.test(code.replace(WORD_OF_FILE, ''));
}

/** Whether an interpreter runs what the command has printed, through a pipe or a file. */
function runsOwnOutput(code: string): boolean {
  const written = new Set(Array.from(code.matchAll(REDIRECTION), ([, path = '']) => basename(path)));
  if (Array.from(code.matchAll(PROGRAM_FILE)).some(([, file = '']) => file === '-' || written.has(basename(file))))
    return true;
  return Array.from(code.matchAll(RUNS_SCRIPT)).some(([, pipe, script = '']) =>
    script === '' || script === '-' ? pipe !== '' : written.has(basename(script)),
  );
}

/** Whether white space that begins with a marked character can at most split an argument into harmless ones. */
function areBlanksSafe(
  { quote, hasProgram, isAssigning }: Command,
  blanks: string,
  next: string,
  { isScript, runsShell }: { isScript: boolean; runsShell: boolean },
): boolean {
  const own = withoutMarks(blanks);
  if (isScript && /[\n\r]/.test(unmarkText(blanks))) return next === '' || own.includes('\n');
  // The wrapper's own white space separates the words anyway.
  if (own !== '' || next === '' || /^[;&|)]/.test(next)) return true;
  // The text after a space in an assignment would be a command.
  if (quote !== '') return !runsShell || !isAssigning;
  return hasProgram && !/^--?[a-z]/i.test(next);
}

/** Finishes the command's current word, and returns whether that word is safe. */
function endWord(command: Command): boolean {
  const { word, previous, takesCode, hasSpecial, needsPlain } = command;
  if (word === '') return true;
  const bare = word.replace(/['"]/g, '');
  const isValue = previous === '-v' || /^\w+=/.test(word);
  const isCode = takesCode === 'word' ? !isValue : takesCode === 'option' && CODE_OPTION.test(previous);
  if (isCode && command.runsWords && hasMarks(word) && !(takesCode === 'word' && PLAIN_SED.test(unmarkText(bare))))
    return false;
  command.runsWords ||= RUNS_WORDS.test(bare);
  if (TAKES_PROGRAM.test(bare)) command.takesCode = 'word';
  else if (INTERPRETER.test(bare)) command.takesCode ??= 'option';
  const isRedirection = /^\d*[<>]/.test(word) || /^\d*[<>]+$/.test(previous);
  command.hasProgram ||= !isRedirection && !BEFORE_COMMAND.test(word);
  Object.assign(command, { word: '', previous: bare, hasSpecial: false, needsPlain: false });
  return !hasSpecial || (!isCode && (!needsPlain || PLAIN.test(word)));
}
