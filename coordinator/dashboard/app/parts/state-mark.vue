<script setup lang="ts">
import type { StatusBadge } from '../node-status.js';

defineProps<{ mark: StatusBadge }>();
</script>

<template>
  <span class="mark">
    <svg :class="mark.tone" viewBox="-7 -7 14 14" aria-hidden="true"><path :d="mark.shape" /></svg>
    {{ mark.label }}
  </span>
</template>
