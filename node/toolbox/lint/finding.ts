/** Lint findings in compiler style: location, problem and suggested fix. */
import type { WrapperSourcePosition } from '../errors.js';

export type LintLevel = 'error' | 'warning' | 'info';

export interface LintFinding {
  level: LintLevel;
  file: string;
  line: number;
  column?: number;
  /** Stable identifier of the lint rule, for scripts, such as `unknown-attribute`. */
  code: string;
  message: string;
  /** The suggested fix. */
  mend: string;
}

const FINDINGS_MAX = 500;

export class LintFindingCollector {
  private readonly list: LintFinding[] = [];
  private readonly seen = new Set<string>();

  add(
    level: LintLevel,
    code: string,
    { file, line, column }: WrapperSourcePosition,
    message: string,
    mend: string,
  ): void {
    // Report a problem in a macro once, however often the macro is expanded.
    const key = `${file}\0${line}\0${column ?? ''}\0${code}\0${message}`;
    if (this.seen.has(key) || this.list.length >= FINDINGS_MAX) return;
    this.seen.add(key);
    this.list.push({ level, file, line, ...(column === undefined ? {} : { column }), code, message, mend });
  }

  /** Whether the line already has a finding. */
  has({ file, line }: WrapperSourcePosition): boolean {
    return this.list.some((finding) => finding.file === file && finding.line === line);
  }

  /** Returns the findings sorted by file and position, starting with the file `first`. */
  sorted(first: string): LintFinding[] {
    const rank = (file: string) => (file === first ? 0 : 1);
    return [...this.list].sort(
      (a, b) =>
        rank(a.file) - rank(b.file) ||
        (a.file < b.file ? -1 : a.file > b.file ? 1 : 0) ||
        a.line - b.line ||
        (a.column ?? 0) - (b.column ?? 0),
    );
  }
}
