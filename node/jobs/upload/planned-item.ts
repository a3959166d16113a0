/** An upload as a request describes it, before its files are claimed and its options are checked. */

import type { RemoteFileRequest } from '../../remote/download.js';
import type { UploadExtraFile, UploadJobItem } from '../job.js';

export type PlannedUploadSource =
  | { kind: 'upload'; index: number }
  | { kind: 'text'; text: string | Uint8Array }
  | ({ kind: 'url' } & RemoteFileRequest);

export type PlannedUploadItem = Omit<UploadJobItem, 'source' | 'name' | 'extra' | 'place' | 'history' | 'link'> & {
  /** The dataset's name. If empty, the file's name is used. */
  name: string;
  source: PlannedUploadSource;
  extra?: UploadExtraFile<PlannedUploadSource>[];
  place?: PlannedUploadTarget | undefined;
  /** Whether the file is linked instead of copied. If undefined, the file source decides. */
  link?: boolean | undefined;
  /** For a library upload: the item's folder path, relative to the target folder. */
  folders?: string[];
};

export interface PlannedUploadTarget {
  collection?: string;
  /** Whether the item goes into a library, where the enclosing lists become folders. */
  inLibrary?: boolean;
  /** The element identifiers of the nested list collections that contain the uploaded item, outermost first. */
  around: string[];
  /**
   * Whether the uploaded item's name is its element identifier in the innermost list. An uploaded archive may instead
   * be unpacked to form that list.
   */
  isNamed: boolean;
  mayFail?: boolean;
}
