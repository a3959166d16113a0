/**
 * Decodes hand-edited text files in the encodings that editors commonly use. Accepting only UTF-8 was rejected, because
 * one umlaut in a comment could prevent a service from starting.
 */
import { isUtf8 } from 'node:buffer';

export type Encoding = 'UTF-8' | 'UTF-16' | 'Windows-1252';

/**
 * The Windows-1252 characters for bytes 0x80 to 0x9f, which some Node releases decode as control characters. The rest
 * equals Latin-1.
 */
const WINDOWS_1252 = '€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ';
const BYTE_ORDER_MARK = /^\ufeff/;

/** Detects UTF-8, UTF-16 or Windows-1252 and decodes the bytes. Returns undefined for binary data. */
export function detectEncodingAndDecode(bytes: Buffer): { text: string; encoding: Encoding } | undefined {
  const order = detectByteOrder(bytes);
  if (order !== undefined && bytes.length % 2 === 1) return undefined;
  const encoding = order !== undefined ? 'UTF-16' : isUtf8(bytes) ? 'UTF-8' : 'Windows-1252';
  const text =
    order === undefined
      ? decodeLines(bytes)
      : (order === 'big' ? Buffer.from(bytes).swap16() : bytes).toString('utf16le');
  return text.includes('\0') ? undefined : { text: text.replace(BYTE_ORDER_MARK, ''), encoding };
}

/** Detects UTF-16 and its byte order, from the BOM or from the zero byte of a leading ASCII character. */
function detectByteOrder([first, second]: Buffer): 'little' | 'big' | undefined {
  if ((first === 0xff && second === 0xfe) || second === 0) return 'little';
  return (first === 0xfe && second === 0xff) || first === 0 ? 'big' : undefined;
}

/** Decodes each line as UTF-8 or Windows-1252 separately, since different editors may have changed the file. */
function decodeLines(bytes: Buffer): string {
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
