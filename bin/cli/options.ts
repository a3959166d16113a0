/** Helpers for the commands of both programs: locating the data folder, loading options and printing results. */

import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import {
  type ConfigReadResult,
  type ConfigSources,
  describeOption,
  loadConfig,
  type OptionSpec,
  type OptionSpecs,
  type OptionValues,
  parseOptionText,
  readConfig,
  renderConfig,
  toEnvironmentVariableName,
  validateOptionValue,
} from '../../protocol/runtime/config/config.js';
import { DataFolder, type DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import { quoteIfNeeded } from '../../protocol/runtime/text/shell.js';
import type { NewFolderConfig } from '../../protocol/trust/init-folder.js';
import { collectRepeatedFlag } from './arguments.js';
import { findLaunchWords } from './launch-command.js';
import { withManualPaths } from './manual-paths.js';
import { findCallerService, formatCommands, printNotice } from './printed-commands.js';

const flagErrors = defineErrors('flags', {
  'bad-set': {
    kind: 'bad-request',
    say: '--set expects option=value, but got "{text}".',
    mend: 'For example: --set jobs.slots=4',
  },
  secret: {
    kind: 'bad-request',
    say: 'The secret {option} was given on the command line, where every user of this machine can read it.',
    mend: 'Choose a new secret, and put it in the configuration file or in the environment variable {variable}.',
  },
});

export interface CommonCliFlags {
  data?: string;
  config?: string;
  set?: string[];
  json?: boolean;
  /** Values of options that were set through a dedicated flag instead of --set. */
  overrides?: Record<string, unknown>;
}

/** Resolves a command's flags to the program's options and data folder. */
export type OptionsResolver<T> = (flags: CommonCliFlags) => { options: T; folder: string };

export interface ProgramConfigSpec<T extends OptionSpecs> {
  specs: T;
  /** The program that an existing data folder must belong to. */
  kind?: DataFolderKind;
  prefix: string;
  /** Name of the configuration file in the data folder, used when --config is not given. */
  configName: string;
  /** Returns the defaults that a new data folder gets from its machine. */
  chooseFolderDefaults?(): Record<string, unknown>;
}

const EXIT_CODES = `Exit codes:
  0    success, or a positive result
  1    failure, or a negative result; with --json, error.code gives the cause
  130  interrupted by Ctrl+C, or forced to stop by a second signal
  143  interrupted by SIGTERM`;

/** Makes commander print usage errors on one line, like all other errors. Call this before adding subcommands. */
export function useOneLineUsageErrors(program: Command): Command {
  return program
    .addHelpText('afterAll', ({ command }) => (command === program ? EXIT_CODES : ''))
    .configureOutput({
      outputError: (text, write) => {
        const message = text
          .trim()
          .replace(/\s*\n\s*/g, ' ')
          .replace(/^error: /, '');
        if (process.argv.includes('--json')) {
          process.stdout.write(`${JSON.stringify({ error: { code: 'usage', message, mend: 'See --help.' } })}\n`);
        }
        write(`error: ${message} See --help.\n`);
      },
    });
}

export function addCommonFlags(command: Command): Command {
  return command
    .option('--data <folder>', 'the data folder')
    .option('--config <file>', 'the configuration file (default: the one in the data folder)')
    .option('--set <option=value>', 'set any option; may be repeated', collectRepeatedFlag, [])
    .option('--json', 'print one JSON object for scripts');
}

export interface LoadedOptions<T extends OptionSpecs> {
  options: OptionValues<T>;
  folder: string;
  configFile: string | undefined;
  /** The configuration sources that the process re-reads on a reload. */
  sources: ConfigSources;
}

/**
 * Locates and reads the options. The data folder is resolved first, from the flag, environment, file or default.
 * Invalid flags and environment variables throw; errors in the file are returned in `problems`.
 */
export function resolveOptionsWithProblems<T extends OptionSpecs>(
  source: ProgramConfigSpec<T>,
  flags: CommonCliFlags,
): ConfigReadResult<T> & Omit<LoadedOptions<T>, 'options'> & { fileToWrite: string } {
  const spec = source.specs.dataFolder as OptionSpec;
  const named = flags.data ?? process.env[toEnvironmentVariableName(source.prefix, 'dataFolder')];
  if (source.kind) DataFolder.refuseOtherKind(named ?? String(spec.default), source.kind);
  const defaultFile = join(named ?? String(spec.default), source.configName);
  const configFile = flags.config ?? (existsSync(defaultFile) ? defaultFile : undefined);
  const overFile = {
    environment: process.env,
    environmentPrefix: source.prefix,
    flags: { ...parseSetFlags(source, flags), ...omitUnset(flags.overrides), ...omitUnset({ dataFolder: flags.data }) },
  };
  loadConfig(source.specs, overFile);
  const given = { ...overFile, ...(configFile === undefined ? {} : { file: configFile }) };
  const folder = resolve(String(readConfig(source.specs, given).values.dataFolder));
  const defaults = DataFolder.readDefaults(folder);
  const read = readConfig(source.specs, { ...given, defaults });
  const file = resolve(configFile ?? defaultFile);
  const sources = { ...overFile, defaults, file, mayLackFile: configFile === undefined };
  return { ...read, folder, configFile, sources, fileToWrite: configFile ?? join(folder, source.configName) };
}

/**
 * Reads the options for a command. While the server is running, an error in the configuration file is only a warning,
 * so that the operator can still query or stop the server.
 */
export function readOptions<T extends OptionSpecs>(
  source: ProgramConfigSpec<T>,
  flags: CommonCliFlags,
): LoadedOptions<T> {
  const { values: options, folder, configFile, sources, problems } = resolveOptionsWithProblems(source, flags);
  const [problem] = problems;
  if (problem !== undefined) {
    if (problem.code === 'config/unreadable' || DataFolder.running(folder) === undefined) throw problem;
    printNotice(`Warning: ${problem.message} The running process keeps its current options.`);
  }
  return { options, folder, configFile, sources };
}

/** Reads the options and throws on the first configuration error, even if the server is running. */
export function readValidOptions<T extends OptionSpecs>(
  source: ProgramConfigSpec<T>,
  flags: CommonCliFlags,
): LoadedOptions<T> {
  const { values: options, folder, configFile, sources, problems } = resolveOptionsWithProblems(source, flags);
  if (problems[0] !== undefined) throw problems[0];
  return { options, folder, configFile, sources };
}

/** Returns the configuration of a new data folder, for `initFolder`. */
export function buildNewConfig<T extends OptionSpecs>(
  source: ProgramConfigSpec<T>,
  flags: CommonCliFlags,
  overrides: Record<string, unknown>,
): NewFolderConfig {
  const text = renderConfigFile(source, flags, overrides);
  return { name: source.configName, text, defaults: source.chooseFolderDefaults?.() };
}

/**
 * Renders a configuration file. With `values`, it lists the effective options; otherwise it is a template in which only
 * the options from the command line are set.
 */
export function renderConfigFile<T extends OptionSpecs>(
  source: ProgramConfigSpec<T>,
  flags: CommonCliFlags,
  overrides: Record<string, unknown>,
  values?: OptionValues<T>,
): string {
  if (values) return renderConfig(source.specs, values);
  const explicit: Record<string, unknown> = { ...parseSetFlags(source, flags), ...omitUnset(overrides) };
  const defaults = source.chooseFolderDefaults?.() ?? {};
  const lines = ['# Remove the # before an option to change it. Then run `config reload`.', ''];
  for (const [name, spec] of Object.entries(source.specs)) {
    if (name === 'dataFolder') continue;
    for (const line of describeOption(spec)) lines.push(`# ${line}`);
    const value = explicit[name];
    lines.push(
      value === undefined
        ? `# ${name}: ${JSON.stringify(defaults[name] ?? spec.default)}`
        : `${name}: ${JSON.stringify(value)}`,
      '',
    );
  }
  return lines.join('\n');
}

/**
 * Parses and validates an option value from the command line.
 * @throws `flags/secret`, and the errors of `validateOptionValue`
 */
export function parseOptionValue<T extends OptionSpecs>(
  source: ProgramConfigSpec<T>,
  name: string,
  text: string,
): unknown {
  const spec = getNonSecretSpec(source, name);
  const value = spec ? parseOptionText(spec, text) : text;
  validateOptionValue(source.specs, name, value, 'the command line');
  return value;
}

/** Drops flags that were not given, so that they do not override values from --set. */
function omitUnset(flags: Record<string, unknown> = {}): Record<string, unknown> {
  return Object.fromEntries(Object.entries(flags).filter(([, value]) => value !== undefined));
}

/**
 * Parses the options given with --set.
 * @throws `flags/bad-set`, `flags/secret`
 */
export function parseSetFlags<T extends OptionSpecs>(
  source: ProgramConfigSpec<T>,
  flags: CommonCliFlags,
): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  for (const text of flags.set ?? []) {
    const at = text.indexOf('=');
    if (at <= 0) throw flagErrors('bad-set', { text });
    const name = text.slice(0, at);
    const spec = getNonSecretSpec(source, name);
    values[name] = spec ? parseOptionText(spec, text.slice(at + 1)) : text.slice(at + 1);
  }
  return values;
}

