/**
 * Work says here when it runs, so that the watch of the event loop (monitor/loop-watch.ts) can name what held it. The loop
 * belongs to the process and not to a part, so the marks travel on one of Node's diagnostics channels. They cost nothing
 * while nobody listens.
 */
import { channel } from 'node:diagnostics_channel';

export interface WorkMark {
  /** A fixed text, at most with ids of peers or files in it. It goes into the log. */
  name: string;
  edge: 'runs' | 'ends';
}

const marks = channel('distributed-galaxy:work');

export function markWork(name: string, edge: WorkMark['edge']): void {
  if (marks.hasSubscribers) marks.publish({ name, edge } satisfies WorkMark);
}

/** What it returns ends the listening. */
export function onWorkMark(listener: (mark: WorkMark) => void): () => void {
  const heard = (mark: unknown) => listener(mark as WorkMark);
  marks.subscribe(heard);
  return () => void marks.unsubscribe(heard);
}
