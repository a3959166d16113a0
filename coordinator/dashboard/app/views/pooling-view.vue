<script setup lang="ts">
/** Shows the connected volunteers, and the core-hours that each institution has given and received. */
import { computed, ref } from 'vue';
import { POOLING_REPORT_NAME, type UsageQueryResultTable } from '../../../../protocol/ops/usage/report.js';
import { formatCount, pluralise, REPORT_PERIODS } from '../format.js';
import { nodes } from '../live.js';
import BarPlot from '../parts/bar-plot.vue';
import ProblemNote from '../parts/problem-note.vue';
import { useApiQuery } from '../requests.js';

/** The report's columns after the institution, in their order. */
const HOURS = ['Given to others', 'Received from others', 'Run by its volunteers', 'Run for its own users'];
const PLOTTED = 3;

const days = ref('30');
const {
  response: table,
  problem,
  isBusy,
} = useApiQuery<UsageQueryResultTable>(() => `reports/${POOLING_REPORT_NAME}${days.value && `?days=${days.value}`}`);
const hours = computed(() =>
  (table.value?.rows ?? []).map(([name, ...cells]) => ({ name: String(name), values: cells.map(Number) })),
);
const hourSeries = computed(() =>
  HOURS.slice(0, PLOTTED).map((name, at) => ({ name, values: hours.value.map(({ values }) => values[at] ?? null) })),
);

const sponsors = computed(() => {
  const byName = new Map<string, { name: string; connected: number; cores: number; running: number }>();
  for (const { name, volunteers = 0, volunteerCores = 0, volunteerJobs = 0 } of nodes.value.values()) {
    if (volunteers === 0) continue;
    const { connected = 0, cores = 0, running = 0 } = byName.get(name) ?? {};
    const sums = { connected: connected + volunteers, cores: cores + volunteerCores, running: running + volunteerJobs };
    byName.set(name, { name, ...sums });
  }
  return [...byName.values()].sort((a, b) => b.cores - a.cores || a.name.localeCompare(b.name));
});
const volunteerSeries = computed(() => [
  { name: 'Cores offered', values: sponsors.value.map(({ cores }) => cores) },
  { name: 'Jobs running', values: sponsors.value.map(({ running }) => running) },
]);
const headline = computed(() => {
  const sum = (field: 'connected' | 'cores' | 'running') => sponsors.value.reduce((all, one) => all + one[field], 0);
  const connected = pluralise(sum('connected'), 'volunteer is', 'volunteers are');
  return `${connected} connected, with ${pluralise(sum('cores'), 'core')} and ${pluralise(sum('running'), 'running job')}.`;
});
</script>

<template>
  <h1>Pooling</h1>
  <section class="card" aria-label="Volunteers">
    <h2>Volunteers</h2>
    <template v-if="sponsors.length">
      <p data-volunteers>{{ headline }}</p>
      <BarPlot
        title="Volunteers by institution"
        :names="sponsors.map(({ name, connected }) => `${name}: ${pluralise(connected, 'volunteer')}`)"
        :series="volunteerSeries"
        unit="count"
      />
    </template>
    <p v-else class="empty">
      No volunteer is connected. A node's administrator invites one with <code>galaxy-node pool invite</code>.
    </p>
  </section>
  <section class="card" aria-label="Core-hours" :aria-busy="isBusy">
    <div class="row spread">
      <div>
        <h2>Core-hours given and received</h2>
        <p class="quiet">A job counts for the institution of its owner. A volunteer's work counts for its sponsor.</p>
      </div>
      <select v-model="days" aria-label="Period">
        <option v-for="(title, value) in REPORT_PERIODS" :key="value" :value="String(value)">{{ title }}</option>
        <option value="">All time</option>
      </select>
    </div>
    <p v-if="isBusy" class="empty" role="status">The report is running…</p>
    <ProblemNote v-else-if="problem" :text="problem" />
    <p v-else-if="!hours.length" class="empty">There is no data for this period.</p>
    <div v-else class="halves">
      <BarPlot
        title="Core-hours by institution"
        :names="hours.map(({ name }) => name)"
        :series="hourSeries"
        unit="count"
      />
      <section class="scrolls" aria-label="Core-hours as a table" :tabindex="0">
        <table class="balance">
          <thead>
            <tr>
              <th scope="col">Institution</th>
              <th v-for="title in HOURS" :key="title" scope="col" class="number">{{ title }}</th>
            </tr>
          </thead>
          <tbody>
            <tr v-for="{ name, values } in hours" :key="name">
              <td>{{ name }}</td>
              <td v-for="(value, at) in values" :key="at" class="number">{{ formatCount(value) }}</td>
            </tr>
          </tbody>
        </table>
      </section>
    </div>
  </section>
</template>
