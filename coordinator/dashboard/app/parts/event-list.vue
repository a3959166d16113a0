<script setup lang="ts">
/** A paged list of events, newest first. The first page updates live. */
import { computed, ref, watch } from 'vue';
import type { DashboardNetworkEventPage } from '../../../watch/views.js';
import { capitalise, formatDay, formatTimeOfDay, localiseTimes } from '../format.js';
import { now, summary } from '../live.js';
import { STATUS_ICON_PATH_BY_TONE } from '../node-status.js';
import { useApiQuery } from '../requests.js';
import ProblemNote from './problem-note.vue';

const props = defineProps<{ limit: number; node?: string; kind?: string; text?: string; isGlance?: boolean }>();
/** Stack of paging cursors: the event id before which each older page starts. */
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
const { response, problem } = useApiQuery<DashboardNetworkEventPage>(() => `events?${query.value}`, {
  again: () => summary.value?.lastEvent,
});
const today = computed(() => formatDay(now.value));
</script>

<template>
  <ProblemNote :text="problem" />
  <ol v-if="response?.events.length" class="events">
    <li v-for="event in response.events" :key="event.id">
      <svg :class="event.tone" viewBox="-7 -7 14 14" aria-hidden="true">
        <path :d="STATUS_ICON_PATH_BY_TONE[event.tone]" />
      </svg>
      <div>
        <a v-if="!node && event.nodes[0]" class="plain-link" :href="`#/nodes/${event.nodes[0]}`">{{ event.text }}</a>
        <span v-else>{{ event.text }}</span>
        <p v-if="event.reason && !isGlance" class="quiet">{{ capitalise(localiseTimes(event.reason)) }}</p>
      </div>
      <time class="quiet" :datetime="new Date(event.at).toISOString()">
        <span v-if="formatDay(event.at) !== today">{{ formatDay(event.at) }}</span>
        {{ formatTimeOfDay(event.at) }}
      </time>
    </li>
  </ol>
  <p v-else-if="response" class="empty">No events found.</p>
  <div v-if="!isGlance && (response?.hasMore || pages.length)" class="row end">
    <button type="button" :disabled="!pages.length" @click="pages.pop()">Newer</button>
    <button type="button" :disabled="!response?.hasMore" @click="pages.push(response?.events.at(-1)?.id ?? 1)">
      Older
    </button>
  </div>
</template>
