import { createHash } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import {
  compareFiles,
  type FileComparisonOptions,
  verifyOutputChecksums,
} from '../../../../../node/commands/tool-test/compare.js';
import { ToolTestFile } from '../../../../../node/commands/tool-test/test-file.js';

const PLAIN: FileComparisonOptions = {
  compare: 'diff',
  linesDiff: 0,
  delta: 10_000,
  deltaFrac: undefined,
  sort: false,
  decompress: false,
};

function compared(
  expected: string | Buffer,
  produced: string | Buffer,
  options: Partial<FileComparisonOptions> = {},
  name = 'e.txt',
) {
  const file = (content: string | Buffer, label: string) => new ToolTestFile(Buffer.from(content), label);
  return compareFiles(file(expected, name), file(produced, 'out'), { ...PLAIN, ...options });
}

describe('diff', () => {
  it('accepts identical content and different line endings', () => {
    expect(compared('a\nb\n', 'a\nb\n')).toEqual({});
    expect(compared('a\nb\n', 'a\r\nb\r\n')).toEqual({});
  });

  it('reports the number of differing lines and shows them', () => {
    const { problem } = compared('a\nb\nc\n', 'a\nx\nc\n');
    expect(problem).toBe('out differs from e.txt in 2 lines\n@@ line 2 @@\n-b\n+x');
  });

  it('allows up to lines_diff differing lines, counting a changed line as two', () => {
    expect(compared('a\nb\n', 'a\nx\n', { linesDiff: 2 })).toEqual({});
    expect(compared('a\nb\n', 'a\nx\n', { linesDiff: 1 }).problem).toContain('in 2 lines (1 allowed)');
  });

  it('ignores line order with sort', () => {
    expect(compared('a\nb\n', 'b\na\n').problem).toBeDefined();
    expect(compared('a\nb\n', 'b\na\n', { sort: true })).toEqual({});
  });

  it('compares the content of gzip files with decompress', () => {
    const [one, two] = [gzipSync('a\n', { level: 1 }), gzipSync('a\n', { level: 9 })];
    two[8] = 9;
    expect(compared(one, two).problem).toContain('is not text');
    expect(compared(one, two, { decompress: true })).toEqual({});
    expect(compared('a\n', two, { decompress: true })).toEqual({});
  });

  it('does not show the content of binary files', () => {
    expect(compared('a\0b', 'a\0c').problem).toBe('out is not text and differs from e.txt (3 bytes, 3 expected)');
  });

  it('ignores only dates and ids in a PDF', () => {
    const page = (date: string, text: string) => `%PDF-1.4\n/CreationDate (${date})\n${text}\n`;
    expect(compared(page('1', 'Tj\0'), page('2', 'Tj\0'), {}, 'e.pdf')).toEqual({});
    expect(compared(page('1', 'Tj\0'), page('2', 'Other\0'), {}, 'e.pdf').problem).toContain(
      'in 2 lines other than PDF metadata',
    );
    expect(compared(page('1', 'Tj\0'), page('2', 'Tj\0')).problem).toBeDefined();
  });
});

describe('sim_size', () => {
  const options = { compare: 'sim_size' } as const;
  it.each([
    [100, 110, { delta: 10 }, true],
    [100, 111, { delta: 10 }, false],
    [100, 90, { delta: 10 }, true],
    [100, 106, { delta: 10, deltaFrac: 0.05 }, false],
    [100, 105, { delta: 10, deltaFrac: 0.05 }, true],
  ])('of %i and %i bytes with %o is %s', (expected, produced, bounds, fits) => {
    const { problem } = compared('x'.repeat(expected), 'x'.repeat(produced), { ...options, ...bounds });
    expect(problem === undefined).toBe(fits);
  });
});

describe('contains', () => {
  const options = { compare: 'contains' } as const;
  it('requires each expected line as a substring of the output', () => {
    expect(compared('b\na\n', 'xxa\nbyy\n', options)).toEqual({});
    expect(compared('a\nq\n', 'a\n', options).problem).toBe('out lacks 1 line of e.txt\n-q');
    expect(compared('a\nq\n', 'a\n', { ...options, linesDiff: 1 })).toEqual({});
  });
});

describe('re_match', () => {
  const options = { compare: 're_match' } as const;
  it('matches line by line, from the start of each', () => {
    expect(compared('a\\d+\n.*\n', 'a12 and more\nanything\n', options)).toEqual({});
    expect(compared('\\d\n', 'a1\n', options).problem).toContain('1 line of out did not match');
  });

  it('requires as many lines as there are patterns', () => {
    expect(compared('.*\n', 'a\nb\n', options).problem).toBe('out has 2 lines, e.txt has 1 pattern');
  });

  it('reports an invalid pattern', () => {
    expect(compared('(\n', 'a\n', options).problem).toContain('is not a regular expression');
  });
});

describe('re_match_multiline', () => {
  const options = { compare: 're_match_multiline' } as const;
  it('treats the whole file as one pattern', () => {
    expect(compared('a\\d\nb$', 'a1\nb\nrest\n', options)).toEqual({});
    expect(compared('a\nc', 'a\nb\n', options).problem).toBe('out does not match the pattern in e.txt');
  });

  it('sorts the output, not the pattern', () => {
    expect(compared('a\nb', 'b\na\n', { ...options, sort: true })).toEqual({});
  });
});

it('image comparison is skipped and reports the missing library', () => {
  expect(compared('a', 'b', { compare: 'image_diff' })).toEqual({
    needs: 'compare="image_diff" needs an image library',
  });
});

describe('checksums', () => {
  const file = new ToolTestFile(Buffer.from('abc'), 'out');
  const sum = (algorithm: string) => createHash(algorithm).update('abc').digest('hex');

  it('are accepted as md5, or as checksum with an algorithm prefix', () => {
    expect(verifyOutputChecksums(file, { md5: sum('md5'), checksum: undefined })).toBeUndefined();
    for (const algorithm of ['sha1', 'sha256', 'sha512']) {
      expect(
        verifyOutputChecksums(file, { md5: undefined, checksum: `${algorithm}$${sum(algorithm)}` }),
      ).toBeUndefined();
    }
  });

  it('that differ are reported with both values', () => {
    expect(verifyOutputChecksums(file, { md5: 'aa', checksum: undefined })).toBe(
      `the md5 of out is ${sum('md5')}, not aa`,
    );
    expect(verifyOutputChecksums(file, { md5: undefined, checksum: 'odd$1' })).toBe('the checksum "odd" is not known');
  });
});