/**
 * Returns the option's spec, or undefined for an unknown option.
 * @throws `flags/secret` if the option is a secret
 */
function getNonSecretSpec<T extends OptionSpecs>(source: ProgramConfigSpec<T>, name: string): OptionSpec | undefined {
  const spec = Object.hasOwn(source.specs, name) ? source.specs[name] : undefined;
  if (spec?.secret) {
    throw flagErrors('secret', { option: name, variable: toEnvironmentVariableName(source.prefix, name) });
  }
  return spec;
}

/** Returns the command that invokes this program, for use in hints. In a clone the program is not on the PATH. */
export function getProgramLaunchCommand(program: string): string {
  const running = {
    script: process.argv[1] ?? program,
    execPath: process.execPath,
    searchPath: process.env.PATH ?? '',
  };
  return findLaunchWords(program, running).map(quoteIfNeeded).join(' ');
}

/** Returns the command that starts a server on the caller's data folder. Only systemd should start a service's. */
export function formatStartCommand(program: string, folder: string): string {
  const service = findCallerService();
  if (service === undefined) return `${getProgramLaunchCommand(program)} start ${formatDataFlag(folder)}`;
  return `${service === 'system' ? 'sudo systemctl' : 'systemctl --user'} enable --now ${program}`;
}

/** Returns the flag that names a data folder in a hint, so that it can be pasted into a shell. */
export function formatDataFlag(folder: string): string {
  return `--data ${quoteIfNeeded(folder)}`;
}

export function formatConfigFlag(file: string): string {
  return `--config ${quoteIfNeeded(file)}`;
}

export function printResult(flags: { json?: boolean }, result: object, text: () => string[]): void {
  const output = flags.json ? JSON.stringify(result) : formatCommands(withManualPaths(text().join('\n')));
  process.stdout.write(`${output}\n`);
}
