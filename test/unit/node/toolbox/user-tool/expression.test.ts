import { describe, expect, it } from 'vitest';
import { findToolInputNamesInJs, parseExpressions } from '../../../../../node/toolbox/user-tool/expression.js';

const START = { file: 'tool.yml', line: 10 };

function parse(text: string): (string | { kind: string; code: string; line: number })[] {
  return parseExpressions(text, START, true).map((part) =>
    'text' in part
      ? part.text
      : { kind: part.expression.kind, code: part.expression.code, line: part.expression.spot.line },
  );
}

const codes = (text: string) => parse(text).flatMap((part) => (typeof part === 'string' ? [] : [part.code]));

describe('embedded expressions', () => {
  it('are parsed from $(…) and ${…}, with their starting line', () => {
    expect(parse('cat $(inputs.a.path)\nsort ${ return 1; } x')).toEqual([
      'cat ',
      { kind: 'expression', code: 'inputs.a.path', line: 10 },
      '\nsort ',
      { kind: 'body', code: ' return 1; ', line: 11 },
      ' x',
    ]);
  });

  it.each([
    ['brackets', '$(f((1), [2, {a: 3}]))', 'f((1), [2, {a: 3}])'],
    ['a bracket in a string', `$(a + ")" + '(')`, `a + ")" + '('`],
    ['an escaped quote', `$("\\")" + 1)`, `"\\")" + 1`],
    [
      'a template literal with substitutions',
      '$(x.map((i) => `\'${i.path})\'`).join(" "))',
      'x.map((i) => `\'${i.path})\'`).join(" ")',
    ],
    ['a template in a template', '$(`a${`b${1})`})`)', '`a${`b${1})`})`'],
    ['a regular expression', `$(a.replace(/[/)'"]+\\)/g, ""))`, `a.replace(/[/)'"]+\\)/g, "")`],
    ['a division', '$((a / b) / c)', '(a / b) / c'],
    ['comments', '$(1 /* ) */ + 2 // )\n)', '1 /* ) */ + 2 // )\n'],
  ])('may contain %s', (_, text, code) => {
    expect(codes(`a ${text} z`)).toEqual([code]);
    expect(parse(`a ${text} z`).at(-1)).toBe(' z');
  });

  it('can be escaped with a backslash, and other backslashes are kept', () => {
    expect(parse('\\$(date) \\${HOME} \\\\$(inputs.a) $HOME \\n')).toEqual([
      '$(date) ${HOME} \\',
      { kind: 'expression', code: 'inputs.a', line: 10 },
      ' $HOME \\n',
    ]);
  });

  it.each([
    ['an expression is not closed', 'x\n$(inputs.a', 11],
    ['has an unmatched "]"', 'x\n\n$(inputs.a])', 12],
    ['an expression has an unterminated string', '$("a)', 10],
    ['an expression has an unterminated template literal', '$(`a)', 10],
    ['an expression has an unterminated comment', '$(1 /* )', 10],
    ['an expression has an unterminated regular expression', '$(a.split(/b)', 10],
    ['an expression is empty', '$( )', 10],
  ])('are rejected with a line number: %s', (reason, text, line) => {
    expect(() => parse(text)).toThrow(
      expect.objectContaining({
        code: 'toolbox/wrapper',
        data: expect.objectContaining({ line, reason: expect.stringContaining(reason) }),
      }),
    );
  });

  it('are limited to 200 per text', () => {
    expect(codes('$(1)'.repeat(200))).toHaveLength(200);
    expect(() => parse('$(1)'.repeat(201))).toThrow('more than 200 expressions');
  });

  it('report the inputs that they refer to', () => {
    expect(findToolInputNamesInJs('inputs.a.path + my.inputs.b + inputs.c_1[0]')).toEqual(['a', 'c_1']);
  });
});
