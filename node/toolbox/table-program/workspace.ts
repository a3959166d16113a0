/** The memory limit of Sort, Group and Join, and the temporary files that take what exceeds it (decision 095). */
import { join } from 'node:path';

export class TableWorkspace {
  private files = 0;

  /** @param blockBytesMax The size of the lines that are sorted or indexed at once. Other limits derive from it. */
  constructor(
    private readonly folder = '.',
    readonly blockBytesMax = 48 * 2 ** 20,
  ) {}

  /**
   * Returns an unused path. A file must keep its name while it is open, because the node measures a job's disk use by
   * listing its folder. The node removes that folder, also after a failure.
   */
  createPath(): string {
    return join(this.folder, `spill-${this.files++}`);
  }
}
