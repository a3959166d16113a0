/**
 * Compares the files of a collection with the datatypes that its input declares. As in Galaxy, the node does not, and
 * many programs read a list of checksums as a sample without reads. Pure.
 */
import { basename } from 'node:path';
import type { Datatypes } from '../../../node/formats/datatypes/datatypes.js';
import { stripCompressionSuffix } from '../../../node/formats/datatypes/metadata-names.js';
import { createConverterFinder } from '../../../node/toolbox/conversions.js';
import { removeExtensions } from './mates.js';

export interface DetectedFile {
  path: string;
  extension: string;
}

/** Having one of these as an ancestor does not make two datatypes alike. */
const GENERIC_DATATYPES = new Set(['data', 'txt', 'binary']);

/**
 * Returns the files that have another kind of data than the input declares. Detection can be wrong, so only those are
 * `stray` that came with a folder, and whose names also end differently from all files that fit. The rest are `doubtful`.
 */
export function findMisfitFiles(
  datatypes: Pick<Datatypes, 'accepts' | 'get'>,
  files: readonly DetectedFile[],
  { formats, folderFiles }: { formats: readonly string[]; folderFiles: ReadonlySet<string> },
): { stray: DetectedFile[]; doubtful: DetectedFile[] } {
  const plain = formats.map(stripCompressionSuffix);
  const listKinds = (type: string) =>
    [type, ...(datatypes.get(type)?.parents ?? [])].filter((one) => !GENERIC_DATATYPES.has(one));
  const kinds = new Set(plain.flatMap(listKinds));
  const findConverter = createConverterFinder(datatypes, () => true);
  const fits = (extension: string) => {
    const type = stripCompressionSuffix(extension);
    // Only the node knows the datatypes that its operator has added.
    if ([type, ...plain].some((one) => datatypes.get(one) === undefined)) return true;
    return (
      datatypes.accepts(plain, type) ||
      listKinds(type).some((one) => kinds.has(one)) ||
      findConverter(plain, type) !== undefined
    );
  };
  const fitting = new Set(new Set(files.map(({ extension }) => extension)).values().filter(fits));
  const endings = new Set(files.filter(({ extension }) => fitting.has(extension)).map(getEnding));
  const isStray = (file: DetectedFile) =>
    endings.size > 0 && folderFiles.has(file.path) && !endings.has(getEnding(file));
  const misfits = files.filter(({ extension }) => !fitting.has(extension));
  return { stray: misfits.filter(isStray), doubtful: misfits.filter((file) => !isStray(file)) };
}

function getEnding({ path }: DetectedFile): string {
  const name = basename(path);
  return stripCompressionSuffix(name.slice(removeExtensions(name).length).toLowerCase());
}
