/** Lists the programs that a script calls. It reads only enough of the syntax to find where commands begin. Pure. */

const REDIRECTION = String.raw`\d*(?:[<>]&|&?>>?|<{1,3})`;
const SEPARATOR = String.raw`;;|\([ \t]*\)|[$<>]\(|[;&|()\n\x60]`;
const ARITHMETIC = String.raw`\(\((?:[^()]|\([^()]*\))*\)\)`;
const WORD = String.raw`(?:'[^']*'|"(?:[^"\\]|\\.)*"|\$${ARITHMETIC}|\\.|\$(?!\()|[^\s;&|()<>\x60'"\\$])+`;
const TOKEN = new RegExp(
  String.raw`#[^\n]*|\\\n|(?!\$?${ARITHMETIC})(${SEPARATOR})(?<!&(?=>))|(${REDIRECTION})|(${ARITHMETIC}|${WORD})`,
  'gs',
);
const QUOTED_SUBSTITUTION = /'[^']*'|"[^"]*?((?:\$\((?!\()|`)[^"]*)|"[^"]*"/gs;
const ARITHMETIC_SUBSTITUTION = /(\$\((?!\()[^()]*|`[^`]*`)/g;
/** Words after which a command still follows. A program that `which` locates counts as called. */
const PREFIX = /^(?:if|then|elif|else|while|until|do|time|exec|command|which|-[pvV]|[!{]|\w+=.*)$/s;
const LOCATOR = /^\s*(?:which|command -v) [\w.+-]+\s*[)`]/;
/** Captures a name that is looked up on PATH even if a function has it. */
const FUNCTION_BYPASS = /\b(?:command|exec|which)(?: +-\w+){0,5} +['"\\]?([\w.+-]+)/g;
const EMPTY_PARENTHESES = /^\([ \t]*\)$/;
/** Stands for a program whose name another command prints. */
const COMPUTED_PROGRAM = '$(…)';

export interface ProgramCall {
  /** Without quotes, but otherwise as written, so it may be a path or a variable. */
  program: string;
  firstArgument?: string;
  /** Set if the script defines a shell function of this name, and never asks for the program instead. */
  isFunction?: true;
}

interface OpenParenthesis {
  opener: string;
  /** The command that continues after it. */
  outer: ProgramCall | undefined;
}

export function listProgramCalls(script: string): ProgramCall[] {
  const calls: ProgramCall[] = [];
  let current: ProgramCall | undefined;
  const open: OpenParenthesis[] = [];
  const functions = new Set<string>();
  let isFileName = false;
  let isCasePattern = false;
  /** Where the last word or substitution ended. What starts there belongs to the same word. */
  let wordEnd = -1;
  for (const { 0: text, 1: separator, 2: redirection, 3: word, index } of script.matchAll(TOKEN)) {
    const end = index + text.length;
    const isContinuation = index === wordEnd;
    if (isCasePattern || separator === ';;' || (word === 'in' && current?.program === 'case')) {
      isCasePattern = separator !== ')' && word !== 'esac';
      current = undefined;
      continue;
    }
    if (EMPTY_PARENTHESES.test(separator ?? '')) {
      // A function's name and the parentheses are followed by its body. Without a name, they are an empty array.
      if (current && current.firstArgument === undefined) {
        functions.add(current.program);
        current = undefined;
      }
    } else if (separator === ')' || (separator === '`' && open.at(-1)?.opener === '`')) {
      const closed = open.pop();
      current = closed?.outer;
      if (closed && closed.opener !== '(') wordEnd = end;
    } else if (separator !== undefined) {
      if (['$(', '`'].includes(separator) && !current && !isContinuation && !isFileName) {
        current = { program: COMPUTED_PROGRAM };
        if (!LOCATOR.test(script.slice(end, end + 300))) calls.push(current);
      }
      if (separator.endsWith('(') || separator === '`') open.push({ opener: separator, outer: current });
      current = undefined;
    } else if (word !== undefined) {
      wordEnd = end;
      calls.push(...listSubstitutedCalls(word));
      if (!isFileName && !isContinuation) current = readWord(word, current, calls);
    }
    isFileName = redirection !== undefined;
  }
  if (functions.size === 0) return calls;
  for (const [, name = ''] of script.matchAll(FUNCTION_BYPASS)) functions.delete(name);
  return calls.map((call) => (functions.has(call.program) ? { ...call, isFunction: true } : call));
}

/** Returns the command to which the word belongs, and adds it to `calls` if the word begins it. */
function readWord(word: string, current: ProgramCall | undefined, calls: ProgramCall[]): ProgramCall | undefined {
  if (current) {
    current.firstArgument ??= unquote(word);
    return current;
  }
  if (PREFIX.test(word) || word.startsWith('((')) return undefined;
  const call = { program: unquote(word) };
  calls.push(call);
  return call;
}

function listSubstitutedCalls(word: string): ProgramCall[] {
  const pattern = word.includes('"') ? QUOTED_SUBSTITUTION : /^[^']{0,200}\(\(/.test(word) && ARITHMETIC_SUBSTITUTION;
  if (!pattern) return [];
  const text = pattern === ARITHMETIC_SUBSTITUTION ? word.slice(word.indexOf('((')) : word;
  return Array.from(text.matchAll(pattern)).flatMap(([, substitution]) =>
    // The text goes on after the substitution. As the arguments of a made-up command, that rest names no program.
    substitution === undefined ? [] : listProgramCalls(`_ ${substitution}`).slice(1),
  );
}

const unquote = (word: string) => word.replace(/['"\\]/g, '');

/** How Python, R, Perl, Ruby and awk start a program. */
const PROCESS_STARTS = [
  /\b(?:subprocess|[pP]open\b|(?:system2?|exec[lv]p?e?|spawn\w*|pipe)\s*\(|qx\s?[^\w\s]|cmd\s*=)/,
  // Perl needs no parentheses, and also starts programs with backticks and by opening a pipe.
  /\b(?:system|exec)\s+['"$q]|(?:[=(,]|\bprint)\s*`|\bopen\b[^;\n]{0,200}(?:\|-?['"]|['"]\|)/,
];
const QUOTED_COMMAND = /(?:['"`|;&]|\bq[qx]?\s?[^\w\s])\s{0,80}(?:(?:\/usr)?\/bin\/)?([A-Za-z][\w.+-]*)(?=[\s'"`])/g;

/**
 * Lists the words that may name programs which code in another language starts: those at the start of a text or of a
 * command in it. Most name no program, so the caller looks them up.
 */
export function listPossiblePrograms(code: string): string[] {
  if (!PROCESS_STARTS.some((sign) => sign.test(code))) return [];
  return [...new Set(Array.from(code.matchAll(QUOTED_COMMAND), ([, word = '']) => word))];
}
