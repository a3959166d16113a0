/** Works out the words that start this program from a shell. In a clone, the program is not on the PATH. */
import { existsSync, realpathSync } from 'node:fs';
import { delimiter, isAbsolute, join } from 'node:path';

export interface RunningProgram {
  /** The script, as the process was given it. */
  script: string;
  /** The Node.js that runs it. */
  execPath: string;
  /** The variable PATH. */
  searchPath: string;
}

/** Returns the program's name if that starts it, and otherwise words that work in any working directory. */
export function findLaunchWords(program: string, { script, execPath, searchPath }: RunningProgram): string[] {
  // npm adds these folders only for the command that it runs.
  const folders = searchPath.split(delimiter).filter((one) => isAbsolute(one) && !one.endsWith('node_modules/.bin'));
  const find = (name: string) => folders.map((folder) => join(folder, name)).find((file) => existsSync(file));
  const isSameFile = (found: string | undefined, file: string) =>
    found !== undefined && existsSync(file) && realpathSync(found) === realpathSync(file);
  const installed = find(program);
  // A package's launcher gives the script a name without ".js". Another installation may be of another version.
  if (script.endsWith('.js') ? isSameFile(installed, script) : installed !== undefined) return [program];
  return [isSameFile(find('node'), execPath) ? 'node' : execPath, script];
}
