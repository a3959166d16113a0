/** Decides which jobs must not run without a sandbox, and words the consequence. Pure. */
import type { JobIsolationProblem } from '../run-spec.js';

export type IsolationMode = 'auto' | 'required' | 'off';

/** The jobs that fail where bubblewrap does not work. */
export type RefusedJobs = 'all' | 'unbundled' | 'none';

export interface IsolationProblemReport extends JobIsolationProblem {
  refused: RefusedJobs;
}

/**
 * Any installed wrapper may run a user's code, and nothing in it tells reliably. The bundled tools run none: they
 * interpret users' expressions themselves, or validate them.
 */
export function selectRefusedJobs(mode: IsolationMode, isReachable: boolean): RefusedJobs {
  if (mode === 'required') return 'all';
  return mode === 'auto' && isReachable ? 'unbundled' : 'none';
}

export function isSandboxRequired(refused: RefusedJobs, tool: { bundled?: boolean | undefined }): boolean {
  return refused === 'all' || (refused === 'unbundled' && !tool.bundled);
}

/** Formats the warning shown at startup, by `doctor` and on the node's page when jobs cannot be isolated. */
export function formatIsolationWarning({ cause, refused }: IsolationProblemReport): string {
  if (refused === 'all') return `No tool runs on this machine outside a container, because ${cause}.`;
  if (refused === 'unbundled')
    return `Only bundled tools and containers run on this machine, because other machines can reach the node and ${cause}.`;
  return `Jobs are not isolated from the node's data and keys, because ${cause}. They also share /tmp and shared memory.`;
}
