/**
 * Hides the location of a node's folders in the command lines shown to ordinary users. The job may have run on another
 * node or under an older version, so the folders are recognised by their subpaths. No I/O.
 */

const DATA_FOLDER = '[data]';
/** Matches a subpath of a node's folder: a job folder, a blob, reference data, or a Tool Shed tool. */
const NODE_SUBPATH =
  /\/jobs\/[0-9a-f]{16}-\d+|(?:\/blobs)?\/[a-z2-7]{2}\/bafkr4i[a-z2-7]{52}|\/tool-data\/|\/tools\/\w*shed/g;
/** The last absolute path in a text. It may contain spaces, and may follow a flag directly. */
const LAST_PATH = /^(?:.*(?:[\s'"=<>,:;(|@]|\s-\w))?(\/[^'"[]*)$/s;
const PATH_CHARS_MAX = 512;
/**
 * Maximum number of folder paths redacted from a job's command line. A real command names a few, but a crafted imported
 * job could name thousands.
 */
const FOLDERS_MAX = 8;

export function redactNodePaths(commandLine: string): string {
  const folders = new Set<string>();
  let previousEnd = 0;
  for (const { 0: inside, index } of commandLine.matchAll(NODE_SUBPATH)) {
    const before = commandLine.slice(Math.max(previousEnd, index - PATH_CHARS_MAX), index);
    const folder = LAST_PATH.exec(before)?.[1];
    const isSamePath = previousEnd > 0 && folder === before;
    if (folder !== undefined && !isSamePath && folders.size < FOLDERS_MAX) folders.add(folder);
    previousEnd = index + inside.length;
  }
  const longestFirst = [...folders].sort((a, b) => b.length - a.length);
  return longestFirst.reduce((text, folder) => text.replaceAll(`${folder}/`, `${DATA_FOLDER}/`), commandLine);
}
