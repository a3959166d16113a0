/**
 * Names runs uniquely among nodes that share a machine, container engine or batch system. Two nodes may run the same
 * job, but never in the same folder. The format must never change: runs survive upgrades and are found by name.
 */
import { createHash } from 'node:crypto';

/** Returns a unique run name from a human-readable `stem` and a hash of the run's folder. */
export function buildUniqueJobRunName(stem: string, folder: string): string {
  return `galaxy-${stem}-${createHash('sha256').update(folder).digest('hex').slice(0, 8)}`;
}
