import { describe, expect, it } from 'vitest';
import { compileElementExpression, compileElementTemplate } from '../../../../node/toolbox/wrapper/source-template.js';
import type { XmlElement } from '../../../../node/toolbox/wrapper/wrapper-xml.js';

/** Three lines that a token of a macro file has been put into: the middle one comes from there. */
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

describe('a template or an expression that is compiled when it is needed', () => {
  it('names the file and line that its text came from when it cannot be compiled', () => {
    const template = compileElementTemplate(given('#if'), RENDERING);
    expect(() => template.render(new Map())).toThrow(expect.objectContaining({ file: 'm.xml', line: 70 }));
    const expression = compileElementExpression(given('2 +* 3'), false);
    expect(() => expression.evaluate(new Map())).toThrow(expect.objectContaining({ file: 'm.xml', line: 70 }));
  });

  it('names them as well when it cannot be rendered, and works where it can', () => {
    const template = compileElementTemplate(given('$missing'), RENDERING);
    expect(() => template.render(new Map())).toThrow(expect.objectContaining({ file: 'm.xml', line: 70 }));
    expect(template.render(new Map([['missing', 'x']]))).toBe('[1,\nx\n]');
    const expression = compileElementExpression(given('missing'), false);
    expect(() => expression.evaluate(new Map())).toThrow(expect.objectContaining({ file: 'm.xml', line: 70 }));
    expect(expression.evaluate(new Map([['missing', 2]]))).toEqual([1, 2]);
  });

  it('is compiled at once where its tool is read for the first time', () => {
    const refused = expect.objectContaining({ data: expect.objectContaining({ file: 'm.xml', line: 70 }) });
    expect(() => compileElementTemplate(given('#if'), { ...RENDERING, check: true })).toThrow(refused);
    expect(() => compileElementExpression(given('2 +* 3'), true)).toThrow(refused);
  });
});
