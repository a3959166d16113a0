/**
 * What completion and the manual page know of a program. It is read from commander's own tree, so a new command or flag is in both
 * without a word more.
 */
import { EventEmitter } from 'node:events';
import type { Argument, Command, Option } from 'commander';
import type { OptionSpecs } from '../../../protocol/runtime/config/config.js';

export interface Word {
  word: string;
  about: string;
}

/** What may stand at one place of a command line. A setting is an option's name that goes on with `=` and a value. */
export type Offer = { is: 'words' | 'settings'; words: Word[] } | { is: 'files' | 'folders' | 'text' };

export interface FlagInfo {
  /** As the help shows it: `--data <folder>`. */
  term: string;
  names: string[];
  about: string;
  /** Undefined: it takes no value. */
  value: Offer | undefined;
}

export interface ArgumentInfo {
  term: string;
  about: string;
  isRepeated: boolean;
  value: Offer;
}

export interface CommandInfo {
  /** With the program's name first. */
  path: string[];
  usage: string;
  about: string;
  /** What its help says below the flags: remarks and examples. */
  more: string;
  flags: FlagInfo[];
  arguments: ArgumentInfo[];
  commands: CommandInfo[];
}

export function commandTree(command: Command, specs: OptionSpecs, above: readonly string[] = []): CommandInfo {
  const help = command.createHelp();
  const path = [...above, command.name()];
  // A secret is never taken from the command line.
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
        ? offerFor(/<(.*?)(\.\.\.)?>/.exec(flag.flags)?.[1] ?? '', flag.argChoices, options)
        : undefined,
    })),
    arguments: command.registeredArguments.map((argument: Argument) => ({
      term: argument.name(),
      about: argument.description,
      isRepeated: argument.variadic,
      value: offerFor(argument.name(), argument.argChoices, options),
    })),
    commands: help
      .visibleCommands(command)
      .filter((one) => command.commands.includes(one))
      .map((one) => commandTree(one, specs, path)),
  };
}

/** The command itself, and every one below it. */
export function allCommands(tree: CommandInfo): CommandInfo[] {
  return [tree, ...tree.commands.flatMap(allCommands)];
}

/** The placeholder in the help says what a value is. */
function offerFor(placeholder: string, choices: readonly string[] | undefined, options: Word[]): Offer {
  if (choices !== undefined) return { is: 'words', words: choices.map((word) => ({ word, about: '' })) };
  if (placeholder === 'option') return { is: 'words', words: options };
  if (placeholder === 'option=value') {
    return { is: 'settings', words: options.map(({ word, about }) => ({ word: `${word}=`, about })) };
  }
  if (/file|path/i.test(placeholder)) return { is: 'files' };
  return { is: /folder|backup|target/i.test(placeholder) ? 'folders' : 'text' };
}

/** Commander keeps these texts as listeners only. */
function textAfterHelp(command: Command): string {
  let text = '';
  const write = (more: string) => {
    text += more;
  };
  if (command instanceof EventEmitter) command.emit('afterHelp', { error: false, command, write });
  return text.replace(/^\n+|\s+$/g, '');
}
