/** The dialogs that change a run: replacing a sample's files, leaving samples out, adding samples and freeing space. */
import { formatCount, formatGalaxySize } from './parts.js';
import { DialogFrame, getSamplesPath, loadsOnOpen, request } from './samples-parts.js';

const ITEMS_MAX = 200;
const SEARCH_DELAY_MS = 300;
const SAMPLES_PER_REQUEST = 1000;
const NAMES_SHOWN_MAX = 30;
const UNUSABLE_STATES = ['error', 'failed_metadata', 'discarded', 'paused'];
/** The files of a sample, by the type of its element in the input. Any other type needs a collection. */
const FILES_BY_TYPE = {
  '': [''],
  paired: ['forward', 'reverse'],
  paired_or_unpaired: ['forward', 'reverse', 'unpaired'],
};

const toListType = (type) => type.replace(/^sample_sheet/, 'list');
const getElementType = ({ collection_type: type }) => type.split(':').slice(1).join(':');

/** Lists the newest datasets and collections of a history. A search also finds hidden ones, such as those of a list. */
async function listItems(history, search) {
  const list = (kind) => {
    const query = new URLSearchParams({ v: 'dev', order: 'hid-dsc', limit: ITEMS_MAX });
    const filters = {
      history_content_type: kind,
      deleted: false,
      ...(search ? { 'name-contains': search } : { visible: true }),
    };
    for (const [name, value] of Object.entries(filters)) {
      query.append('q', name);
      query.append('qv', value);
    }
    return request(`/api/histories/${history}/contents?${query}`);
  };
  const items = (await Promise.all([list('dataset'), list('dataset_collection')])).flat();
  return items.filter(({ state }) => !UNUSABLE_STATES.includes(state));
}

/** Offers the datasets, or the collections of a `type`. Its value is the chosen item, or null. */
const ItemSelect = {
  props: ['value', 'label', 'type', 'items', 'nothing'],
  computed: {
    options() {
      const fits = (item) => toListType(item.collection_type ?? '') === toListType(this.type);
      const found = this.items.filter(fits);
      // A choice stays while the search shows other items.
      return this.value && !found.some(({ id }) => id === this.value.id) ? [this.value, ...found] : found;
    },
  },
  methods: {
    describe({ hid, name, extension, element_count: count }) {
      return `${hid}: ${name} (${extension ?? formatCount(count ?? 0, 'element')})`;
    },
  },
  template: `
<label class="samples-field">{{ label }}
  <select class="custom-select" @change="$emit('input', options.find(({ id }) => id === $event.target.value) || null)">
    <option value="" :selected="!value">{{ options.length ? nothing : 'None in this history' }}</option>
    <option v-for="item in options" :key="item.id" :value="item.id" :selected="!!value && value.id === item.id">{{ describe(item) }}</option>
  </select>
</label>`,
};

/** Lets the user choose a history and search it, and gives its items to the slot. */
const HistoryItems = {
  props: ['history'],
  data() {
    // Uploads go to the current history, which need not be that of the run.
    const current = this.$pinia?._s?.get('historyStore')?.currentHistory;
    const other = current && current.id !== this.history ? { id: current.id, name: current.name } : undefined;
    return { current: other, chosen: other?.id ?? this.history, search: '', items: [], error: '', isLoading: true };
  },
  watch: {
    chosen: { handler: 'load', immediate: true },
    search() {
      clearTimeout(this.timer);
      this.timer = setTimeout(this.load, SEARCH_DELAY_MS);
    },
  },
  methods: {
    async load() {
      const loading = listItems(this.chosen, this.search.trim());
      this.latest = loading;
      const result = await loading.then(
        (items) => ({ items: Object.freeze(items), error: '' }),
        (error) => ({ items: [], error: error.message }),
      );
      if (this.latest === loading) Object.assign(this, result, { isLoading: false });
    },
  },
  template: `
<div>
  <div class="samples-fields">
    <label v-if="current" class="samples-field">History
      <select v-model="chosen" class="custom-select">
        <option :value="history">The history of this run</option>
        <option :value="current.id">The current one: {{ current.name }}</option>
      </select>
    </label>
    <label class="samples-field">Search the history
      <input v-model="search" type="search" class="form-control" placeholder="Finds older and hidden items too" @keydown.enter.prevent>
    </label>
  </div>
  <p v-if="error" class="alert alert-danger" role="alert">{{ error }}</p>
  <p v-if="isLoading" role="status">Loading…</p>
  <slot v-else :items="items"></slot>
</div>`,
};

/** The user's choices for one input: `files` by identifier, or a whole `collection`, and a sample sheet's `row`. */
function createChoice(input) {
  const type = getElementType(input);
  const files = Object.fromEntries((FILES_BY_TYPE[type] ?? []).map((name) => [name, null]));
  return { input, type, files, collection: null, list: null, row: input.columns.map(() => '') };
}

