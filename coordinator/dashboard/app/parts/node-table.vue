<script setup lang="ts">
/** A searchable, sortable table of nodes. Only one page is rendered, which keeps updates cheap in a large network. */
import { computed, ref, watch } from 'vue';
import type { DashboardNodeRow } from '../../../watch/views.js';
import { nodes } from '../live.js';
import { getNodeStatus, NODE_STATUS_STYLES, STATUSES_BY_SEVERITY } from '../node-status.js';
import NodeLine from './node-line.vue';

const PAGE_ROWS = 25;
const { compare } = new Intl.Collator('en', { numeric: true });

interface Column {
  title: string;
  value: (node: DashboardNodeRow) => string | number;
  look?: string;
}
const STATE: Column = {
  title: 'State',
  value: (node) => STATUSES_BY_SEVERITY.indexOf(getNodeStatus(node)),
  look: 'state-column',
};
const COLUMNS: Column[] = [
  { title: 'Name', value: (node) => node.name, look: 'name-column' },
  STATE,
  { title: 'Running', value: (node) => node.running, look: 'number' },
  { title: 'Waiting', value: (node) => node.queued, look: 'number wide' },
  { title: 'Accounts', value: (node) => node.accounts, look: 'number wide' },
  {
    title: 'At risk',
    value: ({ risk }) => risk.atRisk.bytes + risk.atRisk.changes + risk.lost.bytes + risk.lost.changes,
    look: 'wide',
  },
  { title: 'Free', value: (node) => node.freeBytes, look: 'number wide' },
  { title: 'Version', value: (node) => node.version, look: 'wide version-column' },
];

const search = ref('');
const order = ref({ title: STATE.title, sign: 1 });
const wantedPage = ref(0);
watch([search, order], () => {
  wantedPage.value = 0;
});

function sortBy({ title, look }: Column): void {
  const first = look?.includes('number') ? -1 : 1;
  order.value = { title, sign: order.value.title === title ? -order.value.sign : first };
}

function matches(node: DashboardNodeRow, words: string): boolean {
  const state = `${NODE_STATUS_STYLES[getNodeStatus(node)].label} ${node.isBehind ? 'behind' : ''} ${node.isEntrance ? 'entrance' : ''}`;
  return (
    `${node.name} ${state} ${node.version}`.toLowerCase().includes(words) || node.peerId.toLowerCase().startsWith(words)
  );
}

const found = computed(() => {
  const words = search.value.trim().toLowerCase();
  const { value } = COLUMNS.find(({ title }) => title === order.value.title) ?? STATE;
  const { sign } = order.value;
  return [...nodes.value.values()]
    .filter((node) => words === '' || matches(node, words))
    .map((node) => ({ node, by: value(node) }))
    .sort((a, b) => sign * (typeof a.by === 'number' ? a.by - Number(b.by) : compare(a.by, String(b.by))));
});
const lastPage = computed(() => Math.max(0, Math.ceil(found.value.length / PAGE_ROWS) - 1));
const page = computed(() => Math.min(wantedPage.value, lastPage.value));
const shown = computed(() => found.value.slice(page.value * PAGE_ROWS, (page.value + 1) * PAGE_ROWS));
</script>

<template>
  <section class="card">
    <div class="row spread">
      <h2>Nodes</h2>
      <input v-model="search" type="search" aria-label="Search nodes" placeholder="Name, state or version">
    </div>
    <table v-if="shown.length" class="nodes">
      <thead>
        <tr>
          <th
            v-for="column in COLUMNS"
            :key="column.title"
            scope="col"
            :class="column.look"
            :aria-sort="column.title !== order.title ? undefined : order.sign > 0 ? 'ascending' : 'descending'"
          >
            <button type="button" @click="sortBy(column)">{{ column.title }}</button>
          </th>
        </tr>
      </thead>
      <tbody>
        <NodeLine v-for="one in shown" :key="one.node.peerId" :node="one.node" />
      </tbody>
    </table>
    <p v-else-if="nodes.size" class="empty">No node matches.</p>
    <p v-else class="empty">No node has joined yet. <a href="#/invitations">Invite the first one.</a></p>
    <div v-if="lastPage > 0" class="row end">
      <span class="quiet">{{ page * PAGE_ROWS + 1 }}–{{ page * PAGE_ROWS + shown.length }} of {{ found.length }}</span>
      <button type="button" :disabled="page === 0" @click="wantedPage = page - 1">Previous</button>
      <button type="button" :disabled="page === lastPage" @click="wantedPage = page + 1">Next</button>
    </div>
  </section>
</template>
