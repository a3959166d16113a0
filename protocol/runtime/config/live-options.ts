/**
 * The options of a running process, and the only way to change them (docs/design/decisions/043-live-options.md).
 * A change has two phases. First comes everything that can fail: validation, reading referenced files and writing the
 * configuration file. Then all values and derived settings are switched synchronously. A rejected change has no effect,
 * and no request sees a partial one.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../clock.js';
import { describeError } from '../errors.js';
import type { LifecycleService } from '../lifecycle.js';
import type { Logger } from '../logging/logger.js';
import { raceWithAbortSignal, runWithTimeout } from '../waiting/deadline.js';
import { Semaphore } from '../waiting/semaphore.js';
import {
  type ConfigSources,
  configErrors,
  type OptionSpecs,
  type OptionValueSource,
  type OptionValues,
  readConfig,
  validateOptionValue,
  writeAllToConfig,
} from './config.js';

/** The sources of a process that was configured in code. It has no file, so changes last until it stops. */
export const EMPTY_CONFIG_SOURCES: ConfigSources = { environment: {}, environmentPrefix: '-', flags: {} };

/** Time limit for preparing a change, so that a hung network share cannot block all later changes. */
const PREPARE_MS = 30_000;
const WAITING_MAX = 32;

export interface ConfigOptionChangeResult {
  option: string;
  value: unknown;
  /** The configuration file's path, or null if the process has none. */
  file: string | null;
  /** Whether the value takes effect immediately. False if it needs a restart. */
  taken: boolean;
  /** Set if a flag or environment variable will override the file at the next reload or start. */
  overruledBy?: OptionValueSource;
}

export interface ConfigReloadResult {
  changed: string[];
  needRestart: string[];
  /** Options whose value in the file is overridden by a flag or environment variable. */
  overruled: string[];
}

export interface EffectiveConfig {
  file: string | null;
  /**
   * Each option's effective value, with secrets shown as `true`. `next` is the value after a reload or restart, if
   * different.
   */
  options: Record<
    string,
    { value: unknown; origin: OptionValueSource; next?: { value: unknown }; overruled?: boolean }
  >;
  /** Why the configuration file would be rejected on reload, or null if it is valid. */
  problem: string | null;
}

/** Applies a prepared option change. It must not throw, and may return a promise for follow-up work. */
export type ApplyConfigOptionChange = () => unknown;

type ChangeMode = 'check' | 'take' | 'write';

interface Preparer<V> {
  names: readonly (keyof V)[];
  prepare(next: V): Promise<ApplyConfigOptionChange>;
}

export class ReloadableConfig<T extends OptionSpecs> implements LifecycleService {
  /** The values as configured. The program may resolve some in `values`, such as a URL with port 0. */
  private readonly configured: Record<string, unknown>;
  private readonly origins: Record<string, OptionValueSource>;
  private readonly followers: (() => void)[] = [];
  private readonly preparers: Preparer<OptionValues<T>>[] = [];
  private readonly listeners: { names: readonly (keyof T)[]; tell: ApplyConfigOptionChange }[] = [];
  private readonly mutex = new Semaphore(1, { max: WAITING_MAX, full: () => configErrors('busy') });
  private readonly stopping = new AbortController();

  /** `values` is updated in place, so code that reads an option on demand gets the current value. */
  constructor(
    private readonly deps: { log: Logger; clock: Clock },
    private readonly specs: T,
    private readonly values: OptionValues<T>,
    private readonly sources: ConfigSources = EMPTY_CONFIG_SOURCES,
  ) {
    this.configured = structuredClone(values);
    this.origins = readConfig(specs, sources).origins;
    if ('logLevel' in specs) this.onChange(['logLevel'], () => deps.log.setLevel?.(String(values.logLevel)));
  }

  /**
   * Returns a settings object that is recomputed in place whenever options change. Consumers must not cache its fields.
   */
  follow<S extends object>(computeSettings: () => S): S {
    const settings = computeSettings();
    this.followers.push(() => Object.assign(settings, computeSettings()));
    return settings;
  }

  /** Recomputes the settings objects, for those that also depend on a file that an option names. */
  recompute(): void {
    for (const follower of this.followers) follower();
  }

