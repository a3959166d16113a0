/**
 * This folder generates shell completion scripts and manual pages. This file extracts their input from commander's
 * command tree, so new commands and flags appear in both automatically.
 */
import { EventEmitter } from 'node:events';
import type { Argument, Command, Option } from 'commander';
import type { OptionSpecs } from '../../../protocol/runtime/config/config.js';

export interface ShellCompletionWord {
  word: string;
  about: string;
}

/** The completions for one position on a command line. `settings` are option names followed by `=` and a value. */
export type ShellCompletionCandidates =
  { is: 'words' | 'settings'; words: ShellCompletionWord[] } | { is: 'files' | 'folders' | 'text' };

export interface CliFlagInfo {
  /** The flag as shown in the help, such as `--data <folder>`. */
  term: string;
  names: string[];
  about: string;
  /** Completions for the flag's value, or undefined if the flag takes no value. */
  value: ShellCompletionCandidates | undefined;
}

export interface CliArgumentInfo {
  term: string;
  about: string;
  isRepeated: boolean;
  value: ShellCompletionCandidates;
}

export interface CliCommandInfo {
  /** The words that invoke the command, starting with the program name. */
  path: string[];
  usage: string;
  about: string;
  /** Help text printed after the flags, such as notes and examples. */
  more: string;
  flags: CliFlagInfo[];
  arguments: CliArgumentInfo[];
  commands: CliCommandInfo[];
}

export function buildCommandTree(
  command: Command,
  specs: OptionSpecs,
  parentPath: readonly string[] = [],
): CliCommandInfo {
  const help = command.createHelp();
  const path = [...parentPath, command.name()];
  // Omit secret options, which are never accepted on the command line.
  const options = Object.entries(specs)
    .filter(([, { secret }]) => !secret)
    .map(([word, { doc }]) => ({ word, about: doc }));
  return {
    path,
    usage: command.usage(),
    about: command.description(),
    more: textAfterHelp(command),
    flags: help.visibleOptions(command).map((flag: Option) => ({
      term: flag.flags,
      names: [flag.short, flag.long].filter((name) => name !== undefined),
      about: flag.description,
      value: flag.required
        ? inferCandidates(/<(.*?)(\.\.\.)?>/.exec(flag.flags)?.[1] ?? '', flag.argChoices, options)
        : undefined,
    })),
    arguments: command.registeredArguments.map((argument: Argument) => ({
      term: argument.name(),
      about: argument.description,
      isRepeated: argument.variadic,
      value: inferCandidates(argument.name(), argument.argChoices, options),
    })),
    commands: help
      .visibleCommands(command)
      .filter((one) => command.commands.includes(one))
      .map((one) => buildCommandTree(one, specs, path)),
  };
}

/** Returns the command and all of its descendants. */
export function flattenCommandTree(tree: CliCommandInfo): CliCommandInfo[] {
  return [tree, ...tree.commands.flatMap(flattenCommandTree)];
}

/** Infers the completions for a value from its choices or its placeholder in the help, such as `<file>`. */
function inferCandidates(
  placeholder: string,
  choices: readonly string[] | undefined,
  options: ShellCompletionWord[],
): ShellCompletionCandidates {
  if (choices !== undefined) return { is: 'words', words: choices.map((word) => ({ word, about: '' })) };
  if (placeholder === 'option') return { is: 'words', words: options };
  if (placeholder === 'option=value') {
    return { is: 'settings', words: options.map(({ word, about }) => ({ word: `${word}=`, about })) };
  }
  if (/file|path/i.test(placeholder)) return { is: 'files' };
  return { is: /folder|backup|target/i.test(placeholder) ? 'folders' : 'text' };
}

/** Captures the text added with `addHelpText('after')`, which commander stores only as event listeners. */
function textAfterHelp(command: Command): string {
  let text = '';
  const write = (more: string) => {
    text += more;
  };
  if (command instanceof EventEmitter) command.emit('afterHelp', { error: false, command, write });
  return text.replace(/^\n+|\s+$/g, '');
}
