/** The `storage-…` commands of a running node, or of a stopped node's data folder. */
import { z } from 'zod';
import type { StorageFolders } from '../../protocol/blobs/storage-folders.js';
import type { StorageStatus } from '../../protocol/blobs/storage-status.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';

const folderArgs = z.object({
  folder: z.string().min(1).max(4096),
  abandon: z.boolean().default(false),
  now: z.boolean().default(false),
  wait: z.boolean().default(true),
});

export interface StorageCommandDeps {
  folders: StorageFolders;
  /** Rejects a folder that users could read through a file source. */
  rejectExposed(folder: string): Promise<void>;
  hasCluster(): boolean;
}

export interface StorageCommandResult extends StorageStatus {
  /** The folder that the command changed, and what the administrator should know. */
  folder?: string;
  notes?: string[];
  /** The folders that `take-over` took. */
  taken?: string[];
}

export type StorageCommands = Record<
  `storage-${'list' | 'add' | 'empty' | 'remove' | 'take-over'}`,
  ControlCommandHandler
>;

export function createStorageCommands(deps: StorageCommandDeps): StorageCommands {
  const { folders } = deps;
  const report = async (
    folder: string,
    notes: (string | false | null | undefined)[] = [],
  ): Promise<StorageCommandResult> => ({
    ...(await folders.measure()),
    folder,
    notes: notes.filter((note) => typeof note === 'string'),
  });
  const stateOf = (folder: string) => folders.status().folders.find(({ path }) => path === folder);
  return {
    'storage-list': () => folders.measure(),
    'storage-add': async (args) => {
      const { folder: given, now } = folderArgs.parse(args);
      await deps.rejectExposed(given);
      const known = folders.paths;
      const folder = await folders.add(given, { isUrgent: now });
      const { sharesDiskWith, isFirst } = stateOf(folder) ?? {};
      if (isFirst || known.includes(folder)) return report(folder);
      return report(folder, [
        sharesDiskWith &&
          `It is on the same file system as ${sharesDiskWith}, so it adds no space. Is its disk mounted?`,
        deps.hasCluster() && "The cluster's machines need it at the same path, because jobs read their inputs there.",
      ]);
    },
    'storage-take-over': async (args): Promise<StorageCommandResult> => {
      const taken = await folders.takeOver(folderArgs.partial().parse(args).folder);
      return { ...(await folders.measure()), taken };
    },
    'storage-empty': async (args, progress, signal) => {
      const { folder: given, wait } = folderArgs.parse(args);
      const folder = await folders.beginEmptying(given);
      if (wait) await folders.untilEmptied(folder, (left) => progress({ ...left }), signal);
      if (stateOf(folder)?.otherOwner !== undefined) return report(folder);
      return report(folder, [
        wait && folders.isReadOnly(folder) && 'It is read-only, so its old copies could not be deleted. Wipe the disk.',
      ]);
    },
    'storage-remove': async (args) => {
      const { folder: given, abandon } = folderArgs.parse(args);
      const folder = await folders.remove(given, { abandon });
      return report(folder, [
        abandon &&
          'Its files were left as they are. Those that other nodes hold are fetched again; `galaxy-node doctor` lists the rest.',
      ]);
    },
  };
}