/** Returns a sample's files as the API takes them, or undefined if none is chosen. */
function toFiles({ files, collection, type }) {
  if (collection) return { src: 'hdca', id: collection.id };
  const chosen = Object.entries(files).flatMap(([name, item]) => (item ? [[name, { src: 'hda', id: item.id }]] : []));
  if (chosen.length === 0) return undefined;
  return type === '' ? chosen[0][1] : { elements: Object.fromEntries(chosen) };
}

/** A cell that is not of its column's type is sent as text, so that the node says what is wrong. */
function toRow({ input, row }) {
  return input.columns.map(({ type }, at) => {
    const text = row[at].trim();
    if (text === '') return null;
    if (type === 'boolean' && /^(true|false)$/i.test(text)) return text.toLowerCase() === 'true';
    return ['int', 'float'].includes(type) && Number.isFinite(Number(text)) ? Number(text) : text;
  });
}

/** Maps the step of each choice to its value, and omits the choices that have none. */
function mapByStep(choices, toValue) {
  return Object.fromEntries(choices.map((choice) => [choice.input.step, toValue(choice)]).filter(([, value]) => value));
}

const SampleFiles = {
  components: { ItemSelect },
  props: ['choice', 'items', 'nothing'],
  template: `
<fieldset>
  <legend>Input “{{ choice.input.label }}”</legend>
  <template v-if="!choice.collection">
    <ItemSelect v-for="(item, name) in choice.files" :key="name" v-model="choice.files[name]" :items="items" type="" :nothing="nothing"
      :label="name ? name[0].toUpperCase() + name.slice(1) + ' dataset' : 'Dataset'" />
  </template>
  <ItemSelect v-if="choice.type" v-model="choice.collection" :items="items" :type="choice.type" nothing="No collection"
    :label="(Object.keys(choice.files).length ? 'Or a collection' : 'Collection') + ' of the type ' + choice.type" />
  <slot></slot>
</fieldset>`,
};

const REASON_FIELD = `
  <label class="samples-field">Reason (optional; exports of the run include it)
    <input v-model.trim="reason" class="form-control" maxlength="1000">
  </label>`;
const FRAME_EVENTS = `:submit="submit" @done="$emit('done', $event)" @close="$emit('close')"`;
const REPEATS = 'The steps that combine samples run again.';

export const ReplaceDialog = {
  components: { DialogFrame, HistoryItems, SampleFiles },
  props: ['table', 'sample'],
  data() {
    const { inputs, left_out: leftOut } = this.sample;
    return {
      reason: '',
      choices: this.table.inputs.filter(({ step }) => leftOut || inputs.includes(step)).map(createChoice),
    };
  },
  methods: {
    async submit() {
      const { name, left_out: leftOut } = this.sample;
      const inputs = mapByStep(this.choices, toFiles);
      if (!leftOut && Object.keys(inputs).length === 0) throw new Error('Choose at least one new file.');
      const body = { name, inputs, reason: this.reason || undefined };
      await request(getSamplesPath(this.table.id), { method: 'PUT', body });
      return leftOut ? `${name} is part of the run again.` : `The files of ${name} were replaced.`;
    },
  },
  template: `
<DialogFrame :title="sample.left_out ? 'Take ' + sample.name + ' back' : 'Replace the files of ' + sample.name"
  :action="sample.left_out ? 'Take it back' : 'Replace and run'" ${FRAME_EVENTS}>
  <p v-if="sample.left_out">The sample returns with the files that it had, unless you choose others. ${REPEATS}</p>
  <p v-else>Upload the new files to the history first. Only this sample is computed. ${REPEATS}</p>
  <HistoryItems :history="table.history_id" v-slot="{ items }">
    <SampleFiles v-for="choice in choices" :key="choice.input.step" :choice="choice" :items="items" nothing="Keep the present file" />
  </HistoryItems>${REASON_FIELD}
</DialogFrame>`,
};

