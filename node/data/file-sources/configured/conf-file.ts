/**
 * This folder reads Galaxy's file_sources_conf.yml, and gives each user the folders that are named after them. This file
 * reads the list of entries. An entry that cannot be used is reported and closed, and the others work.
 */
import { realpath } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { isNode, isSeq } from 'yaml';
import { isInside } from '../../../../protocol/runtime/paths.js';
import { AdminFiles, parseAdminYaml } from '../../../formats/admin-files.js';
import { type ConfigFilePlace, ConfigProblemCollector } from '../../../formats/config-problems.js';
import { fileSourceErrors } from '../../../remote/errors.js';
import type { ConfiguredSource, FileSourceConf } from '../catalog.js';
import { SOURCE_ID_PATTERN } from '../file-sources.js';
import { FileSourceTemplate } from '../own/template.js';
import {
  type ConfEntry,
  type ConfEntryContext,
  describeConfEntry,
  findEntryFolder,
  readConfEntry,
  recordEntryFiles,
} from './conf-entry.js';
import { ConfEntryError, type ConfTextPart, listUserFields, parseConfText } from './conf-text.js';

const CONF_BYTES_MAX = 4 * 2 ** 20;

export interface FileSourceConfOptions {
  file: string | null;
  /** The value of `uploads.userFolder`. */
  userFolder: string | null;
  /** The ids in `uploads.fileSources`. */
  takenIds: readonly string[];
  /** The folders and files of the node itself, which no source may expose. */
  ownPaths: readonly string[];
  /** Whether anybody can register, and choose a public name. */
  areNamesClaimable: boolean;
  environment: Readonly<Record<string, string | undefined>>;
}

interface PlacedEntry {
  entry: ConfEntry;
  place: ConfigFilePlace;
}

const ENTRIES_MAX = 1000;
const USER_FOLDER_OPTION = 'uploads.userFolder';

/**
 * Reads the file and the option for users' folders. `text` replaces the file's content.
 * @throws `file-sources/bad-conf` if the file or the option is entirely unusable
 */
export async function loadFileSourceConf(
  options: FileSourceConfOptions,
  text?: string,
  adminFiles = new AdminFiles(),
): Promise<FileSourceConf> {
  const file = options.file === null ? undefined : resolve(options.file);
  const problems = new ConfigProblemCollector();
  const entries =
    file === undefined ? [] : parseConfEntries(file, text ?? (await readConfFile(file, adminFiles)), problems);
  const userFolder = parseUserFolder(options);
  const isImplied = userFolder !== undefined && !entries.some(({ entry }) => entry.type === 'gxftp');
  const implied = { entry: { type: 'gxftp' }, place: { file: USER_FOLDER_OPTION, entity: 'the folder of each user' } };
  if (file !== undefined) adminFiles.record(file);
  const results: (PlacedEntry & { result: ConfiguredSource | FileSourceTemplate | ConfEntryError })[] = [];
  const taken = new Set(options.takenIds);
  const leftOut: (string | undefined)[] = [];
  for (const { entry, place } of [...(isImplied ? [implied] : []), ...entries]) {
    const { id, uriRoot } = describeConfEntry(entry).identity;
    const names = [id, uriRoot ?? ''].filter(Boolean);
    const context: ConfEntryContext = {
      environment: options.environment,
      userFolder,
      adminFiles,
      folder: dirname(file ?? '.'),
      warn: (message) => problems.add('warning', place, message),
      ignoreKeys: (keys) => problems.addIgnoredKeys(place, keys),
    };
    await recordEntryFiles(entry, context);
    if (names.some((name) => taken.has(name))) {
      problems.add('error', place, 'An earlier source has the same id, or is of the same stock type. It is left out.');
      leftOut.push(await findEntryFolder(entry, context));
      continue;
    }
    for (const name of names) taken.add(name);
    const result = await readConfEntry(entry, context).catch((error: unknown) => {
      if (error instanceof ConfEntryError) return error;
      throw error;
    });
    if (result instanceof ConfEntryError) leftOut.push(await findEntryFolder(entry, context));
    results.push({ entry, place, result });
  }

  const ownPaths = await Promise.all([...options.ownPaths, ...adminFiles.paths].map(findRealPath));
  const conf = { sources: [] as ConfiguredSource[], templates: [] as FileSourceTemplate[] };
  for (const { entry, place, result: read } of results) {
    const result = (await findOverlap(read, ownPaths)) ?? read;
    if (result instanceof FileSourceTemplate) conf.templates.push(result);
    else if (result instanceof ConfEntryError) {
      if (place === implied.place) throw createUserFolderError(result);
      problems.add(result.level, place, `${result.message} The source is left out.`);
      const closed = toClosedSource(entry, result);
      // Without an id, its root URI would be the start of every other source's.
      if (SOURCE_ID_PATTERN.test(closed.identity.id)) conf.sources.push(closed);
    } else {
      conf.sources.push(result);
      const inner = results.find(({ result: other }) => 'identity' in other && exposesFolder(result, other));
      if (inner)
        problems.add(
          'warning',
          place,
          `Its users can reach the files of ${inner.place.entity}, whose folder it contains.`,
        );
      if (options.areNamesClaimable && result.userFields.includes('username'))
        problems.add(
          'warning',
          place,
          'Whoever registers first with a name gets its files. Turn off allowRegistration.',
        );
    }
  }
  const closedFolders: string[] = [];
  for (const folder of leftOut) {
    // A folder that contains the node's own, such as the root, would hide what jobs need.
    if (folder !== undefined && (await findOverlap({ folder }, ownPaths)) === undefined) closedFolders.push(folder);
  }
  return { ...conf, closedFolders, problems: problems.list() };
}

