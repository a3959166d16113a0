/**
 * Whether an upload can be what it was said to be. What cannot is refused here, before it lies under a name that tools
 * believe: binary data under a text type, and the page or message that a server sent in place of the file. Pure.
 */
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { unpackedType } from '../../formats/datatypes/inspect.js';
import type { Prefix } from '../../formats/datatypes/prefix.js';
import { answerOf } from '../../formats/datatypes/server-answers.js';
import { Sample } from '../../formats/datatypes/sniffing/sample.js';
import { sniffSample } from '../../formats/datatypes/sniffing/sniff-sample.js';
import { decodeText, textForm } from '../../formats/datatypes/text-encoding.js';
import { isUndecided } from '../outputs/collect.js';
import type { RunFetch } from '../run-spec.js';

/** Types in which a page or a message of a server may well be what was wanted. */
const TAKES_ANY_TEXT = /^(?:txt|html|markdown|xml|svg)$/;
/** None of these is ever written as XML; of other types not everything is known. */
const NEVER_XML = ['tabular', 'csv', 'fasta', 'fastq', 'bam', 'cram', 'bcf', 'bigwig', 'bigbed'];
const IS_OFFICE = Buffer.from('d0cf11e0a1b11ae1', 'hex');

export function isTextType(deps: { datatypes: Pick<Datatypes, 'get'> }, extension: string): boolean {
  // A compressed type can descend from a text type: `bed_tabix.gz` is an `interval`.
  if (unpackedType(extension) !== extension) return false;
  return extension === 'txt' || (deps.datatypes.get(extension)?.parents.includes('txt') ?? false);
}

/** `head`: how it begins, unpacked. What is to be said of it; throws what is wrong with it. */
export function checkClaim(
  deps: { datatypes: Pick<Datatypes, 'get'> },
  { name, output: { extension } }: RunFetch,
  head: Prefix,
): string[] {
  const base = unpackedType(extension);
  const isText = isTextType(deps, base);
  const office = oldOffice(head.bytes, name);
  if (office !== undefined) {
    if (isText) throw new Error(`${name} is ${office.is}, not ${extension}. ${office.mend}`);
    return isUndecided(extension)
      ? [`This is ${office.is}; tools for tables and texts do not read it. ${office.mend}`]
      : [];
  }
  const type = deps.datatypes.get(base);
  // Nobody said what it is, or nobody here knows what that would be.
  if (isUndecided(extension) || base === 'data' || type === undefined) return [];
  if (isText && isBinary(head)) {
    const found = sniffSample(new Sample({ ...head, size: head.bytes.length }));
    const kind = found === 'data' || found === 'txt' ? '' : ` (${found})`;
    throw new Error(
      `${name} holds binary data${kind}, not ${extension}, which is text. Upload it with the type that it has, or have the type found.`,
    );
  }
  if (!TAKES_ANY_TEXT.test(base) && textForm(head.bytes) !== undefined) {
    const answer = answerOf(decodeText(head.bytes));
    const kinds = [base, ...type.parents];
    const isPage = answer === 'page' && !kinds.includes('html');
    if (isPage || answer === 'error' || (answer === 'xml' && NEVER_XML.some((kind) => kinds.includes(kind)))) {
      throw new Error(
        `${name} is an ${isPage ? 'HTML page' : 'XML document'}, not ${extension}: the address it came from may have asked to sign in, or answered with an error. Download the file itself and upload it.`,
      );
    }
  }
  return /(?:^|\.)bam$/.test(base) && !head.bytes.toString('latin1', 0, 4).startsWith('BAM\u0001')
    ? ['This is no BAM: it does not begin as one. Choose the datatype that it has, or have it found.']
    : [];
}

/** Beyond doubt: texts of some programs have control characters, or a single NUL. */
function isBinary(head: Prefix): boolean {
  if (head.bytes.toString('latin1', 0, 5) === '%PDF-') return true;
  if (textForm(head.bytes) !== undefined || nulNotes(head).length > 0) return false;
  return new Sample({ ...head, size: head.bytes.length }).isBinary;
}

/** Some programs leave one in a text, and it is none for any tool. */
export function nulNotes({ bytes }: Prefix): string[] {
  const at = bytes.indexOf(0);
  if (at < 0 || textForm(Buffer.from(bytes.filter((byte) => byte !== 0))) === undefined) return [];
  const nuls = bytes.reduce((count, byte) => (byte === 0 ? count + 1 : count), 0);
  if (nuls > bytes.length / 20) return [];
  const line = bytes.subarray(0, at).filter((byte) => byte === 0x0a).length + 1;
  return [
    `Line ${line} holds a NUL character, so the file is taken for binary data. Remove it and upload the text again.`,
  ];
}

/**
 * Files of Office before 2007 are all of one format. The name of the stream inside says which program wrote them, and may
 * stand far behind the beginning: then the file's own name does.
 */
function oldOffice(bytes: Buffer, name: string): { is: string; mend: string } | undefined {
  if (!bytes.subarray(0, IS_OFFICE.length).equals(IS_OFFICE)) return undefined;
  const holds = (stream: string) => bytes.includes(Buffer.from(stream, 'utf16le'));
  if (holds('WordDocument') || /\.doc$/i.test(name)) {
    return { is: 'an old Word document', mend: 'Save it as plain text, and upload that.' };
  }
  const isBook = holds('Workbook') || holds('Book') || /\.xl[st]$/i.test(name);
  return {
    is: isBook ? 'an old Excel workbook' : 'a document of an old Office program, as an Excel workbook is',
    mend: 'Save the sheet as text with tabs, or as CSV, and upload that.',
  };
}
