/**
 * Determines which arguments of a shell command, and whether its standard input, are executed as code. Quoting does not
 * protect a value passed to `sh -c`, `python -c`, `eval` or `bash <<EOF`.
 * Interpreters are detected in every word, to cover `timeout 5 sh -c`, `env X=1 sh -c`, `find -exec sh -c` and unknown
 * launchers. This rejects a few harmless commands, such as `echo sh -c "$(inputs.x)"`.
 */

export interface ShellWord {
  /** The text of the shell word without quotes, with each user-supplied value replaced by `x`. */
  text: string;
  /** Whether the word is a redirection target rather than an argument. */
  isTarget: boolean;
}

export interface ShellInjectionAnalysis {
  /** If set, the reason why a user value is not allowed in the current word. */
  refused: string | undefined;
  /** Whether standard input is executed as code. */
  input: boolean;
  /** Whether the interpreter is the command itself, rather than one of its arguments. */
  isOwn: boolean;
  /** The interpreter's name, for error messages. */
  name: string;
}

interface Language {
  /** Options whose argument is program code, including clusters such as `-ne`. */
  code: RegExp;
  /** Matches the interpreter's options that consume the next word as an argument that is not program code. */
  takes: RegExp;
  /** Whether the first operand is a script file (standard input if absent) or the program text. */
  operand: 'file' | 'program';
  /** Options that name a script file, for languages whose first operand is otherwise the program text. */
  file?: RegExp;
  /** Whether options are also recognised after operands. */
  permutes?: boolean;
  /** Options that only print information, such as `--version`, and run no program. */
  tells?: RegExp;
}

const SHELL: Language = {
  code: /^[-+][A-Za-z]*c[A-Za-z]*$|^--command(?:=|$)/,
  takes: /^[-+][A-Za-z]*[oO]$|^--(?:rcfile|init-file)$/,
  operand: 'file',
  tells: /^--(?:version|help)$/,
};
const AWK: Language = {
  code: /^-e|^--source(?:=|$)/,
  takes: /^-[FvlibEW]$|^--(?:assign|field-separator|load|include)$/,
  operand: 'program',
  file: /^-[fE]|^--(?:file|exec)(?:=|$)/,
};

const LANGUAGES: readonly [RegExp, Language][] = [
  [/^(?:ba|da|k|mk|z|a|c|tc|fi|r?ba|r)?sh$|^\$\{?(?:SHELL|BASH|0)\}?$/, SHELL],
  [/^su$|^script$/, { ...SHELL, takes: /^-[gGsu]$/, permutes: true }],
  [/^(?:python|pypy)[0-9.]*$/, { code: /^-[A-Za-z]*c/, takes: /^-[WXQ]$/, operand: 'file' }],
  [/^perl[0-9.]*$/, { code: /^-(?![IMm])[A-Za-z0-9.]*[eE]/, takes: /^-[IMm]$/, operand: 'file' }],
  [/^ruby[0-9.]*$/, { code: /^-(?![Ir])[A-Za-z0-9.]*e/, takes: /^-[IrCE]$/, operand: 'file' }],
  [
    /^(?:node|nodejs|bun|deno)$/,
    {
      code: /^-[pe]+$|^--(?:eval|print)(?:=|$)|^eval$/,
      takes: /^-[rC]$|^--(?:require|import|loader)$/,
      operand: 'file',
    },
  ],
  [/^(?:R|Rscript|littler)$/, { code: /^-e/, takes: /^-g$/, operand: 'file' }],
  [/^julia$/, { code: /^-[eE]|^--(?:eval|print)(?:=|$)/, takes: /^-[LptJC]$/, operand: 'file' }],
  [/^php[0-9.]*$/, { code: /^-[rBRE]|^--(?:run|process-\w+)(?:=|$)/, takes: /^-[cdz]$/, operand: 'file' }],
  [/^(?:lua|luajit)[0-9.]*$/, { code: /^-e/, takes: /^-l$/, operand: 'file' }],
  [/^(?:octave|octave-cli|gnuplot)$/, { code: /^-e|^--eval(?:=|$)/, takes: /^-p$/, operand: 'file' }],
  [/^(?:tclsh|expect|wish|m4|ed|ex|dc|groovy|scala)[0-9.]*$/, { code: /^-[ce]/, takes: /^$/, operand: 'file' }],
  [/^[gmn]?awk$/, AWK],
  [
    /^g?sed$/,
    {
      code: /^-[nrEsuz]*e|^--expression(?:=|$)/,
      takes: /^-l$|^--line-length$/,
      operand: 'program',
      file: /^-[nrEsuz]*f|^--file(?:=|$)/,
      permutes: true,
    },
  ],
];

