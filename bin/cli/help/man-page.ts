/** Renders a program's manual page in man(7) roff, with every command and configuration option. */
import { type OptionSpecs, toEnvironmentVariableName } from '../../../protocol/runtime/config/config.js';
import type { ProgramConfigSpec } from '../options.js';
import { type CliCommandInfo, flattenCommandTree } from './command-tree.js';

export interface ManPageInfo {
  version: string;
  source: ProgramConfigSpec<OptionSpecs>;
  /** Entries of the FILES section: descriptions by path. */
  files: Record<string, string>;
  seeAlso: string;
}

export function renderManPage(tree: CliCommandInfo, { version, source, files, seeAlso }: ManPageInfo): string {
  const program = tree.path.join(' ');
  const commands = flattenCommandTree(tree).slice(1);
  return `${[
    `.TH ${program.toUpperCase()} 1 "" "Distributed Galaxy ${version}" "User Commands"`,
    // Disable hyphenation and justification so that option names stay intact.
    '.nh',
    '.ad l',
    '.SH NAME',
    `${escapeRoff(program)} \\- ${escapeRoff(tree.about)}`,
    '.SH SYNOPSIS',
    synopsis(tree),
    '.SH DESCRIPTION',
    ...renderCommand(tree),
    '.SH COMMANDS',
    ...commands.flatMap((command) => [
      `.SS ${escapeRoff(command.path.join(' '))}`,
      synopsis(command),
      '.PP',
      ...renderCommand(command),
    ]),
    '.SH CONFIGURATION',
    escapeRoff(
      `Options come from ${source.configName} in the data folder. The environment overrides the file, and --set overrides both.`,
    ),
    ...Object.entries(source.specs).flatMap(([name, spec]) =>
      item(
        name,
        `${spec.doc}\nDefault: ${JSON.stringify(spec.default, null, 1).replace(/\n */g, ' ')}. Environment: ${toEnvironmentVariableName(source.prefix, name)}.`,
      ),
    ),
    '.SH FILES',
    ...Object.entries(files).flatMap(([path, about]) => item(path, about)),
    '.SH SEE ALSO',
    `.BR ${escapeRoff(seeAlso)} (1)`,
  ].join('\n')}\n`;
}

function synopsis({ path, usage }: CliCommandInfo): string {
  return `\\fB${escapeRoff(path.join(' '))}\\fR ${escapeRoff(usage)}`;
}

function renderCommand(command: CliCommandInfo): string[] {
  const flags = command.flags.filter(({ names }) => command.path.length === 1 || !names.includes('--help'));
  return [
    escapeRoff(command.about),
    ...command.arguments.flatMap(({ term, about }) => item(term, about)),
    ...flags.flatMap(({ term, about, value }) => {
      const choices = value?.is === 'words' ? ` (${value.words.map(({ word }) => word).join(', ')})` : '';
      return item(term, about + choices);
    }),
    ...paragraphs(command.more),
  ];
}

/** Converts text to roff paragraphs. A paragraph with an indented line is an example or table and is not reflowed. */
function paragraphs(text: string): string[] {
  if (text === '') return [];
  return text
    .split(/\n{2,}/)
    .flatMap((one) => (/^ /m.test(one) ? ['.PP', '.nf', escapeRoff(one), '.fi'] : ['.PP', escapeRoff(one)]));
}

function item(term: string, about: string): string[] {
  return ['.TP', `\\fB${escapeRoff(term)}\\fR`, escapeRoff(about)];
}

const SPECIAL: Record<string, string> = { '\\': '\\e', '-': '\\-', "'": '\\(aq', '`': '\\(ga', '"': '\\(dq' };

/**
 * Escapes text for roff, which would otherwise turn dashes and quotes into typographic ones that cannot be pasted into
 * a shell.
 */
function escapeRoff(text: string): string {
  return text
    .replace(/[\\'`"-]|[^\n -~]/gu, (character) => SPECIAL[character] ?? toUnicodeEscape(character))
    .replace(/^\./gm, '\\&.');
}

function toUnicodeEscape(character: string): string {
  return `\\[u${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}]`;
}
