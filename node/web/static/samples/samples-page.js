/** The page that shows a workflow run by sample. It is a component for the Vue of Galaxy's client: see run-samples.js. */
import { formatCount, formatGalaxySize, formatTime } from './parts.js';
import { AddDialog, FreeDialog, LeaveOutDialog, ReplaceDialog } from './samples-actions.js';
import { CellDialog, MethodsDialog } from './samples-details.js';
import {
  describeState,
  FigureList,
  formatSeconds,
  formatSize,
  getSamplesPath,
  parseTime,
  request,
  StateBadge,
} from './samples-parts.js';

const PAGE_ROWS = 50;
/** A run at rest changes only if its owner acts, which may happen in another tab. */
const POLL_MS = { running: 3000, resting: 15_000 };
const SEARCH_DELAY_MS = 250;
const FILTERS = ['failed', 'paused', 'running', 'ok', 'cancelled', 'left_out'];
const TABS = ['Steps', 'Inputs', 'Outputs', 'Report', 'Export', 'Metrics'];

const Cell = {
  props: ['cell', 'place'],
  computed: {
    shown() {
      return describeState(this.cell.state);
    },
    text() {
      const { job_count: count, jobs_in_state: share, jobs } = this.cell;
      const notes = [
        count > 1 && `${share === count ? '' : `${share} of `}${count} jobs`,
        count === 1 && jobs[0]?.reused && 'reused',
        count === 1 && jobs[0]?.attempt_count > 1 && `attempt ${jobs[0].attempt_count}`,
      ];
      return [this.shown.label, ...notes].filter(Boolean).join(', ');
    },
  },
  template: `
<button type="button" class="samples-cell" :style="shown.style" :data-job-state="cell.state" @click="$emit('open')">
  <span class="sr-only">{{ place }}: </span><span :class="shown.icon" aria-hidden="true"></span> {{ text }}
  <span v-if="cell.jobs[0] && cell.jobs[0].error" class="samples-cell-error" :title="cell.jobs[0].error">{{ cell.jobs[0].error }}</span>
</button>`,
};

const FIGURE_HEADERS = `
  <th scope="col" class="samples-number">Time</th><th scope="col" class="samples-number">CPU</th>
  <th scope="col" class="samples-number">Memory</th><th scope="col" class="samples-number">Written</th>`;
const renderFigureCells = (owner) => `
  <td class="samples-number">{{ formatSeconds(${owner}.totals.runtime_seconds) }}</td>
  <td class="samples-number">{{ formatSeconds(${owner}.totals.cpu_seconds) }}</td>
  <td class="samples-number">{{ formatSize(${owner}.totals.memory_peak_bytes) }}</td>
  <td class="samples-number">{{ formatSize(${owner}.totals.output_bytes) }}</td>`;

