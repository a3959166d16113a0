<script setup lang="ts">
import { ref, shallowRef } from 'vue';
import type { DashboardDrainReceipt } from '../../../watch/views.js';
import { formatBytes, formatCount, formatDateTime, pluralise } from '../format.js';
import { nodes } from '../live.js';
import ProblemNote from '../parts/problem-note.vue';
import { useAction, useApiQuery } from '../requests.js';
import { requestJson } from '../session.js';

const drained = () => [...nodes.value.values()].filter(({ receipt }) => receipt !== null).length;
const { response, problem: listProblem } = useApiQuery<DashboardDrainReceipt[]>(() => 'receipts', { again: drained });
const { problem, act } = useAction();
const text = ref('');
const valid = shallowRef<DashboardDrainReceipt>();

async function download(number: number): Promise<void> {
  const receipt = await requestJson<{ text: string }>('GET', `receipts/${number}`);
  const href = `data:application/octet-stream,${encodeURIComponent(`${receipt.text}\n`)}`;
  Object.assign(document.createElement('a'), { href, download: `drain-${number}.receipt` }).click();
}

async function verify(): Promise<void> {
  valid.value = undefined;
  valid.value = await requestJson<DashboardDrainReceipt>('POST', 'receipts/verify', { text: text.value });
}

async function take({ target }: Event): Promise<void> {
  const file = (target as HTMLInputElement).files?.[0];
  if (file === undefined) return;
  if (file.size > 500_000) throw new Error('This file is too large to be a receipt. Choose another one.');
  text.value = await file.text();
  await verify();
}
</script>

<template>
  <h1>Receipts</h1>
  <section class="card">
    <p>A receipt is the coordinator's signed confirmation that all data of a drained node is stored elsewhere.</p>
    <ProblemNote :text="listProblem" />
    <table v-if="response?.length">
      <thead>
        <tr>
          <th scope="col">Node</th>
          <th scope="col">Issued</th>
          <th scope="col" class="number wide">Accounts</th>
          <th scope="col" class="number wide">Files</th>
          <th scope="col" class="number wide">Size</th>
          <th scope="col" class="number wide">Fewest copies</th>
          <th scope="col" class="number">Action</th>
        </tr>
      </thead>
      <tbody>
        <tr v-for="one in response" :key="one.number">
          <th scope="row">{{ one.name }} <p class="quiet">Receipt {{ one.number }}</p></th>
          <td>{{ formatDateTime(one.issuedAt) }}</td>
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
    <p v-if="valid" class="note good" role="status">
      Valid. This coordinator signed it on {{ formatDateTime(valid.issuedAt) }}. {{ valid.name }} was drained with
      {{ pluralise(valid.accounts, 'account') }} and {{ pluralise(valid.blobs, 'file') }} ({{
        formatBytes(valid.bytes)
      }}).
    </p>
  </form>
</template>
