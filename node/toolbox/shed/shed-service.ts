/**
 * What a running node does with Tool Sheds for its administrators' API calls. Installations take turns, and go on when
 * their caller has gone: Ephemeris expects that of a Galaxy behind a proxy that gave up, and then asks for the state.
 */
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Turns } from '../../../protocol/runtime/waiting/turns.js';
import type { EnvironmentOutcome } from '../requirements/conda-create.js';
import type { Toolbox } from '../tool.js';
import { shedErrors } from './errors.js';
import { type InstalledRepository, idOf } from './installed.js';
import { type Installation, Installer, type InstallerDeps, type InstallerOptions, type Wish } from './installer.js';
import { labelOf, listedShed, type Revision, shedHost } from './names.js';

export interface RepositoryState extends Revision {
  id: string;
  number?: number;
  status: 'Installed' | 'Cloning' | 'Error';
  error?: string;
}

const WAITING_MAX = 32;
const ENDED_MAX = 200;

export class ShedService implements Part {
  private readonly installer: Installer;
  private readonly turns = new Turns();
  private readonly stopping = new AbortController();
  private readonly waiting = new Set<RepositoryState>();
  /** By the id of what was asked for: installations that failed, or that became another revision. */
  private readonly ended = new Map<string, RepositoryState>();

  constructor(
    private readonly deps: InstallerDeps & {
      toolbox: Pick<Toolbox, 'reload'> & Partial<Pick<Toolbox, 'tools'>>;
      log: Logger;
      createPrograms?(tools: readonly string[], signal: AbortSignal): Promise<EnvironmentOutcome[]>;
    },
    private readonly options: InstallerOptions,
  ) {
    this.installer = new Installer(deps, options);
  }

  async stop(): Promise<void> {
    this.stopping.abort(new Error('The node is stopping.'));
    await this.inTurn(async () => {});
  }

  /** Failed installations are not listed: Ephemeris would take them for installed ones and never try again. */
  async list(): Promise<RepositoryState[]> {
    const all = [...(await this.installer.folder.all()).map(stateOf), ...this.waiting];
    // One that is on disk counts as installed only when the toolbox has it too.
    return [...new Map(all.map((one) => [one.id, one])).values()];
  }

  async get(id: string): Promise<RepositoryState | undefined> {
    return (await this.list()).find((one) => one.id === id) ?? this.ended.get(id);
  }

  /** Errors: those of `shed`. */
  async install(asked: Wish & Revision, { withPrograms = false } = {}): Promise<RepositoryState[]> {
    const wish = { ...asked, shed: listedShed(asked.shed, this.options.sheds) };
    if (this.waiting.size >= WAITING_MAX) throw shedErrors('busy', { max: WAITING_MAX });
    const { shed, owner, name, revision } = wish;
    const state: RepositoryState = { shed, owner, name, revision, id: idOf(wish), status: 'Cloning' };
    this.waiting.add(state);
    this.ended.delete(state.id);
    try {
      const { wanted, added } = await this.inTurn(() => this.run(wish));
      if (wanted.revision !== revision) this.remember(state.id, { ...wanted, id: idOf(wanted), status: 'Installed' });
      if (!withPrograms) return added.map(stateOf);
      // An installed revision counts too, because an earlier request may have been interrupted before its programs.
      const error = await this.installPrograms([...this.toolsOf(wanted), ...added.flatMap(({ tools }) => tools)]);
      return added.map((one) => ({ ...stateOf(one), ...(error && { error }) }));
    } catch (error) {
      this.remember(state.id, { ...state, status: 'Error', error: describeError(error) });
      throw error;
    } finally {
      this.waiting.delete(state);
    }
  }

  /** Creates the conda environments of tools. Returns the reasons if some could not be created. */
  async installPrograms(tools: readonly string[]): Promise<string | undefined> {
    const outcomes = await this.inTurn(async () => this.deps.createPrograms?.(tools, this.stopping.signal) ?? []);
    const failed = outcomes.filter(({ state }) => state === 'failed');
    for (const { packages, error } of failed)
      this.deps.log.warn({ packages, error }, 'a conda environment could not be created');
    return (
      failed.map(({ packages, error }) => `No environment for ${packages.join(', ')}: ${error}`).join(' ') || undefined
    );
  }

  remove(one: Revision): Promise<void> {
    return this.inTurn(async () => {
      await this.installer.folder.remove(one);
      for (const [asked, { id }] of this.ended) if (id === idOf(one)) this.ended.delete(asked);
      await this.deps.toolbox.reload();
      this.deps.log.info({ repository: labelOf(one), shed: one.shed }, 'a repository of a Tool Shed was removed');
    });
  }

  /** The newest revision that its Tool Shed has. Errors: those of `shed`. */
  newest({ shed, owner, name }: Revision): Promise<string> {
    const listed = listedShed(shed, this.options.sheds);
    return this.installer.client.choose({ shed: listed, owner, name }, this.stopping.signal);
  }

  private async run(wish: Wish): Promise<Installation> {
    const { signal } = this.stopping;
    signal.throwIfAborted();
    // The Tool Shed may have been taken off the list while this waited for its turn.
    listedShed(wish.shed, this.options.sheds);
    const done = await this.installer.install(wish, { signal, say: () => {} });
    if (done.added.length > 0) await this.deps.toolbox.reload();
    for (const { shed, notes, ...one } of done.added) {
      this.deps.log.info({ repository: labelOf(one), shed, notes }, 'a repository of a Tool Shed was installed');
    }
    return done;
  }

  private toolsOf(wanted: Revision): string[] {
    return (this.deps.toolbox.tools?.() ?? [])
      .filter(({ repository }) => repository?.shed === shedHost(wanted.shed) && labelOf(repository) === labelOf(wanted))
      .map(({ id }) => id);
  }

  private inTurn<T>(work: () => Promise<T>): Promise<T> {
    return this.turns.take('repositories', work);
  }

  private remember(id: string, state: RepositoryState): void {
    this.ended.set(id, state);
    const [oldest] = this.ended.keys();
    if (this.ended.size > ENDED_MAX && oldest !== undefined) this.ended.delete(oldest);
  }
}

function stateOf({ shed, owner, name, revision, number }: InstalledRepository): RepositoryState {
  return { shed, owner, name, revision, number, id: idOf({ shed, owner, name, revision }), status: 'Installed' };
}
