/** This folder holds the commands that both programs share. This file defines `config show`, `set` and `reload`. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { type OptionSpecs, readConfig, writeToConfig } from '../../protocol/runtime/config/config.js';
import type {
  ConfigOptionChangeResult,
  ConfigReloadResult,
  EffectiveConfig,
} from '../../protocol/runtime/config/live-options.js';
import { listRetiredOptions } from '../../protocol/runtime/config/retired-options.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import {
  addCommonFlags,
  type CommonCliFlags,
  type ProgramConfigSpec,
  parseOptionValue,
  printResult,
  resolveOptionsWithProblems,
} from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { formatConfigAsJson, formatConfigAsYaml } from './config-text.js';

export interface ConfigCommandProgramInfo {
  source: ProgramConfigSpec<OptionSpecs>;
  kind: 'node' | 'coordinator';
  /** An example option and value for the help text. */
  example: string;
}

/** Adds the `config` command group and returns it, so that each program can add its own `validate`. */
export function addCommonConfigCommands(program: Command, configured: ConfigCommandProgramInfo): Command {
  const { kind, example, source } = configured;
  const help = (line: string) => `\nExample:\n  $ galaxy-${kind} config ${line}\n`;
  const config = program
    .command('config')
    .description('Show, change, reload and validate the configuration.')
    .addHelpText('after', help(`set ${example}`));
  addCommonFlags(config.command('show'))
    .description(
      `Print every option with its value and documentation as YAML. For a running ${kind}, print the values in effect.`,
    )
    .option('--origins', 'always show where each value comes from, even with --json or while stopped')
    .addHelpText('after', help('show'))
    .action((flags: CommonCliFlags & { origins?: boolean }) => runCommandAndExit(() => show(configured, flags), flags));

  addCommonFlags(config.command('set'))
    .description(`Set an option in the configuration file. A running ${kind} applies it immediately if possible.`)
    .argument('<option>', "the option's name, from `config show`")
    .argument('<value>', 'the new value, as YAML')
    .addHelpText('after', help(`set ${example}`))
    .action((name: string, text: string, flags: CommonCliFlags) =>
      runCommandAndExit(() => set(configured, name, text, flags), flags),
    );

  addCommonFlags(config.command('reload'))
    .description(`Make the running ${kind} reload its configuration, as SIGHUP does, and show what changed.`)
    .addHelpText('after', help('reload'))
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const reloaded = (await sendControlCommand(
          resolveOptionsWithProblems(source, flags).folder,
          'reload',
          {},
        )) as ConfigReloadResult;
        printResult(flags, reloaded, () => reloadedText(reloaded));
        return 0;
      }, flags),
    );
  return config;
}

async function show(
  { source, kind }: ConfigCommandProgramInfo,
  flags: CommonCliFlags & { origins?: boolean },
): Promise<number> {
  const found = resolveOptionsWithProblems(source, flags);
  const effective = flags.set?.length ? undefined : await queryEffectiveOptions(found.folder);
  // With --set or a different file, show the values that would result, not those of the running process.
  const running = flags.config === undefined || resolve(flags.config) === effective?.file ? effective : undefined;
  const [problem] = running ? [] : found.problems;
  // List the options even if one is invalid, because the error's hint refers the user to this command.
  if (problem !== undefined && (flags.json || problem.code === 'config/unreadable')) throw problem;
  const state: EffectiveConfig = running ?? {
    file: found.configFile ?? null,
    problem: problem === undefined ? null : describeError(problem),
    options: Object.fromEntries(
      Object.entries(found.origins).map(([name, origin]) => [
        name,
        { value: found.values[name], origin, ...(found.overruled.includes(name) ? { overruled: true } : {}) },
      ]),
    ),
  };
  const view = { specs: source.specs, prefix: source.prefix, kind, isRunning: running !== undefined, state };
  printResult(flags, formatConfigAsJson(view, flags.origins === true), () => [
    formatConfigAsYaml(view, flags.origins === true),
  ]);
  if (problem !== undefined) throw problem;
  return 0;
}

