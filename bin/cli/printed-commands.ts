/**
 * Makes the commands in hints and remedies work as printed. Messages are written with the program's plain name, and
 * keep it in JSON and in the API. Text for a person gets the words that start this installation, and its data folder.
 * See docs/design/decisions/152-printed-commands.md.
 */
import type { Command } from 'commander';

export interface CommandContext {
  program: Command;
  /** The shell words that start the program. */
  launch: string;
  /** The flags that select the caller's data, such as `--data /srv/galaxy`. */
  folderFlags: readonly string[];
  /** Whether the caller runs a volunteer, which shares neither its machine nor its folder with a node. */
  isVolunteer: boolean;
  /** The systemd service that runs the caller's data folder, if there is one. */
  service: 'system' | 'user' | undefined;
}

/** The wordings with which a message says that its command is for another machine. */
const OTHER_MACHINE = /^\s*(There|At the owner's institution): | at the active coordinator| init --standby /;

let context: CommandContext | undefined;

/** Only the programs' entry points set this, so the text of a program that embeds ours is not changed. */
export function setCommandContext(given: CommandContext): void {
  context = given;
}

/** Completes the commands in a text for the caller of this process. */
export function formatCommands(text: string): string {
  return context === undefined ? text : completeCommands(text, context);
}

/** Returns the kind of service that runs the caller's data folder, if there is one. */
export function findCallerService(): CommandContext['service'] {
  return context?.service;
}

/** Prints a line for a person to standard error. */
export function printNotice(text: string): void {
  process.stderr.write(`${formatCommands(text)}\n`);
}

export function completeCommands(text: string, context: CommandContext): string {
  const name = context.program.name();
  // A mention ends at a backtick, a pipe, a semicolon, the next mention or the end of the line.
  const mention = new RegExp(`(?<![^\\s\`"“(])${name} ((?:(?! ${name} | \\|)[^\`;])+)`, 'g');
  const completeLine = (line: string) =>
    line.replace(mention, (whole, rest: string, at: number) => {
      const isDelimited = line[at - 1] === '`' && line[at + whole.length] === '`';
      const command = completeCommand(rest, isDelimited, context);
      if (command === undefined) return whole;
      // Only root and the service's user can open a system service's folder.
      const needsSudo = context.service === 'system' && !/\bsudo (-u \S+ )?$/.test(line.slice(0, at));
      return needsSudo ? `sudo ${command}` : command;
    });
  return text
    .split('\n')
    .map((line) => (OTHER_MACHINE.test(line) ? line : completeLine(line)))
    .join('\n');
}

/** Returns undefined if the text is no command for this machine, as in "no galaxy-node service with a user". */
function completeCommand(text: string, isDelimited: boolean, context: CommandContext): string | undefined {
  const words = /^[a-z -]*/.exec(text)?.[0].split(' ') ?? [];
  const { command, depth } = findSubcommand(context.program, words);
  const path = words.slice(0, depth).join(' ');
  const rest = text.slice(path.length);
  const isGroup = command.commands.length > 0 && command.options.length === 0;
  // A group that is followed by an argument, as in `backup FOLDER`, runs its default command.
  const isRunnable = depth > 0 && (!isGroup || /^ [A-Z/]/.test(rest));
  if (!isRunnable || (words[0] === 'volunteer') !== context.isVolunteer) return undefined;
  const accepted = (isGroup ? command.commands : [command]).flatMap(({ options }) => options.map(({ long }) => long));
  const wanted = / --data\b/.test(rest) ? [] : context.folderFlags;
  const flags = wanted.flatMap((flag) => (accepted.includes(flag.split(' ')[0]) ? ` ${flag}` : [])).join('');
  // A command in a sentence has no certain end, so its flags precede its arguments.
  return `${context.launch} ${path}${isDelimited ? rest + flags : flags + rest}`;
}

function findSubcommand(command: Command, words: readonly string[], depth = 0): { command: Command; depth: number } {
  const inner = command.commands.find((one) => one.name() === words[depth]);
  return inner === undefined ? { command, depth } : findSubcommand(inner, words, depth + 1);
}
