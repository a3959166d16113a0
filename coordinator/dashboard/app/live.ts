/**
 * The network as the feed tells it. The stream is read with `fetch`, because an EventSource cannot send the session's key and
 * gives up for good when a proxy answers 502. A row that did not change stays the same object, so Vue does not draw it again.
 */
import { ref, shallowRef } from 'vue';
import { sleep } from '../../../protocol/runtime/clock.js';
import type { NetworkSummary, NodeRow, Update, Way } from '../../watch/views.js';
import { clock } from './clock.js';
import { send } from './session.js';

/** The coordinator says something each second. */
const SILENCE_MS = 10_000;
const RETRY_MS = { first: 500, most: 5000 };

export const nodes = shallowRef<ReadonlyMap<string, NodeRow>>(new Map());
export const summary = shallowRef<NetworkSummary>();
export const ways = shallowRef<readonly Way[]>([]);
/** By the coordinator's clock, as of the last update. */
export const now = ref(0);
/** Why the page is not live. It is empty while it is. */
export const lineProblem = ref('');

function apply(update: Update): void {
  if (update.isWhole || update.nodes.length + update.gone.length > 0) {
    const next = new Map(update.isWhole ? [] : nodes.value);
    for (const changed of update.nodes)
      next.set(changed.peerId, { ...next.get(changed.peerId), ...changed } as NodeRow);
    for (const peer of update.gone) next.delete(peer);
    nodes.value = next;
  }
  if (update.summary) summary.value = update.summary;
  if (update.ways) ways.value = update.ways;
  now.value = update.now;
  lineProblem.value = '';
}

async function listen(stopped: AbortSignal, onUpdate: () => void): Promise<void> {
  const silent = new AbortController();
  let cancel = clock.after(SILENCE_MS, () => silent.abort());
  try {
    const { body } = await send('GET', 'feed', undefined, AbortSignal.any([stopped, silent.signal]));
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (;;) {
      const chunk = await reader?.read().catch(() => undefined);
      if (chunk?.value === undefined) throw new Error('The connection to the coordinator broke.');
      cancel();
      cancel = clock.after(SILENCE_MS, () => silent.abort());
      const frames = (rest + chunk.value).split('\n\n');
      rest = frames.pop() ?? '';
      for (const frame of frames) apply(JSON.parse(frame.slice('data: '.length)));
      onUpdate();
    }
  } finally {
    cancel();
    silent.abort();
  }
}

/** Connects again and again until it is stopped. */
export async function follow(stopped: AbortSignal): Promise<void> {
  let pauseMs = RETRY_MS.first;
  while (!stopped.aborted) {
    await listen(stopped, () => {
      pauseMs = RETRY_MS.first;
    }).catch((error: Error) => {
      if (!stopped.aborted) lineProblem.value = error.message;
    });
    await sleep(clock, pauseMs, stopped).catch(() => {});
    pauseMs = Math.min(RETRY_MS.most, pauseMs * 2);
  }
}
