/**
 * This folder supports data managers: tools whose jobs fill this node's data tables.
 *
 * Jobs move between nodes with their account, but tables and admin rights do not, so a data manager's job runs only on
 * the node that accepted it. Table rows are written before the outcome, so they exist once the job shows as successful.
 * Repeating the write after a crash is idempotent.
 */
import { existsSync } from 'node:fs';
import { readFile, realpath, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { appendMissingTableRows } from '../../toolbox/data-tables/data-table-row.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import { removeDataTableRow } from '../../toolbox/data-tables/table-fields.js';
import type { Tool } from '../../toolbox/tool.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import { extraFilesFolder } from '../outputs/collect.js';
import { getSharedFolderOfRun } from '../run-folder/shared-run.js';
import { resolvesOutsideFolder } from '../run-folder/work-files.js';
import type { JobRunResult, JobRunSpec } from '../run-spec.js';
import { dataManagerErrors } from './errors.js';
import { moveReferenceFiles } from './move-files.js';
import { planDataTableChanges } from './table-changes.js';

export interface DataManagersDeps {
  tables: DataTables;
  isAdmin(account: string): boolean;
  log: Pick<Logger, 'info'>;
}

export interface DataManagersOptions {
  peerId: string;
  dataFolder: string;
  sharedFolder: string | undefined;
  /** Path of `tool-data` in the data folder. */
  toolData: string;
  /** Folder in which reference data is stored. */
  folder: string;
}

/** Name of the job parameter that holds the PeerId of the node whose data tables the job fills. */
export const DATA_MANAGER_NODE_PARAMETER = '__tables_of__';
const OUTPUT_FORMAT = 'data_manager_json';
const OUTPUT_BYTES_MAX = 16 * 2 ** 20;

export class DataManagers {
  private readonly mutex = new KeyedMutex();

  constructor(
    private readonly deps: DataManagersDeps,
    private readonly options: DataManagersOptions,
  ) {}

  /**
   * Checks admin rights and returns the job's parameters, pinned to this node.
   * @throws `data-manager/admin-needed`
   */
  admit(account: string, tool: Pick<Tool, 'name'>, state: JsonObject): JsonObject {
    if (!this.deps.isAdmin(account)) throw dataManagerErrors('admin-needed', { tool: tool.name });
    return { ...state, [DATA_MANAGER_NODE_PARAMETER]: this.options.peerId };
  }

  /**
   * Re-checks a job before it starts, since the account may have moved or lost its admin rights.
   * @throws `data-manager/other-node`, `data-manager/admin-needed`
   */
  mayStart(account: string, tool: Pick<Tool, 'name'>, params: JsonObject): void {
    if (params[DATA_MANAGER_NODE_PARAMETER] !== this.options.peerId) throw dataManagerErrors('other-node');
    this.admit(account, tool, params);
  }

  /**
   * Updates the data tables after a successful data manager run. Ignores other runs.
   * @throws `data-manager/bad-output`, or a file system error
   */
  async fillTables({ job, folder: run, localPath, batch, work }: JobRunSpec, result: JobRunResult): Promise<void> {
    if (work.kind !== 'command' || work.command.dataManager === undefined || result.state !== 'ok') return;
    const { tables, log } = this.deps;
    const files = work.outputs.filter(({ extension }) => extension === OUTPUT_FORMAT).map(({ file }) => file);
    const failed = result.outputs.find(({ state }) => state === 'error');
    if (files.length === 0 || failed !== undefined) {
      const reason = failed ? `its output ${failed.name} failed` : `the tool has no output of format ${OUTPUT_FORMAT}`;
      throw dataManagerErrors('bad-output', { reason });
    }
    // Missing outputs mean that the tables were already filled, because outputs are only moved away afterwards.
    if (!files.every((file) => existsSync(file))) return;
    const extraFiles = new Map(work.outputs.map(({ name, file }) => [name, extraFilesFolder(file)]));
    const places = { job, run, extraFiles, data: resolve(this.options.folder) };
    const changes = planDataTableChanges(
      work.command.dataManager,
      await Promise.all(files.map(readJson)),
      places,
      tables,
    );
    for (const { source } of changes.moves) {
      if (await resolvesOutsideFolder(run, dirname(source))) throw foreignFileError(source);
    }
    const linked = work.links?.map(({ target }) => target) ?? [];
    const isolation = work.isolation ?? work.batchIsolation;
    const shared = localPath ? getSharedFolderOfRun(run) : batch && this.options.sharedFolder;
    const isTransient = await this.transientFilePredicate(isolation && [run, ...isolation.blobs, ...linked], shared);
    // Serialise the updates, because two jobs may move files to the same paths.
    await this.mutex.take('tables', async () => {
      for (const move of changes.moves) await moveReferenceFiles(move, isTransient);
      for (const { name, add, remove } of changes.tables) {
        appendMissingTableRows(tables, name, add);
        for (const fields of remove) removeDataTableRow(tables, name, fields);
      }
    });
    const filled = changes.tables.map(({ name }) => name);
    log.info({ job, tables: filled, ignored: changes.ignored }, 'data manager updated data tables');
  }

  /**
   * Returns a predicate for whether a link's target may disappear and must be copied. In the data folder, only
   * reference data is permanent: runs are removed and datasets can be purged. For an isolated job, the predicate throws
   * for a file in the data folder that is not among the `visible` paths. Visible files in the shared folder and in file
   * sources are copied too, because they are hidden from later jobs. For a batch run, the `shared` folder is treated
   * like the data folder.
   */
  private async transientFilePredicate(
    visible: readonly string[] | undefined,
    shared: string | undefined,
  ): Promise<(file: string) => boolean> {
    const both = async (path: string) => [resolve(path), await realpath(path).catch(() => resolve(path))];
    const { dataFolder, toolData, folder } = this.options;
    const [all, permanent] = [await both(dataFolder), [...(await both(toolData)), ...(await both(folder))]];
    if (shared) all.push(...(await both(shared)));
    const allowed = visible && (await Promise.all(visible.map(both))).flat();
    return (file) => {
      const isIn = (paths: string[]) => paths.some((one) => !isOutsideFolder(one, file));
      if (isIn(permanent)) return false;
      if (allowed === undefined) return isIn(all);
      if (isIn(all) && !isIn(allowed)) throw foreignFileError(file);
      return isIn(allowed);
    };
  }
}

function foreignFileError(file: string) {
  return dataManagerErrors('bad-output', { reason: `${file} does not belong to the job` });
}

async function readJson(file: string): Promise<unknown> {
  const refuse = (what: string) =>
    dataManagerErrors('bad-output', { reason: `the output of the data manager ${what}` });
  if ((await stat(file)).size > OUTPUT_BYTES_MAX) throw refuse(`is larger than ${OUTPUT_BYTES_MAX} bytes`);
  const text = await readFile(file, 'utf8');
  try {
    return JSON.parse(text);
  } catch {
    throw refuse('is not valid JSON');
  }
}
