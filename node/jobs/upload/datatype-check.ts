/**
 * Checks an upload against its declared datatype, which tools will trust. Rejects binary data declared as text, and
 * error or sign-in pages that a server sent instead of the file.
 */
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { getBaseExtension } from '../../formats/datatypes/datatypes.js';
import { stripCompressionSuffix } from '../../formats/datatypes/inspect.js';
import type { LeadingFileBytes } from '../../formats/datatypes/prefix.js';
import { classifyHtmlOrXmlResponse } from '../../formats/datatypes/server-responses.js';
import { SniffedFileSample } from '../../formats/datatypes/sniffing/sample.js';
import { sniffSample } from '../../formats/datatypes/sniffing/sniff-sample.js';
import { decodeFileStartAsText, detectTextEncoding } from '../../formats/datatypes/text-encoding.js';
import { isAutoDetectExtension } from '../outputs/collect.js';
import type { UploadJobFileSpec } from '../run-spec.js';

/** Datatypes for which an HTML page or XML response may be the intended content. */
const TAKES_ANY_TEXT = /^(?:txt|html|markdown|xml|svg)$/;
/** Datatypes that are known never to be XML. */
const NEVER_XML = ['tabular', 'csv', 'fasta', 'fastq', 'bam', 'cram', 'bcf', 'bigwig', 'bigbed'];
const OFFICE_SIGNATURE = Buffer.from('d0cf11e0a1b11ae1', 'hex');

export function isTextType(deps: { datatypes: Pick<Datatypes, 'get'> }, given: string): boolean {
  const extension = getBaseExtension(deps.datatypes, given);
  // A compressed type can descend from a text type: `bed_tabix.gz` is an `interval`.
  if (stripCompressionSuffix(extension) !== extension) return false;
  return extension === 'txt' || (deps.datatypes.get(extension)?.parents.includes('txt') ?? false);
}

/**
 * Checks the decompressed start of an upload against its declared datatype. Returns warnings, or throws on a mismatch.
 */
export function checkDeclaredDatatype(
  deps: { datatypes: Pick<Datatypes, 'get'> },
  { name, remote, output: { extension } }: UploadJobFileSpec,
  head: LeadingFileBytes,
): string[] {
  const base = stripCompressionSuffix(extension);
  const isText = isTextType(deps, base);
  const office = oldOffice(head.bytes, name);
  if (office !== undefined) {
    if (isText) throw new Error(`${name} is ${office.is}, not ${extension}. ${office.mend}`);
    return isAutoDetectExtension(extension)
      ? [`This file is ${office.is}, which tools for tables and text cannot read. ${office.mend}`]
      : [];
  }
  // Only data sources submit a form, and they declare the type html if the user asked for a page.
  const expectsData = remote?.form !== undefined && isAutoDetectExtension(extension);
  if (expectsData && classifyHtmlOrXmlResponse(decodeFileStartAsText(head.bytes)) === 'page') {
    throw new Error(
      `The website returned an HTML page instead of ${name}, possibly a captcha or an error. Download the data yourself, then upload it.`,
    );
  }
  const type = deps.datatypes.get(base);
  // There is nothing to check if no datatype was declared or the datatype is unknown.
  if (isAutoDetectExtension(extension) || base === 'data' || type === undefined) return [];
  if (isText && isBinary(head)) {
    const found = sniffSample(new SniffedFileSample({ ...head, size: head.bytes.length }));
    const kind = found === 'data' || found === 'txt' ? '' : ` (${found})`;
    throw new Error(
      `${name} contains binary data${kind}, but ${extension} is a text format. Upload it again with the correct type, or with "Auto-detect".`,
    );
  }
  if (!TAKES_ANY_TEXT.test(base) && detectTextEncoding(head.bytes) !== undefined) {
    const answer = classifyHtmlOrXmlResponse(decodeFileStartAsText(head.bytes));
    const kinds = [base, ...type.parents];
    const isPage = answer === 'page' && !kinds.includes('html');
    if (isPage || answer === 'error' || (answer === 'xml' && NEVER_XML.some((kind) => kinds.includes(kind)))) {
      throw new Error(
        `${name} is an ${isPage ? 'HTML page' : 'XML document'}, not ${extension}: the website may have returned a sign-in page or an error. Download the file yourself, then upload it.`,
      );
    }
  }
  return /(?:^|\.)bam$/.test(base) && !head.bytes.toString('latin1', 0, 4).startsWith('BAM\u0001')
    ? ['This is not a BAM file: it has no BAM header. Choose the correct datatype, or use "Auto-detect".']
    : [];
}

/** Whether a file is certainly binary. Tolerates the control characters and stray NULs that some programs write. */
function isBinary(head: LeadingFileBytes): boolean {
  if (head.bytes.toString('latin1', 0, 5) === '%PDF-') return true;
  if (detectTextEncoding(head.bytes) !== undefined || warnAboutNulCharacters(head).length > 0) return false;
  return new SniffedFileSample({ ...head, size: head.bytes.length }).isBinary;
}

/** Warns about stray NUL characters in a text file, which make tools treat it as binary. */
export function warnAboutNulCharacters({ bytes }: LeadingFileBytes): string[] {
  const at = bytes.indexOf(0);
  if (at < 0 || detectTextEncoding(Buffer.from(bytes.filter((byte) => byte !== 0))) === undefined) return [];
  const nuls = bytes.reduce((count, byte) => (byte === 0 ? count + 1 : count), 0);
  if (nuls > bytes.length / 20) return [];
  const line = bytes.subarray(0, at).filter((byte) => byte === 0x0a).length + 1;
  return [
    `Line ${line} contains a NUL character, so the file is treated as binary. Remove the character and upload the file again.`,
  ];
}

/**
 * Recognises pre-2007 Office files, which share one container format. An internal stream name identifies the program;
 * if it is not within the sampled bytes, the file extension does.
 */
function oldOffice(bytes: Buffer, name: string): { is: string; mend: string } | undefined {
  if (!bytes.subarray(0, OFFICE_SIGNATURE.length).equals(OFFICE_SIGNATURE)) return undefined;
  const holds = (stream: string) => bytes.includes(Buffer.from(stream, 'utf16le'));
  if (holds('WordDocument') || /\.doc$/i.test(name)) {
    return { is: 'an old Word document', mend: 'Save it as plain text, and upload that.' };
  }
  const isBook = holds('Workbook') || holds('Book') || /\.xl[st]$/i.test(name);
  return {
    is: isBook ? 'an old Excel workbook' : 'an old Microsoft Office file, possibly an Excel workbook',
    mend: 'Save the sheet as tab-separated text or CSV, and upload that file.',
  };
}
