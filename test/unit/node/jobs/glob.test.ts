import { describe, expect, it } from 'vitest';
import { compilePathSegmentGlob } from '../../../../node/jobs/run-folder/glob.js';

describe('compilePathSegmentGlob', () => {
  it.each<[pattern: string, fits: string[], fitsNot: string[]]>([
    ['*', ['', 'a', 'a.b'], []],
    ['*.fq', ['.fq', 'a.fq', 'a.fq.fq'], ['a.fqx', 'afq']],
    ['a?c', ['abc', 'a.c', 'a😀c'], ['ac', 'abbc']],
    ['a*b*c', ['abc', 'axxbxxbxc'], ['acb', 'abcd']],
    ['[a-c]x', ['ax', 'bx', 'cx'], ['dx', 'x', 'aax']],
    ['[!a-c]x', ['dx', '-x'], ['ax', 'x']],
    ['[]-]x', [']x', '-x'], ['ax']],
    ['[!]]x', ['ax'], [']x']],
    ['[a-]x', ['ax', '-x'], ['bx']],
    ['[z-a]x', [], ['ax', 'zx', '-x']],
    ['[ab', ['[ab'], ['a']],
    ['a.b(c)+', ['a.b(c)+'], ['axb(c)+', 'a.bcc']],
    ['\\*', ['\\', '\\a'], ['*']],
  ])('%s', (pattern, matches, mismatches) => {
    expect(matches.filter((name) => !compilePathSegmentGlob(pattern)(name))).toEqual([]);
    expect(mismatches.filter((name) => compilePathSegmentGlob(pattern)(name))).toEqual([]);
  });

  it('stays fast with many wildcards', () => {
    expect(compilePathSegmentGlob(`${'*a'.repeat(100)}b`)('a'.repeat(255))).toBe(false);
    expect(compilePathSegmentGlob(`${'*a'.repeat(100)}*`)('a'.repeat(255))).toBe(true);
  });
});
