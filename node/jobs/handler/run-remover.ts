/**
 * Removes runs. All but small ones go with `rm`, which waiting shells start, because forking Node.js takes milliseconds.
 * Sending each file through the thread pool takes several times the CPU time.
 */
import { rmSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import {
  getJobRunStateFilePath,
  getJobRunStateFolder,
  removeJobRunFolders,
  removeStagedInputs,
} from '../run-folder/run-state.js';
import { removeIfSmall } from '../run-folder/small-trees.js';
import { lstatIfExists } from '../run-folder/work-files.js';
import { type PrestartedJobSupervisorShell, prestartJobSupervisorShell } from '../runners/local.js';
import type { SpareRunFolders } from './spare-folders.js';

/** Further removals use the thread pool, so that they do not wait behind large folders. */
const SHELLS_MAX = 8;
const SCRIPT = `while IFS= read -r run; do rm -rf -- "${getJobRunStateFolder('$run')}" "$run" </dev/null >&2; echo; done`;

export class JobRunRemover {
  private readonly idle: PrestartedJobSupervisorShell[] = [];
  private busyShells = 0;
  private isClosed = false;

  constructor(
    private readonly deps: { spares: Pick<SpareRunFolders, 'keep'> },
    private readonly options: { path: string },
  ) {}

  /** Has the effect of `removeJobRunFolders`, to which it leaves a run in the shared folder, and whatever `rm` leaves. */
  async remove(folder: string): Promise<void> {
    if (isAbsolute(folder) && !folder.includes('\n') && lstatIfExists(folder)?.isDirectory()) {
      await removeStagedInputs(folder);
      // `rm` goes on after an error, and a run that has lost some of its files must never be recovered.
      rmSync(getJobRunStateFilePath(folder, 'run.json'), { force: true });
      if (this.deps.spares.keep(folder) || removeIfSmall([getJobRunStateFolder(folder), folder])) return;
      if (this.busyShells < SHELLS_MAX) await this.removeInShell(folder);
    }
    if (lstatIfExists(folder) || lstatIfExists(getJobRunStateFolder(folder))) await removeJobRunFolders(folder);
  }

  close(): void {
    this.isClosed = true;
    for (const shell of this.idle.splice(0)) shell.dismiss();
  }

  private async removeInShell(folder: string): Promise<void> {
    const environment = { PATH: `/usr/bin:/bin:${this.options.path}` };
    const shell =
      this.idle.pop() ?? prestartJobSupervisorShell(['/bin/sh', '-c', SCRIPT, 'galaxy-remove'], environment);
    shell.tell(folder);
    this.busyShells += 1;
    await shell.changed;
    this.busyShells -= 1;
    if (shell.isFree && !this.isClosed) this.idle.push(shell);
    else shell.dismiss();
  }
}
