/** The dialogs that show a cell's jobs, and the methods paragraph. */
import { DialogFrame, FigureList, getSamplesPath, loadsOnOpen, request, StateBadge } from './samples-parts.js';

const LOADING = `
  <p v-if="loadError" class="alert alert-danger" role="alert">{{ loadError }}</p>
  <p v-else-if="!loaded" role="status">Loading…</p>`;

/** Without a `sample`, it shows the jobs of the step that belong to no single sample. */
export const CellDialog = {
  components: { DialogFrame, FigureList, StateBadge },
  mixins: [loadsOnOpen],
  props: ['table', 'step', 'sample'],
  computed: {
    title() {
      return `${this.sample ? `${this.sample.name}, step` : 'Step'} ${this.step.number}: ${this.step.label}`;
    },
  },
  methods: {
    async load() {
      const rows = this.sample ? { name: this.sample.name } : { limit: 0 };
      const { steps, samples } = await request(getSamplesPath(this.table.id, { details: true, ...rows }));
      const at = steps.findIndex(({ number }) => number === this.step.number);
      const cell = this.sample ? samples[0]?.cells[at] : steps[at]?.shared;
      if (!cell) throw new Error('The run has changed, and has no job here at present.');
      return cell;
    },
  },
  template: `
<DialogFrame :title="title" @close="$emit('close')">${LOADING}
  <template v-else>
    <section v-for="job in loaded.jobs" :key="job.id" class="samples-job">
      <p><StateBadge :state="job.state" /> <router-link :to="'/jobs/' + job.id + '/view'">Open the job</router-link></p>
      <pre v-if="job.error" class="samples-error">{{ job.error }}</pre>
      <p v-if="job.waiting_reason && job.waiting_reason !== job.state">{{ job.waiting_reason }}</p>
      <p v-if="job.reused">The result was reused. The figures are those of the job that computed it.</p>
      <FigureList v-if="job.totals.runtime_seconds !== null" :totals="job.totals" />
      <h3 v-if="job.outputs.length" class="h-text font-weight-bold">Outputs</h3>
      <ul>
        <li v-for="output in job.outputs" :key="output.id">
          <router-link :to="'/datasets/' + output.id + (output.purged ? '/details' : '/preview')">{{ output.name }}</router-link>
          <span v-if="output.purged" class="badge badge-secondary">purged</span>
          <span v-if="output.recomputable" class="badge badge-info" title="An intermediate. It has no copies, and is computed again if a step needs it.">recomputable</span>
        </li>
      </ul>
      <h3 v-if="job.earlier_attempts.length" class="h-text font-weight-bold">Earlier attempts</h3>
      <ul>
        <li v-for="attempt in job.earlier_attempts" :key="attempt.id">
          <router-link :to="'/jobs/' + attempt.id + '/view'">Failed job</router-link><template v-if="attempt.error">: {{ attempt.error }}</template>
        </li>
      </ul>
    </section>
    <p v-if="loaded.jobs.length < loaded.job_count">
      {{ loaded.jobs.length }} of {{ loaded.job_count }} jobs are shown.
      {{ table.read_only ? 'You can open only those whose data is shared with you.' : 'The Steps tab lists all of them.' }}
    </p>
  </template>
</DialogFrame>`,
};

export const MethodsDialog = {
  components: { DialogFrame },
  mixins: [loadsOnOpen],
  props: ['table'],
  computed: {
    path() {
      return `/api/invocations/${this.table.id}/methods`;
    },
  },
  methods: {
    load() {
      return request(this.path, { as: 'text' });
    },
  },
  template: `
<DialogFrame title="Methods paragraph" @close="$emit('close')">${LOADING}
  <textarea v-else class="form-control" rows="12" readonly aria-label="Methods paragraph" :value="loaded" @focus="$event.target.select()"></textarea>
  <template #buttons><a class="btn btn-primary" :href="path" download="methods.txt">Download</a></template>
</DialogFrame>`,
};
