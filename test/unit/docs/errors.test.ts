import { describe, expect, it } from 'vitest';
import {
  escapeTableCell,
  expectSection,
  formatMarkdownTable,
  readDocSection,
  UPDATE_DOCS_HINT,
} from '../../fixtures/docs/markdown.js';
import { type DeclaredError, listDeclaredErrors, parseErrorDeclarations } from './catalogue.js';

const FILE = 'docs/reference/errors.md';

function render(errors: readonly DeclaredError[]): string {
  const parts: string[] = [];
  for (const area of new Set(errors.map(areaOf))) {
    const members = errors.filter((error) => areaOf(error) === area);
    const files = [...new Set(members.map(({ file }) => file))].sort();
    parts.push(
      `## ${area}`,
      `Declared in ${files.map((file) => `[\`${file}\`](../../${file})`).join(' and ')}.`,
      formatMarkdownTable(
        ['code', 'kind', 'message', 'hint'],
        members.map(({ code, kind, say, mend }) => [`\`${code}\``, kind, escapeTableCell(say), escapeTableCell(mend)]),
      ),
    );
  }
  return parts.join('\n\n');
}

function areaOf({ code }: DeclaredError): string {
  return code.split('/')[0] as string;
}

describe('docs/reference/errors.md', () => {
  const errors = listDeclaredErrors();

  it('is generated from all errors that the programs declare', () => {
    expect(errors.length).toBeGreaterThan(100);
    expectSection(FILE, 'errors', render(errors));
  });

  it('has no obsolete or missing errors', () => {
    const written = [...readDocSection(FILE, 'errors').matchAll(/^\| `([^`]+)` \|/gm)].map(
      (match) => match[1] as string,
    );
    const declared = errors.map(({ code }) => code);
    expect(
      written.filter((code) => !declared.includes(code)),
      UPDATE_DOCS_HINT,
    ).toEqual([]);
    expect(
      declared.filter((code) => !written.includes(code)),
      UPDATE_DOCS_HINT,
    ).toEqual([]);
  });

  it('requires literal declarations, so that each error can be found by its code', () => {
    const spec = "{ kind: 'internal', say: 'No.', mend: '' }";
    expect(parseErrorDeclarations('a.ts', `defineErrors('a', { 'b': ${spec} })`)).toMatchObject([
      { code: 'a/b', say: 'No.' },
    ]);
    for (const hidden of ['SPECS', '{ ...SPECS }', '{ b: SPEC }', `{ b: { kind: 'internal', say: SAY, mend: '' } }`]) {
      expect(() => parseErrorDeclarations('a.ts', `defineErrors('a', ${hidden})`)).toThrow(
        'a.ts: declare errors with string literals',
      );
    }
  });

  it('has a complete sentence for every error', () => {
    expect(
      errors.filter(({ say }) => !/^(?:--|[A-Z"{]).*[.?!})]$/.test(say)).map(({ code, say }) => `${code}: ${say}`),
    ).toEqual([]);
  });
});
