/** What the status of a node, and of the repository, says of bytes that nothing refers to any more. */
import { counted, inBytes } from '../runtime/text/amounts.js';
import type { DeletionStatus } from './deletion.js';

const NAMED_MAX = 10;

/** Nothing when nothing waits and nothing is wrong. */
export function deletionText({ waiting, heldUp, problem }: DeletionStatus): string[] {
  const lines: string[] = [];
  if (waiting.objects > 0) {
    lines.push(`To be deleted: ${amount(waiting)} that nothing refers to any more, each after its grace period`);
  }
  for (const { name, ...held } of heldUp.by.slice(0, NAMED_MAX)) {
    lines.push(`Held up by ${name}: ${amount(held)}; it has not reported its changes since`);
  }
  if (heldUp.by.length > NAMED_MAX) lines.push(`… and by ${heldUp.by.length - NAMED_MAX} more`);
  if (problem !== null) lines.push(`Nothing is deleted: ${problem}`);
  return lines;
}

function amount({ objects, bytes }: { objects: number; bytes: number }): string {
  return `${counted(objects, 'file')}, ${inBytes(bytes)}`;
}
