/** Checks the folders that the administrator has named with --follow-links and --keep-linked. */
import { realpath, stat } from 'node:fs/promises';
import { isInside } from '../../protocol/runtime/paths.js';
import { linkedFoldersSchema } from '../data/file-sources/file-sources.js';
import { importFileErrors } from './files/errors.js';
import type { LinkFolders } from './files/found-file.js';
import type { GalaxyImportDeps, ImportRequest } from './request.js';
import { digestOf, readOption } from './setup/changes.js';

const OPTION = 'uploads.linkedFolders';

export function listNodeFolders({
  dataFolder,
  sharedFolder,
  storageFolders,
}: Pick<GalaxyImportDeps, 'dataFolder' | 'sharedFolder' | 'storageFolders'>): string[] {
  return [dataFolder, sharedFolder ?? [], storageFolders ?? []].flat();
}

/**
 * The folders of earlier runs stay linked, so that a forgotten flag does not copy an archive.
 * @throws `import-files/bad-folder`
 */
export async function resolveLinkFolders(
  deps: GalaxyImportDeps,
  { followLinks = [], keepLinked = [] }: ImportRequest,
  settingsFile: string,
): Promise<LinkFolders> {
  const toReal = (path: string) => realpath(path).catch(() => path);
  const secrets = await Promise.all([settingsFile, ...listNodeFolders(deps)].map(toReal));
  const check = async (folder: string) => {
    const real = await toReal(folder);
    const secret = secrets.find((path) => isInside(path, real) || isInside(real, path));
    if (secret) throw importFileErrors('bad-folder', { folder, reason: `a link could then expose ${secret}` });
    if ((await stat(real).catch(() => undefined))?.isDirectory()) return real;
    throw importFileErrors('bad-folder', { folder, reason: "it is not a folder that the node's user can reach" });
  };
  const kept: LinkFolders['kept'] = [];
  for (const { id, folder } of readLinkedFolders(deps)) kept.push({ id, folder: await toReal(folder) });
  for (const folder of await Promise.all(keepLinked.map(check)))
    if (!kept.some((one) => isInside(folder, one.folder)))
      kept.push({ id: `linked-${digestOf(folder).slice(0, 8)}`, folder });
  const followed = [...(await Promise.all(followLinks.map(check))), ...kept.map(({ folder }) => folder)];
  return { followed, kept, node: deps.signer.peerId, nodeName: String(readOption(deps.config, 'name')) };
}

/** Adds the new folders to the node's options. Call it before the first dataset refers to one. */
export async function saveLinkedFolders(deps: GalaxyImportDeps, { kept }: LinkFolders): Promise<void> {
  const known = readLinkedFolders(deps);
  const added = kept.filter(({ id }) => !known.some((one) => one.id === id));
  if (added.length > 0) await deps.config.set(OPTION, [...known, ...added], 'import');
}

function readLinkedFolders({ config }: GalaxyImportDeps) {
  return linkedFoldersSchema.parse(readOption(config, OPTION) ?? []);
}