async function set(
  { source, kind }: ConfigCommandProgramInfo,
  name: string,
  text: string,
  flags: CommonCliFlags,
): Promise<number> {
  if (listRetiredOptions(source.specs).includes(name)) {
    printResult(flags, { option: name, taken: false, retired: true }, () => [
      `${name} no longer has any effect, so nothing was changed. You can remove it from the configuration.`,
    ]);
    return 0;
  }
  const value = parseOptionValue(source, name, text);
  const { file, taken, overruledBy, wasEncoded, problem } = await changeOption(source, name, value, flags);
  printResult(flags, { option: name, value, file, taken, ...(overruledBy ? { overruledBy } : {}) }, () => [
    `${name} is now ${JSON.stringify(value)} in ${file}.`,
    taken ? `The running ${kind} has applied the change.` : 'The change takes effect at the next start.',
    ...(overruledBy ? [overruledText(kind, overruledBy)] : []),
    ...(wasEncoded && wasEncoded !== 'UTF-8' ? [`The file was converted from ${wasEncoded} to UTF-8.`] : []),
    ...(problem ? [`The configuration has another problem: ${describeError(problem)}`] : []),
  ]);
  return 0;
}

/** Writes an option to the configuration file, and makes a running server apply it. */
export async function changeOption(
  source: ProgramConfigSpec<OptionSpecs>,
  name: string,
  value: unknown,
  flags: CommonCliFlags,
) {
  const { folder, fileToWrite, sources, problems } = resolveOptionsWithProblems(source, flags);
  // Tolerate invalid values, which this command may be fixing, but not an unreadable file such as a mistyped --config.
  if (problems[0]?.code === 'config/unreadable') throw problems[0];
  const send = async (how: string) =>
    (await sendControlCommand(folder, 'option', { name, value, how })) as Partial<ConfigOptionChangeResult>;
  const running = await queryEffectiveOptions(folder);
  let file = fileToWrite;
  let response: Partial<ConfigOptionChangeResult> = {};
  let wasEncoded: string | undefined;
  if (flags.config === undefined && running?.file && running.file !== resolve(file)) {
    // Let the running server write its configuration file: a command run as root must not write to a path that the
    // server supplies.
    file = running.file;
    response = await send('write');
  } else {
    if (running) await send('check');
    wasEncoded = writeToConfig(source.specs, file, name, value);
    if (DataFolder.running(folder)) response = await send('take').catch(fallbackIfUnavailable({}));
  }
  const { taken = false, overruledBy } = response;
  const [problem] = readConfig(source.specs, { ...sources, file }).problems;
  return { file, taken, overruledBy, wasEncoded, problem };
}

function overruledText(kind: string, origin: string): string {
  const what = origin === 'flag' ? 'a flag' : 'an environment variable';
  return `The ${kind} was started with ${what} for this option, which overrides the file at every reload and start.`;
}

function reloadedText({ changed, needRestart, overruled }: ConfigReloadResult): string[] {
  const listed = (what: string, names: string[]) => (names.length === 0 ? [] : [`${what}: ${names.join(', ')}.`]);
  return [
    `The configuration was reloaded.${changed.length === 0 ? ' No effective value changed.' : ''}`,
    ...listed('Changed', changed),
    ...listed('Waiting for a restart', needRestart),
    ...listed('Overridden by a flag or the environment', overruled),
  ];
}

/** Returns the running server's effective options, or undefined if it is not running or too old to report them. */
export async function queryEffectiveOptions(folder: string): Promise<EffectiveConfig | undefined> {
  if (DataFolder.running(folder) === undefined) return undefined;
  return (await sendControlCommand(folder, 'options', {}).catch(fallbackIfUnavailable(undefined))) as
    | EffectiveConfig
    | undefined;
}

function fallbackIfUnavailable<T>(fallback: T): (error: unknown) => T {
  return (error) => {
    if (isDomainError(error, 'control/unknown-command') || isDomainError(error, 'control/not-running')) return fallback;
    throw error;
  };
}
