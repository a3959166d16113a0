/**
 * Data managers are tools whose jobs fill this node's data tables. Jobs follow their account from node to node, and tables
 * and admin rights do not, so such a job names the node that accepted it and runs nowhere else. Its lines are written
 * before its outcome: whoever sees the job end well finds them, and doing it all again after a crash changes nothing.
 */
import { existsSync } from 'node:fs';
import { readFile, realpath, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Turns } from '../../../protocol/runtime/waiting/turns.js';
import { addLines } from '../../toolbox/data-tables/data-table-row.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import { removeDataTableRow } from '../../toolbox/data-tables/table-fields.js';
import type { Tool } from '../../toolbox/tool.js';
import { outside } from '../../toolbox/wrapper/sources.js';
import { filesFolder } from '../outputs/collect.js';
import { leadsOutside } from '../outputs/work-files.js';
import type { RunResult, RunSpec } from '../run-spec.js';
import { dataManagerErrors } from './errors.js';
import { moveFiles } from './move-files.js';
import { planChanges } from './table-changes.js';

export interface DataManagersDeps {
  tables: DataTables;
  isAdmin(account: string): boolean;
  log: Pick<Logger, 'info'>;
}

export interface DataManagersOptions {
  peerId: string;
  dataFolder: string;
  /** `tool-data` of the data folder. */
  toolData: string;
  /** Where reference data stays. */
  folder: string;
}

/** Among the parameters of a job: the PeerId of the node whose tables it fills. */
export const NODE_PARAMETER = '__tables_of__';
const OUTPUT_FORMAT = 'data_manager_json';
const OUTPUT_BYTES_MAX = 16 * 2 ** 20;

export class DataManagers {
  private readonly turns = new Turns();

  constructor(
    private readonly deps: DataManagersDeps,
    private readonly options: DataManagersOptions,
  ) {}

  /** The parameters with which a job is accepted. Errors: `data-manager/admin-needed`. */
  admit(account: string, tool: Pick<Tool, 'name'>, state: JsonObject): JsonObject {
    if (!this.deps.isAdmin(account)) throw dataManagerErrors('admin-needed', { tool: tool.name });
    return { ...state, [NODE_PARAMETER]: this.options.peerId };
  }

  /** Asked again at the start, when the job may be another node's and the rights gone. Errors: those of `data-manager`. */
  mayStart(account: string, tool: Pick<Tool, 'name'>, params: JsonObject): void {
    if (params[NODE_PARAMETER] !== this.options.peerId) throw dataManagerErrors('other-node');
    this.admit(account, tool, params);
  }

  /** Does nothing unless this was a good run of a data manager. Errors: `data-manager/bad-output`, and the disk's. */
  async fillTables({ job, folder: run, work }: RunSpec, result: RunResult): Promise<void> {
    if (work.kind !== 'command' || work.command.dataManager === undefined || result.state !== 'ok') return;
    const { tables, log } = this.deps;
    const files = work.outputs.filter(({ extension }) => extension === OUTPUT_FORMAT).map(({ file }) => file);
    const failed = result.outputs.find(({ state }) => state === 'error');
    if (files.length === 0 || failed !== undefined) {
      const reason = failed ? `its output ${failed.name} failed` : `the tool has no output of format ${OUTPUT_FORMAT}`;
      throw dataManagerErrors('bad-output', { reason });
    }
    // Outputs leave the run's folder only after the tables were filled.
    if (!files.every((file) => existsSync(file))) return;
    const extraFiles = new Map(work.outputs.map(({ name, file }) => [name, filesFolder(file)]));
    const places = { job, run, extraFiles, data: resolve(this.options.folder) };
    const changes = planChanges(work.command.dataManager, await Promise.all(files.map(readJson)), places, tables);
    for (const { source } of changes.moves) {
      if (await leadsOutside(run, dirname(source))) throw notOfJob(source);
    }
    const linked = work.links?.map(({ target }) => target) ?? [];
    const isPassing = await this.passing(work.isolation && [run, ...work.isolation.blobs, ...linked]);
    // Two jobs may move files of the same names.
    await this.turns.take('tables', async () => {
      for (const move of changes.moves) await moveFiles(move, isPassing);
      for (const { name, add, remove } of changes.tables) {
        addLines(tables, name, add);
        for (const fields of remove) removeDataTableRow(tables, name, fields);
      }
    });
    const filled = changes.tables.map(({ name }) => name);
    log.info({ job, tables: filled, ignored: changes.ignored }, 'a data manager changed data tables');
  }

  /**
   * In the data folder only reference data lasts: runs are removed, and datasets can be purged. The node copies such a file when a
   * link points to it, so for an isolated job the returned function throws unless the file is among the `visible` paths.
   * Those are also copied from the shared folder and from file sources, which are hidden from later jobs.
   */
  private async passing(visible: readonly string[] | undefined): Promise<(file: string) => boolean> {
    const both = async (path: string) => [resolve(path), await realpath(path).catch(() => resolve(path))];
    const { dataFolder, toolData, folder } = this.options;
    const [all, lasting] = [await both(dataFolder), [...(await both(toolData)), ...(await both(folder))]];
    const allowed = visible && (await Promise.all(visible.map(both))).flat();
    return (file) => {
      const isIn = (paths: string[]) => paths.some((one) => !outside(one, file));
      if (isIn(lasting)) return false;
      if (allowed === undefined) return isIn(all);
      if (isIn(all) && !isIn(allowed)) throw notOfJob(file);
      return isIn(allowed);
    };
  }
}

function notOfJob(file: string) {
  return dataManagerErrors('bad-output', { reason: `${file} is not a file of the job` });
}

async function readJson(file: string): Promise<unknown> {
  const refuse = (what: string) =>
    dataManagerErrors('bad-output', { reason: `the output of the data manager ${what}` });
  if ((await stat(file)).size > OUTPUT_BYTES_MAX) throw refuse(`is larger than ${OUTPUT_BYTES_MAX} bytes`);
  const text = await readFile(file, 'utf8');
  try {
    return JSON.parse(text);
  } catch {
    throw refuse('is not JSON');
  }
}
