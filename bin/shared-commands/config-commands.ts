/** `config show`, `set` and `reload`, which are the same for both programs. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { type OptionSpecs, readConfig, writeToConfig } from '../../protocol/runtime/config/config.js';
import type { InForce, OptionSet, Reloaded } from '../../protocol/runtime/config/live-options.js';
import { callControl } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import {
  type CommonFlags,
  dataFlags,
  findOptions,
  type OptionSource,
  optionValue,
  printResult,
} from '../cli/options.js';
import { runCommand } from '../cli/run.js';
import { shownAsJson, shownAsYaml } from './config-text.js';

export interface Configured {
  source: OptionSource<OptionSpecs>;
  kind: 'node' | 'coordinator';
  /** An option and a value, for the help. */
  example: string;
}

/** Returns the group, for the program's own `validate`. */
export function addCommonConfigCommands(program: Command, configured: Configured): Command {
  const { kind, example, source } = configured;
  const help = (line: string) => `\nExample:\n  $ galaxy-${kind} config ${line}\n`;
  const config = program
    .command('config')
    .description('The configuration.')
    .addHelpText('after', help(`set ${example}`));
  dataFlags(config.command('show'))
    .description(`Every option with its value and documentation, as YAML; for a running ${kind}, the values in force.`)
    .option('--origins', 'say where each value comes from, also with --json and when nothing runs')
    .addHelpText('after', help('show'))
    .action((flags: CommonFlags & { origins?: boolean }) => runCommand(() => show(configured, flags), flags));

  dataFlags(config.command('set'))
    .description(`Set one option in the configuration file; a running ${kind} takes it at once where it can.`)
    .argument('<option>', 'its name, as `config show` prints it')
    .argument('<value>', 'its value, as YAML')
    .addHelpText('after', help(`set ${example}`))
    .action((name: string, text: string, flags: CommonFlags) =>
      runCommand(() => set(configured, name, text, flags), flags),
    );

  dataFlags(config.command('reload'))
    .description(`Make the running ${kind} read its configuration again, as SIGHUP does, and say what changed.`)
    .addHelpText('after', help('reload'))
    .action((flags: CommonFlags) =>
      runCommand(async () => {
        const reloaded = (await callControl(findOptions(source, flags).folder, 'reload', {})) as Reloaded;
        printResult(flags, reloaded, () => reloadedText(reloaded));
        return 0;
      }, flags),
    );
  return config;
}

async function show({ source, kind }: Configured, flags: CommonFlags & { origins?: boolean }): Promise<number> {
  const found = findOptions(source, flags);
  const asked = flags.set?.length ? undefined : await inForceAt(found.folder);
  // With --set or another file, the question is what those would give.
  const running = flags.config === undefined || resolve(flags.config) === asked?.file ? asked : undefined;
  const [problem] = running ? [] : found.problems;
  // The message about a wrong option sends its reader here, so the options are listed all the same.
  if (problem !== undefined && (flags.json || problem.code === 'config/unreadable')) throw problem;
  const state: InForce = running ?? {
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
  printResult(flags, shownAsJson(view, flags.origins === true), () => [shownAsYaml(view, flags.origins === true)]);
  if (problem !== undefined) throw problem;
  return 0;
}

async function set({ source, kind }: Configured, name: string, text: string, flags: CommonFlags): Promise<number> {
  const value = optionValue(source, name, text);
  const { folder, fileToWrite, sources, problems } = findOptions(source, flags);
  // A wrong value may be the very thing that is mended here; a mistyped --config is not.
  if (problems[0]?.code === 'config/unreadable') throw problems[0];
  const ask = async (how: string) => (await callControl(folder, 'option', { name, value, how })) as Partial<OptionSet>;
  const running = await inForceAt(folder);
  let file = fileToWrite;
  let answer: Partial<OptionSet> = {};
  let wasEncoded: string | undefined;
  if (flags.config === undefined && running?.file && running.file !== resolve(file)) {
    // The process writes its own file: root's command must not write wherever a service tells it to.
    file = running.file;
    answer = await ask('write');
  } else {
    if (running) await ask('check');
    wasEncoded = writeToConfig(source.specs, file, name, value);
    if (DataFolder.running(folder)) answer = await ask('take').catch(unlessOlder({}));
  }
  const { taken = false, overruledBy } = answer;
  const [problem] = readConfig(source.specs, { ...sources, file }).problems;
  printResult(flags, { option: name, value, file, taken, ...(overruledBy ? { overruledBy } : {}) }, () => [
    `${name} is now ${JSON.stringify(value)} in ${file}.`,
    taken ? `The running ${kind} has taken it.` : 'It takes effect at the next start.',
    ...(overruledBy ? [overruledText(kind, overruledBy)] : []),
    ...(wasEncoded && wasEncoded !== 'UTF-8' ? [`The file was in ${wasEncoded}, and is in UTF-8 from here on.`] : []),
    ...(problem ? [`Something else is wrong: ${describeError(problem)}`] : []),
  ]);
  return 0;
}

function overruledText(kind: string, origin: string): string {
  const what = origin === 'flag' ? 'a flag' : 'an environment variable';
  return `The ${kind} was started with ${what} for this option, which wins over the file at every reload and start.`;
}

function reloadedText({ changed, needRestart, overruled }: Reloaded): string[] {
  const listed = (what: string, names: string[]) => (names.length === 0 ? [] : [`${what}: ${names.join(', ')}.`]);
  return [
    `The configuration was reloaded.${changed.length === 0 ? ' No option in force has changed.' : ''}`,
    ...listed('Changed', changed),
    ...listed('Waiting for a restart', needRestart),
    ...listed('Overruled by a flag or the environment', overruled),
  ];
}

/** Undefined when nothing runs there, or a process that is starting or too old to say. */
async function inForceAt(folder: string): Promise<InForce | undefined> {
  if (DataFolder.running(folder) === undefined) return undefined;
  return (await callControl(folder, 'options', {}).catch(unlessOlder(undefined))) as InForce | undefined;
}

function unlessOlder<T>(instead: T): (error: unknown) => T {
  return (error) => {
    if (isDomainError(error, 'control/unknown-command') || isDomainError(error, 'control/not-running')) return instead;
    throw error;
  };
}
