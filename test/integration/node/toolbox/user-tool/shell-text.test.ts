/** Checks with real shells that input values stay literal in every syntactic position of a command. */
import { execFileSync } from 'node:child_process';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  addTaintMarks,
  removeTaintMarks,
  splitByTaint,
  TAINTED_CHARACTER_SETS,
} from '../../../../../node/toolbox/user-tool/marks.js';
import { buildSafeShellScript } from '../../../../../node/toolbox/user-tool/shell-text.js';
import { HANG_MS } from '../../../../support/deadlines.js';

const LOCATION = { file: 'tool.yml', line: 7 };

/** Builds a shell script from a template in which `@` stands for the user-supplied value. */
function script(template: string, value: string): { script: string; shown: string } {
  const pieces = splitByTaint(
    value,
    TAINTED_CHARACTER_SETS.map((marking) => addTaintMarks(value, marking)),
    true,
  );
  const parts = template
    .split('@')
    .flatMap((text, index) => (index === 0 ? [{ text }] : [{ pieces, spot: LOCATION }, { text }]));
  return buildSafeShellScript(parts);
}

function run(text: string, shell = 'sh'): string {
  // With a socket as its standard input, bash would read the user's ~/.bashrc at each of these hundreds of starts.
  return execFileSync(shell, ['-c', text], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'], timeout: HANG_MS });
}

const NASTY = [
  `it's`,
  '"',
  '$(touch /tmp/escaped)',
  '`touch /tmp/escaped`',
  '${HOME}',
  '$HOME',
  'a\nb',
  'a; touch /tmp/escaped',
  'a && b || c | d > e < f',
  '-rf',
  '--help',
  '\\',
  "\\'",
  `'"'"'`,
  '*',
  '~',
  '#no',
  'a b  c',
  '\t',
  '!!',
  '{a,b}',
  'EOF',
  '\nEOF\ntouch /tmp/escaped\n',
  'ü € 𝒳',
  '\ue027; x',
  '%s%n',
  'x[$(touch /tmp/escaped)]',
];

const POSITIONS: [name: string, template: string, expected: (value: string) => string][] = [
  ['outside of quotes', 'printf "%s|" @ end', (value) => (value === '' ? 'end|' : `${value}|end|`)],
  ['within single quotes', `printf '%s|' 'a@z'`, (value) => `a${value}z|`],
  ['within double quotes', 'printf "%s|" "a@z"', (value) => `a${value}z|`],
  ['joined to a word', 'printf "%s|" --name=@.txt', (value) => `--name=${value}.txt|`],
  ['in a command within double quotes', 'printf "%s|" "$(printf "%s" "@"; printf x)"', (value) => `${value}x|`],
  ['in a command within a command', `printf '%s|' "$(printf '%s' "$(printf '%s' @x)")"`, (value) => `${value}x|`],
  ['in a here-document', 'cat <<EOF\na @ z\nEOF\n', (value) => `a ${value} z\n`],
  ['alone in a line of a here-document', 'cat <<EOF\n@\nEOF\n', (value) => `${value}\n`],
  ['in a here-document with tabs', 'cat <<-EOF\n\ta @ z\n\tEOF\n', (value) => `a ${value} z\n`],
  ['after a comment with a quote', `# it's\nprintf '%s|' '@'`, (value) => `${value}|`],
  ['after a here-document with a quote', `cat <<EOF\nit's\nEOF\nprintf '%s|' '@'`, (value) => `it's\n${value}|`],
  ['in an assignment', 'a=@; printf "%s|" "$a"', (value) => `${value}|`],
  ['after an escaped quote', `printf '%s|' \\'"@"`, (value) => `'${value}|`],
];

describe('a value in a command', () => {
  it.each(POSITIONS)('stays literal %s', (_, template, expected) => {
    for (const value of NASTY) {
      for (const shell of ['sh', 'bash']) expect(run(script(template, value).script, shell)).toBe(expected(value));
    }
  });

  it.each(POSITIONS)('stays literal for random strings %s', async (_, template, expected) => {
    const value = fc.string({ unit: fc.constantFrom(...`'"\\$\`(){};&|<>*?[]#~!= \n\tab-0@ü`), maxLength: 12 });
    await fc.assert(
      fc.property(value, (text) => run(script(template, text).script) === expected(text)),
      { numRuns: 40 },
    );
  });

  it('is passed in a variable, never as shell code', () => {
    for (const [, template] of POSITIONS) {
      for (const value of NASTY) {
        const lines = script(template, value).script.split('\n');
        const assignment = /^galaxy_value_\d+='/;
        expect(lines.some((line) => assignment.test(line))).toBe(true);
      }
    }
    expect(script('echo @ "@" \'@\'', 'a b').script).toBe(
      `galaxy_value_1='a b'\necho "\${galaxy_value_1}" "\${galaxy_value_1}" ''"\${galaxy_value_1}"''`,
    );
  });

  it.each([
    ['in arithmetic', 'echo $((1 + @))'],
    ['in arithmetic', 'echo "$(( (1) + @ ))"'],
    ['in arithmetic', '((@))'],
    ['between backticks', 'echo `cat @`'],
    ['inside a shell parameter expansion', 'echo ${a:-@}'],
    ['in a command that executes its arguments', 'eval "echo @"'],
    ['in a command that executes its arguments', `sh -c 'echo @'`],
    ['in a command that executes its arguments', 'true; if bash -ec "@"; then :; fi'],
    ['in a command that executes its arguments', 'trap "@" EXIT'],
    ['within [[ … ]]; write [ … ]', '[[ a && @ -eq 1 ]]'],
    ['in a here-document with a quoted delimiter', `cat <<'EOF'\n@\nEOF\n`],
    ['as the delimiter of a here-document', 'cat << @\n'],
    ['after a backslash', 'echo \\@'],
    ['after a dollar sign', 'echo $@'],
  ])('is rejected %s: %s', (place, template) => {
    expect(() => script(template, 'a b')).toThrow(
      expect.objectContaining({
        code: 'toolbox/expression',
        data: { file: 'tool.yml', line: 7, reason: `an input value cannot be used ${place}` },
      }),
    );
  });

  it('is allowed again after an unsafe construct has closed', () => {
    expect(run(script('a=$((1 + 2)); [ 1 = 1 ] && printf "%s|" "$a" @', 'x y').script)).toBe('3|x y|');
    expect(run(script('sh -c "exit 0"; printf "%s|" @', 'x y').script)).toBe('x y|');
    expect(run(script('[[ 1 -eq 1 ]] && printf "%s|" @', 'x y').script, 'bash')).toBe('x y|');
  });

  it('with a NUL character is rejected', () => {
    expect(() => script('echo @', 'a\u0000b')).toThrow('NUL');
  });

  it('is inlined in the displayed command line', () => {
    expect(script(`grep @ "@" '@'`, `it's $5`).shown).toBe(`grep 'it'\\''s $5' "it's \\$5" 'it'\\''s $5'`);
  });
});

describe('taint marks', () => {
  it('can be removed to restore the original text', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'binary-ascii' }), (text) =>
        TAINTED_CHARACTER_SETS.every((marking) => removeTaintMarks(addTaintMarks(text, marking)) === text),
      ),
    );
  });

  it("separate the tool author's text from the user's", () => {
    const user = `a b'c`;
    expect(
      splitByTaint(
        `x '${user}' y`,
        TAINTED_CHARACTER_SETS.map((one) => `x '${addTaintMarks(user, one)}' y`),
        true,
      ),
    ).toEqual([
      { by: 'author', text: `x '` },
      { by: 'user', text: user },
      { by: 'author', text: `' y` },
    ]);
  });

  it('attribute the whole result to the user if the expression depends on a marked character', () => {
    expect(
      splitByTaint(`'a' 'b'`, [`'${addTaintMarks('a b', 'all')}'`, `'${addTaintMarks('a b', 'special')}'`], true),
    ).toEqual([{ by: 'user', text: `'a' 'b'` }]);
    expect(splitByTaint('yes', ['no', 'yes'], true)).toEqual([{ by: 'author', text: 'yes' }]);
    expect(splitByTaint(`it's`, [], true)).toEqual([{ by: 'user', text: `it's` }]);
  });

  it('treat JSON numbers and keywords as trusted, and lists and objects as one user value', () => {
    expect(splitByTaint('-1.5e+3', [], false)).toEqual([{ by: 'author', text: '-1.5e+3' }]);
    expect(splitByTaint('true', [], false)).toEqual([{ by: 'author', text: 'true' }]);
    expect(splitByTaint('["a"]', [], false)).toEqual([{ by: 'user', text: '["a"]' }]);
  });
});
