<script setup lang="ts">
/** A message of the coordinator, in which backticks enclose commands. */
import { localiseTimes } from '../format.js';

defineProps<{ text: string }>();
</script>

<template>
  <component
    :is="index % 2 === 1 ? 'code' : 'span'"
    v-for="(part, index) in localiseTimes(text).split('`')"
    :key="index"
    >{{
      part
    }}</component
  >
</template>
