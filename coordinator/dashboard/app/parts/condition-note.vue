<script setup lang="ts">
/** One condition with its cause, age and remedy. */
import type { DashboardCondition } from '../../../watch/views.js';
import { formatDateTime } from '../format.js';
import CodeText from './code-text.vue';

defineProps<{ condition: DashboardCondition }>();
const TONES = { critical: 'bad', warning: 'warn', notice: 'plain' };
</script>

<template>
  <p class="note" :class="TONES[condition.severity]" :data-condition="condition.code">
    <CodeText :text="`${condition.cause} ${condition.remedy}`" />
    <span v-if="condition.sinceMs !== null" class="quiet"> Since {{ formatDateTime(condition.sinceMs) }}.</span>
  </p>
</template>
