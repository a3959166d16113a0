import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { quoteLikePython } from '../../../../node/toolbox/cheetah/module-text.js';
import { packageRoot } from '../../../../protocol/runtime/package.js';
import { quoteForShell, quoteIfNeeded } from '../../../../protocol/runtime/text/shell.js';
import { itWithPrograms } from '../../../support/programs.js';

const AWKWARD_WORDS = [
  ...['', ' ', "'", "''", "it's", "'\\''", `'"'"'`, '\\', 'a\\', "\\'", '"', 'two\nlines\n', '\t', '\r'],
  ...['$HOME', '$(echo a)', '`echo a`', "$'a'", "$&'$`", '*', '?', '[a]', '{a,b}', '~', '~root', '#a', '!!'],
  ...['a;echo b', 'a&&b', 'a|b', '-n', '--', '=sh', 'a=b', '%1', 'Zürich', 'voilà', '日本語', '😀', '\u2028'],
];
const ASCII = Array.from({ length: 127 }, (_, index) => String.fromCharCode(index + 1));
const MIXED_WORDS = await fc.sample(fc.string({ unit: fc.constantFrom(...AWKWARD_WORDS), maxLength: 5 }), {
  numRuns: 300,
});

describe.each(['sh', 'bash', 'zsh'])('%s', (shell) => {
  // Python leaves a leading `=` bare, which only zsh expands. Jobs never run in zsh.
  for (const quote of [quoteForShell, quoteIfNeeded, ...(shell === 'zsh' ? [] : [quoteLikePython])]) {
    itWithPrograms(shell)(`reads each text from ${quote.name} as one unchanged word`, () => {
      const words = [...AWKWARD_WORDS, ...ASCII, ...MIXED_WORDS];
      const script = `printf '%s\\0' ${words.map((word) => quote(word)).join(' ')}`;
      expect(execFileSync(shell, ['-c', script], { encoding: 'utf8' }).split('\0')).toEqual([...words, '']);
    });
  }
});

it('keeps the spellings that are part of job commands', () => {
  const words = ['', 'a.txt', '=@%+:,/-', 'é', "it's"];
  expect(words.map(quoteForShell)).toEqual(["''", "'a.txt'", "'=@%+:,/-'", "'é'", "'it'\\''s'"]);
  // These are the results of shlex.quote.
  expect(words.map(quoteLikePython)).toEqual(["''", 'a.txt', '=@%+:,/-', "'é'", `'it'"'"'s'`]);
});

it('one source file has each way to escape a quote for the shell', () => {
  const files = ['bin', 'coordinator', 'node', 'protocol'].flatMap((part) =>
    readdirSync(join(packageRoot(), part), { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.ts'))
      .map((path) => join(part, path)),
  );
  const filesWith = (escaped: RegExp) =>
    files.filter((path) => escaped.test(readFileSync(join(packageRoot(), path), 'utf8')));
  expect(filesWith(/'\\\\''/)).toEqual(['protocol/runtime/text/shell.ts']);
  // Python's spelling is part of the template interpreter, which may import nothing from outside its folder.
  expect(filesWith(/'"'"'/)).toEqual(['node/toolbox/cheetah/module-text.ts']);
});
