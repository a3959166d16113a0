/** Reads what a run's shell has reported about programs that were missing or crashed (runners/program-checks.ts). */
import { open } from 'node:fs/promises';
import { constants } from 'node:os';
import { basename } from 'node:path';
import { withoutControlCharacters } from '../../../protocol/runtime/text/text.js';
import { getJobRunFolderPaths } from '../run-spec.js';
import { resolveFileInsideJobFolder } from './work-files.js';

/** SIGPIPE is how a pipeline ends early. The others end no program, so their codes are a program's own. */
const HARMLESS_SIGNAL = /^SIG(?:PIPE|CHLD|CONT|STOP|TSTP|TTIN|TTOU|URG|WINCH)$/;
const SIGNALS_BY_EXIT_CODE = new Map(
  Object.entries(constants.signals)
    .filter(([name]) => !HARMLESS_SIGNAL.test(name))
    // A signal can have two names, such as SIGABRT and SIGIOT. Reversing the list keeps the first name in the map.
    .reverse()
    .map(([name, number]) => [128 + number, name]),
);
const REPORT_BYTES_MAX = 4096;
const NAME_CHARS_MAX = 100;

export const NOT_STARTED_EXIT_CODES: readonly number[] = [126, 127];
export const CRASH_EXIT_CODES: readonly number[] = [...SIGNALS_BY_EXIT_CODE.keys()];

/** Returns a sentence about the first program of a run that its shell has reported, if there is one. */
export async function readProgramFault(folder: string): Promise<string | undefined> {
  const path = getJobRunFolderPaths(folder).programFaults;
  const file = await resolveFileInsideJobFolder(folder, path, "The shell's report");
  if (file === undefined) return undefined;
  await using handle = await open(file);
  const { buffer, bytesRead } = await handle.read(Buffer.alloc(REPORT_BYTES_MAX));
  const [, code, program = ''] = /^(\d+) (.*)/.exec(buffer.toString('utf8', 0, bytesRead)) ?? [];
  const name = withoutControlCharacters(basename(program)).slice(0, NAME_CHARS_MAX);
  // The report is empty if the disk was full.
  return describeProgramFault(Number(code), name) ?? 'A program of this tool was missing or has crashed.';
}

/** Returns a sentence if the exit code is the shell's for a program that is missing or has crashed. */
export function describeProgramFault(exitCode: number, name = ''): string | undefined {
  const program = name || 'A program of this tool';
  if (NOT_STARTED_EXIT_CODES.includes(exitCode)) {
    const state = exitCode === 127 ? 'missing' : 'not executable';
    return `${program} could not be started: it, or something that it needs, is ${state}. Ask the administrator to install the programs that the tool requires.`;
  }
  const signal = SIGNALS_BY_EXIT_CODE.get(exitCode);
  const because = signal === 'SIGKILL' ? ' It may have used too much memory.' : '';
  return signal && `${program} was ended by signal ${signal}, so the result is incomplete.${because}`;
}
