import { describe, expect, it } from 'vitest';
import { applyFailureRules, type ToolProcessOutput } from '../../../../node/jobs/outputs/failure-detection.js';
import type { FailureRule } from '../../../../node/toolbox/tool.js';

const ended = (fields: Partial<ToolProcessOutput>): ToolProcessOutput => ({
  exitCode: 0,
  signal: null,
  stdout: '',
  stderr: '',
  ...fields,
});

const exit = (from: number, to: number, level: FailureRule['level'], description = ''): FailureRule => ({
  when: 'exit-code',
  from,
  to,
  level,
  description,
});

const output = (
  source: 'stdout' | 'stderr' | 'both',
  pattern: string,
  level: FailureRule['level'] = 'fatal',
): FailureRule => ({ when: 'output', source, pattern, level, description: '' });

/** A twentieth of the real budget, for tests that scale their texts down by the same factor or use the budget up. */
const SMALL_BUDGET = 50_000;
const EVERY = Number.MAX_SAFE_INTEGER;

describe('whether a run succeeded', () => {
  it('is decided by the exit code and the rule that names it', () => {
    const rules = [exit(2, 2, 'fatal', 'Bad input'), exit(3, 5, 'warning', 'Some reads were skipped')];
    expect(applyFailureRules(ended({ exitCode: 0 }), rules)).toEqual({ state: 'ok' });
    expect(applyFailureRules(ended({ exitCode: 2 }), rules)).toEqual({
      state: 'error',
      message: 'Fatal error: Exit code 2 (Bad input)',
    });
    expect(applyFailureRules(ended({ exitCode: 4 }), rules)).toEqual({
      state: 'ok',
      message: 'Warning: Exit code 4 (Some reads were skipped)',
    });
    expect(applyFailureRules(ended({ exitCode: 9 }), rules)).toEqual({ state: 'ok' });
  });

  it('without rules is always yes', () => {
    expect(applyFailureRules(ended({ exitCode: 1, stderr: 'oh no' }), [])).toEqual({ state: 'ok' });
  });

  it('can be decided by what the tool said, wherever and in whatever case', () => {
    expect(applyFailureRules(ended({ stderr: 'ERROR: no such file' }), [output('stderr', 'error:')]).state).toBe(
      'error',
    );
    expect(applyFailureRules(ended({ stdout: 'ERROR: no such file' }), [output('stderr', 'error:')]).state).toBe('ok');
    expect(applyFailureRules(ended({ stdout: 'ERROR: no such file' }), [output('both', 'error:')]).state).toBe('error');
  });

  it('asks for exit codes first, and nothing more once the memory was too little', () => {
    const rules = [output('stderr', 'note', 'log'), exit(1, EVERY, 'fatal_oom'), exit(1, EVERY, 'fatal', 'other')];
    expect(applyFailureRules(ended({ exitCode: 137, stderr: 'note' }), rules).message).toBe(
      'Out of memory error: Exit code 137 ()\nThe tool ran out of memory.',
    );
  });

  it('tells every rule that fits, in Galaxy’s words, with what the pattern found', () => {
    const named = { ...output('stderr', 'no (?P<what>\\w+) for (\\w+)'), description: 'lacks \\g<what> (\\2)' };
    const rules = [output('stdout', 'note.', 'log'), named, exit(1, EVERY, 'warning', 'odd'), output('both', 'never')];
    expect(applyFailureRules(ended({ exitCode: 1, stdout: 'Notes', stderr: 'no room for x' }), rules)).toEqual({
      state: 'error',
      message: 'Warning: Exit code 1 (odd)\nLog: Matched on Notes\nFatal error: lacks room (x)',
    });
  });

  it('names the signal that ended a tool', () => {
    const { state, message } = applyFailureRules(ended({ exitCode: null, signal: 'SIGKILL' }), []);
    expect(state).toBe('error');
    expect(message).toContain('SIGKILL');
  });

  it('says so when the disk was full', () => {
    const { message } = applyFailureRules(
      ended({ exitCode: 1, stderr: 'sort: write failed: No space left on device' }),
      [exit(1, EVERY, 'fatal')],
    );
    expect(message).toBe('Fatal error: Exit code 1 ()\nThe disk of the node is full.');
  });

  it("reads Python's patterns", () => {
    const fails = (pattern: string, stderr: string) =>
      applyFailureRules(ended({ stderr }), [output('stderr', pattern)]).state;
    expect(fails('^Err', 'x\nerror')).toBe('ok');
    expect(fails('(?m)^Err', 'x\nerror')).toBe('error');
    expect(fails('(?P<what>a)(?P=what)', 'baa')).toBe('error');
    expect(fails('\\AStart.*end\\Z', 'start end')).toBe('error');
    expect(fails('\\AStart.*end\\Z', 'start end\n')).toBe('ok');
  });

  it('says of a pattern that is none that it could not be looked for', () => {
    const { state, message } = applyFailureRules(ended({ stderr: 'x' }), [output('stderr', '(')]);
    expect(state).toBe('ok');
    expect(message).toMatch(/^The pattern \( could not be looked for in what the tool wrote: missing \)/);
  });

  it('does not wait for a pattern that would take years: it does not match, the job says so, other rules count', () => {
    const stderr = `${'a'.repeat(60)}!`;
    const evil = output('stderr', '^(\\w+,?)+$');
    const { state, message } = applyFailureRules(ended({ stderr }), [evil]);
    expect(state).toBe('ok');
    expect(message).toContain('The pattern ^(\\w+,?)+$ could not be looked for in what the tool wrote: ');
    expect(applyFailureRules(ended({ stderr, exitCode: 1 }), [evil, exit(1, EVERY, 'fatal')]).state).toBe('error');
  });

  it('has so much time for all patterns together', () => {
    const rules = Array.from({ length: 40 }, (_, index) => output('stderr', `(\\w+,?)+${index}$`));
    const { message } = applyFailureRules(ended({ stderr: 'a'.repeat(60) }), rules, SMALL_BUDGET);
    expect(message?.split('\n')).toHaveLength(40);
  });

  it('finds a pattern at the end of megabytes within the real budget', () => {
    const stderr = `${'INFO read 12345 of sample_1.fastq.gz\n'.repeat(80_000)}ValueError`;
    expect(applyFailureRules(ended({ stderr }), [output('stderr', '\\w+Error')]).state).toBe('error');
  });

  it.each(['error:', '.*Error', '[\\s\\S]*error', '(.*): error', 'error|exception|failed', '\\w+Error', '(?m)^error'])(
    'looks for %s through a long output, line by line or in one line',
    (pattern) => {
      for (const end of ['\n', '\r']) {
        const text = `INFO read 12345 of sample_1.fastq.gz${end}`.repeat(4000);
        expect(applyFailureRules(ended({ stderr: text }), [output('stderr', pattern)], SMALL_BUDGET)).toEqual({
          state: 'ok',
        });
        const message = `\nx: errorError: error: y`;
        expect(
          applyFailureRules(
            ended({ stderr: text + message }),
            [output('stderr', pattern.replace('^', '^x: '))],
            SMALL_BUDGET,
          ).state,
        ).toBe('error');
      }
    },
  );
});
