/**
 * Reactive network state, updated from the coordinator's event stream. The stream is read with `fetch`, because an
 * EventSource cannot send the session key and stops reconnecting after a 502. Unchanged rows keep their object
 * identity, so Vue does not render them again.
 */
import { ref, shallowRef } from 'vue';
import { sleep } from '../../../protocol/runtime/clock.js';
import type {
  DashboardFeedUpdate,
  DashboardMapUserFlow,
  DashboardNetworkSummary,
  DashboardNodeRow,
} from '../../watch/views.js';
import { clock } from './clock.js';
import { sendApiRequest } from './session.js';

/** The connection is considered dead after this long without data. The coordinator sends an update every second. */
const SILENCE_MS = 10_000;
const RETRY_MS = { first: 500, most: 5000 };

export const nodes = shallowRef<ReadonlyMap<string, DashboardNodeRow>>(new Map());
export const summary = shallowRef<DashboardNetworkSummary>();
export const ways = shallowRef<readonly DashboardMapUserFlow[]>([]);
/** The coordinator's time at the last update. */
export const now = ref(0);
/** The connection error to display, or an empty string while updates are arriving. */
export const connectionError = ref('');

function apply(update: DashboardFeedUpdate): void {
  if (update.isWhole || update.nodes.length + update.gone.length > 0) {
    const next = new Map(update.isWhole ? [] : nodes.value);
    for (const changed of update.nodes)
      next.set(changed.peerId, { ...next.get(changed.peerId), ...changed } as DashboardNodeRow);
    for (const peer of update.gone) next.delete(peer);
    nodes.value = next;
  }
  if (update.summary) summary.value = update.summary;
  if (update.ways) ways.value = update.ways;
  now.value = update.now;
  connectionError.value = '';
}

async function listen(stopped: AbortSignal, onUpdate: () => void): Promise<void> {
  const silent = new AbortController();
  let cancel = clock.after(SILENCE_MS, () => silent.abort());
  try {
    const { body } = await sendApiRequest('GET', 'feed', undefined, AbortSignal.any([stopped, silent.signal]));
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (;;) {
      const chunk = await reader?.read().catch(() => undefined);
      if (chunk?.value === undefined) throw new Error('The connection to the coordinator was lost.');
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

/** Follows the event stream, reconnecting with backoff until `stopped` is aborted. */
export async function subscribeToDashboardFeed(stopped: AbortSignal): Promise<void> {
  let pauseMs = RETRY_MS.first;
  while (!stopped.aborted) {
    await listen(stopped, () => {
      pauseMs = RETRY_MS.first;
    }).catch((error: Error) => {
      if (!stopped.aborted) connectionError.value = error.message;
    });
    await sleep(clock, pauseMs, stopped).catch(() => {});
    pauseMs = Math.min(RETRY_MS.most, pauseMs * 2);
  }
}
