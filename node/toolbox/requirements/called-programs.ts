/** Lists the programs that a shell script calls. It reads only enough of the syntax to find where commands begin. Pure. */

const REDIRECTION = String.raw`\d*(?:[<>]&|&?>>?|<{1,3})`;
const SEPARATOR = String.raw`;;|[$<>]\(|[;&|()\n\x60]`;
const WORD = String.raw`(?:'[^']*'|"(?:[^"\\]|\\.)*"|\$\(\([^()]*\)\)|\\.|\$(?!\()|[^\s;&|()<>\x60'"\\$])+`;
const TOKEN = new RegExp(String.raw`#[^\n]*|\\\n|(${SEPARATOR})(?<!&(?=>))|(${REDIRECTION})|(${WORD})`, 'gs');
const QUOTED_SUBSTITUTION = /'[^']*'|"[^"]*?(?:\$\((?!\()|`)([^"]*)|"[^"]*"/gs;
/** Words after which a command still follows. */
const PREFIX = /^(?:if|then|elif|else|while|until|do|time|exec|command|[!{]|\w+=.*)$/s;

export interface ProgramCall {
  /** Without quotes, but otherwise as written, so it may be a path or a variable. */
  program: string;
  firstArgument?: string;
}

export function listProgramCalls(script: string): ProgramCall[] {
  const calls: ProgramCall[] = [];
  let current: ProgramCall | undefined;
  /** The commands that continue after the open parentheses. */
  const outer: (ProgramCall | undefined)[] = [];
  let isFileName = false;
  let isCasePattern = false;
  for (const [, separator, redirection, word] of script.matchAll(TOKEN)) {
    if (isCasePattern || separator === ';;' || (word === 'in' && current?.program === 'case')) {
      isCasePattern = separator !== ')' && word !== 'esac';
      current = undefined;
      continue;
    }
    if (separator?.endsWith('(')) outer.push(current);
    if (separator !== undefined) current = separator === ')' ? outer.pop() : undefined;
    if (word?.includes('"'))
      for (const [, inner] of word.matchAll(QUOTED_SUBSTITUTION)) calls.push(...listProgramCalls(inner ?? ''));
    if (word !== undefined && !isFileName) {
      if (current) current.firstArgument ??= unquote(word);
      else if (!PREFIX.test(word)) {
        current = { program: unquote(word) };
        calls.push(current);
      }
    }
    isFileName = redirection !== undefined;
  }
  return calls;
}

const unquote = (word: string) => word.replace(/['"\\]/g, '');
