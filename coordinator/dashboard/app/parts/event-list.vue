<script setup lang="ts">
/** Events, newest first, a page at a time. The first page follows the network. */
import { computed, ref, watch } from 'vue';
import type { EventPage } from '../../../watch/views.js';
import { useAnswer } from '../asking.js';
import { now, summary } from '../live.js';
import { TONE_SHAPES } from '../standing.js';
import { atTime, onDay, sentence } from '../words.js';
import ProblemNote from './problem-note.vue';

const props = defineProps<{ limit: number; node?: string; kind?: string; text?: string; isGlance?: boolean }>();
/** The event before which each page begins that the reader has gone back to. */
const pages = ref<number[]>([]);
watch(
  () => [props.kind, props.text],
  () => {
    pages.value = [];
  },
);
const query = computed(() => {
  const { limit, node, kind, text } = props;
  const given = Object.entries({ limit, node, kind, text, before: pages.value.at(-1) }).filter(([, value]) => value);
  return new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
});
const { answer, problem } = useAnswer<EventPage>(() => `events?${query.value}`, {
  again: () => summary.value?.lastEvent,
});
const today = computed(() => onDay(now.value));
</script>

<template>
  <ProblemNote :text="problem" />
  <ol v-if="answer?.events.length" class="events">
    <li v-for="event in answer.events" :key="event.id">
      <svg :class="event.tone" viewBox="-7 -7 14 14" aria-hidden="true"><path :d="TONE_SHAPES[event.tone]" /></svg>
      <div>
        <a v-if="!node && event.nodes[0]" class="plain-link" :href="`#/nodes/${event.nodes[0]}`">{{ event.text }}</a>
        <span v-else>{{ event.text }}</span>
        <p v-if="event.reason && !isGlance" class="quiet">{{ sentence(event.reason) }}</p>
      </div>
      <time class="quiet" :datetime="new Date(event.at).toISOString()">
        <span v-if="onDay(event.at) !== today">{{ onDay(event.at) }}</span>
        {{ atTime(event.at) }}
      </time>
    </li>
  </ol>
  <p v-else-if="answer" class="empty">There are no such events.</p>
  <div v-if="!isGlance && (answer?.hasMore || pages.length)" class="row end">
    <button type="button" :disabled="!pages.length" @click="pages.pop()">Newer</button>
    <button type="button" :disabled="!answer?.hasMore" @click="pages.push(answer?.events.at(-1)?.id ?? 1)">
      Older
    </button>
  </div>
</template>
