/** Describes what is unusual about an uploaded text, for its dataset's Info. No I/O. */
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { stripCompressionSuffix } from '../../formats/datatypes/inspect.js';
import type { LeadingFileBytes } from '../../formats/datatypes/prefix.js';
import { type DetectedTextEncoding, decodeFileStartAsText } from '../../formats/datatypes/text-encoding.js';
import type { TextEnding, TruncationWarnings } from '../../formats/datatypes/text-lines.js';
import { getFormatMismatchWarning, getUploadWarnings } from '../../formats/datatypes/upload-warnings.js';
import type { UploadJobFileSpec } from '../run-spec.js';

const FORMATS = [
  ['fastq', 'reads'],
  ['fasta', 'sequences'],
  ['interval', 'intervals'],
  ['tabular', 'table'],
  ['csv', 'table'],
] as const;

interface TextSample {
  /** The beginning of the text. */
  head: LeadingFileBytes;
  extension: string;
  /** Undefined if the end of the text was not read. */
  truncation: TruncationWarnings | undefined;
}

/** Returns warnings about unexpected content in a text file, compressed or not. */
export function textNotes(
  deps: { datatypes: Datatypes },
  { name }: UploadJobFileSpec,
  { head, truncation, ...seen }: TextSample,
) {
  const text = decodeFileStartAsText(head.bytes);
  const extension = stripCompressionSuffix(seen.extension);
  const kinds = [extension, ...(deps.datatypes.get(extension)?.parents ?? [])];
  const format = FORMATS.find(([kind]) => kinds.includes(kind))?.[1];
  const mismatch = format && getFormatMismatchWarning(text, format);
  if (mismatch !== undefined) return [mismatch];
  const notes = getUploadWarnings({ text, truncated: head.truncated, extension, name });
  const kind = format === 'reads' ? format : kinds.includes('tabular') ? 'table' : undefined;
  if (kind !== undefined && truncation !== undefined) notes.push(...truncation[kind]);
  return notes;
}

export function encodingNotes(
  { encoding }: DetectedTextEncoding,
  isChanged: boolean,
  scan: { notUtf8InLine?: number },
): string[] {
  if (encoding !== 'utf-8') {
    const name = getEncodingName(encoding);
    return isChanged
      ? [`The text was converted from ${name} to UTF-8.`]
      : [
          `The text is in ${name}, which most tools cannot read. To convert it, upload it again with "Use POSIX standard" (to_posix_lines) enabled.`,
        ];
  }
  if (scan.notUtf8InLine === undefined) return [];
  return [
    `The text is not valid UTF-8 (see line ${scan.notUtf8InLine}); it probably uses an older Windows encoding, which was not converted. If characters look wrong, save it as UTF-8 and upload it again.`,
  ];
}

/** Lists what the repair would change, as clauses about the text. */
export function listTextDefects(
  { encoding, markBytes }: DetectedTextEncoding,
  { hasReturns, isOpen }: Pick<TextEnding, 'hasReturns' | 'isOpen'>,
): string[] {
  if (encoding !== 'utf-8') return [`is in ${getEncodingName(encoding)}`];
  return [
    ...(markBytes > 0 ? ['begins with a byte-order mark'] : []),
    ...(hasReturns ? ['has Windows line endings (CRLF)'] : []),
    ...(isOpen ? ['has no line break after its last line'] : []),
  ];
}

/** Returns an encoding's display name, such as `UTF-16` for `utf-16le`. */
function getEncodingName(encoding: DetectedTextEncoding['encoding']): string {
  return encoding.slice(0, 'utf-16'.length).toUpperCase();
}
