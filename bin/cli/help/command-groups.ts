/** Sorts a program's commands under headings in `--help`. */
import type { Command } from 'commander';

/** Command names by heading, both in the order of the help. */
export type CommandGroups = Record<string, readonly string[]>;

const OTHER_COMMANDS = 'Other commands:';

/** Call this after all commands have been added. A command that `groups` omits is listed last, beside `help`. */
export function groupCommands(program: Command, groups: CommandGroups): Command {
  const order = Object.values(groups).flat();
  const rank = (command: Command) => (order.includes(command.name()) ? order.indexOf(command.name()) : order.length);
  for (const command of program.commands) {
    const heading = Object.keys(groups).find((candidate) => groups[candidate]?.includes(command.name()));
    command.helpGroup(heading === undefined ? OTHER_COMMANDS : `${heading}:`);
  }
  // Commander has no setting for the order: it prints headings and commands as they stand in this list.
  (program.commands as Command[]).sort((a, b) => rank(a) - rank(b));
  return program.commandsGroup(OTHER_COMMANDS).helpCommand(true);
}
