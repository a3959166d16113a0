/**
 * The options of a running process, and the one way to change them (docs/decisions/043-live-options.md).
 *
 * A change has two steps. First everything that can refuse is done: schemas, the files that options name, the write of the
 * configuration file. Then the values, the settings that follow them and what was prepared change in one turn of the event
 * loop. So a bad change leaves nothing behind, and no request sees half of a good one.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../clock.js';
import { describeError } from '../errors.js';
import type { Part } from '../lifecycle.js';
import type { Logger } from '../logging/logger.js';
import { orAborted, within } from '../waiting/deadline.js';
import { Limit } from '../waiting/limit.js';
import {
  type ConfigSources,
  checkedValue,
  configErrors,
  type OptionSpecs,
  type OptionValues,
  type Origin,
  readConfig,
  writeToConfig,
} from './config.js';

/** A process that was given its values directly has no file: its changes last until it stops. */
export const NO_SOURCES: ConfigSources = { environment: {}, environmentPrefix: '-', flags: {} };

/** A file on a share that has gone away must not hold up every later change. */
const PREPARE_MS = 30_000;
const WAITING_MAX = 32;

export interface OptionSet {
  option: string;
  value: unknown;
  /** Null when the process has no configuration file. */
  file: string | null;
  /** False when the option waits for a restart. */
  taken: boolean;
  /** A flag or a variable that wins over the file at the next reload or start. */
  overruledBy?: Origin;
}

export interface Reloaded {
  changed: string[];
  needRestart: string[];
  /** The file has another value for these, but a flag or a variable wins. */
  overruled: string[];
}

export interface InForce {
  file: string | null;
  /** A secret that is set is `true` here. `next` is what a reload or restart would take, where that differs. */
  options: Record<string, { value: unknown; origin: Origin; next?: { value: unknown }; overruled?: boolean }>;
  /** Why the file would be refused. */
  problem: string | null;
}

/** What puts a prepared change in force. It does not fail; what it cannot do at once, it returns as a promise. */
export type Apply = () => unknown;

interface Preparer<V> {
  names: readonly (keyof V)[];
  prepare(next: V): Promise<Apply>;
}

export class LiveOptions<T extends OptionSpecs> implements Part {
  /** As they were given: a program may resolve one in `values`, such as a URL with port 0. */
  private readonly given: Record<string, unknown>;
  private readonly origins: Record<string, Origin>;
  private readonly followers: (() => void)[] = [];
  private readonly preparers: Preparer<OptionValues<T>>[] = [];
  private readonly listeners: { names: readonly (keyof T)[]; tell: Apply }[] = [];
  private readonly turn = new Limit(1, { max: WAITING_MAX, full: () => configErrors('busy') });
  private readonly stopping = new AbortController();

  /** `values` is changed in place: whoever reads an option when it is needed has the one in force. */
  constructor(
    private readonly deps: { log: Logger; clock: Clock },
    private readonly specs: T,
    private readonly values: OptionValues<T>,
    private readonly sources: ConfigSources = NO_SOURCES,
  ) {
    this.given = structuredClone(values);
    this.origins = readConfig(specs, sources).origins;
    if ('logLevel' in specs) this.onChange(['logLevel'], () => deps.log.setLevel?.(String(values.logLevel)));
  }

  /** The settings of a part, as one object that is kept up to date. The part must read them when it needs them. */
  follow<S extends object>(settingsOf: () => S): S {
    const settings = settingsOf();
    this.followers.push(() => Object.assign(settings, settingsOf()));
    return settings;
  }

  /** `tell` is called after one of these has changed, for a part that must wake up or work something out again. */
  onChange(names: readonly (keyof T)[], tell: Apply): void {
    this.listeners.push({ names, tell });
  }

  /**
   * For options that name files or must fit together. `prepare` is called before one of them changes, and at every reload,
   * because a file may have changed under its name. It changes nothing, and throws to refuse.
   */
  prepare(names: readonly (keyof T)[], prepare: (next: OptionValues<T>) => Promise<Apply>): void {
    this.preparers.push({ names, prepare });
  }

  /**
   * Checks the value, writes it durably into the configuration file, and puts it in force if the option is live.
   * `by` says in the log who did it. Errors: `config/*`, `folder/unwritable`, and those of the parts that prepare.
   */
  set(name: string, value: unknown, by?: string): Promise<OptionSet> {
    return this.change(name, value, 'write', by);
  }

