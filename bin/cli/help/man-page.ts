/** A program's manual page in roff, as man(7) describes it: every command with its help, and every option of the configuration. */
import { environmentName, type OptionSpecs } from '../../../protocol/runtime/config/config.js';
import type { OptionSource } from '../options.js';
import { allCommands, type CommandInfo } from './command-tree.js';

export interface PageFacts {
  version: string;
  source: OptionSource<OptionSpecs>;
  /** Path → what it is. */
  files: Record<string, string>;
  seeAlso: string;
}

export function manPage(tree: CommandInfo, { version, source, files, seeAlso }: PageFacts): string {
  const program = tree.path.join(' ');
  const commands = allCommands(tree).slice(1);
  return `${[
    `.TH ${program.toUpperCase()} 1 "" "Distributed Galaxy ${version}" "User Commands"`,
    // Names of options are neither broken nor spread out.
    '.nh',
    '.ad l',
    '.SH NAME',
    `${escaped(program)} \\- ${escaped(tree.about)}`,
    '.SH SYNOPSIS',
    synopsis(tree),
    '.SH DESCRIPTION',
    ...described(tree),
    '.SH COMMANDS',
    ...commands.flatMap((command) => [
      `.SS ${escaped(command.path.join(' '))}`,
      synopsis(command),
      '.PP',
      ...described(command),
    ]),
    '.SH CONFIGURATION',
    escaped(
      `Options come from ${source.configName} in the data folder. The environment overrides the file, and --set overrides both.`,
    ),
    ...Object.entries(source.specs).flatMap(([name, spec]) =>
      item(
        name,
        `${spec.doc}\nDefault: ${JSON.stringify(spec.default, null, 1).replace(/\n */g, ' ')}. Environment: ${environmentName(source.prefix, name)}.`,
      ),
    ),
    '.SH FILES',
    ...Object.entries(files).flatMap(([path, about]) => item(path, about)),
    '.SH SEE ALSO',
    `.BR ${escaped(seeAlso)} (1)`,
  ].join('\n')}\n`;
}

function synopsis({ path, usage }: CommandInfo): string {
  return `\\fB${escaped(path.join(' '))}\\fR ${escaped(usage)}`;
}

function described(command: CommandInfo): string[] {
  const flags = command.flags.filter(({ names }) => command.path.length === 1 || !names.includes('--help'));
  return [
    escaped(command.about),
    ...command.arguments.flatMap(({ term, about }) => item(term, about)),
    ...flags.flatMap(({ term, about, value }) => {
      const choices = value?.is === 'words' ? ` (${value.words.map(({ word }) => word).join(', ')})` : '';
      return item(term, about + choices);
    }),
    ...paragraphs(command.more),
  ];
}

/** A paragraph with an indented line is an example or a table, and keeps its lines. */
function paragraphs(text: string): string[] {
  if (text === '') return [];
  return text
    .split(/\n{2,}/)
    .flatMap((one) => (/^ /m.test(one) ? ['.PP', '.nf', escaped(one), '.fi'] : ['.PP', escaped(one)]));
}

function item(term: string, about: string): string[] {
  return ['.TP', `\\fB${escaped(term)}\\fR`, escaped(about)];
}

const SPECIAL: Record<string, string> = { '\\': '\\e', '-': '\\-', "'": '\\(aq', '`': '\\(ga', '"': '\\(dq' };

/** What is typed from the page must be what the program takes: roff would make dashes and quotes pretty. */
function escaped(text: string): string {
  return text.replace(/[\\'`"-]|[^\n -~]/gu, (sign) => SPECIAL[sign] ?? codeOf(sign)).replace(/^\./gm, '\\&.');
}

function codeOf(sign: string): string {
  return `\\[u${(sign.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}]`;
}