  /** Registers a listener that is called after any of the named options has changed. */
  onChange(names: readonly (keyof T)[], listener: ApplyConfigOptionChange): void {
    this.listeners.push({ names, tell: listener });
  }

  /**
   * Registers a hook for options that refer to files or depend on each other. It runs before they change, and at every
   * reload since the files may have changed. It must have no side effects, and throws to reject the change.
   */
  prepare(names: readonly (keyof T)[], prepare: (next: OptionValues<T>) => Promise<ApplyConfigOptionChange>): void {
    this.preparers.push({ names, prepare });
  }

  /**
   * Validates a value, saves it durably in the configuration file and applies it if the option is live. `by` names the
   * actor in the log.
   * @throws `config/*`, `folder/unwritable`, or the errors of `prepare` hooks
   */
  set(name: string, value: unknown, by?: string): Promise<ConfigOptionChangeResult> {
    return this.change(name, value, 'write', by);
  }

  /** Like `set` for several options, of which either all change or none. */
  setAll(values: Record<string, unknown>, by?: string): Promise<ConfigOptionChangeResult[]> {
    return this.changeAll(values, 'write', by);
  }

  /**
   * Changes an option. `write` also saves it in the configuration file. A command that writes the file itself calls
   * with `check` (validate only) before writing, and with `take` (apply) afterwards.
   */
  async change(name: string, raw: unknown, how: ChangeMode, by?: string): Promise<ConfigOptionChangeResult> {
    const [result] = await this.changeAll({ [name]: raw }, how, by);
    return result as ConfigOptionChangeResult;
  }

  private changeAll(raw: Record<string, unknown>, how: ChangeMode, by?: string): Promise<ConfigOptionChangeResult[]> {
    return this.serialise(async () => {
      const checked = Object.entries(raw).map(([name, given]) => ({
        name,
        value: validateOptionValue(this.specs, name, given, 'this change'),
        taken: this.specs[name]?.live === true,
      }));
      const differing = checked.filter(
        ({ name, value, taken }) => taken && !isDeepStrictEqual(value, this.configured[name]),
      );
      const changes = Object.fromEntries(differing.map(({ name, value }) => [name, value]));
      const prepared = await this.prepared(changes, false);
      const { file = null } = this.sources;
      if (how === 'write' && file !== null) writeAllToConfig(this.specs, file, raw);
      const { origins } = readConfig(this.specs, this.sources);
      if (how !== 'check') {
        for (const { name, taken } of checked) {
          if (taken) this.origins[name] = origins[name] === 'file' ? 'file' : 'run time';
          else this.deps.log.info({ options: [name], by }, 'changed options take effect after a restart');
        }
        await this.apply(changes, prepared, by);
      }
      return checked.map(({ name, value, taken }) => {
        const origin = origins[name];
        const overruled = (origin === 'flag' || origin === 'environment') && { overruledBy: origin };
        return { option: name, value: this.maskSecret(name, value), file, taken, ...overruled };
      });
    });
  }

  /** Reloads all sources. If the result is invalid, nothing changes, and the error is logged and thrown. */
  reload(): Promise<ConfigReloadResult> {
    const { log } = this.deps;
    const reloading = this.serialise(async () => {
      const hasFile = this.sources.file !== undefined;
      const { values, origins, overruled, problems } = readConfig(this.specs, this.sources);
      if (problems[0] !== undefined) throw problems[0];
      const names = hasFile ? Object.keys(this.specs) : [];
      const differing = names.filter((name) => !isDeepStrictEqual(values[name], this.configured[name]));
      const changed = differing.filter((name) => this.specs[name]?.live);
      const needRestart = differing.filter((name) => !changed.includes(name));
      const changes = Object.fromEntries(changed.map((name) => [name, values[name]]));
      const prepared = await this.prepared(changes, true);
      for (const name of names) if (!needRestart.includes(name)) this.origins[name] = origins[name] ?? 'default';
      await this.apply(changes, prepared, 'reload');
      log.info({ file: this.sources.file, changed, overruled }, 'the configuration was reloaded');
      if (needRestart.length > 0) log.warn({ options: needRestart }, 'changed options take effect after a restart');
      return { changed, needRestart, overruled };
    });
    return reloading.catch((error: unknown) => {
      log.error({ reason: describeError(error) }, 'failed to reload the configuration; nothing was changed');
      throw error;
    });
  }

