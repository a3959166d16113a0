import { it } from 'vitest';
import { buildCommandTree, type CliCommandInfo, flattenCommandTree } from '../../../bin/cli/help/command-tree.js';
import { createCoordinatorProgram } from '../../../bin/coordinator-commands/program.js';
import { createNodeProgram } from '../../../bin/node-commands/program.js';
import { escapeTableCell, expectSection, formatMarkdownTable } from '../../fixtures/docs/markdown.js';

function renderCommand(command: CliCommandInfo): string {
  const name = command.path.join(' ');
  const parameters = [...command.arguments, ...command.flags]
    .filter(({ term, about }) => about !== '' && !term.endsWith('--help'))
    .map(({ term, about }) => [`\`${term.replaceAll('|', '\\|')}\``, escapeTableCell(about)]);
  const subcommands = command.commands.map(({ path }) => `[${path.at(-1)}](#${path.join('-')})`);
  return [
    `${'#'.repeat(command.path.length + 1)} ${name}`,
    escapeTableCell(command.about),
    `    ${name} ${command.usage}`,
    subcommands.length > 0 && `Commands: ${subcommands.join(', ')}`,
    parameters.length > 0 && formatMarkdownTable(['Argument or flag', 'Description'], parameters),
    command.more && `\`\`\`text\n${command.more}\n\`\`\``,
  ]
    .filter(Boolean)
    .join('\n\n');
}

it('the command reference matches the help of both programs', () => {
  const programs = [createNodeProgram(), createCoordinatorProgram()];
  const commands = programs.flatMap((program) => flattenCommandTree(buildCommandTree(program, {})));
  expectSection('docs/reference/cli.md', 'commands', commands.map(renderCommand).join('\n\n'));
});
