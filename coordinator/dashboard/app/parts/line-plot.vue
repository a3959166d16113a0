<script setup lang="ts">
/** A line chart over time. Each series has its own dash pattern and colour, and a null leaves a gap. */
import { computed, ref, useTemplateRef } from 'vue';
import { formatWithUnit, type PlotUnit } from '../format.js';
import { useWidth } from '../size.js';

const props = defineProps<{
  title: string;
  times: number[];
  series: { name: string; values: (number | null)[] }[];
  unit: PlotUnit;
  when: (ms: number) => string;
  height: number;
}>();
const DOTTED_TIMES_MAX = 14;
const EDGE = { left: 62, right: 8, top: 10, bottom: 24 };

const width = useWidth(useTemplateRef('box'));
const pointed = ref<number>();

/** Y-axis ticks, in steps of 1, 2 or 5 times a power of ten. */
const ticks = computed(() => {
  const most = props.series.flatMap(({ values }) => values).reduce<number>((a, b) => Math.max(a, b ?? 0), 0) || 1;
  const power = 10 ** Math.floor(Math.log10(most / 4));
  const fine = ([1, 2, 5].find((factor) => factor * power * 4 >= most) ?? 10) * power;
  const step = props.unit === 'count' || props.unit === 'bytes' ? Math.max(1, fine) : fine;
  return Array.from({ length: Math.ceil(most / step) + 1 }, (_, index) => index * step);
});

function xOf(index: number): number {
  const [first = 0, last = 0] = [props.times[0], props.times.at(-1)];
  const share = last === first ? 0.5 : ((props.times[index] ?? first) - first) / (last - first);
  return EDGE.left + share * (width.value - EDGE.left - EDGE.right);
}

function yOf(value: number): number {
  return EDGE.top + (1 - value / (ticks.value.at(-1) ?? 1)) * (props.height - EDGE.top - EDGE.bottom);
}

function pathOf(values: (number | null)[]): string {
  const step = (value: number, index: number) => {
    const point = `${xOf(index).toFixed(1)} ${yOf(value).toFixed(1)}`;
    return typeof values[index - 1] === 'number' ? `L${point}` : `M${point}`;
  };
  return values.map((value, index) => (value === null ? '' : step(value, index))).join('');
}

function point({ offsetX }: PointerEvent): void {
  const distances = props.times.map((_, index) => Math.abs(xOf(index) - offsetX));
  pointed.value = distances.indexOf(distances.reduce((a, b) => Math.min(a, b)));
}

const lines = computed(() => props.series.map(({ values }) => pathOf(values)));
/** Point markers. Isolated values always get one. Later series have smaller dots, so that equal values stay visible. */
const dots = computed(() =>
  props.series.flatMap(({ values }, series) =>
    values.flatMap((value, index) => {
      const isAlone = typeof values[index - 1] !== 'number' && typeof values[index + 1] !== 'number';
      if (value === null || (!isAlone && values.length > DOTTED_TIMES_MAX)) return [];
      return [{ class: `dot series-${series % 4}`, cx: xOf(index), cy: yOf(value), r: 5 - (series % 4) }];
    }),
  ),
);
const latest = computed(() =>
  Math.max(0, ...props.series.map(({ values }) => values.findLastIndex((value) => value !== null))),
);
const shown = computed(() => pointed.value ?? latest.value);
const valueAt = (value: number | null | undefined) =>
  typeof value === 'number' ? formatWithUnit(value, props.unit) : '–';
</script>

<template>
  <div ref="box" class="plot">
    <div class="legend">
      <span v-for="(one, index) in series" :key="one.name" class="mark">
        <svg class="swatch" viewBox="0 0 24 14" aria-hidden="true">
          <path :class="`line series-${index % 4}`" d="M1 7h22" />
        </svg>
        {{ one.name }} <strong>{{ valueAt(one.values[shown]) }}</strong>
      </span>
      <span class="quiet">{{ when(times[shown] ?? 0) }}</span>
    </div>
    <svg
      width="100%"
      :height="height"
      role="img"
      :aria-label="title"
      @pointermove="point"
      @pointerleave="pointed = undefined"
    >
      <title>{{ title }}</title>
      <g v-for="tick in ticks" :key="tick">
        <path class="rule" :d="`M${EDGE.left} ${yOf(tick)}H${width - EDGE.right}`" />
        <text :x="EDGE.left - 8" :y="yOf(tick) + 4" text-anchor="end">{{ formatWithUnit(tick, unit) }}</text>
      </g>
      <text v-if="times.length === 1" :x="xOf(0)" :y="height - 4" text-anchor="middle">{{ when(times[0] ?? 0) }}</text>
      <template v-else>
        <text :x="EDGE.left" :y="height - 4">{{ when(times[0] ?? 0) }}</text>
        <text :x="width - EDGE.right" :y="height - 4" text-anchor="end">{{ when(times.at(-1) ?? 0) }}</text>
      </template>
      <path v-if="pointed !== undefined" class="rule" :d="`M${xOf(pointed)} ${EDGE.top}V${height - EDGE.bottom}`" />
      <path v-for="(line, index) in lines" :key="index" :class="`line series-${index % 4}`" :d="line" />
      <circle v-for="(dot, index) in dots" :key="index" v-bind="dot" />
    </svg>
  </div>
</template>
