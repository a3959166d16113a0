/**
 * This folder implements Galaxy's datatypes: the registry, sniffing, metadata and peeks. This file declares the
 * interfaces. Inspection reads only the given file, up to a size limit.
 */

import type { DatatypeValidationResult } from '../../../protocol/account/content.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { CountedText } from './line-counts.js';

export interface Datatype {
  extension: string;
  description: string;
  mimetype: string;
  /** Galaxy's class name, for `data_type`. */
  className: string;
  /** The ancestor datatypes, nearest first (`bed` → `interval`, `tabular`, `txt`, `data`). */
  parents: string[];
  displayInUpload: boolean;
  edamFormat?: string;
  edamData?: string;
  /** For a site's own datatype: the built-in one whose metadata, index and preview it has. */
  base?: string;
  /** Set if an input of this format accepts all that one of its parent's does. */
  isAlias?: true;
}

/** Limits on how much of a file is read to count lines. Beyond them, the file size is shown instead. */
export interface FileLineCountingLimits {
  /** Maximum size of a file whose lines are counted. */
  countedBytesMax: number;
  /** Maximum decompressed size for counting lines, since a small gzip file can expand to terabytes. */
  decompressedBytesMax: number;
  /** Also checks the file against its datatype, up to `countedBytesMax` of text. */
  validates?: boolean;
  /** Receives each UTF-8 chunk while lines are counted, so that callers need no second pass over the file. */
  onText?: (part: Uint8Array) => void;
  /** Counts from when the file was written. If they apply, the file is not read through and `onText` is not called. */
  counted?: CountedText | undefined;
}

/** The result of inspecting a file's content. */
export interface DatasetFileInspectionResult {
  extension: string;
  state: 'ok' | 'empty';
  peek: string;
  blurb: string;
  /** The part of the metadata that fits into the account log. */
  metadata: JsonObject;
  /** The whole values of the fields that `metadata` lacks or has shortened, if there are any. */
  largeMetadata?: JsonObject;
  /** A message that describes why the content is corrupt or truncated. */
  fault?: string;
  validation?: DatatypeValidationResult;
}

/** Undefined where a site's own datatypes are not known. */
export type DatatypeFinder = Pick<Datatypes, 'get'> | undefined;

/** Returns the extension under which the tables of metadata, indexes and previews know a datatype. */
export function getBaseExtension(datatypes: DatatypeFinder, extension: string): string {
  return datatypes?.get(extension)?.base ?? extension;
}

export interface Datatypes {
  all(): Datatype[];
  get(extension: string): Datatype | undefined;
  /** Whether a dataset of `extension` fits an input that accepts `formats`. */
  accepts(formats: readonly string[], extension: string): boolean;
  /** Detects a file's datatype from its content, falling back to `txt` or `data`. */
  sniff(file: string): Promise<string>;
  /**
   * Computes a file's peek, counts and column metadata. Sniffs the datatype first if `extension` is `auto` or
   * `_sniff_`.
   */
  inspect(file: string, extension: string, limits?: FileLineCountingLimits): Promise<DatasetFileInspectionResult>;
}
