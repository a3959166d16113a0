/** An upload as a request describes it, before its files are claimed and its options are checked. */

import type { Remote } from '../../remote/download.js';
import type { ExtraFile, FetchItem } from '../job.js';

export type PlannedSource =
  | { kind: 'upload'; index: number }
  | { kind: 'text'; text: string | Uint8Array }
  | ({ kind: 'url' } & Remote);

export type PlannedItem = Omit<FetchItem, 'source' | 'name' | 'extra' | 'place' | 'history' | 'link'> & {
  /** Empty: the file's own. */
  name: string;
  source: PlannedSource;
  extra?: ExtraFile<PlannedSource>[];
  place?: PlannedPlace | undefined;
  /** Whether it is to stay where it is. Undefined: as its file source has it. */
  link?: boolean | undefined;
  /** In a library: the names of the folders around it, from the one that is uploaded into. */
  folders?: string[];
};

export interface PlannedPlace {
  collection?: string;
  /** It goes into a library, where the lists around it are folders. */
  inLibrary?: boolean;
  /** The lists around it, from the outermost. */
  around: string[];
  /** Its own name is one more; an archive may be a list itself. */
  isNamed: boolean;
  mayFail?: boolean;
}