/** Commands that may execute any of their arguments, locally or remotely. */
const RUNS_ALL = /^(?:ssh|rsh|parallel|watch|at|batch)$/;
/** Builtins that read their words as commands, or as names in which bash evaluates `a[$(…)]`. */
const BUILTINS =
  /^(?:eval|let|trap|alias|read|unset|getopts|mapfile|readarray|compgen|complete|bind|enable|fc|coproc)$/;
const DECLARES = /^(?:declare|typeset|local|export|readonly)$/;
const PREFIXES =
  /^(?:if|then|else|elif|do|while|until|!|\{|time|command|builtin|exec|env|nohup|setsid|nice|ionice|stdbuf|timeout|sudo|busybox|xargs)$/;
const ASSIGNMENT = /^[A-Za-z_]\w*(?:\[[^\]]*\])?\+?=/;
const INFO_OPTIONS = /^(?:--version|--help|-[Vhv])$/;
const INPUT = /^(?:-|\/dev\/(?:stdin|fd\/\d+)|\/proc\/\w+\/fd\/\d+)$/;

const AS_COMMANDS = 'in a command that executes its arguments';

/**
 * Analyses whether a command executes its input or the current word as code. `all` holds the complete words; `current`
 * is the partial word that will contain `value`, or undefined if the command has ended.
 */
