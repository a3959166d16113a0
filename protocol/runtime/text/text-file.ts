/**
 * The text of a file that a person has written, in the encodings that editors save without asking. Pure.
 *
 * Rejected: refusing all but UTF-8. One umlaut in a comment would then keep a service from starting.
 */
import { isUtf8 } from 'node:buffer';

export type Encoding = 'UTF-8' | 'UTF-16' | 'Windows-1252';

/** Bytes 0x80 to 0x9f; the others are Latin-1. Some releases of Node decode these as control characters. */
const WINDOWS_1252 = '€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ';
const BYTE_ORDER_MARK = /^\ufeff/;

/** Undefined when the bytes are no text in any of the three encodings. */
export function decodeText(bytes: Buffer): { text: string; encoding: Encoding } | undefined {
  const order = byteOrderOf(bytes);
  if (order !== undefined && bytes.length % 2 === 1) return undefined;
  const encoding = order !== undefined ? 'UTF-16' : isUtf8(bytes) ? 'UTF-8' : 'Windows-1252';
  const text =
    order === undefined ? byLines(bytes) : (order === 'big' ? Buffer.from(bytes).swap16() : bytes).toString('utf16le');
  return text.includes('\0') ? undefined : { text: text.replace(BYTE_ORDER_MARK, ''), encoding };
}

/** UTF-16 shows by its mark, or by the zero byte in a first character that is ASCII. */
function byteOrderOf([first, second]: Buffer): 'little' | 'big' | undefined {
  if ((first === 0xff && second === 0xfe) || second === 0) return 'little';
  return (first === 0xfe && second === 0xff) || first === 0 ? 'big' : undefined;
}

/** Each line is judged alone, because two editors may have written to one file. */
function byLines(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString('utf8');
  const lines = bytes.toString('latin1').split('\n');
  return lines
    .map((line) => {
      const own = Buffer.from(line, 'latin1');
      if (isUtf8(own)) return own.toString('utf8');
      return line.replace(/[\u0080-\u009f]/g, (byte) => WINDOWS_1252.charAt(byte.charCodeAt(0) - 0x80));
    })
    .join('\n');
}
