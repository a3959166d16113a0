/**
 * Generates completion scripts for bash, zsh and fish. Each script has a table of candidates by position, and a loop
 * that finds the position from the words typed so far. Running the program on each Tab would be too slow.
 *
 * The positions are `COMMAND:flags`, `COMMAND:--flag` for a flag's value, `COMMAND:1`, `COMMAND:2`, … for arguments,
 * and `COMMAND:rest` for a variadic argument. The first argument of a command group is a subcommand.
 */

import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import {
  type CliCommandInfo,
  flattenCommandTree,
  type ShellCompletionCandidates,
  type ShellCompletionWord,
} from './command-tree.js';

export const COMPLETION_SHELLS = ['bash', 'zsh', 'fish'] as const;
export type CompletionShell = (typeof COMPLETION_SHELLS)[number];

const ABOUT_CHARACTERS_MAX = 70;

interface CompletionTable {
  program: string;
  /** The name of the generated shell completion function. */
  own: string;
  /** Shell completion candidates by position on the command line. Positions with identical candidates share a row. */
  rows: { places: string[]; offer: ShellCompletionCandidates }[];
  /** Full names of all subcommands. */
  commands: string[];
}

export function renderCompletionScript(shell: CompletionShell, tree: CliCommandInfo): string {
  return { bash, zsh, fish }[shell](buildTable(tree));
}

function buildTable(tree: CliCommandInfo): CompletionTable {
  const rows = new Map<string, CompletionTable['rows'][number]>();
  const commands = flattenCommandTree(tree);
  for (const command of commands) {
    for (const [place, offer] of listPositions(command)) {
      const key = JSON.stringify(offer);
      const row = rows.get(key) ?? { places: [], offer };
      row.places.push(`${command.path.join(' ')}:${place}`);
      rows.set(key, row);
    }
  }
  const program = tree.path.join(' ');
  return {
    program,
    own: `_${program.replace(/\W/g, '_')}`,
    rows: [...rows.values()],
    commands: commands.slice(1).map(({ path }) => path.join(' ')),
  };
}

function listPositions(command: CliCommandInfo): [string, ShellCompletionCandidates][] {
  const flags = command.flags.flatMap(({ names, about }) => names.map((word) => ({ word, about })));
  const places: [string, ShellCompletionCandidates][] = [['flags', { is: 'words', words: flags }]];
  for (const { names, value } of command.flags) {
    if (value !== undefined) for (const name of names) places.push([name, value]);
  }
  const subcommands = command.commands.map(({ path, about }) => ({ word: path.at(-1) ?? '', about }));
  if (subcommands.length > 0) return [...places, ['1', { is: 'words', words: subcommands }]];
  for (const [index, { isRepeated, value }] of command.arguments.entries()) {
    places.push([isRepeated ? 'rest' : String(index + 1), value]);
  }
  return places;
}

function getWords(offer: ShellCompletionCandidates): ShellCompletionWord[] {
  return 'words' in offer ? offer.words : [];
}

/** Returns the first sentence of a description, truncated to fit next to a completion. */
function shortenDescription(about: string): string {
  const [sentence = ''] = about.split(/\.(?:\s|$)|\n/);
  if (sentence.length <= ABOUT_CHARACTERS_MAX) return sentence;
  return `${sentence.slice(0, ABOUT_CHARACTERS_MAX).replace(/\s+\S*$/, '')}...`;
}

/** Renders the completion table as shell functions that work in both bash and zsh. */
function tableFunctions(
  { own, rows, commands }: CompletionTable,
  entry: (word: ShellCompletionWord) => string,
): string {
  const cases = rows.map(({ places, offer }) => {
    const offered = getWords(offer).map((word) => quoteForShell(entry(word)));
    return `    ${places.map(quoteForShell).join('|')})\n      kind=${offer.is} offered=(${offered.join(' ')}) ;;`;
  });
  return `${own}_offer() {
  case $1 in
${cases.join('\n')}
    *) return 1 ;;
  esac
}

# Sets kind and offered for the last of the words, which is the one being typed.
${own}_find() {
  local name=$1 flag= count=1
  shift
  while (($# > 1)); do
    if [[ -n $flag ]]; then flag=
    elif [[ $1 == -* ]]; then ${own}_offer "\${name}:$1" && flag=$1
    else
      case "$name $1" in
        ${commands.map(quoteForShell).join('|')}) name="$name $1" ;;
        *) count=$((count + 1)) ;;
      esac
    fi
    shift
  done
  if [[ -n $flag ]]; then ${own}_offer "\${name}:$flag"
  elif [[ $1 == --*=* ]]; then ${own}_offer "\${name}:\${1%%=*}"
  elif [[ $1 == -* ]]; then ${own}_offer "\${name}:flags"
  else ${own}_offer "\${name}:$count" || ${own}_offer "\${name}:rest" || ${own}_offer "\${name}:flags"
  fi
}
`;
}