export function analyzeShellInjectionRisk(
  all: readonly ShellWord[],
  current?: ShellWord,
  value = '',
): ShellInjectionAnalysis {
  const words = all.filter(({ isTarget }) => !isTarget).map(({ text }) => text);
  const partialWord = current === undefined || current.isTarget ? undefined : current.text;
  const start = commandAt(words);
  const command = baseName(words[start] ?? '');
  if (start === words.length && partialWord === '' && current !== undefined) {
    const named = words.slice(0, start).some((word) => !/^(?:if|then|else|elif|do|while|until|!|\{)$/.test(word));
    return { refused: named ? AS_COMMANDS : 'as the name of a command', input: false, isOwn: false, name: '' };
  }
  if (partialWord !== undefined) {
    if (BUILTINS.test(command)) return { refused: AS_COMMANDS, input: false, isOwn: false, name: command };
    // `env -S` splits one argument into several words.
    const isSplit =
      words.some((word) => baseName(word) === 'env') && words.some((word) => /^-\w*S|^--split/.test(word));
    if (isSplit) return { refused: AS_COMMANDS, input: false, isOwn: false, name: 'env' };
    const rest = words.slice(start + 1);
    if (DECLARES.test(command) && (!ASSIGNMENT.test(partialWord) || rest.some((word) => /^-\w*[in]/.test(word))))
      return { refused: AS_COMMANDS, input: false, isOwn: false, name: command };
    if (
      (command === 'printf' && rest[0] === '-v') ||
      (/^(?:test|\[)$/.test(command) && /^-[vR]$/.test(rest.at(-1) ?? ''))
    )
      return { refused: AS_COMMANDS, input: false, isOwn: false, name: command };
  }
  const byOther = words.some((word) => /^(?:xargs|parallel)$/.test(baseName(word)));
  let input = (command === '.' || command === 'source') && INPUT.test(words[start + 1] ?? '');
  let name = command;
  for (const [index, word] of words.entries()) {
    const base = baseName(word);
    if (RUNS_ALL.test(base)) {
      if (partialWord !== undefined) return { refused: AS_COMMANDS, input: true, isOwn: false, name: base };
      input = true;
      name = base;
    }
    const language = LANGUAGES.find(([names]) => names.test(base))?.[1];
    if (language === undefined) continue;
    const found = analyzeInterpreterArgs(language, words.slice(index + 1), partialWord, value);
    if (found.isCode) {
      const isShell = language.code === SHELL.code;
      const refused = isShell ? AS_COMMANDS : `in the code that ${base} runs; pass it as an argument instead`;
      return { refused, input: false, isOwn: false, name: base };
    }
    // `xargs sh -c 'tool {}'` inserts its standard input into code.
    if (found.input || (byOther && found.hasCode)) {
      input = true;
      name = base;
    }
  }
  return {
    refused: undefined,
    input,
    isOwn: input && name === command && !words.some((word) => /^-[vV]$/.test(word)),
    name,
  };
}

function analyzeInterpreterArgs(
  language: Language,
  args: readonly string[],
  partialWord: string | undefined,
  value: string,
): { isCode: boolean; input: boolean; hasCode: boolean } {
  const isShell = language.code === SHELL.code;
  let hasCode = false;
  let hasProgram = false;
  let isInput = false;
  let takes: 'code' | 'other' | undefined;
  let isOver = false;
  for (const word of args) {
    if (takes !== undefined) {
      takes = undefined;
      continue;
    }
    if (isOver || !/^[-+]./.test(word)) {
      if (!isOver && language.code.test(word)) {
        [takes, hasCode, hasProgram] = ['code', true, true];
        continue;
      }
      if (!hasProgram) {
        hasProgram = true;
        if (language.operand === 'program') hasCode = true;
        else isInput ||= INPUT.test(word);
      }
      if (!language.permutes) isOver = true;
      continue;
    }
    if (word === '--') isOver = true;
    else if (language.takes.test(word)) takes = 'other';
    else if (language.file?.test(word)) {
      hasProgram = true;
      if (/^-\w*[fE]$|^--\w+$/.test(word)) takes = 'other';
    } else if (language.code.test(word)) {
      hasCode = true;
      hasProgram = true;
      if (isShell || /^-\w*[ceErRpB]$|^--?[\w-]+$/.test(word)) takes = 'code';
    } else if (isShell && /^-[A-Za-z]*s/.test(word)) isInput = true;
    else if ((language.tells ?? INFO_OPTIONS).test(word)) hasProgram = true;
  }
  const input = isInput || (!hasProgram && language.operand === 'file');
  if (partialWord === undefined) return { isCode: false, input, hasCode };
  // Reject values in all arguments after `sh -c`, because the script could run `eval "$1"`.
  if (isShell && hasCode) return { isCode: true, input, hasCode };
  if (takes !== undefined) return { isCode: takes === 'code', input, hasCode };
  if (partialWord !== '' && /^[-+]/.test(partialWord)) {
    // The value continues an option, as in `-eVALUE` or `--eval=VALUE`. Reject it unless the option is known to be
    // safe.
    const isHarmless = isOver || language.takes.test(partialWord.slice(0, 2)) || /^--?[\w-]+=/.test(partialWord);
    return { isCode: !isOver && (language.code.test(partialWord) || !isHarmless), input, hasCode };
  }
  const isOption =
    partialWord === '' &&
    value.startsWith('-') &&
    !isOver &&
    (!hasProgram || language.permutes === true || !args.length);
  return { isCode: isOption || (language.operand === 'program' && !hasProgram), input, hasCode };
}

/** Returns the index of the command name, skipping keywords, assignments and launchers such as `env`. */
function commandAt(words: readonly string[]): number {
  let index = 0;
  let inPrefix = '';
  for (; index < words.length; index++) {
    const word = words[index] as string;
    const base = baseName(word);
    if (ASSIGNMENT.test(word)) continue;
    if (PREFIXES.test(base)) {
      inPrefix = base;
      continue;
    }
    // Skip a launcher's options and numeric arguments, such as the duration of `timeout`.
    if (inPrefix !== '' && (word.startsWith('-') || /^\d+(?:\.\d+)?[smhd]?$/.test(word))) continue;
    break;
  }
  return index;
}

function baseName(word: string): string {
  const base = word.slice(word.lastIndexOf('/') + 1);
  // Also strip a leading variable, as in `${folder}python`.
  return /\}[^}]+$/.test(base) ? base.slice(base.lastIndexOf('}') + 1) : base;
}
