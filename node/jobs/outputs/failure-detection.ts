/**
 * Decides whether a run succeeded, by applying the wrapper's rules to its exit code, stdout and stderr.
 *
 * Every matching rule is reported in Galaxy's wording, and the most severe decides. Patterns use Python syntax and are
 * case-insensitive, as in Galaxy. A pattern that exceeds its step budget does not match, and the job's message says so.
 */

import type { JobOutcome } from '../../../protocol/account/entries.js';
import { clipText } from '../../data/datasets/outcome-size.js';
import {
  InvalidPythonRegexError,
  PythonInterpreterStepBudget,
  type RegexMatch,
  RegexStepLimitError,
  StepLimitedRegex,
} from '../../toolbox/cheetah/pattern.js';
import { RegexEngineInputText } from '../../toolbox/cheetah/regex-machine.js';
import type { ToolFailureRule } from '../../toolbox/tool.js';
import { DISK_FULL_MESSAGE, hasDiskFullMessage } from '../disk-space.js';

export interface ToolProcessOutput {
  /** The exit code, or null if a signal killed the tool. */
  exitCode: number | null;
  signal: string | null;
  stdout: string;
  stderr: string;
}

export interface ToolFailureDetectionResult {
  state: 'ok' | 'error';
  /** Messages for the user, one per line, if there are any. */
  message?: string;
  matchedRules?: MatchedRule[];
}

type MatchedRule = NonNullable<JobOutcome['matchedRules']>[number];
type RuleMatch = Omit<MatchedRule, 'level' | 'description'>;

/**
 * Base limit on regex engine steps for one failure pattern: a few tenths of a second. A linear scan takes under a third
 * of a step per character.
 */
const STEPS_MAX = 1_000_000;
const STEPS_OF_CHARACTER = 0.5;
/**
 * Limit on regex engine steps for all of a job's failure patterns together, as a multiple of the limit for one pattern.
 */
const SHARE = 5;
/** Maximum length of the matched text quoted in a message. */
const MATCH_CHARS_MAX = 256;
/** Limits for the matched rules in a job's outcome. */
const RULES_MAX = 20;
const RULE_CHARS_MAX = 512;

export const OUT_OF_MEMORY_MESSAGE = 'The tool ran out of memory.';

/**
 * Applies the wrapper's failure rules to a finished run.
 * @param baseSteps the part of a pattern's step budget that does not grow with the output.
 */
export function applyToolFailureRules(
  ended: ToolProcessOutput,
  rules: readonly ToolFailureRule[],
  baseSteps = STEPS_MAX,
): ToolFailureDetectionResult {
  if (ended.exitCode === null) {
    const because = ended.signal === 'SIGKILL' ? ' It may have used too much memory.' : '';
    return { state: 'error', message: `The tool was ended by signal ${ended.signal ?? 'unknown'}.${because}` };
  }
  const matcher = new OutputMatcher(ended, baseSteps);
  const found: MatchedRule[] = [];
  // Check exit codes first, as Galaxy does, and stop at the first out-of-memory match.
  for (const rule of [...rules].sort((a, b) => Number(a.when === 'output') - Number(b.when === 'output'))) {
    const match = rule.when === 'output' ? matcher.matched(rule) : ofExitCode(rule, ended.exitCode);
    if (match === undefined) continue;
    const description = clipText(rule.description, RULE_CHARS_MAX);
    found.push({ ...match, level: rule.level, description, text: `${LEVELS[rule.level]}: ${match.text}` });
    if (rule.level === 'fatal_oom') break;
  }
  const worst = found.find(({ level }) => level === 'fatal_oom') ?? found.find(({ level }) => level === 'fatal');
  const lines = [...new Set(found.map(({ text }) => text)), ...matcher.notes];
  if (worst?.level === 'fatal_oom') lines.push(OUT_OF_MEMORY_MESSAGE);
  if (worst && hasDiskFullMessage(ended.stderr)) lines.push(DISK_FULL_MESSAGE);
  const matchedRules = found.slice(0, RULES_MAX).map((one) => ({ ...one, text: clipText(one.text, RULE_CHARS_MAX) }));
  return {
    state: worst ? 'error' : 'ok',
    ...(found.length > 0 && { matchedRules }),
    ...(lines.length > 0 ? { message: lines.join('\n') } : {}),
  };
}

/** Galaxy's message prefix for each error level. Wrapper tests match this text. */
const LEVELS: Readonly<Record<ToolFailureRule['level'], string>> = {
  log: 'Log',
  qc: 'QC',
  warning: 'Warning',
  fatal: 'Fatal error',
  fatal_oom: 'Out of memory error',
};

function ofExitCode(rule: Extract<ToolFailureRule, { when: 'exit-code' }>, exitCode: number): RuleMatch | undefined {
  return exitCode >= rule.from && exitCode <= rule.to
    ? { text: `Exit code ${exitCode}${rule.description ? ` (${rule.description})` : ''}` }
    : undefined;
}

type OutputRule = Extract<ToolFailureRule, { when: 'output' }>;

/** Matches failure rule patterns against a tool's stdout and stderr. */
class OutputMatcher {
  /** Messages about patterns that could not be evaluated. */
  readonly notes: string[] = [];
  private readonly effort: PythonInterpreterStepBudget;
  private readonly inputs = new Map<'stdout' | 'stderr', RegexEngineInputText>();

  constructor(
    private readonly ended: Pick<ToolProcessOutput, 'stdout' | 'stderr'>,
    private readonly baseSteps: number,
  ) {
    this.effort = new PythonInterpreterStepBudget(
      SHARE * stepsFor(ended.stdout.length + ended.stderr.length, baseSteps),
    );
  }

  /** Returns the rule's message if its pattern occurs in the tool's output. */
  matched({ pattern: source, source: where, description }: OutputRule): RuleMatch | undefined {
    try {
      const pattern = new StepLimitedRegex(source, { ignoreCase: true });
      const inStderr = where === 'stdout' ? undefined : this.search('stderr', pattern);
      const found = inStderr ?? (where === 'stderr' ? undefined : this.search('stdout', pattern));
      if (found === undefined) return undefined;
      const match = found.text.length > MATCH_CHARS_MAX ? `${clipText(found.text, MATCH_CHARS_MAX)}...` : found.text;
      // Expand group references in the description, such as `\\1` and `\\g<name>`.
      const text = description.replace(/\\(?:(\d{1,2})|g<(\w+)>)/g, (_, number?: string, name?: string) =>
        found.group(number ?? name ?? ''),
      );
      return { stream: inStderr ? 'stderr' : 'stdout', match, text: text || `Matched on ${match}` };
    } catch (error) {
      if (!(error instanceof RegexStepLimitError || error instanceof InvalidPythonRegexError)) throw error;
      this.notes.push(`The tool's output could not be checked for the pattern ${source}: ${error.message}.`);
      return undefined;
    }
  }

  private search(name: 'stdout' | 'stderr', pattern: StepLimitedRegex): RegexMatch | undefined {
    const text = this.ended[name];
    const input = this.inputs.get(name) ?? new RegexEngineInputText(text);
    this.inputs.set(name, input);
    return pattern.search(input, new PythonInterpreterStepBudget(stepsFor(text.length, this.baseSteps), this.effort));
  }
}

function stepsFor(characters: number, baseSteps: number): number {
  return baseSteps + Math.ceil(characters * STEPS_OF_CHARACTER);
}
