/**
 * A job's command line as ordinary users see it, without the location of a node's folders. The job may have run at another node
 * or under an older version, so those folders are recognised by what lies in them. Pure.
 */

const DATA_FOLDER = '[data]';
/** A run's folder, a blob, reference data, or a tool from a Tool Shed. */
const INSIDE =
  /\/jobs\/[0-9a-f]{16}-\d+|(?:\/blobs)?\/[a-z2-7]{2}\/bafkr4i[a-z2-7]{52}|\/tool-data\/|\/tools\/\w*shed/g;
/** The last absolute path in a text. It may contain spaces, and may follow a flag directly. */
const LAST_PATH = /^(?:.*(?:[\s'"=<>,:;(|@]|\s-\w))?(\/[^'"[]*)$/s;
const PATH_CHARS_MAX = 512;
/** A real command names a few folders. An imported one may be made to name thousands. */
const FOLDERS_MAX = 8;

export function withoutNodePaths(commandLine: string): string {
  const folders = new Set<string>();
  let previousEnd = 0;
  for (const { 0: inside, index } of commandLine.matchAll(INSIDE)) {
    const before = commandLine.slice(Math.max(previousEnd, index - PATH_CHARS_MAX), index);
    const folder = LAST_PATH.exec(before)?.[1];
    const isSamePath = previousEnd > 0 && folder === before;
    if (folder !== undefined && !isSamePath && folders.size < FOLDERS_MAX) folders.add(folder);
    previousEnd = index + inside.length;
  }
  const longestFirst = [...folders].sort((a, b) => b.length - a.length);
  return longestFirst.reduce((text, folder) => text.replaceAll(`${folder}/`, `${DATA_FOLDER}/`), commandLine);
}
