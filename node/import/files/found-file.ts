/** What the readers of disks and buckets return. */

import type { LinkedFile } from '../../../protocol/account/content.js';
import type { ForeignFile } from '../../../protocol/blobs/blob.js';
import type { FileFinding } from './errors.js';

/** The most extra files that one dataset can bring. */
export const IMPORTED_EXTRA_FILES_MAX = 100_000;

/** The folders that the administrator has named, by their real paths. */
export interface LinkFolders extends Pick<LinkedFile, 'node' | 'nodeName'> {
  /** Symbolic links may lead into these. */
  followed: string[];
  /** Linked files in these are not copied. */
  kept: { id: string; folder: string }[];
}

export type FoundFile = {
  size: number;
  /** Changes whenever the content does: the modification time, or the ETag. */
  version: string;
  /** The file's location, for the report. */
  shown: string;
  /** Set if someone outside Galaxy may rewrite the file, which would damage a blob that is a hard link to it. */
  isEditable?: boolean;
  /** Set if the file stays where it is. */
  linked?: LinkedFile | undefined;
} & ({ disk: ForeignFile } | { read: () => AsyncIterable<Uint8Array> });

export interface ExtraFileListing {
  /** Each file's relative path, and a function that returns its current state. */
  files: Map<string, () => Promise<FoundFile>>;
  findings: FileFinding[];
  problems: string[];
}

/** Paths are relative to the store. A method throws `UnreadableFileError` if it cannot tell whether something exists. */
export interface ObjectStoreReader {
  findFile(path: string): Promise<FoundFile | undefined>;
  /** Returns undefined if the folder does not exist. */
  listFolder(path: string): Promise<ExtraFileListing | undefined>;
}

export function omitExtraFile(listing: ExtraFileListing, detail: string, isLoss = false): void {
  if (listing.findings.length < IMPORTED_EXTRA_FILES_MAX)
    listing.findings.push({ rule: 'extra-file-omitted', detail, ...(isLoss && { isTemporary: true }) });
}

/** Adds a file to a listing. Returns false if the listing is full. */
export function addExtraFile(listing: ExtraFileListing, path: string, find: () => Promise<FoundFile>): boolean {
  if (listing.files.size < IMPORTED_EXTRA_FILES_MAX) {
    listing.files.set(path, find);
    return true;
  }
  listing.findings.push({
    rule: 'extra-file-omitted',
    detail: `There are more than ${listing.files.size} files.`,
    isTemporary: true,
  });
  return false;
}
