import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  decodeFileStartAsText,
  detectTextEncoding,
  getCompleteUtf8Length,
  transcodeToUtf8,
} from '../../../../../node/formats/datatypes/text-encoding.js';

describe('text encoding', () => {
  it.each<[what: string, bytes: Buffer, encoding: string | undefined]>([
    ['UTF-8', Buffer.from('Köln\n'), 'utf-8'],
    ['a code page', Buffer.from('K\u00f6ln\n', 'latin1'), 'utf-8'],
    ['UTF-16', Buffer.from('\ufeffKöln\n', 'utf16le'), 'utf-16le'],
    ['UTF-16 without a BOM', Buffer.from('Köln\n', 'utf16le').swap16(), 'utf-16be'],
    ['bytes with a NUL', Buffer.from('a\0b'), undefined],
    ['an image that begins as UTF-16 does', Buffer.from([0xff, 0xfe, 0x00, 0x00, 0x01, 0x00, 0x02, 0x00]), undefined],
    ['numbers of two bytes', Buffer.from([5, 0, 6, 0, 7, 0, 8, 0, 9, 0]), undefined],
  ])('is detected from the bytes: %s', (_what, bytes, encoding) => {
    expect(detectTextEncoding(bytes)?.encoding).toBe(encoding);
  });

  it('is chosen per line when one line uses a legacy code page', () => {
    const bytes = Buffer.concat([
      Buffer.from('Köln\n'),
      Buffer.from('M\u00fcnchen\n', 'latin1'),
      Buffer.from('Zürich'),
    ]);
    expect(decodeFileStartAsText(bytes)).toBe('Köln\nMünchen\nZürich');
  });

  it('is converted to the same UTF-8 for any chunk size', async () => {
    const encodings = fc.constantFrom('utf8' as const, 'utf16le' as const);
    const letters = fc.string({ unit: fc.constantFrom('a', 'é', '€', '😀', '\n'), minLength: 1, maxLength: 30 });
    await fc.assert(
      fc.property(letters, encodings, fc.integer({ min: 1, max: 9 }), async (text, encoding, size) => {
        const bytes = Buffer.from(`\ufeff${text}`, encoding);
        const form = {
          encoding: encoding === 'utf8' ? 'utf-8' : 'utf-16le',
          markBytes: encoding === 'utf8' ? 3 : 2,
        } as const;
        async function* parts() {
          for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
        }
        const out: Buffer[] = [];
        for await (const part of transcodeToUtf8(parts(), form)) out.push(part);
        expect(Buffer.concat(out).toString('utf8')).toBe(text);
      }),
      { numRuns: 200 },
    );
  });

  it('excludes an incomplete final character from the UTF-8 length', () => {
    const bytes = Buffer.from('a😀');
    expect([1, 2, 3, 4, 5].map((end) => getCompleteUtf8Length(bytes.subarray(0, end)))).toEqual([1, 1, 1, 1, 5]);
  });
});
