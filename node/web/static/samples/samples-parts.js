/** What the page of a run's samples and its dialogs share: requests, states, figures and the frame of a dialog. */
import { formatDuration, formatGalaxySize } from './parts.js';

const READ_MS = 60_000;
/** A change of a large run plans its steps again before it answers. */
const WRITE_MS = 300_000;

/** Rejects with the node's own sentence, and the response's `status`. */
export async function request(path, { method = 'GET', body, as = 'json' } = {}) {
  const sent = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
  const signal = AbortSignal.timeout(method === 'GET' ? READ_MS : WRITE_MS);
  const response = await fetch(path, { method, cache: 'no-store', signal, ...sent }).catch((cause) => {
    throw new Error('The server did not answer.', { cause });
  });
  if (response.ok) return response[as]();
  const { status } = response;
  const { err_msg: message = `The response has the status ${status}.` } = await response.json().catch(() => ({}));
  throw Object.assign(new Error(message), { status });
}

export const getSamplesPath = (run, query) =>
  `/api/invocations/${encodeURIComponent(run)}/samples${query ? `?${new URLSearchParams(query)}` : ''}`;

/** The words, the icon and Galaxy's colour for the states of jobs, samples and runs. */
const STATES = {
  ok: ['Done', 'fa-check', 'ok'],
  skipped: ['Skipped', 'fa-forward', 'skipped'],
  new: ['Waiting', 'fa-clock', 'new'],
  queued: ['Queued', 'fa-clock', 'queued'],
  running: ['Running', 'fa-spinner fa-spin', 'running'],
  paused: ['Paused', 'fa-pause', 'paused'],
  blocked: ['Blocked', 'fa-pause', 'error'],
  error: ['Failed', 'fa-exclamation-triangle', 'error'],
  failed: ['Failed', 'fa-exclamation-triangle', 'error'],
  deleted: ['Cancelled', 'fa-times', 'inaccessible'],
  cancelled: ['Cancelled', 'fa-times', 'inaccessible'],
  stopped: ['Stopped', 'fa-stop', 'inaccessible'],
  left_out: ['Left out', 'fa-ban', 'inaccessible'],
  unplanned: ['Not started', 'fa-clock', 'new'],
};

export function describeState(state) {
  const [label, icon, colour] = STATES[state] ?? [state, 'fa-question', 'new'];
  return { label, icon: `fa fa-fw ${icon}`, style: { backgroundColor: `var(--state-color-${colour})` } };
}

export const StateBadge = {
  props: ['state'],
  computed: {
    shown() {
      return describeState(this.state);
    },
  },
  template: `<span class="samples-state" :style="shown.style"><span :class="shown.icon" aria-hidden="true"></span> {{ shown.label }}</span>`,
};

/** The client's times are in UTC, without a zone. */
export const parseTime = (time) => Date.parse(`${time}Z`);

export function formatSeconds(seconds) {
  if (seconds === null) return '–';
  return seconds < 10 ? `${seconds.toFixed(1)} s` : formatDuration(seconds * 1000);
}

export const formatSize = (bytes) => (bytes === null ? '–' : formatGalaxySize(bytes));

export const FigureList = {
  props: ['totals'],
  computed: {
    figures() {
      const { totals } = this;
      return {
        'Run time': formatSeconds(totals.runtime_seconds),
        'Processor time': formatSeconds(totals.cpu_seconds),
        'Peak memory': formatSize(totals.memory_peak_bytes),
        Read: formatSize(totals.input_bytes),
        Written: formatSize(totals.output_bytes),
      };
    },
  },
  template: `<dl class="samples-figures"><div v-for="(value, name) in figures" :key="name"><dt>{{ name }}</dt><dd>{{ value }}</dd></div></dl>`,
};

/**
 * A modal dialog. With `action`, it has a button that runs `submit`, and stays open with the error if that rejects. The
 * browser keeps the focus inside, closes it on Escape, and returns the focus to the button that opened it.
 */
export const DialogFrame = {
  props: ['title', 'action', 'submit', 'isDangerous', 'isDisabled'],
  data: () => ({ error: '', isBusy: false }),
  mounted() {
    this.$el.showModal();
  },
  methods: {
    async run() {
      if (this.isBusy || this.isDisabled || !this.action) return;
      Object.assign(this, { isBusy: true, error: '' });
      try {
        this.$emit('done', await this.submit());
        this.$el.close();
      } catch (error) {
        this.error = error.message;
      }
      this.isBusy = false;
    },
  },
  template: `
<dialog class="samples-dialog" aria-labelledby="samples-dialog-title" @close="$emit('close')" @cancel="isBusy && $event.preventDefault()">
  <form @submit.prevent="run">
    <h2 id="samples-dialog-title" class="h-md">{{ title }}</h2>
    <div class="samples-dialog-body"><slot></slot></div>
    <p v-if="error" class="alert alert-danger mb-0" role="alert">{{ error }}</p>
    <footer>
      <slot name="buttons"></slot>
      <button type="button" class="btn btn-secondary" :disabled="isBusy" @click="$el.close()">{{ action ? 'Cancel' : 'Close' }}</button>
      <button v-if="action" type="submit" class="btn" :class="isDangerous ? 'btn-danger' : 'btn-primary'" :disabled="isDisabled" :aria-busy="isBusy">
        <span v-if="isBusy" class="fa fa-spinner fa-spin" aria-hidden="true"></span> {{ action }}
      </button>
    </footer>
  </form>
</dialog>`,
};

/** Gives a dialog `loaded`, the result of its method `load`, or else `loadError`. */
export const loadsOnOpen = {
  data: () => ({ loaded: undefined, loadError: '' }),
  async created() {
    try {
      this.loaded = Object.freeze(await this.load());
    } catch (error) {
      this.loadError = error.message;
    }
  },
};
