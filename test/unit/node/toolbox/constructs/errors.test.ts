/** Tests job failure detection and its messages. Titles give the number of real tools that use each feature. */
import { describe, expect, it } from 'vitest';
import { getLoadProblems, runWrapper } from '../../../../fixtures/node/toolbox/constructs/construct.js';

const runForOutcome = async (
  command: string,
  more: { before?: string; commandAttributes?: string; attributes?: string } = {},
) => (await runWrapper({ command, ...more })).verdict;
const stdio = (rules: string) => ({ before: `<stdio>${rules}</stdio>` });

/** The outcome of a job for which exactly one of its wrapper's rules matched. */
const matched = (state: string, text: string) => ({
  state,
  message: text,
  matchedRules: [expect.objectContaining({ text })],
});

describe('job failure detection', () => {
  it('errors <stdio> (992 tools): ranges of exit codes with their levels', async () => {
    const rules = stdio(`<exit_code range="1" level="warning" description="Little"/>
      <exit_code range="2:4" level="fatal" description="Much"/>
      <exit_code range="5" level="fatal_oom" description="Memory"/>
      <exit_code range="6" level="log" description="Nothing"/>
      <exit_code range="10:" description="Open"/>`);
    expect(await runForOutcome('exit 0', rules)).toEqual({ state: 'ok' });
    expect(await runForOutcome('exit 1', rules)).toEqual(matched('ok', 'Warning: Exit code 1 (Little)'));
    expect(await runForOutcome('exit 3', rules)).toEqual(matched('error', 'Fatal error: Exit code 3 (Much)'));
    expect(await runForOutcome('exit 5', rules)).toMatchObject({
      state: 'error',
      message: expect.stringContaining('ran out of memory'),
    });
    expect(await runForOutcome('exit 6', rules)).toEqual(matched('ok', 'Log: Exit code 6 (Nothing)'));
    expect(await runForOutcome('exit 7', rules)).toEqual({ state: 'ok' });
    expect(await runForOutcome('exit 200', rules)).toEqual(matched('error', 'Fatal error: Exit code 200 (Open)'));
    // Output on stderr is not a failure once the wrapper defines its own rules.
    expect(await runForOutcome('echo noise >&2', rules)).toEqual({ state: 'ok' });
  });

  it('errors <stdio> (992 tools): open-ended ranges and range syntax', async () => {
    for (const range of [':-1', ':', '1:', ' 3 : 5 ']) {
      expect(await getLoadProblems({ command: 'x', ...stdio(`<exit_code range="${range}"/>`) })).toEqual([]);
    }
    expect(await runForOutcome('exit 9', stdio('<exit_code range=":-1"/><exit_code range="1:"/>'))).toMatchObject({
      state: 'error',
    });
    const [problem] = await getLoadProblems({ command: 'x', ...stdio('<exit_code range="many"/>') });
    expect(problem?.message).toContain('many');
  });

  it('errors <regex> (706 tools): fatal, warning, log and fatal_oom, on stdout, stderr or both', async () => {
    const rules = stdio(`<regex match="note:" source="stdout" level="log" description="Seen"/>
      <regex match="Careful" source="stderr" level="warning" description="Watch out"/>
      <regex match="^broken" source="both" level="fatal" description="It broke"/>
      <regex match="cannot allocate" level="fatal_oom" description="Memory"/>`);
    expect(await runForOutcome("echo 'note: x'", rules)).toEqual(matched('ok', 'Log: Seen'));
    expect(await runForOutcome('echo careful >&2', rules)).toEqual(matched('ok', 'Warning: Watch out'));
    expect(await runForOutcome('echo careful', rules)).toEqual({ state: 'ok' });
    expect(await runForOutcome('echo BROKEN', rules)).toEqual(matched('error', 'Fatal error: It broke'));
    expect(await runForOutcome('echo broken >&2', rules)).toEqual(matched('error', 'Fatal error: It broke'));
    expect(await runForOutcome("echo 'Cannot allocate memory' >&2", rules)).toMatchObject({
      state: 'error',
      message: expect.stringContaining('ran out of memory'),
    });
    // The exit code is ignored if the wrapper defines only regex rules.
    expect(await runForOutcome('exit 3', rules)).toEqual({ state: 'ok' });
  });

  it('errors <regex> (706 tools): Python syntax, and a default description', async () => {
    const rules = stdio('<regex match="(?P&lt;what&gt;disk|net)work (?P=what)" source="stderr"/>');
    expect(await runForOutcome("echo 'network net' >&2", rules)).toMatchObject({
      state: 'error',
      message: expect.stringContaining('Matched on'),
    });
    const [problem] = await getLoadProblems({ command: 'x', ...stdio('<regex match="("/>') });
    expect(problem?.message).toContain('regular expression');
  });

  it('errors detect_errors="exit_code" (1246 tools)', async () => {
    const detect = { commandAttributes: 'detect_errors="exit_code"' };
    expect(await runForOutcome("echo 'error: no' >&2", detect)).toEqual({ state: 'ok' });
    expect(await runForOutcome('exit 1', detect)).toMatchObject({
      state: 'error',
      message: 'Fatal error: Exit code 1',
    });
    const oom = { commandAttributes: 'detect_errors="exit_code" oom_exit_code="137"' };
    expect(await runForOutcome('exit 137', oom)).toMatchObject({
      message: expect.stringContaining('ran out of memory'),
    });
  });

  it('errors detect_errors="aggressive" (389 tools)', async () => {
    const detect = { commandAttributes: 'detect_errors="aggressive"' };
    for (const output of ['Error: no', 'an exception: x', 'fatal ERROR:']) {
      expect([output, (await runForOutcome(`echo '${output}'`, detect)).state]).toEqual([output, 'error']);
    }
    expect(await runForOutcome('exit 2', detect)).toMatchObject({ state: 'error' });
    expect(await runForOutcome('echo std::bad_alloc >&2', detect)).toMatchObject({
      message: expect.stringContaining('ran out of memory'),
    });
    expect(await runForOutcome('echo terrors', detect)).toEqual({ state: 'ok' });
  });

  it('errors by profile: any output on stderr before 16.04, the exit code from then on', async () => {
    expect(await runForOutcome('echo noise >&2')).toMatchObject({ state: 'error' });
    expect(await runForOutcome('exit 3')).toEqual({ state: 'ok' });
    expect(await runForOutcome('echo noise >&2', { attributes: 'profile="16.04"' })).toEqual({ state: 'ok' });
    expect(await runForOutcome('exit 3', { attributes: 'profile="16.04"' })).toMatchObject({ state: 'error' });
  });

  it('errors by profile: from 20.09 the command stops at the first failing step', async () => {
    const command = "false ;\necho after > '$out'";
    expect((await runWrapper({ command, attributes: 'profile="20.09"' })).outputs.out).toBe('');
    expect((await runWrapper({ command, attributes: 'profile="20.05"' })).outputs.out).toBe('after\n');
    const set = { command, attributes: 'profile="20.05"', commandAttributes: 'strict="true"' };
    expect((await runWrapper(set)).verdict).toMatchObject({ state: 'error' });
  });
});
