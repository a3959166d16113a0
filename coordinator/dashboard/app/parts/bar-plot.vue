<script setup lang="ts">
/** A horizontal bar chart. Labels are above the bars, because tool names are long. Series are in legend order. */
import { computed, useTemplateRef } from 'vue';
import { formatWithUnit, type PlotUnit } from '../format.js';
import { useWidth } from '../size.js';

const props = defineProps<{
  title: string;
  names: string[];
  series: { name: string; values: (number | null)[] }[];
  unit: PlotUnit;
}>();
const BARS_MAX = 15;
const PX = { name: 20, bar: 15, gap: 8, value: 76, letter: 7.5 };

const width = useWidth(useTemplateRef('box'));
const shown = computed(() => props.names.slice(0, BARS_MAX));
const most = computed(
  () => Math.max(0, ...props.series.flatMap(({ values }) => values.slice(0, BARS_MAX).map(Number))) || 1,
);
const groupPx = computed(() => PX.name + props.series.length * PX.bar + PX.gap);
const lengthOf = (value: number | null | undefined) =>
  Math.max(1, ((value ?? 0) / most.value) * (width.value - PX.value));
const valueAt = (value: number | null | undefined) =>
  typeof value === 'number' ? formatWithUnit(value, props.unit) : '–';

/** Truncates a label from the left, because the end of a tool id is the most informative part. */
function fitted(name: string): string {
  const maxChars = Math.floor(width.value / PX.letter);
  return name.length > maxChars ? `…${name.slice(1 - maxChars)}` : name;
}
</script>

<template>
  <div ref="box" class="plot">
    <div class="legend">
      <span v-for="(one, index) in series" :key="one.name" class="mark">
        <svg viewBox="0 0 14 14" aria-hidden="true">
          <rect :class="`bar series-${index % 4}`" width="14" height="14" rx="3" />
        </svg>
        {{ one.name }}
      </span>
      <span v-if="names.length > BARS_MAX" class="quiet">The first {{ BARS_MAX }} of {{ names.length }} rows</span>
    </div>
    <svg width="100%" :height="shown.length * groupPx" role="img" :aria-label="title">
      <title>{{ title }}</title>
      <g v-for="(name, row) in shown" :key="row" :transform="`translate(0 ${row * groupPx})`">
        <text class="name" y="14">{{ fitted(name) }}</text>
        <g v-for="(one, index) in series" :key="one.name" :transform="`translate(0 ${PX.name + index * PX.bar})`">
          <rect :class="`bar series-${index % 4}`" :width="lengthOf(one.values[row])" :height="PX.bar - 4" rx="2" />
          <text :x="lengthOf(one.values[row]) + 6" y="10">{{ valueAt(one.values[row]) }}</text>
        </g>
      </g>
    </svg>
  </div>
</template>
