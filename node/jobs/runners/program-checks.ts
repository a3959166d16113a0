/**
 * Makes the shell report each program that is missing or crashes. It reports only the last status of a pipeline or list
 * by itself, so every call becomes `{ CALL || galaxy_check …; }`, which keeps its status and its line. Pure.
 *
 * Rejected: `pipefail` fails `yes | head` and a grep without matches. Traps on PIPESTATUS exist only in bash, and cannot
 * tell `missing && a; b` from `missing || b`.
 */
import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import type { RenderedJobCommand } from '../../toolbox/tool.js';
import { CRASH_EXIT_CODES, NOT_STARTED_EXIT_CODES } from '../run-folder/program-fault.js';
import {
  type AndOrList,
  type CommandList,
  type Pipeline,
  parseShellScript,
  type ShellCommand,
  type SimpleCommand,
} from './shell-syntax.js';

/**
 * Whether a missing program is an answer that the script asks for. With `last`, only the last pipeline of a chain of
 * `&&` is asked: `a && b || true` excuses b, but not a.
 */
type Probing = 'none' | 'last' | 'all';

type Edit = [at: number, text: string, replacedChars?: number];

/** `time` is not among them, because it passes on a program's status. */
const BUILTINS = new Set(
  `. : [ alias bg break builtin cd continue declare dirs disown echo exec exit export false fg getopts hash jobs kill let
  local mapfile popd printf pushd pwd read readarray readonly return set shift shopt source test times trap true type
  typeset ulimit umask unalias unset wait`.split(/\s+/),
);
/** Programs that fail with an ordinary status if their script is missing. Group 1 is the script's word. */
const INTERPRETER_CALL =
  /^(?:\S*\/)?(?:(?:perl|python[\d.]*|Rscript|(?:ba)?sh)|java(?:\0-[^\0]+)*?\0-jar)\0([^-\0][^\0]*)/;