  /** Tells the operator of the retired options that are still set. Call this once, when the server starts. */
  warnOfRetiredOptions(): void {
    const { retired: options } = readConfig(this.specs, this.sources);
    if (options.length > 0) this.deps.log.warn({ options }, 'these options no longer have any effect; remove them');
  }

  /** Whether nobody has set the option. One that is set to its default value counts as set. */
  isDefault(name: keyof T & string): boolean {
    // A value that a program passed in code has no origin.
    const usual = this.sources.defaults?.[name] ?? this.specs[name]?.default;
    return this.origins[name] === 'default' && isDeepStrictEqual(this.configured[name], usual);
  }

  inForce(): EffectiveConfig {
    const { file = null } = this.sources;
    const { values, overruled, problems } = readConfig(this.specs, this.sources);
    const options: EffectiveConfig['options'] = {};
    for (const name of Object.keys(this.specs)) {
      const differs = file !== null && problems.length === 0 && !isDeepStrictEqual(values[name], this.configured[name]);
      options[name] = {
        value: this.maskSecret(name, this.configured[name]),
        origin: this.origins[name] ?? 'default',
        ...(differs ? { next: { value: this.maskSecret(name, values[name]) } } : {}),
        ...(overruled.includes(name) ? { overruled: true } : {}),
      };
    }
    return { file, options, problem: problems[0] === undefined ? null : describeError(problems[0]) };
  }

  /** Waits for the option change in progress, and rejects queued and future changes. */
  async stop(): Promise<void> {
    this.stopping.abort(configErrors('busy'));
    await this.mutex.run(async () => {});
  }

  private serialise<R>(work: () => Promise<R>): Promise<R> {
    return this.mutex.run(async () => {
      this.stopping.signal.throwIfAborted();
      return work();
    });
  }

  private async prepared(changes: Record<string, unknown>, isReload: boolean): Promise<ApplyConfigOptionChange[]> {
    const next = { ...this.values, ...changes };
    const affected = this.preparers.filter(({ names }) => isReload || names.some((name) => name in changes));
    if (affected.length === 0) return [];
    const { signal } = this.stopping;
    const late = () => (signal.aborted ? signal.reason : configErrors('slow', { seconds: PREPARE_MS / 1000 }));
    return runWithTimeout(this.deps.clock, PREPARE_MS, signal, (limit) =>
      raceWithAbortSignal(Promise.all(affected.map(({ prepare }) => prepare(next))), limit, late),
    );
  }

  private async apply(
    changes: Record<string, unknown>,
    prepared: ApplyConfigOptionChange[],
    by: string | undefined,
  ): Promise<void> {
    const { log } = this.deps;
    const lines = Object.entries(changes).map(([option, to]) =>
      this.specs[option]?.secret ? { option, by } : { option, from: this.configured[option], to, by },
    );
    Object.assign(this.configured, structuredClone(changes));
    Object.assign(this.values, changes);
    const notified = this.listeners
      .filter(({ names }) => names.some((name) => name in changes))
      .map(({ tell }) => tell);
    const ends = Promise.allSettled([...this.followers, ...prepared, ...notified].map(async (step) => step()));
    for (const line of lines) log.info(line, 'an option was changed');
    for (const end of await ends) {
      if (end.status === 'rejected') log.error({ err: end.reason }, 'a service failed to apply a changed option');
    }
  }

  private maskSecret(name: string, value: unknown): unknown {
    return this.specs[name]?.secret && value !== null ? true : value;
  }
}

/** The commands of a control socket that read and change options. */
export function createConfigControlHandlers<T extends OptionSpecs>(live: ReloadableConfig<T>) {
  return {
    option: ({ name, value, how }: Record<string, unknown>) =>
      live.change(String(name), value, how === 'check' || how === 'write' ? how : 'take', 'config set'),
    options: async () => live.inForce(),
    reload: () => live.reload(),
  };
}