function bash(table: CompletionTable): string {
  const { program, own } = table;
  return `# Completion of ${program} for bash.
${tableFunctions(table, ({ word }) => word)}
${own}() {
  local kind= offered=() typed=() rest=\${COMP_LINE:0:COMP_POINT} index word
  # Bash also ends a word at "=", ":" and "@". Rejoin words that no space separates.
  for ((index = 0; index <= COMP_CWORD; index++)); do
    word=\${COMP_WORDS[index]}
    if ((index == 0)) || [[ $rest == [[:space:]]* ]]; then typed+=("$word"); else typed[\${#typed[@]} - 1]+=$word; fi
    rest=\${rest#*"$word"}
  done
  COMPREPLY=()
  ${own}_find ${program} "\${typed[@]:1}" || return 0
  word=\${typed[\${#typed[@]} - 1]}
  [[ $word == --*=* ]] && word=\${word#*=}
  case $kind in
    files) compopt -o default ;;
    folders) compopt -o dirnames ;;
    settings) compopt -o nospace; [[ $word == *=* ]] && return 0 ;;
  esac
  for word in "\${offered[@]}"; do
    [[ $word == "$2"* ]] && COMPREPLY+=("$word")
  done
  return 0
}

complete -F ${own} ${program}
`;
}

function zsh(table: CompletionTable): string {
  const { program, own } = table;
  const entry = ({ word, about }: ShellCompletionWord) =>
    `${word.replaceAll(':', '\\:')}${about === '' ? '' : `:${shortenDescription(about)}`}`;
  return `#compdef ${program}
# Completion of ${program} for zsh.
${tableFunctions(table, entry)}
${own}() {
  local kind
  local -a offered
  ${own}_find ${program} "\${(@)words[2,CURRENT]}" || return 1
  [[ $PREFIX == --*=* ]] && compset -P 1 '*='
  case $kind in
    files) _files ;;
    folders) _files -/ ;;
    words) _describe ${program} offered ;;
    settings) _describe option offered -S '' ;;
    *) return 1 ;;
  esac
}

# From a folder of fpath this file is the body of a function, and is run for the first Tab. Otherwise it was sourced.
compdef ${own} ${program}
if [[ $funcstack[1] == _${program} ]]; then ${own} "$@"; fi
`;
}

function fish({ program, own, rows, commands }: CompletionTable): string {
  const text = (plain: string) => `'${plain.replace(/['\\]/g, '\\$&')}'`;
  const cases = rows.map(({ places, offer }) => {
    const lines = [offer.is, ...getWords(offer).map(({ word, about }) => `${word}\t${shortenDescription(about)}`)];
    return `        case ${places.map(text).join(' ')}\n            printf '%s\\n' ${lines.map(text).join(' ')}`;
  });
  return `# Completion of ${program} for fish.
function ${own}_offer
    switch $argv[1]
${cases.join('\n')}
        case '*'
            return 1
    end
end

function ${own}
    set -l name ${program}
    set -l flag
    set -l count 1
    for word in (commandline -opc)[2..]
        if set -q flag[1]
            set flag
        else if string match -q -- '-*' $word
            ${own}_offer "$name:$word" >/dev/null; and set flag $word
        else if contains -- "$name $word" ${commands.map(text).join(' ')}
            set name "$name $word"
        else
            set count (math $count + 1)
        end
    end
    set -l word (commandline -ct)
    set -l before ''
    set -l places $count rest flags
    if set -q flag[1]
        set places $flag
    else if string match -q -- '--*=*' "$word"
        set -l parts (string split -m 1 = -- $word)
        set places $parts[1]
        set before $parts[1]=
        set word $parts[2]
    else if string match -q -- '-*' "$word"
        set places flags
    end
    for place in $places
        set -l offered (${own}_offer "$name:$place"); or continue
        switch $offered[1]
            case files
                set offered files (__fish_complete_path "$word")
            case folders
                set offered folders (__fish_complete_directories "$word")
        end
        string join \\n -- $before$offered[2..]
        return
    end
end

complete -c ${program} -e
complete -c ${program} -f -a '(${own})'
`;
}
