/**
 * A shell reports only the last exit code of a pipeline or list, so a job can succeed although one of its programs
 * never started. This file recognises that from standard error. Pure.
 */
import { basename } from 'node:path';

export const MISSING_PROGRAM_NOTE =
  "A program or script of this tool could not be started, so the result may be incomplete. The job's standard error names it.";

/** What bash, dash, the loader, Perl, Python, R and Java say. Each captures the name of what is missing. */
const REPORTS = [
  /^\S+: (?:line )?\d+: (\S+): (?:command )?not found$/gm,
  /^(\S+): error while loading shared libraries: /gm,
  /^Can't open perl script "([^"\n]+)"/gm,
  /^\S*python[\d.]*: can't open file '([^'\n]+)'/gm,
  /^Fatal error: cannot open file '([^'\n]+)'/gm,
  /^Error: Unable to access jarfile (.+)$/gm,
];
const QUOTED_SEPARATORS = /'[^']*'|"(?:[^"\\]|\\.)*"/g;
/** A pipeline, and whether a fallback follows that does more than fail. */
const PIPELINE =
  /((?:[^;&|\n]|\|(?!\|)|(?<=[<>|])&|&(?=>))+)(\|\|(?!\s*(?:[{(][^{}()]{0,500}?)?\b(?:false\b|exit\b(?!\s+0))))?/g;
const PROCESS_SUBSTITUTION = /[<>]\([^()]*/g;
const VERSION_QUERY = /\s(?:--?version|version|-[vV])\s*(?:2>&1\s*)?\|/;

export interface MissingProgram {
  /** The name of its file, without the folder. */
  name: string;
  /** Whether it was to feed another program, which has then worked on an empty input. */
  isInPipeline: boolean;
}

export function findMissingProgram(commandLine: string, stderr: string): MissingProgram | undefined {
  const reported = REPORTS.flatMap((report) => Array.from(stderr.matchAll(report), ([, path = '']) => basename(path)));
  if (reported.length === 0) return undefined;
  const piped = listPipedWords(commandLine);
  const found = reported.map((name) => ({ name, isInPipeline: piped.has(name) }));
  return found.find(({ isInPipeline }) => isInPipeline) ?? found[0];
}

export function describeMissingProgram({ name }: MissingProgram): string {
  return `${name} could not be started, so the next program of the tool got no data. Ask the administrator to install the programs that the tool requires.`;
}

/** Lists the words and file names in the commands that feed a pipe, unless the wrapper expects them to fail. */
function listPipedWords(commandLine: string): Set<string> {
  const plain = commandLine.replace(QUOTED_SEPARATORS, (quoted) => quoted.replace(/[;&|\n]/g, ' '));
  const words = Array.from(plain.matchAll(PIPELINE)).flatMap(([, pipeline = '', fallback]) => {
    if (fallback !== undefined || VERSION_QUERY.test(pipeline)) return [];
    const feeding = [pipeline.slice(0, pipeline.lastIndexOf('|') + 1), ...(pipeline.match(PROCESS_SUBSTITUTION) ?? [])];
    return feeding.join(' ').split(/[\s'"/()`|]+/);
  });
  return new Set(words);
}
