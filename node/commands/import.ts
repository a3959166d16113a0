/** The commands `galaxy-node import galaxy`, `finish`, `status` and `release`. They load the importer only when it is needed. */
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { deleteRows, keyRangeForId } from '../../protocol/runtime/store/delete-rows.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { importRunErrors } from '../import/errors.js';
import type { ImportHoldingDeps } from '../import/holding.js';
import type { GalaxyImportDeps, ImportProgress } from '../import/request.js';
import {
  formatImportState,
  IMPORT_NAMESPACES,
  IMPORT_REPORTS_FOLDER,
  IMPORT_SCRATCH_FOLDER,
  type ImportedServerState,
  listImportStates,
  saveImportState,
} from '../import/state.js';
import { parseControlCommandArguments } from './users.js';

export interface GalaxyImportCommandDeps extends ImportHoldingDeps {
  dataFolder: string;
  openRunDeps(): Promise<Omit<GalaxyImportDeps, 'reportLock'>>;
}

export interface GalaxyImportStatus {
  imports: ImportedServerState[];
  /** The progress of the command that is running, if any. */
  running: ImportProgress | null;
  text: string[];
}

export class GalaxyImportCommands {
  private running: ImportProgress | undefined;
  private readonly reportLock = new Semaphore(1);

  constructor(private readonly deps: GalaxyImportCommandDeps) {}

  readonly handlers = {
    'import-galaxy': (args, progress, signal) =>
      this.exclusively(async () => {
        const { importRequestSchema } = await import('../import/request.js');
        const { runGalaxyImport } = await import('../import/run.js');
        const given = args.mode === 'rehearsal' ? { ...args, mode: 'import', rehearsal: true } : args;
        const request = parseControlCommandArguments(importRequestSchema, given);
        if (request.rehearsal) Object.assign(request, { finish: true, acceptDifferences: true });
        const deps = { ...(await this.deps.openRunDeps()), reportLock: this.reportLock };
        const onProgress = (at: ImportProgress) => {
          this.running = at;
          progress(at);
        };
        return runGalaxyImport(deps, request, onProgress, signal);
      }),
    'import-finish': (args, _progress, signal) => this.exclusively(() => this.finishAsItIs(args, signal)),
    'import-status': () => this.status(),
    'import-release': (_args, _progress, signal) => this.exclusively(() => this.release(signal)),
  } satisfies Record<string, ControlCommandHandler>;

  /**
   * Rejects an action that would take read-only accounts away from the only node that can finish their import, or send
   * them to other institutions.
   * @throws `import/busy`, `import/unfinished`
   */
  async assertFinished(action: string): Promise<void> {
    const open = (await listImportStates(this.deps.store)).find(({ stage }) => stage !== 'finished');
    if (open !== undefined) throw importRunErrors('unfinished', { action, file: open.file });
    if (this.running !== undefined) throw importRunErrors('busy');
  }

  /** Removes what the imports have stored about an account, including the lines of reports with its id or address. */
  async erase(account: string, address: string | undefined): Promise<void> {
    const { store, dataFolder } = this.deps;
    const states = await listImportStates(store);
    const [reports, scratch] = [join(dataFolder, IMPORT_REPORTS_FOLDER), join(dataFolder, IMPORT_SCRATCH_FOLDER)];
    if (states.length === 0 && !existsSync(reports) && !existsSync(scratch)) return;
    await deleteRows(store, IMPORT_NAMESPACES.units, keyRangeForId(account));
    await store.commit(
      states.map(({ server }) => ({ ns: IMPORT_NAMESPACES.held, key: `${server}/${account}`, delete: true })),
    );
    if (this.running === undefined) await rm(scratch, { recursive: true, force: true });
    const { removeFromReports } = await import('../import/report.js');
    // The quotes keep a longer address that ends with this one from matching.
    const texts = address ? [account, `"${address}"`] : [account];
    await this.reportLock.run(() => removeFromReports(reports, texts));
  }

  private async status(): Promise<GalaxyImportStatus> {
    const imports = await listImportStates(this.deps.store);
    const { running = null } = this;
    const text =
      imports.length > 0 ? imports.flatMap(formatImportState) : ['No Galaxy server has been imported at this node.'];
    const share = running?.total ? `, ${Math.floor((100 * running.done) / running.total)} % done` : '';
    if (running) text.push(`Running now: ${running.doing}${share}.`);
    return { imports, running, text };
  }

  /** Finishes an import from its saved state, without the old server. */
  private async finishAsItIs(args: Parameters<ControlCommandHandler>[0], signal: AbortSignal) {
    const { finishRequestSchema } = await import('../import/request.js');
    const { finishImport } = await import('../import/finish.js');
    const { server } = parseControlCommandArguments(finishRequestSchema, args);
    const open = (await listImportStates(this.deps.store)).filter(({ stage }) => stage !== 'finished');
    const [state, other] = open.filter((one) => server === undefined || one.server === server);
    if (state === undefined || other !== undefined)
      throw importRunErrors('not-one', {
        servers: open.map((one) => `${one.server} (${one.file})`).join(', ') || 'none',
      });
    const deps = { ...(await this.deps.openRunDeps()), reportLock: this.reportLock };
    const onProgress = (done: number, total: number) => {
      this.running = { doing: 'making the accounts writable', done, total };
    };
    await finishImport(deps, state, { signal, onProgress });
    const text = [`The import of ${state.file} is finished with what its runs had brought. The accounts are writable.`];
    if (state.lastRun?.run !== state.runs || !state.lastRun.isMatched)
      text.push('Its last run did not end with a match, so data may be missing.');
    if (state.isHeld) text.push('They are local-only until `galaxy-node import release`.');
    return { server: state.server, text };
  }

  private async release(signal: AbortSignal) {
    const { store } = this.deps;
    const held = (await listImportStates(store)).filter(({ isHeld }) => isHeld);
    const finished = held.filter(({ stage }) => stage === 'finished');
    const [open] = held.filter(({ stage }) => stage !== 'finished');
    // A released account may move to another home, where no run could reach it.
    if (open !== undefined && finished.length === 0)
      throw importRunErrors('unfinished', { action: 'release accounts', file: open.file });
    const { releaseImportedAccounts } = await import('../import/holding.js');
    const total = { released: 0, kept: 0 };
    for (const state of finished) {
      const { released, kept } = await releaseImportedAccounts(this.deps, state.server, signal);
      await saveImportState(store, { ...state, isHeld: false });
      total.released += released;
      total.kept += kept;
    }
    const text = [
      finished.length === 0
        ? 'No imported account is waiting for its release.'
        : `Released ${pluralise(total.released, 'account')}. Their data is now replicated like any other.`,
    ];
    if (total.kept > 0)
      text.push(`An administrator has made ${pluralise(total.kept, 'account')} local-only, which stays so.`);
    if (open !== undefined)
      text.push(`The accounts of ${open.file} stay local-only, because that import is unfinished.`);
    return { ...total, text };
  }

  get isRunning(): boolean {
    return this.running !== undefined;
  }

  private async exclusively<T>(work: () => Promise<T>): Promise<T> {
    if (this.running !== undefined) throw importRunErrors('busy');
    this.running = { doing: 'starting', done: 0, total: 0 };
    try {
      return await work();
    } finally {
      this.running = undefined;
    }
  }
}
