<script setup lang="ts">
/** Shows a usage report as a chart and a table. The report's `plot` field selects the chart type. */
import { computed, ref } from 'vue';
import type {
  QueryResultCell,
  UsageQueryResultTable,
  UsageReportDescription,
} from '../../../../protocol/ops/usage/report.js';
import { columnTitle, formatCount, formatWithUnit, REPORT_PERIODS } from '../format.js';
import BarPlot from '../parts/bar-plot.vue';
import LinePlot from '../parts/line-plot.vue';
import ProblemNote from '../parts/problem-note.vue';
import { useApiQuery } from '../requests.js';

const ROWS_MAX = 500;

const { response: reports, problem: listProblem } = useApiQuery<UsageReportDescription[]>(() => 'reports');
const chosen = ref('');
const days = ref('30');
const report = computed(() => reports.value?.find(({ name }) => name === chosen.value) ?? reports.value?.[0]);
const {
  response: table,
  problem,
  isBusy,
} = useApiQuery<UsageQueryResultTable>(
  () => report.value && `reports/${encodeURIComponent(report.value.name)}${days.value && `?days=${days.value}`}`,
);

const plot = computed(() => {
  if (report.value === undefined || table.value === undefined) return undefined;
  const { kind, x, y, unit } = report.value.plot;
  const { columns } = table.value;
  const nameOf = (row: QueryResultCell[]) => String(row[columns.indexOf(x)] ?? '–');
  const timeOf = (row: QueryResultCell[]) => Date.parse(nameOf(row));
  const dated = () =>
    table.value?.rows.filter((row) => !Number.isNaN(timeOf(row))).sort((a, b) => timeOf(a) - timeOf(b)) ?? [];
  const rows = kind === 'lines' ? dated() : table.value.rows;
  const series = y.map((name) => ({
    name: columnTitle(name),
    values: rows.map((row) => row[columns.indexOf(name)]).map((cell) => (typeof cell === 'number' ? cell : null)),
  }));
  // A single day cannot be drawn as a line, so show each of its values as a bar.
  const [first] = rows;
  if (kind === 'lines' && first !== undefined && rows.length === 1) {
    const day = { name: dayOf(timeOf(first)), values: series.flatMap(({ values }) => values) };
    return { kind: 'bars', unit, series: [day], names: series.map(({ name }) => name), times: [] };
  }
  return { kind, unit, series, names: rows.map(nameOf), times: kind === 'lines' ? rows.map(timeOf) : [] };
});
const numeric = computed(
  () => table.value?.columns.map((_, at) => table.value?.rows.some((row) => typeof row[at] === 'number')) ?? [],
);
const dayOf = (ms: number) => new Date(ms).toISOString().slice(0, 10);

function shown(cell: QueryResultCell, column: number): string {
  if (typeof cell !== 'number') return String(cell ?? '–');
  const { y = [], unit = 'count' } = report.value?.plot ?? {};
  return y.includes(table.value?.columns[column] ?? '') ? formatWithUnit(cell, unit) : formatCount(cell);
}
</script>

<template>
  <h1>Reports</h1>
  <ProblemNote :text="listProblem" />
  <p v-if="reports?.length === 0" class="card empty">This coordinator has no reports.</p>
  <fieldset v-if="report" class="chips" aria-label="Report">
    <button
      v-for="one in reports"
      :key="one.name"
      class="chip"
      type="button"
      :aria-pressed="one === report"
      @click="chosen = one.name"
    >
      {{ one.title }}
    </button>
  </fieldset>
  <section v-if="report" class="card" :aria-busy="isBusy">
    <div class="row spread">
      <div>
        <h2>{{ report.title }}</h2>
        <p class="quiet">{{ report.about }}</p>
      </div>
      <select v-model="days" aria-label="Period">
        <option v-for="(title, value) in REPORT_PERIODS" :key="value" :value="String(value)">{{ title }}</option>
        <option value="">All time</option>
      </select>
    </div>
    <p v-if="isBusy" class="empty" role="status">The report is running…</p>
    <ProblemNote v-else-if="problem" :text="problem" />
    <p v-else-if="!table?.rows.length" class="empty">There is no data for this period.</p>
    <div v-else-if="plot" class="halves">
      <BarPlot
        v-if="plot.kind === 'bars'"
        :title="report.title"
        :names="plot.names"
        :series="plot.series"
        :unit="plot.unit"
      />
      <LinePlot
        v-else-if="plot.times.length"
        :title="report.title"
        :times="plot.times"
        :series="plot.series"
        :unit="plot.unit"
        :when="dayOf"
        :height="320"
      />
      <section class="scrolls" aria-label="Report data" :tabindex="0">
        <table>
          <thead>
            <tr>
              <th v-for="(column, at) in table.columns" :key="at" scope="col" :class="{ number: numeric[at] }">
                {{ columnTitle(column) }}
              </th>
            </tr>
          </thead>
          <tbody>
            <tr v-for="(row, index) in table.rows.slice(0, ROWS_MAX)" :key="index">
              <td v-for="(cell, at) in row" :key="at" :class="{ number: numeric[at] }">{{ shown(cell, at) }}</td>
            </tr>
          </tbody>
        </table>
        <p v-if="table.isCut || table.rows.length > ROWS_MAX" class="quiet">
          The report has more rows than are shown. Choose a shorter period.
        </p>
      </section>
    </div>
  </section>
</template>
