/**
 * What a run is called among those of all nodes that share a machine, an engine or a batch system. Two of them may run the same
 * job, but never in the same folder. Runs outlive an upgrade and are found by these names, so the names must never change.
 */
import { createHash } from 'node:crypto';

/** `stem` is for people who read a list of such names. */
export function runName(stem: string, folder: string): string {
  return `galaxy-${stem}-${createHash('sha256').update(folder).digest('hex').slice(0, 8)}`;
}
