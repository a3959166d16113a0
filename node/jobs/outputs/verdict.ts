/**
 * Whether a run succeeded: its exit code and what it wrote, against the wrapper's rules. Pure.
 *
 * Every rule that fits is told, in Galaxy's words, and the worst one decides. Patterns are Python's: searched without
 * regard to case, as Galaxy does. One that would take too many steps does not match, and the job says so.
 */
import { BoundedPattern, Effort, type Found, PatternExhausted, PatternRefused } from '../../toolbox/cheetah/pattern.js';
import { Input } from '../../toolbox/cheetah/regex-machine.js';
import type { FailureRule } from '../../toolbox/tool.js';
import { DISK_FULL, saysDiskFull } from '../room.js';

export interface Ended {
  /** null: ended by a signal. */
  exitCode: number | null;
  signal: string | null;
  stdout: string;
  stderr: string;
}

export interface Verdict {
  state: 'ok' | 'error';
  /** Plain sentences, one a line; absent when there is nothing to say. */
  message?: string;
}

/**
 * A pattern that goes through the output once takes less than a third of a step for each character. A million steps are
 * some tenths of a second.
 */
const STEPS_MAX = 1_000_000;
const STEPS_OF_CHARACTER = 0.5;
/** All patterns of a job together may take so many times that. */
const SHARE = 5;
/** A message shows so much of what a pattern found. */
const MATCH_CHARS_MAX = 256;

export const OUT_OF_MEMORY = 'The tool ran out of memory.';

/** @param baseSteps the part of a pattern's step budget that does not grow with the output. */
export function judge(ended: Ended, rules: readonly FailureRule[], baseSteps = STEPS_MAX): Verdict {
  if (ended.exitCode === null) {
    const because = ended.signal === 'SIGKILL' ? ' It may have used too much memory.' : '';
    return { state: 'error', message: `The tool was ended by signal ${ended.signal ?? 'unknown'}.${because}` };
  }
  const said = new Said(ended, baseSteps);
  const found: { level: FailureRule['level']; text: string }[] = [];
  // Exit codes first, as Galaxy has it; once the memory was too little nothing more is asked.
  for (const rule of [...rules].sort((a, b) => Number(a.when === 'output') - Number(b.when === 'output'))) {
    const text = rule.when === 'output' ? said.matched(rule) : ofExitCode(rule, ended.exitCode);
    if (text === undefined) continue;
    found.push({ level: rule.level, text: `${LEVELS[rule.level]}: ${text}` });
    if (rule.level === 'fatal_oom') break;
  }
  const worst = found.find(({ level }) => level === 'fatal_oom') ?? found.find(({ level }) => level === 'fatal');
  const lines = [...new Set(found.map(({ text }) => text)), ...said.notes];
  if (worst?.level === 'fatal_oom') lines.push(OUT_OF_MEMORY);
  if (worst && saysDiskFull(ended.stderr)) lines.push(DISK_FULL);
  return { state: worst ? 'error' : 'ok', ...(lines.length > 0 ? { message: lines.join('\n') } : {}) };
}

/** As Galaxy begins what it says of a rule: wrappers' tests look for these words. */
const LEVELS: Readonly<Record<FailureRule['level'], string>> = {
  log: 'Log',
  warning: 'Warning',
  fatal: 'Fatal error',
  fatal_oom: 'Out of memory error',
};

function ofExitCode(rule: Extract<FailureRule, { when: 'exit-code' }>, exitCode: number): string | undefined {
  return exitCode >= rule.from && exitCode <= rule.to ? `Exit code ${exitCode} (${rule.description})` : undefined;
}

type OutputRule = Extract<FailureRule, { when: 'output' }>;

/** What the tool said, for one pattern after the other. */
class Said {
  /** Patterns that could not be tried, in sentences. */
  readonly notes: string[] = [];
  private readonly effort: Effort;
  private readonly inputs = new Map<'stdout' | 'stderr', Input>();

  constructor(
    private readonly ended: Pick<Ended, 'stdout' | 'stderr'>,
    private readonly baseSteps: number,
  ) {
    this.effort = new Effort(SHARE * stepsFor(ended.stdout.length + ended.stderr.length, baseSteps));
  }

  /** What there is to say of a pattern that is in what the tool wrote. */
  matched({ pattern: source, source: where, description }: OutputRule): string | undefined {
    try {
      const pattern = new BoundedPattern(source, { ignoreCase: true });
      const found =
        (where === 'stdout' ? undefined : this.search('stderr', pattern)) ??
        (where === 'stderr' ? undefined : this.search('stdout', pattern));
      if (found === undefined) return undefined;
      if (description === '') {
        const text = found.text.length > MATCH_CHARS_MAX ? `${found.text.slice(0, MATCH_CHARS_MAX)}...` : found.text;
        return `Matched on ${text}`;
      }
      // `Not found: \\1` and `\\g<name>` stand for what the groups of the pattern hold.
      return description.replace(/\\(?:(\d{1,2})|g<(\w+)>)/g, (_, number?: string, name?: string) =>
        found.group(number ?? name ?? ''),
      );
    } catch (error) {
      if (!(error instanceof PatternExhausted || error instanceof PatternRefused)) throw error;
      this.notes.push(`The pattern ${source} could not be looked for in what the tool wrote: ${error.message}.`);
      return undefined;
    }
  }

  private search(name: 'stdout' | 'stderr', pattern: BoundedPattern): Found | undefined {
    const text = this.ended[name];
    const input = this.inputs.get(name) ?? new Input(text);
    this.inputs.set(name, input);
    return pattern.search(input, new Effort(stepsFor(text.length, this.baseSteps), this.effort));
  }
}

function stepsFor(characters: number, baseSteps: number): number {
  return baseSteps + Math.ceil(characters * STEPS_OF_CHARACTER);
}
