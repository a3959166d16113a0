/**
 * Decides whether a dataset that an input does not accept, and that no converter can change, must be refused. The rest
 * is passed on as in Galaxy: workflows rely on it where a datatype is only vague or inherited, as when awk turns a
 * table into FASTA.
 */
import { isCompositeDatatype } from '../formats/datatypes/composite.js';
import type { Datatypes } from '../formats/datatypes/datatypes.js';
import { stripCompressionSuffix } from '../formats/datatypes/metadata-names.js';
import { COMPRESSED_EXTENSION, MISSING_CONVERTERS } from './converter-table.js';

type DatatypeLookup = Pick<Datatypes, 'accepts' | 'get'>;

export interface UnacceptedDataset {
  extension: string;
  /** Until its job has ended, a dataset can get another datatype. */
  isFinished: boolean;
  /** Whether the datatype was detected from the content, or chosen for an upload. A tool's output may have any. */
  isTypeCertain: boolean;
  /** Whether the content was read as text. */
  hasLines: boolean;
}

/** Kinds of text that no program reads as each other, by the datatypes from which their members descend. */
const TEXT_KINDS = {
  sequences: ['fasta', 'fastq'],
  table: ['tabular', 'csv'],
  document: ['json', 'xml', 'yaml'],
};

/** `text` is any other text. Undefined for `data`, and for a datatype of which nothing is known. */
type Kind = keyof typeof TEXT_KINDS | 'text' | 'binary' | undefined;

/** Returns the reason to refuse a dataset at an input for `formats`, if there is one. */
export function explainUnreadableInput(
  datatypes: DatatypeLookup,
  formats: readonly string[],
  { extension, isFinished, isTypeCertain, hasLines }: UnacceptedDataset,
): string | undefined {
  const lineage = lineageOf(datatypes, extension);
  if (lineage.some((type) => COMPRESSED_EXTENSION.test(type)))
    return 'The dataset is compressed, and no converter produces that datatype.';
  // The output of a skipped step is `expression.json`, whatever it would have been.
  if (!isFinished || extension === 'expression.json') return undefined;
  if (MISSING_CONVERTERS.some(([from, to]) => lineage.includes(from) && formats.includes(to)))
    return 'This server has no such converter.';
  const isUnknownBinary = extension === 'data' && isTypeCertain && !hasLines;
  const kind = isUnknownBinary ? 'binary' : kindOf(datatypes, extension);
  if (kind === undefined || (extension === 'binary' && !isTypeCertain)) return undefined;
  // A composite datatype counts as text because of its index page, but wrappers also use it for one binary part.
  if ((isUnknownBinary || extension === 'binary') && formats.some(isCompositeDatatype)) return undefined;
  const wanted = formats.map((format) => kindOf(datatypes, stripCompressionSuffix(format)));
  if (wanted.includes(undefined) || wanted.includes(kind)) return undefined;
  if (kind === 'binary') return 'The dataset is binary, and the tool reads text.';
  if (kind === 'text') return undefined;
  if (wanted.every((one) => one === 'binary')) return 'The dataset is text, and the tool reads a binary format.';
  if (!isTypeCertain || wanted.includes('text')) return undefined;
  return 'The dataset has another kind of data. If only its datatype is wrong, change that in its attributes.';
}

function kindOf(datatypes: DatatypeLookup, extension: string): Kind {
  const lineage = lineageOf(datatypes, extension);
  const kinds = Object.keys(TEXT_KINDS) as (keyof typeof TEXT_KINDS)[];
  if (lineage.includes('txt'))
    return kinds.find((kind) => TEXT_KINDS[kind].some((root) => lineage.includes(root))) ?? 'text';
  const isBinary =
    lineage.includes('binary') || /^(?:image\/|application\/pdf)/.test(datatypes.get(extension)?.mimetype ?? '');
  return isBinary ? 'binary' : undefined;
}

function lineageOf(datatypes: DatatypeLookup, extension: string): string[] {
  return [extension.toLowerCase(), ...(datatypes.get(extension)?.parents ?? [])];
}
