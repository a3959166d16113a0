<script setup lang="ts">
import { ref, shallowRef, watch } from 'vue';
import type { DashboardDrainReceipt } from '../../../watch/views.js';
import { formatBytes, formatCount, formatDateTime, pluralise } from '../format.js';
import { nodes } from '../live.js';
import ProblemNote from '../parts/problem-note.vue';
import { useAction, useApiQuery } from '../requests.js';
import { requestJson } from '../session.js';

const VERDICTS = {
  valid: { word: 'Valid', tone: 'good' },
  void: { word: 'Void', tone: 'bad' },
  unconfirmed: { word: 'Not confirmed', tone: 'warn' },
} as const;

/** Changes whenever a node gets or loses its receipt. */
const drained = () => [...nodes.value.values()].flatMap(({ receipt }) => receipt ?? []).join();
const { response, problem: listProblem } = useApiQuery<DashboardDrainReceipt[]>(() => 'receipts', { again: drained });
const { problem, act } = useAction();
const text = ref('');
const verified = shallowRef<DashboardDrainReceipt>();
let edits = 0;

function clearVerdict(): void {
  [verified.value, problem.value] = [undefined, ''];
  edits += 1;
}
// A verdict must not outlive the text or the state of the network that it is about.
watch([text, drained], clearVerdict, { flush: 'sync' });

function explain({ standing: { state, reason }, leftovers }: DashboardDrainReceipt): string {
  return state === 'valid' ? leftovers : `Keep the data folder, because ${reason}.`;
}

async function download(number: number): Promise<void> {
  const receipt = await requestJson<{ text: string }>('GET', `receipts/${number}`);
  const href = `data:application/octet-stream,${encodeURIComponent(`${receipt.text}\n`)}`;
  Object.assign(document.createElement('a'), { href, download: `drain-${number}.receipt` }).click();
}

async function verify(): Promise<void> {
  clearVerdict();
  const asked = edits;
  try {
    const receipt = await requestJson<DashboardDrainReceipt>('POST', 'receipts/verify', { text: text.value });
    if (asked === edits) verified.value = receipt;
  } catch (error) {
    if (asked === edits) throw error;
  }
}

async function take({ target }: Event): Promise<void> {
  const file = (target as HTMLInputElement).files?.[0];
  if (file === undefined) return;
  clearVerdict();
  if (file.size > 500_000) throw new Error('This file is too large to be a receipt. Choose another one.');
  text.value = await file.text();
  await verify();
}
</script>

<template>
  <h1>Receipts</h1>
  <section class="card">
    <p>
      A receipt is the coordinator's signed confirmation that all data of a drained node is stored elsewhere. It becomes
      void if the node starts again.
    </p>
    <ProblemNote :text="listProblem" />
    <table v-if="response?.length">
      <thead>
        <tr>
          <th scope="col">Node</th>
          <th scope="col">State</th>
          <th scope="col" class="wide">Issued</th>
          <th scope="col" class="number wide">Accounts</th>
          <th scope="col" class="number wide">Files</th>
          <th scope="col" class="number wide">Size</th>
          <th scope="col" class="number wide">Fewest copies</th>
          <th scope="col" class="number">Action</th>
        </tr>
      </thead>
      <tbody>
        <tr v-for="one in response" :key="one.number">
          <th scope="row">{{ one.name }} <p class="quiet">Receipt {{ one.number }}. {{ explain(one) }}</p></th>
          <td>{{ VERDICTS[one.standing.state].word }}</td>
          <td class="wide">{{ formatDateTime(one.issuedAt) }}</td>
          <td class="number wide">{{ formatCount(one.accounts) }}</td>
          <td class="number wide">{{ formatCount(one.blobs) }}</td>
          <td class="number wide">{{ formatBytes(one.bytes) }}</td>
          <td class="number wide">{{ one.copiesLeast }}</td>
          <td class="number">
            <button
              type="button"
              :aria-label="`Download receipt ${one.number}`"
              @click="act(() => download(one.number))"
            >
              Download
            </button>
          </td>
        </tr>
      </tbody>
    </table>
    <p v-else-if="response" class="empty">No node has been drained yet.</p>
  </section>
  <form class="card" @submit.prevent="act(verify)">
    <h2>Verify a receipt</h2>
    <label>Choose its file <input type="file" @change="act(() => take($event))"></label>
    <label>Or paste its text <textarea v-model="text" rows="3" required spellcheck="false" /></label>
    <div class="row end"><button type="submit" class="primary">Verify</button></div>
    <ProblemNote :text="problem" />
    <p v-if="verified" class="note" :class="VERDICTS[verified.standing.state].tone" role="status">
      {{ VERDICTS[verified.standing.state].word }}. This coordinator signed it on
      {{ formatDateTime(verified.issuedAt) }}.
      {{ verified.name }} was drained with {{ pluralise(verified.accounts, 'account') }} and
      {{ pluralise(verified.blobs, 'file') }} ({{ formatBytes(verified.bytes) }}). {{ explain(verified) }}
    </p>
  </form>
</template>
