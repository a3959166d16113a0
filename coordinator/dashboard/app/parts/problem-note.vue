<script setup lang="ts">
defineProps<{ text: string }>();
</script>

<template>
  <p v-if="text" class="note bad" role="alert">{{ text.replaceAll('`', '') }}</p>
</template>
