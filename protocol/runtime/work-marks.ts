/**
 * Tasks announce when they run, so that the event loop monitor (monitor/loop-watch.ts) can name the task that blocked
 * the loop. The marks use a process-wide diagnostics channel, and cost nothing without subscribers.
 */
import { channel } from 'node:diagnostics_channel';

export interface EventLoopTaskMark {
  /** The task's label for the log: constant text, optionally with peer or file ids. */
  name: string;
  edge: 'runs' | 'ends';
}

const marks = channel('distributed-galaxy:work');

export function markTaskForEventLoopMonitor(name: string, edge: EventLoopTaskMark['edge']): void {
  if (marks.hasSubscribers) marks.publish({ name, edge } satisfies EventLoopTaskMark);
}

/** Subscribes to task activity marks. Returns a function that unsubscribes. */
export function onEventLoopTaskMark(listener: (mark: EventLoopTaskMark) => void): () => void {
  const onMessage = (mark: unknown) => listener(mark as EventLoopTaskMark);
  marks.subscribe(onMessage);
  return () => void marks.unsubscribe(onMessage);
}