const VERSION_ARGUMENT = /^(?:--?version|version|-[vV])$/;
const QUIET_GREP = /^[ef]?grep\s(?:.*\s)?(?:-\w*q|--quiet|1?>\s*\/dev\/null)/s;
const STATUS_TEST = /[ \t]*[;\n]\s*(?:if\s+)?(?:\[\[?|test)\s+"?\$\?/y;
const KILL = /^(?:p?kill|killall)$|^trap .*\b(?:p?kill|killall)\b/s;
/** A word that can be written twice: it runs nothing, and its quotes are balanced. */
const REPEATABLE_WORD =
  /^(?:[\w./+@%:,=~-]|\$[\w]|\$\{\w+\}|'[\w ./+@%:,=~-]*'|"(?:[\w ./+@%:,=~-]|\$\w|\$\{\w+\})*")+$/;
const WORD_CHARS_MAX = 1000;

/** Returns the command with checks, also in the configuration files that it only runs as shell scripts. */
export function addProgramChecks<T extends Pick<RenderedJobCommand, 'script' | 'configFiles'>>(
  command: T,
  faultFile: string,
): T {
  const configFiles = command.configFiles.map((file) => {
    const [before = '', ...after] = command.script.split(file.path, 3);
    const isScript = after.length === 1 && /(?:^|[\s;&|(/])(?:(?:ba)?sh|source)\s+['"]?$/.test(before.slice(-100));
    return isScript ? { ...file, text: addChecksToScript(file.text, faultFile) } : file;
  });
  return { ...command, script: addChecksToScript(command.script, faultFile), configFiles };
}

/** Whether, without the checks, the command could succeed although one of its programs is missing or crashes. */
export function canHideProgramFault({
  script,
  failureRules,
}: Pick<RenderedJobCommand, 'script' | 'failureRules'>): boolean {
  const list = parseShellScript(script) ?? [];
  const failsByExitCode = failureRules.some(
    (rule) => rule.when === 'exit-code' && rule.level === 'fatal' && rule.from <= 126 && rule.to >= 255,
  );
  const isStrict = script.includes('\nset -e\n') && !/set \+\w*e/.test(script);
  const decisive = list.flatMap((one) => {
    if (one.isInBackground || one.pipelines.some(({ next, isNegated }) => next === '||' || isNegated)) return [];
    const ending = one === list.at(-1) ? one.pipelines : isStrict ? one.pipelines.slice(-1) : [];
    return ending.map(({ stages }) => stages.at(-1));
  });
  const reported = new Set(failsByExitCode ? decisive : []);
  return new CheckPlanner(script, list).plan().some(([command]) => !reported.has(command));
}

function addChecksToScript(script: string, faultFile: string): string {
  const list = parseShellScript(script);
  const checked = list ? new CheckPlanner(script, list).plan() : [];
  const insertions = checked.flatMap(([command, isProbe]): Edit[] => {
    // `||` would turn off `set -e` for all the code that `eval` runs.
    const separator = command.words[0] === 'eval' ? ';' : ' ||';
    return [
      [command.start, '{ '],
      ...(isProbe ? [] : checkInlineScript(script, command, faultFile)),
      [command.end, `${separator} galaxy_check ${isProbe ? 'probe' : 'call'} ${listCheckArguments(command)}; }`],
    ];
  });
  if (insertions.length === 0) return script;
  const firstCommandAt = /^(?:[ \t]*(?:#.*)?\n)*/.exec(script)?.[0].length ?? 0;
  insertions.unshift([firstCommandAt, buildCheckFunction(script, faultFile)]);
  insertions.sort(([a], [b]) => a - b);
  let copiedTo = 0;
  const pieces = insertions.map(([at, text, replacedChars = 0]) => {
    const before = script.slice(copiedTo, at);
    copiedTo = at + replacedChars;
    return before + text;
  });
  return pieces.join('') + script.slice(copiedTo);
}

/** Adds checks to the literal text of `sh -c '…'`. */
function checkInlineScript(script: string, { words, start }: SimpleCommand, faultFile: string): Edit[] {
  const [shell = '', flags = '', text = ''] = words;
  if (!/^(?:\S*\/)?(?:ba)?sh -[eux]*c '[^']*'$/.test(`${shell} ${flags} ${text}`)) return [];
  const head = `${shell} ${flags} `;
  const at = start + head.length;
  const isPlain = script.startsWith(head + text, start);
  return isPlain ? [[at, quoteForShell(addChecksToScript(text.slice(1, -1), faultFile)), text.length]] : [];
}

/** The function takes the kind of call, the program, and an interpreter's script. It fits into the script's first line. */
function buildCheckFunction(script: string, faultFile: string): string {
  const patterns = [
    ...NOT_STARTED_EXIT_CODES.map((code) => `call:${code}`),
    ...CRASH_EXIT_CODES.map((code) => `*:${code}`),
  ];
  // A fault that cannot be reported must not pass.
  const report = (words: string) => `printf '%s %s\\n' ${words} >>${quoteForShell(faultFile)} || kill $$`;
  const body = [
    `set -- "$?" "$@"; case $2:$1 in ${patterns.join('|')}) ${report(`"$1" "\${3:-}"`)} ;;`,
    // xargs turns the signal of a program that it runs into this code.
    `call:125) [ "$3" != xargs ] || ${report('125 xargs')} ;;`,
    `call:[12]) [ -z "\${4:-}" ] || [ -e "$4" ] || ${report('127 "$4"')} ;; esac; return "$1"`,
  ];
  // The script's own functions contain checks, and may be exported to another shell.
  const isExported = /\b(?:export|declare|typeset)\s+-\w*f|\bset\s+-\w*a/.test(script);
  return `galaxy_check() { ${body.join(' ')}; }; ${isExported ? `[ -z "\${BASH_VERSION:-}" ] || export -f galaxy_check; ` : ''}`;
}

function listCheckArguments({ words }: SimpleCommand): string {
  const call = words.slice(/^(?:command|eval|time|nohup)$/.test(words[0] ?? '') ? 1 : 0).slice(0, 20);
  const script = INTERPRETER_CALL.exec(call.join('\0'))?.[1];
  const repeat = (word = '') => (word.length <= WORD_CHARS_MAX && REPEATABLE_WORD.test(word) ? word : "''");
  // An unquoted variable may hold options, or several words.
  const isOneFile = script !== undefined && /^(?:'[^-]|"?\$\{?\w+\}?"?\/|"?[\w./])/.test(script);
  return isOneFile && /^[^$]*$|^"[^"]*"$/.test(call[0] ?? '')
    ? `${repeat(call[0])} ${repeat(script)}`
    : repeat(call[0]);
}

/** Decides which commands are checked, and which of them only probe for a program. */
class CheckPlanner {
  private readonly checked = new Map<SimpleCommand, boolean>();
  private readonly functions = new Map<string, ShellCommand[]>();
  private readonly visitedCalls = new Set<string>();
  private killsProcesses = false;
  private readonly hasPipefail: boolean;

  constructor(
    private readonly script: string,
    private readonly list: CommandList,
  ) {
    this.hasPipefail = /-\w*o\s+pipefail/.test(script);
    this.survey(list);
  }

  plan(): [command: SimpleCommand, isProbe: boolean][] {
    this.visitList(this.list, 'none');
    for (const name of this.functions.keys())
      if (!['last', 'all'].some((probing) => this.visitedCalls.has(`${probing} ${name}`))) this.visitCall(name, 'none');
    return [...this.checked];
  }

  private survey(list: CommandList): void {
    const surveyCommand = (command: ShellCommand): void => {
      if (command.kind === 'function') {
        this.functions.getOrInsert(command.name, []).push(command.body);
        surveyCommand(command.body);
        return;
      }
      if (command.kind === 'simple')
        this.killsProcesses ||= KILL.test(command.words[0] === 'trap' ? command.words.join(' ') : getName(command));
      else for (const inner of [...command.conditions, ...command.bodies]) this.survey(inner);
      for (const inner of command.substitutions) this.survey(inner);
    };
    for (const { pipelines } of list) for (const { stages } of pipelines) stages.forEach(surveyCommand);
  }

  private visitList(list: CommandList, probing: Probing): void {
    for (const one of list) {
      // A check would put a shell between `$!` and the helper, and would take the helper's end for a crash.
      if (!(one.isInBackground && this.killsProcesses)) this.visitChain(one, one === list.at(-1) ? probing : 'none');
    }
  }

  private visitChain({ pipelines }: AndOrList, outer: Probing): void {
    let probing = outer;
    for (const [index, pipeline] of [...pipelines.entries()].reverse()) {
      const following = pipelines[index + 1];
      if (pipeline.next === '||' && following) probing = judgeFallback(following.stages[0]);
      else if (pipeline.next === '&&' && probing === 'last') probing = 'none';
      this.visitPipeline(pipeline, pipeline.isNegated ? 'all' : probing);
    }
  }

  private visitPipeline({ stages, next }: Pipeline, probing: Probing): void {
    const last = stages.at(-1);
    if (last?.kind === 'simple') STATUS_TEST.lastIndex = last.end;
    const ofLast = last?.kind === 'simple' && STATUS_TEST.test(this.script) ? 'all' : probing;
    // The script learns of an earlier stage only through `pipefail`, or through a last stage that produces nothing.
    const isWholeTested =
      this.hasPipefail || (last?.kind === 'simple' && QUIET_GREP.test(this.script.slice(last.start, last.end)));
    for (const stage of stages) {
      const asksVersion =
        stage.kind === 'simple' && stage.words.length === 2 && VERSION_ARGUMENT.test(stage.words[1] ?? '');
      if (asksVersion && (stage !== last || next === '&&')) this.visitCommand(stage, 'all');
      else this.visitCommand(stage, stage === last || isWholeTested ? ofLast : 'none', stage === stages[0]);
    }
  }

  private visitCommand(command: ShellCommand, probing: Probing, isFirstStage = true): void {
    if (command.kind === 'function') return;
    const name = command.kind === 'simple' ? getName(command) : '';
    // Any other command has a status of its own, whatever its substitutions do.
    const isStatusPassed = ['', '[', 'test'].includes(name);
    for (const inner of command.substitutions) this.visitList(inner, isStatusPassed ? probing : 'none');
    if (command.kind === 'compound') {
      for (const inner of command.conditions) this.visitList(inner, 'all');
      for (const inner of command.bodies) this.visitList(inner, probing);
    } else if (this.functions.has(name)) this.visitCall(name, probing);
    else if (isProgramCall(command, isFirstStage))
      this.checked.set(command, probing !== 'none' && this.checked.get(command) !== false);
  }

  private visitCall(name: string, probing: Probing): void {
    const key = `${probing} ${name}`;
    if (this.visitedCalls.has(key)) return;
    this.visitedCalls.add(key);
    for (const body of this.functions.get(name) ?? []) this.visitCommand(body, probing);
  }
}

const getName = ({ words: [program = ''] }: SimpleCommand) => program.replace(/['"\\]/g, '');

function isProgramCall(command: SimpleCommand, isFirstStage: boolean): boolean {
  const name = getName(command);
  // In bash, braces would turn the program `time` into the keyword. `!(…)` is a pattern or a subshell.
  if (name === '' || (name === 'time' && !isFirstStage) || name.startsWith('!(')) return false;
  return name === 'command' ? !/^-p?[vV]/.test(command.words[1] ?? '') : !BUILTINS.has(name);
}

/** A fallback that only fails excuses nothing, and one that does nothing only the pipeline before it. */
function judgeFallback(fallback: ShellCommand | undefined): Probing {
  if (fallback?.kind === 'compound' && fallback.conditions.length === 0)
    return judgeFallback(fallback.bodies[0]?.at(-1)?.pipelines.at(-1)?.stages[0]);
  const text = fallback?.kind === 'simple' ? fallback.words.slice(0, 2).join(' ') : '';
  if (/^(?:true|:|(?:exit|return) 0)$/.test(text)) return 'last';
  return /^(?:false|exit|return)(?: |$)/.test(text) ? 'none' : 'all';
}