export const AddDialog = {
  components: { DialogFrame, HistoryItems, ItemSelect, SampleFiles },
  props: ['table'],
  data() {
    return { isSingle: false, name: '', reason: '', choices: this.table.inputs.map(createChoice) };
  },
  methods: {
    async submit() {
      const body = {
        ...(this.isSingle ? this.describeSample() : this.describeLists()),
        reason: this.reason || undefined,
      };
      if (Object.keys(body.inputs).length === 0)
        throw new Error(`Choose ${this.isSingle ? "the sample's files" : 'a list'}.`);
      await request(getSamplesPath(this.table.id), { method: 'POST', body });
      return this.isSingle ? `${this.name} was added.` : 'The samples were added.';
    },
    describeLists() {
      return { inputs: mapByStep(this.choices, ({ list }) => list && { src: 'hdca', id: list.id }) };
    },
    describeSample() {
      const chosen = this.choices.filter(toFiles);
      return {
        inputs: mapByStep(chosen, (choice) => ({ elements: { [this.name]: toFiles(choice) } })),
        rows: mapByStep(chosen, (choice) => choice.row.length > 0 && { [this.name]: toRow(choice) }),
      };
    },
  },
  template: `
<DialogFrame title="Add samples" action="Add and run" ${FRAME_EVENTS}>
  <p>Only the new samples are computed. ${REPEATS}</p>
  <div role="radiogroup" aria-label="What to add" class="mb-2">
    <label class="mr-3"><input v-model="isSingle" :value="false" type="radio" name="samples-mode"> A list of samples</label>
    <label><input v-model="isSingle" :value="true" type="radio" name="samples-mode"> One sample</label>
  </div>
  <label v-if="isSingle" class="samples-field">Name of the sample <input v-model.trim="name" class="form-control" required maxlength="255"></label>
  <p v-else>To build a list, select its datasets in the history panel, and choose Auto Build List.</p>
  <HistoryItems :history="table.history_id" v-slot="{ items }">
    <template v-for="choice in choices">
      <SampleFiles v-if="isSingle" :key="'one ' + choice.input.step" :choice="choice" :items="items" nothing="Choose a dataset">
        <label v-for="(column, at) in choice.input.columns" :key="at" class="samples-field">
          {{ column.name }} ({{ column.type === 'boolean' ? 'true or false' : column.type }}{{ column.optional ? ', optional' : '' }})
          <input :value="choice.row[at]" class="form-control" @input="$set(choice.row, at, $event.target.value)">
        </label>
      </SampleFiles>
      <ItemSelect v-else :key="'list ' + choice.input.step" v-model="choice.list" :type="choice.input.collection_type" nothing="Choose a list"
        :items="items.filter(({ id }) => id !== choice.input.id)" :label="'New samples for “' + choice.input.label + '” (' + choice.input.collection_type + ')'" />
    </template>
  </HistoryItems>${REASON_FIELD}
</DialogFrame>`,
};

/** Without a `sample`, it leaves out those that had failed when it was opened. */
export const LeaveOutDialog = {
  components: { DialogFrame },
  mixins: [loadsOnOpen],
  props: ['table', 'sample'],
  data: () => ({ reason: '' }),
  computed: {
    subject() {
      return (
        this.sample?.name ?? (this.loaded ? formatCount(this.loaded.length, 'failed sample') : 'the failed samples')
      );
    },
    names() {
      const more = this.loaded.length - NAMES_SHOWN_MAX;
      return this.loaded.slice(0, NAMES_SHOWN_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '');
    },
  },
  methods: {
    async load() {
      if (this.sample) return [this.sample.name];
      const names = [];
      for (let offset = 0; offset === names.length; offset += SAMPLES_PER_REQUEST) {
        const query = { state: 'failed', limit: SAMPLES_PER_REQUEST, offset };
        names.push(...(await request(getSamplesPath(this.table.id, query))).samples.map(({ name }) => name));
      }
      return names;
    },
    async submit() {
      const body = { samples: this.loaded, reason: this.reason || undefined };
      await request(getSamplesPath(this.table.id), { method: 'DELETE', body });
      return `The run continues without ${this.subject}.`;
    },
  },
  template: `
<DialogFrame :title="'Continue without ' + subject" action="Leave out and continue" :isDisabled="!loaded || !loaded.length" ${FRAME_EVENTS}>
  <p v-if="loadError" class="alert alert-danger" role="alert">{{ loadError }}</p>
  <p v-if="loaded && !sample"><b>{{ names }}</b></p>
  <p>${REPEATS} The run and its exports record who left out which sample. Nothing is deleted, and you can take a sample back.</p>${REASON_FIELD}
</DialogFrame>`,
};

export const FreeDialog = {
  components: { DialogFrame },
  props: ['table', 'intermediates'],
  methods: {
    formatCount,
    formatGalaxySize,
    async submit() {
      const result = await request(`/api/invocations/${this.table.id}/intermediates`, { method: 'DELETE' });
      const problems =
        result.errors.length > 0 ? ` ${formatCount(result.errors.length, 'dataset')} could not be purged.` : '';
      return `${formatGalaxySize(result.total_free_bytes)} were freed.${problems}`;
    },
  },
  template: `
<DialogFrame :title="'Free ' + formatGalaxySize(intermediates.total_size) + ' of intermediates'" action="Purge permanently" :isDangerous="true" ${FRAME_EVENTS}>
  <p>This purges {{ formatCount(intermediates.total_items, 'dataset') }} that the workflow does not mark as outputs. It cannot be undone.</p>
  <p>The inputs, the marked outputs and the records of all jobs stay. You can still add samples.</p>
</DialogFrame>`,
};
