import { describe, expect, it } from 'vitest';
import { compileElementExpression, compileElementTemplate } from '../../../../node/toolbox/wrapper/source-template.js';
import type { XmlElement } from '../../../../node/toolbox/wrapper/wrapper-xml.js';

/** Builds a three-line `<command>` whose middle line comes from a token in a macro file. */
const given = (middle: string): XmlElement => ({
  name: 'command',
  file: 't.xml',
  line: 10,
  attributes: {},
  children: [
    {
      text: `[1,\n${middle}\n]`,
      file: 't.xml',
      line: 10,
      lines: [
        { file: 't.xml', line: 10 },
        { file: 'm.xml', line: 70 },
        { file: 't.xml', line: 11 },
      ],
    },
  ],
});
const RENDERING = { check: false, python: 3 } as const;

describe('a lazily compiled template or expression', () => {
  it('reports the original file and line of a compile error', () => {
    const template = compileElementTemplate(given('#if'), RENDERING);
    expect(() => template.render(new Map())).toThrow(expect.objectContaining({ file: 'm.xml', line: 70 }));
    const expression = compileElementExpression(given('2 +* 3'), false);
    expect(() => expression.evaluate(new Map())).toThrow(expect.objectContaining({ file: 'm.xml', line: 70 }));
  });

  it('reports the original file and line of a render error, and otherwise renders', () => {
    const template = compileElementTemplate(given('$missing'), RENDERING);
    expect(() => template.render(new Map())).toThrow(expect.objectContaining({ file: 'm.xml', line: 70 }));
    expect(template.render(new Map([['missing', 'x']]))).toBe('[1,\nx\n]');
    const expression = compileElementExpression(given('missing'), false);
    expect(() => expression.evaluate(new Map())).toThrow(expect.objectContaining({ file: 'm.xml', line: 70 }));
    expect(expression.evaluate(new Map([['missing', 2]]))).toEqual([1, 2]);
  });

  it('is compiled immediately when its tool is first loaded', () => {
    const rejected = expect.objectContaining({ data: expect.objectContaining({ file: 'm.xml', line: 70 }) });
    expect(() => compileElementTemplate(given('#if'), { ...RENDERING, check: true })).toThrow(rejected);
    expect(() => compileElementExpression(given('2 +* 3'), true)).toThrow(rejected);
  });
});
