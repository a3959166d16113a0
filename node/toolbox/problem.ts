/** Diagnostics for wrappers and configuration files: problems that prevent loading, and notes that do not. */
import { basename } from 'node:path';
import { describeError, getErrorMessage, isDomainError, sanitiseForDisplay } from '../../protocol/runtime/errors.js';

export function toToolLoadProblem(file: string, error: unknown): ToolLoadProblem {
  if (!isDomainError(error)) return { file, line: undefined, message: sanitiseForDisplay(getErrorMessage(error)) };
  const { line, file: named } = error.data;
  const place = { line: typeof line === 'number' ? line : undefined, message: describeError(error) };
  if (typeof named !== 'string' || named === '' || named === file) return { file, ...place };
  // The wrapper is named too, because a macro file does not show which tools import it.
  const message = `${place.message} The file is imported by ${sanitiseForDisplay(basename(file))}.`;
  return { file: named, wrapper: file, ...place, message };
}

export interface ToolLoadProblem {
  file: string;
  /** The wrapper that failed to load, when `file` is one of its imports. */
  wrapper?: string;
  line: number | undefined;
  /** Names the unsupported or invalid construct, and suggests a fix. */
  message: string;
}

/** A non-fatal diagnostic about a wrapper feature that has no effect on this node. */
export interface ToolWrapperWarning {
  file: string;
  line: number;
  message: string;
  /** A suggested fix, if the wrapper's author needs to act. */
  mend?: string;
}
