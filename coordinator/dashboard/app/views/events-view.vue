<script setup lang="ts">
import { ref } from 'vue';
import { DASHBOARD_EVENT_KINDS } from '../../../watch/views.js';
import { capitalise } from '../format.js';
import EventList from '../parts/event-list.vue';

const kind = ref('');
const text = ref('');
</script>

<template>
  <h1>Events</h1>
  <section class="card">
    <div class="row">
      <input v-model.trim="text" type="search" maxlength="200" aria-label="Search events" placeholder="Search events">
      <select v-model="kind" aria-label="Kind of event">
        <option value="">All kinds</option>
        <option v-for="one in DASHBOARD_EVENT_KINDS" :key="one" :value="one">{{ capitalise(one) }}</option>
      </select>
    </div>
    <EventList :limit="50" :kind="kind" :text="text" />
  </section>
</template>
