<script setup lang="ts">
import { computed, ref, shallowRef } from 'vue';
import type { DashboardNodeInvitation } from '../../../watch/views.js';
import { formatDateTime } from '../format.js';
import { now, summary } from '../live.js';
import ProblemNote from '../parts/problem-note.vue';
import { useAction, useApiQuery } from '../requests.js';
import { requestJson } from '../session.js';

const {
  response,
  problem: listProblem,
  refresh,
} = useApiQuery<DashboardNodeInvitation[]>(() => 'invitations', { again: () => summary.value?.lastEvent });
const { problem, act } = useAction();
const newestFirst = computed(() => response.value?.toReversed() ?? []);
const form = ref({ name: '', at: '', days: '' });
const created = shallowRef<{ name: string; command: string; expiresAt: number }>();
const isCopied = ref(false);

async function invite(): Promise<void> {
  const { name, at, days } = form.value;
  const wanted = { name, at: at || undefined, days: days ? Number(days) : undefined };
  const { line, expiresAt } = await requestJson<{ line: string; expiresAt: number }>('POST', 'invitations', wanted);
  created.value = { name, command: `galaxy-node join '${line}'`, expiresAt };
  isCopied.value = false;
  form.value = { name: '', at: '', days };
  await refresh();
}

async function copy(): Promise<void> {
  if (!isSecureContext)
    throw new Error('The clipboard is available only over HTTPS. Select the command and copy it manually.');
  await navigator.clipboard.writeText(created.value?.command ?? '');
  isCopied.value = true;
}

async function withdraw({ id, expiresAt }: DashboardNodeInvitation): Promise<void> {
  await requestJson('DELETE', `invitations/${id}`);
  if (created.value?.expiresAt === expiresAt) created.value = undefined;
  await refresh();
}
</script>

<template>
  <h1>Invitations</h1>
  <form class="card" @submit.prevent="act(invite)">
    <h2>Invite a node</h2>
    <div class="row fields">
      <label
        >Institution <input v-model.trim="form.name" required maxlength="200" placeholder="Uppsala University"></label
      >
      <label
        >Latitude and longitude (optional)
        <input v-model.trim="form.at" maxlength="100" placeholder="59.86,17.64"></label
      >
      <label>
        Valid for
        <select v-model="form.days">
          <option value="">The network's default</option>
          <option value="1">1 day</option>
          <option value="7">7 days</option>
          <option value="30">30 days</option>
        </select>
      </label>
      <button type="submit" class="primary">Invite</button>
    </div>
    <ProblemNote :text="problem" />
  </form>
  <section v-if="created" class="card">
    <h2>Send this command to {{ created.name }}</h2>
    <p role="status">
      The command works once, until {{ formatDateTime(created.expiresAt) }}. Anyone who has it can join under this name.
      It is not shown again.
    </p>
    <pre class="secret">{{ created.command }}</pre>
    <div class="row end"><button type="button" @click="act(copy)">{{ isCopied ? 'Copied' : 'Copy' }}</button></div>
  </section>
  <section class="card">
    <h2>Existing invitations</h2>
    <ProblemNote :text="listProblem" />
    <table v-if="newestFirst.length">
      <thead>
        <tr>
          <th scope="col">Institution</th>
          <th scope="col" class="wide">Created</th>
          <th scope="col">State</th>
          <th scope="col" class="number">Action</th>
        </tr>
      </thead>
      <tbody>
        <tr v-for="one in newestFirst" :key="one.id">
          <th scope="row">{{ one.name }}</th>
          <td class="wide">{{ formatDateTime(one.createdAt) }}</td>
          <td>
            <a v-if="one.usedBy" :href="`#/nodes/${one.usedBy}`">Used</a>
            <span v-else>{{ one.expiresAt > now ? `Open until ${formatDateTime(one.expiresAt)}` : 'Expired' }}</span>
          </td>
          <td class="number">
            <button
              v-if="!one.usedBy && one.expiresAt > now"
              type="button"
              :aria-label="`Withdraw the invitation for ${one.name}`"
              @click="act(() => withdraw(one))"
            >
              Withdraw
            </button>
          </td>
        </tr>
      </tbody>
    </table>
    <p v-else-if="response" class="empty">There are no invitations.</p>
  </section>
</template>
