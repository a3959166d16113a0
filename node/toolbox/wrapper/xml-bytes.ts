/**
 * Decodes wrapper files by their BOM, then their XML declaration, then as UTF-8. Invalid bytes are rejected, because
 * replacement characters could end up in a command.
 */
import { invalidWrapperError } from '../errors.js';

export const TOOL_WRAPPER_FILE_BYTES_MAX = 4 * 1024 * 1024;

const ENCODINGS: ReadonlyMap<string, string> = new Map([
  ['utf-8', 'utf-8'],
  ['utf8', 'utf-8'],
  ['us-ascii', 'utf-8'],
  ['ascii', 'utf-8'],
  ['iso-8859-1', 'latin1'],
  ['latin-1', 'latin1'],
  ['latin1', 'latin1'],
  ['windows-1252', 'windows-1252'],
]);

export { decodeWrapperXmlBytes as decodeXml };

/**
 * Decodes the bytes of a wrapper file into text.
 * @throws `toolbox/wrapper`
 */
export function decodeWrapperXmlBytes(bytes: Uint8Array, file: string): string {
  if (bytes.length > TOOL_WRAPPER_FILE_BYTES_MAX) {
    throw invalidWrapperError(`it is larger than ${TOOL_WRAPPER_FILE_BYTES_MAX} bytes`, { file, line: 1 });
  }
  const encoding = encodingOf(bytes, file);
  try {
    // Use Buffer for true Latin-1: TextDecoder treats that name as windows-1252, which differs in the control range.
    if (encoding === 'latin1') return Buffer.from(bytes).toString('latin1');
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw invalidWrapperError(`it is not valid ${encoding}`, { file, line: 1 });
  }
}

function encodingOf(bytes: Uint8Array, file: string): string {
  const [a, b, c, d] = bytes;
  const bits32 = (a === 0 && b === 0) || (a === 0xff && b === 0xfe && c === 0 && d === 0);
  if (bits32) throw invalidWrapperError('it is encoded in UTF-32; save it as UTF-8', { file, line: 1 });
  if (a === 0xff && b === 0xfe) return 'utf-16le';
  if (a === 0xfe && b === 0xff)
    throw invalidWrapperError('it is encoded in UTF-16BE; save it as UTF-8', { file, line: 1 });
  if (a === 0xef && b === 0xbb && c === 0xbf) return 'utf-8';
  if (a !== 0x3c || b !== 0x3f) return 'utf-8';
  const head = Buffer.from(bytes.subarray(0, 200)).toString('latin1');
  const declared = /^<\?xml[^>]*?\bencoding\s*=\s*["']([\w.:-]+)["']/.exec(head)?.[1];
  if (declared === undefined) return 'utf-8';
  const known = ENCODINGS.get(declared.toLowerCase());
  if (!known) throw invalidWrapperError(`it is encoded in ${declared}; save it as UTF-8`, { file, line: 1 });
  return known;
}