/** Whether a source without rules contains the folder of one that is restricted or personal. */
function exposesFolder(outer: ConfiguredSource, inner: ConfiguredSource): boolean {
  if (outer === inner || !outer.isOpen || outer.folder === undefined || inner.folder === undefined) return false;
  const isPersonal = inner.userFields.length > 0;
  if (isPersonal && outer.userFields.length > 0 && outer.folder === inner.folder) return false;
  return (isPersonal || !inner.isOpen) && isInside(inner.folder, outer.folder);
}

/** Keeps an entry's URIs answering with the cause, for those who could have used it. */
function toClosedSource(entry: ConfEntry, { level }: ConfEntryError): ConfiguredSource {
  const described = describeConfEntry(entry);
  const cause =
    level === 'note' ? 'this node does not support its settings' : 'its settings on this node are not valid';
  const problem = `${cause}. An administrator finds the details with \`galaxy-node config validate\``;
  return {
    ...described,
    userFields: [],
    folder: undefined,
    problem,
    build: () => ({ ...described.identity, problem }),
  };
}

async function findOverlap(read: object, ownPaths: readonly string[]): Promise<ConfEntryError | undefined> {
  if (!('folder' in read) || typeof read.folder !== 'string') return undefined;
  const folder = await findRealPath(read.folder);
  const own = ownPaths.find((path) => isInside(folder, path) || isInside(path, folder));
  return own === undefined ? undefined : new ConfEntryError(`Its folder would expose this node's own data (${own}).`);
}

/** Resolves the links in as much of a path as exists, because the rest may be created later. */
async function findRealPath(path: string): Promise<string> {
  const whole = resolve(path);
  return realpath(whole).catch(async () => {
    const parent = dirname(whole);
    return parent === whole ? whole : join(await findRealPath(parent), basename(whole));
  });
}

/** A folder without a placeholder gets one subfolder for each e-mail address, like Galaxy's. */
function parseUserFolder({ userFolder, environment }: FileSourceConfOptions): ConfTextPart[] | undefined {
  if (userFolder === null) return undefined;
  try {
    const text = /^[/$]/.test(userFolder) ? userFolder : `${resolve('.').replaceAll('$', '\\$')}/${userFolder}`;
    const parts = parseConfText('root', text, { environment, userFolder: undefined });
    return listUserFields(parts).length > 0 ? parts : [...parts, '/', { user: 'email' }];
  } catch (error) {
    throw error instanceof ConfEntryError ? createUserFolderError(error) : error;
  }
}

function createUserFolderError({ message }: ConfEntryError) {
  const reason = message.replace('"root"', 'it').replace(/^./, (first) => first.toLowerCase());
  return fileSourceErrors('bad-conf', { file: USER_FOLDER_OPTION, reason: reason.replace(/\.$/, '') });
}

function readConfFile(file: string, adminFiles: AdminFiles): Promise<string> {
  return adminFiles.readText(file, CONF_BYTES_MAX).catch((cause: Error) => {
    const isMissing = (cause.cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT';
    const reason = isMissing ? 'the file does not exist' : cause.message;
    throw fileSourceErrors('bad-conf', { file, reason }, { cause });
  });
}

/**
 * Parses the file. Every scalar stays text, so that a password such as 007 keeps its form.
 * @throws `file-sources/bad-conf`
 */
export function parseConfEntries(file: string, text: string, problems?: ConfigProblemCollector): PlacedEntry[] {
  const refuse = (reason: string) => fileSourceErrors('bad-conf', { file, reason });
  const { data, root, getLine, secondDocumentLine } = parseAdminYaml(text, 'text', refuse);
  if (secondDocumentLine !== undefined) {
    const place = { file, line: secondDocumentLine, entity: 'the second YAML document' };
    problems?.add(
      'warning',
      place,
      'Everything from here on is ignored. Put all sources into one list, without "---".',
    );
  }
  const listed = data ?? [];
  if (!Array.isArray(listed)) throw refuse('it must be a YAML list of sources, each with a "type" and an "id"');
  if (listed.length > ENTRIES_MAX) throw refuse(`it has more than ${ENTRIES_MAX} sources`);
  const nodes = isSeq(root) ? root.items : [];
  return listed.map((value: unknown, index) => {
    const entry = (typeof value === 'object' && value !== null ? value : {}) as ConfEntry;
    const node = nodes[index];
    const line = getLine((isNode(node) && node.range?.[0]) || 0);
    const { identity } = describeConfEntry(entry);
    const name = identity.id === '' ? `number ${index + 1}` : `"${identity.id.slice(0, 100)}"`;
    return { entry, place: { file, line, entity: `file source ${name}` } };
  });
}