const SAMPLE_TABLE = `
<div class="samples-scroll" role="region" aria-label="Samples" tabindex="0">
  <table class="samples-table">
    <thead><tr>
      <th scope="col">Sample</th>
      <th v-for="{ step } in columns" :key="step.number" scope="col">{{ step.number }}: {{ step.label }}</th>${FIGURE_HEADERS}
    </tr></thead>
    <tbody v-for="sample in table.samples" :key="sample.name" :data-sample="sample.name" :data-sample-state="sample.state">
      <tr>
        <th scope="row">
          <div class="samples-name">
            <span>{{ sample.name }}</span>
            <template v-if="canChange && !sample.left_out && sample.state !== 'failed'">
              <button type="button" class="btn btn-link btn-sm" title="Replace this sample's files" :aria-label="'Replace the files of ' + sample.name"
                @click="open('ReplaceDialog', { sample })"><span class="fa fa-exchange-alt" aria-hidden="true"></span></button>
              <button type="button" class="btn btn-link btn-sm" title="Continue without it" :aria-label="'Continue without ' + sample.name"
                @click="open('LeaveOutDialog', { sample })"><span class="fa fa-ban" aria-hidden="true"></span></button>
            </template>
          </div>
        </th>
        <td v-if="sample.left_out" :colspan="columns.length + 4">
          <StateBadge state="left_out" /> {{ describeLeftOut(sample.left_out) }}
          <button v-if="canChange" type="button" class="btn btn-link btn-sm" @click="open('ReplaceDialog', { sample })">Take it back</button>
        </td>
        <template v-else>
          <td v-for="{ step, at } in columns" :key="step.number">
            <Cell v-if="sample.cells[at]" :cell="sample.cells[at]" :place="sample.name + ', ' + step.label" @open="open('CellDialog', { sample, step })" />
            <span v-else class="text-muted" title="This step has no job for this sample.">–</span>
          </td>${renderFigureCells('sample')}
        </template>
      </tr>
      <tr v-if="sample.input_error" class="samples-repair">
        <td :colspan="columns.length + 5" class="text-danger text-wrap">{{ sample.input_error }}</td>
      </tr>
      <tr v-if="canChange && sample.state === 'failed'" class="samples-repair">
        <td :colspan="columns.length + 5"><div role="group" :aria-label="'Repair ' + sample.name">
          <button type="button" class="btn btn-primary btn-sm" @click="open('ReplaceDialog', { sample })">Replace this sample's files</button>
          <button type="button" class="btn btn-secondary btn-sm" @click="open('LeaveOutDialog', { sample })">Continue without it</button>
        </div></td>
      </tr>
    </tbody>
    <tbody v-if="!table.samples.length"><tr><td :colspan="columns.length + 5">No sample matches.</td></tr></tbody>
  </table>
</div>
<nav v-if="pageCount > 1" class="samples-bar" aria-label="Pages of samples">
  <button type="button" class="btn btn-secondary btn-sm" :disabled="page === 1" @click="page--">Previous</button>
  <label class="mb-0">Page <select v-model.number="page" class="custom-select custom-select-sm w-auto">
    <option v-for="number in pageCount" :key="number" :value="number">{{ number }}</option>
  </select> of {{ pageCount }}</label>
  <button type="button" class="btn btn-secondary btn-sm" :disabled="page >= pageCount" @click="page++">Next</button>
</nav>`;

const STEP_TABLE = `
<h2 class="h-sm mt-3">{{ sampleCount ? 'Steps for all samples together' : 'Steps' }}</h2>
<div class="samples-scroll">
  <table class="samples-table samples-steps">
    <thead><tr><th scope="col">Step</th><th scope="col">State</th>${FIGURE_HEADERS}</tr></thead>
    <tbody>
      <tr v-for="step in otherSteps" :key="step.number">
        <th scope="row">{{ step.number }}: {{ step.label }}</th>
        <td>
          <Cell v-if="step.shared" :cell="step.shared" :place="step.label" @open="open('CellDialog', { step })" />
          <router-link v-else-if="step.awaits_review" :to="runPath + '/steps'">Waits for a review</router-link>
          <StateBadge v-else :state="table.state === 'ok' ? 'skipped' : 'unplanned'" />
        </td>${renderFigureCells('step')}
      </tr>
    </tbody>
  </table>
</div>`;