  /** Like `set`, for a command that writes the file itself: it asks for a `check` before, and for a `take` after. */
  change(name: string, raw: unknown, how: 'check' | 'take' | 'write', by?: string): Promise<OptionSet> {
    return this.inTurn(async () => {
      const value = checkedValue(this.specs, name, raw, 'this change');
      const taken = this.specs[name]?.live === true;
      const changes = taken && !isDeepStrictEqual(value, this.given[name]) ? { [name]: value } : {};
      const prepared = await this.prepared(changes, false);
      const { file = null } = this.sources;
      if (how === 'write' && file !== null) writeToConfig(this.specs, file, name, raw);
      const { origins } = readConfig(this.specs, this.sources);
      const overruledBy = origins[name] === 'flag' || origins[name] === 'environment' ? origins[name] : undefined;
      if (how !== 'check') {
        if (taken) this.origins[name] = origins[name] === 'file' ? 'file' : 'run time';
        else this.deps.log.info({ options: [name], by }, 'changed options wait for a restart');
        await this.apply(changes, prepared, by);
      }
      return { option: name, value: this.shown(name, value), file, taken, ...(overruledBy ? { overruledBy } : {}) };
    });
  }

  /** Reads all sources again as the start did. What is refused changes nothing, and is both logged and thrown. */
  reload(): Promise<Reloaded> {
    const { log } = this.deps;
    const reloading = this.inTurn(async () => {
      const hasFile = this.sources.file !== undefined;
      const { values, origins, overruled, problems } = readConfig(this.specs, this.sources);
      if (problems[0] !== undefined) throw problems[0];
      const names = hasFile ? Object.keys(this.specs) : [];
      const differing = names.filter((name) => !isDeepStrictEqual(values[name], this.given[name]));
      const changed = differing.filter((name) => this.specs[name]?.live);
      const needRestart = differing.filter((name) => !changed.includes(name));
      const changes = Object.fromEntries(changed.map((name) => [name, values[name]]));
      const prepared = await this.prepared(changes, true);
      for (const name of names) if (!needRestart.includes(name)) this.origins[name] = origins[name] ?? 'default';
      await this.apply(changes, prepared, 'reload');
      log.info({ file: this.sources.file, changed, overruled }, 'the configuration was reloaded');
      if (needRestart.length > 0) log.warn({ options: needRestart }, 'changed options wait for a restart');
      return { changed, needRestart, overruled };
    });
    return reloading.catch((error: unknown) => {
      log.error({ reason: describeError(error) }, 'the configuration was not reloaded; nothing has changed');
      throw error;
    });
  }

  inForce(): InForce {
    const { file = null } = this.sources;
    const { values, overruled, problems } = readConfig(this.specs, this.sources);
    const options: InForce['options'] = {};
    for (const name of Object.keys(this.specs)) {
      const differs = file !== null && problems.length === 0 && !isDeepStrictEqual(values[name], this.given[name]);
      options[name] = {
        value: this.shown(name, this.given[name]),
        origin: this.origins[name] ?? 'default',
        ...(differs ? { next: { value: this.shown(name, values[name]) } } : {}),
        ...(overruled.includes(name) ? { overruled: true } : {}),
      };
    }
    return { file, options, problem: problems[0] === undefined ? null : describeError(problems[0]) };
  }

  /** Waits for the change that is under way, and refuses all others. */
  async stop(): Promise<void> {
    this.stopping.abort(configErrors('busy'));
    await this.turn.run(async () => {});
  }

  private inTurn<R>(work: () => Promise<R>): Promise<R> {
    return this.turn.run(async () => {
      this.stopping.signal.throwIfAborted();
      return work();
    });
  }

  private async prepared(changes: Record<string, unknown>, isReload: boolean): Promise<Apply[]> {
    const next = { ...this.values, ...changes };
    const asked = this.preparers.filter(({ names }) => isReload || names.some((name) => name in changes));
    if (asked.length === 0) return [];
    const { signal } = this.stopping;
    const late = () => (signal.aborted ? signal.reason : configErrors('slow', { seconds: PREPARE_MS / 1000 }));
    return within(this.deps.clock, PREPARE_MS, signal, (limit) =>
      orAborted(Promise.all(asked.map(({ prepare }) => prepare(next))), limit, late),
    );
  }

  private async apply(changes: Record<string, unknown>, prepared: Apply[], by: string | undefined): Promise<void> {
    const { log } = this.deps;
    const lines = Object.entries(changes).map(([option, to]) =>
      this.specs[option]?.secret ? { option, by } : { option, from: this.given[option], to, by },
    );
    Object.assign(this.given, structuredClone(changes));
    Object.assign(this.values, changes);
    const told = this.listeners.filter(({ names }) => names.some((name) => name in changes)).map(({ tell }) => tell);
    const ends = Promise.allSettled([...this.followers, ...prepared, ...told].map(async (step) => step()));
    for (const line of lines) log.info(line, 'an option was changed');
    for (const end of await ends) {
      if (end.status === 'rejected') log.error({ err: end.reason }, 'a part did not take a changed option');
    }
  }

  private shown(name: string, value: unknown): unknown {
    return this.specs[name]?.secret && value !== null ? true : value;
  }
}

/** The commands of a control socket that read and change options. */
export function optionCommands<T extends OptionSpecs>(live: LiveOptions<T>) {
  return {
    option: ({ name, value, how }: Record<string, unknown>) =>
      live.change(String(name), value, how === 'check' || how === 'write' ? how : 'take', 'config set'),
    options: async () => live.inForce(),
    reload: () => live.reload(),
  };
}
