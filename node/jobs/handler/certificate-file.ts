/** The file of certificate authorities that the local runs of a node share. */
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { lstatIfExists } from '../run-folder/work-files.js';
import { JOB_AUTHORITIES_FOLDER } from '../run-spec.js';

export class SharedCertificateFile {
  /** Derived from the content, so that a restart with other authorities leaves the file of running tools alone. */
  private readonly name: string;
  private verifiedStamp: string | undefined;

  constructor(readonly text: string) {
    this.name = `${createHash('sha256').update(text).digest('hex').slice(0, 16)}.pem`;
  }

  /** Returns the file's path. Writes it only if it is missing, or if a power failure or an unisolated tool changed it. */
  ensureIn(jobsFolder: string): string {
    const file = join(jobsFolder, JOB_AUTHORITIES_FOLDER, this.name);
    if (this.isIntact(file)) return file;
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
    const draft = `${file}.${process.pid}`;
    writeFileSync(draft, this.text, { mode: 0o600 });
    renameSync(draft, file);
    return file;
  }

  private isIntact(file: string): boolean {
    const stat = lstatIfExists(file);
    if (!stat?.isFile() || stat.size !== Buffer.byteLength(this.text)) return false;
    const stamp = `${stat.ino} ${stat.ctimeMs}`;
    if (stamp !== this.verifiedStamp && readFileSync(file, 'utf8') !== this.text) return false;
    this.verifiedStamp = stamp;
    return true;
  }
}
