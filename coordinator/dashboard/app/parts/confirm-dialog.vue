<script setup lang="ts">
/** A confirmation dialog for irreversible actions. The native dialog traps the focus and closes on Escape. */
import { useId, useTemplateRef } from 'vue';
import { useAction } from '../requests.js';
import ProblemNote from './problem-note.vue';

const props = defineProps<{ title: string; verb: string; work: () => Promise<unknown> }>();
const dialog = useTemplateRef('dialog');
const id = useId();
const { problem, isBusy, act } = useAction();

function open(): void {
  problem.value = '';
  dialog.value?.showModal();
}

async function confirm(): Promise<void> {
  await props.work();
  dialog.value?.close();
}
defineExpose({ open });
</script>

<template>
  <dialog ref="dialog" class="card" :aria-labelledby="id">
    <form class="stack" @submit.prevent="act(confirm)">
      <h2 :id="id">{{ title }}</h2>
      <slot />
      <ProblemNote :text="problem" />
      <div class="row end">
        <button type="button" @click="dialog?.close()">Cancel</button>
        <button type="submit" class="danger" :aria-busy="isBusy">{{ verb }}</button>
      </div>
    </form>
  </dialog>
</template>
