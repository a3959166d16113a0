import { expect, it } from 'vitest';
import { IMPORT_RULES, needsConsent } from '../../../node/import/rules.js';
import {
  escapeTableCell,
  expectSection,
  formatMarkdownTable,
  listProjectFiles,
  readProjectFile,
} from '../../fixtures/docs/markdown.js';

it('docs/reference/import.md lists all rules', () => {
  const rows = Object.entries(IMPORT_RULES).map(([rule, text]) => [
    `\`${rule}\``,
    needsConsent(rule) ? 'yes' : '',
    escapeTableCell(text),
  ]);
  expectSection('docs/reference/import.md', 'rules', formatMarkdownTable(['Rule', 'Consent', 'What happens'], rows));
});

it('IMPORT_RULES has the rules of every part', () => {
  const declared = listProjectFiles('node/import', '.ts').flatMap((file) =>
    Array.from(readProjectFile(file).matchAll(/_IMPORT_RULES = \{\n([\s\S]*?)\n\}/g)).flatMap(([, body = '']) =>
      Array.from(body.matchAll(/^ {2}'([a-z-]+)':/gm), ([, rule]) => rule),
    ),
  );
  expect(declared.sort()).toEqual(Object.keys(IMPORT_RULES).sort());
});
