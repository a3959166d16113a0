/** The flags that `workflow run` shares with the commands that change a run's samples. */
import type { Command } from 'commander';
import { collectRepeatedFlag } from '../../cli/arguments.js';

export interface FileFlags {
  input: string[];
  datatype: string[];
  dbkey: string[];
}

export const OUTPUT_FLAG = ['--output <folder>', "a new or empty folder for the workflow's outputs"] as const;

export function addFileFlags(command: Command, inputHelp: string): Command {
  const datatypeHelp = "the datatype of an input's files (by default it is detected)";
  return command
    .option('--input <name=value>', inputHelp, collectRepeatedFlag, [])
    .option('--datatype <name=type>', datatypeHelp, collectRepeatedFlag, [])
    .option('--dbkey <name=build>', "the genome build of an input's files, such as hg38", collectRepeatedFlag, []);
}