export const SamplesPage = {
  components: {
    AddDialog,
    Cell,
    CellDialog,
    FigureList,
    FreeDialog,
    LeaveOutDialog,
    MethodsDialog,
    ReplaceDialog,
    StateBadge,
  },
  props: ['run'],
  data() {
    const query = new URLSearchParams(location.search);
    return {
      table: undefined,
      error: '',
      news: '',
      dialog: undefined,
      intermediates: undefined,
      state: FILTERS.find((state) => state === query.get('state')) ?? '',
      search: query.get('search') ?? '',
      page: Math.max(1, Number.parseInt(query.get('page'), 10) || 1),
      tabs: TABS,
    };
  },
  computed: {
    runPath() {
      return `/workflows/invocations/${this.run}`;
    },
    filter() {
      return { ...(this.state && { state: this.state }), ...(this.search && { search: this.search }) };
    },
    filters() {
      const { counts } = this.table;
      const offered = FILTERS.filter((state) => counts[state] > 0 || [this.state, 'failed'].includes(state));
      const each = offered.map((state) => ({ state, label: describeState(state).label, count: counts[state] }));
      return [{ state: '', label: 'All', count: this.sampleCount }, ...each];
    },
    sampleCount() {
      return Object.values(this.table.counts).reduce((sum, count) => sum + count);
    },
    pageCount() {
      return Math.max(1, Math.ceil(this.table.total_matches / PAGE_ROWS));
    },
    columns() {
      return this.table.steps.flatMap((step, at) => (step.per_sample ? { step, at } : []));
    },
    otherSteps() {
      return this.table.steps.filter((step) => step.shared || !step.per_sample);
    },
    canChange() {
      return !this.table.read_only && this.table.state !== 'cancelled' && this.table.inputs.length > 0;
    },
    tsvPath() {
      return getSamplesPath(this.run, { format: 'tsv', ...this.filter });
    },
  },
  watch: {
    state() {
      this.page = 1;
      this.refreshAfter(0);
    },
    search() {
      this.page = 1;
      this.refreshAfter(SEARCH_DELAY_MS);
    },
    page() {
      this.refreshAfter(0);
    },
    async 'table.state'(state, before) {
      this.hasChanged ||= before !== undefined;
      this.intermediates = undefined;
      if (state === 'ok') await this.findIntermediates();
    },
  },
  created() {
    document.addEventListener('visibilitychange', this.refresh);
    this.refresh();
  },
  beforeDestroy() {
    this.isClosed = true;
    clearTimeout(this.timer);
    document.removeEventListener('visibilitychange', this.refresh);
    // The client never asks again about a run that it has seen finished.
    const store = this.hasChanged && this.$pinia?._s?.get('invocationStore');
    for (const part of store ? ['ById', 'JobsSummaryForId', 'StepJobsSummaryForId'] : [])
      store[`fetchInvocation${part}`]?.({ id: this.run });
  },
  methods: {
    describeLeftOut: ({ user, time, reason }) =>
      `by ${user}, ${formatTime(parseTime(time))}${reason ? `: ${reason}` : ''}`,
    formatCount,
    formatGalaxySize,
    formatSeconds,
    formatSize,
    refreshAfter(ms) {
      clearTimeout(this.timer);
      if (!this.isClosed) this.timer = setTimeout(this.refresh, ms);
    },
    async refresh() {
      clearTimeout(this.timer);
      if (document.hidden && this.table) return;
      const { filter, page } = this;
      const startedAt = performance.now();
      const loading = request(
        getSamplesPath(this.run, { ...filter, limit: PAGE_ROWS, offset: (page - 1) * PAGE_ROWS }),
      );
      this.latest = loading;
      const { table, error } = await loading.then(
        (answer) => ({ table: answer }),
        (failure) => ({ error: failure }),
      );
      if (this.latest !== loading || this.isClosed) return;
      const isFinal = [400, 403, 404].includes(error?.status);
      this.error = error ? `${error.message}${isFinal ? '' : ' The page will try again.'}` : '';
      if (table) this.show(table, { ...filter, ...(page > 1 && { page }) });
      const delayMs = POLL_MS[error || table.state === 'running' ? 'running' : 'resting'];
      if (!isFinal) this.refreshAfter(Math.max(delayMs, Math.min(60_000, 5 * (performance.now() - startedAt))));
    },
    show(table, query) {
      this.table = Object.freeze(table);
      this.page = Math.min(this.page, this.pageCount);
      // The client's router would create the page anew for another query.
      const address = Object.assign(new URL(location.href), { search: String(new URLSearchParams(query)) });
      if (address.href !== location.href) history.replaceState(history.state, '', address);
    },
    async findIntermediates() {
      // Without an answer, the page only lacks the offer.
      const load = () => request(`/api/invocations/${this.run}/intermediates`).catch(() => undefined);
      const found = this.table.read_only ? undefined : await load();
      this.intermediates = found?.total_items > 0 && this.table.state === 'ok' ? found : undefined;
    },
    open(name, props) {
      this.dialog = Object.freeze({ name, props: { table: this.table, ...props } });
    },
    closeDialog() {
      this.dialog = undefined;
      // The button that opened the dialog is gone if its row has changed.
      if (this.hasNews) this.$refs.news.focus();
      this.hasNews = false;
    },
    async announce(news) {
      Object.assign(this, { news, hasNews: true, hasChanged: true, intermediates: undefined });
      await this.refresh();
      if (this.table.state === 'ok') await this.findIntermediates();
    },
  },
  template: `
<div class="samples-page" data-description="samples of a run">
  <p v-if="error" class="alert alert-danger" role="alert">{{ error }}</p>
  <p v-else-if="!table" class="alert alert-info" role="status"><span class="fa fa-spinner fa-spin" aria-hidden="true"></span> Loading the samples…</p>
  <template v-if="table">
    <header class="samples-title bg-secondary rounded">
      <h1><span class="fa fa-sitemap fa-fw" aria-hidden="true"></span> <b>Invoked Workflow: {{ table.workflow_name }}</b></h1>
      <span role="status" :data-run-state="table.state"><StateBadge :state="table.state" /></span>
    </header>
    <ul class="nav nav-pills mb-2 p-2 bg-light border-bottom">
      <li class="nav-item"><router-link class="nav-link" :to="runPath" exact>Overview</router-link></li>
      <li class="nav-item"><span class="nav-link active" aria-current="page">Samples</span></li>
      <li v-for="tab in tabs" :key="tab" class="nav-item"><router-link class="nav-link" :to="runPath + '/' + tab.toLowerCase()">{{ tab }}</router-link></li>
    </ul>
    <p ref="news" tabindex="-1" role="status" :class="news ? 'alert alert-success' : 'm-0'">{{ news }}</p>
    <div v-if="table.counts.failed && ['blocked', 'failed'].includes(table.state)" class="alert alert-warning samples-bar">
      <span class="mr-auto">{{ formatCount(table.counts.failed, 'sample') }} failed.
        <template v-if="canChange">Replace the files, open a failed job and run it again, or continue without.</template></span>
      <button v-if="canChange && table.counts.failed > 1" type="button" class="btn btn-secondary btn-sm" @click="open('LeaveOutDialog')">Continue without the failed samples</button>
    </div>
    <p v-else-if="['blocked', 'failed'].includes(table.state)" class="alert alert-warning">
      The run cannot go on by itself. The steps below and the <router-link :to="runPath">overview</router-link> say why.
    </p>
    <div class="samples-bar">
      <FigureList :totals="table.totals" class="mr-auto" />
      <div class="samples-bar mb-0">
        <button v-if="canChange" type="button" class="btn btn-primary btn-sm" @click="open('AddDialog')"><span class="fa fa-plus" aria-hidden="true"></span> Add samples</button>
        <a v-if="sampleCount" class="btn btn-secondary btn-sm" :href="tsvPath" download><span class="fa fa-download" aria-hidden="true"></span> Download TSV</a>
        <button type="button" class="btn btn-secondary btn-sm" @click="open('MethodsDialog')">Methods paragraph</button>
        <button v-if="intermediates" type="button" class="btn btn-secondary btn-sm" @click="open('FreeDialog', { intermediates })">Free {{ formatGalaxySize(intermediates.total_size) }} of intermediates</button>
      </div>
    </div>
    <p v-if="table.totals.reused_count" class="text-muted">The figures include those of the originals of {{ formatCount(table.totals.reused_count, 'reused result') }}.</p>
    <p v-if="!sampleCount" class="alert alert-info">This run has no samples, because {{ table.read_only ? 'no list among its inputs is shared with you' : 'none of its inputs is a list with elements' }}.</p>
    <template v-else>
      <div class="samples-bar">
        <div class="btn-group mr-auto" role="group" aria-label="Show samples by state">
          <button v-for="one in filters" :key="one.state" type="button" class="btn btn-sm" :class="one.state === state ? 'btn-primary' : 'btn-outline-primary'"
            :aria-pressed="String(one.state === state)" @click="state = one.state">{{ one.label }} ({{ one.count.toLocaleString('en') }})</button>
        </div>
        <input v-model.trim="search" type="search" class="form-control form-control-sm w-auto" placeholder="Search samples" aria-label="Search samples" maxlength="1024">
      </div>${SAMPLE_TABLE}
    </template>
    <template v-if="otherSteps.length">${STEP_TABLE}</template>
  </template>
  <component :is="dialog.name" v-if="dialog" key="dialog" v-bind="dialog.props" @done="announce" @close="closeDialog" />
</div>`,
};
