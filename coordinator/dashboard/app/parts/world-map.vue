<script setup lang="ts">
/**
 * A map of the nodes and traffic flows. Land and flows are separate layers, so an update repaints only markers. The
 * node table and the list of flows give the same information to keyboard and screen reader users.
 */
import { computed, shallowRef, useTemplateRef } from 'vue';
import type { DashboardMapUserFlow, DashboardNodeRow } from '../../../watch/views.js';
import { pluralise } from '../format.js';
import { listMarkerLabelCandidates, placeLabels } from '../labels.js';
import { getNodeStatus, NODE_STATUS_STYLES, type NodeDisplayStatus, STATUSES_BY_SEVERITY } from '../node-status.js';
import { useWidth } from '../size.js';
import {
  BORDERS_SVG_PATH,
  clusterNodes,
  fitViewToPoints,
  getWorldView,
  LAND_SVG_PATH,
  MAP_ZOOM_MAX,
  type MapMarkerCluster,
  type MapViewport,
  type Point,
  projectToMapPlane,
} from '../world.js';
import StateMark from './state-mark.vue';

const props = defineProps<{ nodes: ReadonlyMap<string, DashboardNodeRow>; ways: readonly DashboardMapUserFlow[] }>();
/** Maximum initial zoom, so that a network in one town is shown with the surrounding countries. */
const FIRST_SCALE_MAX = 5;
const FULL_NAMES_MAX = 8;
const DRAG_PX = 4;
/** The corner that the zoom buttons cover. */
const TOOLS_PX = { width: 120, height: 42 };
const LABEL_FONT = `600 11px ${getComputedStyle(document.body).fontFamily}`;
const ARROWS: Record<string, Point> = {
  ArrowLeft: [60, 0],
  ArrowRight: [-60, 0],
  ArrowUp: [0, 60],
  ArrowDown: [0, -60],
};

const width = useWidth(useTemplateRef('box'));
const height = computed(() => Math.round(Math.min(440, Math.max(210, width.value * 0.52))));
const chosen = shallowRef<MapViewport>();
const fitting = computed<MapViewport>((before) => {
  const points = [...props.nodes.values()].flatMap(({ location }) => (location ? [projectToMapPlane(location)] : []));
  const next = fitViewToPoints(points, width.value, height.value, FIRST_SCALE_MAX);
  return before && JSON.stringify(before) === JSON.stringify(next) ? before : next;
});
const view = computed(() => chosen.value ?? fitting.value);

function onScreen([x, y]: Point): Point {
  const { scale, x: left, y: top } = view.value;
  return [Math.round((x - left) * scale + width.value / 2), Math.round((y - top) * scale + height.value / 2)];
}

const rankOf = (standing: NodeDisplayStatus) => STATUSES_BY_SEVERITY.indexOf(standing);

function worstFirst({ members }: MapMarkerCluster): DashboardNodeRow[] {
  return members.map(({ node }) => node).sort((a, b) => rankOf(getNodeStatus(a)) - rankOf(getNodeStatus(b)));
}

function titleOf(cluster: MapMarkerCluster): string {
  const members = worstFirst(cluster);
  const lines = members
    .slice(0, 8)
    .map(
      (node) => `${node.name}${node.isEntrance ? ' (entrance)' : ''}: ${NODE_STATUS_STYLES[getNodeStatus(node)].label}`,
    );
  return [...lines, ...(members.length > 8 ? [`and ${members.length - 8} more`] : [])].join('\n');
}

/** Returns a cluster's count label. "1/9" means that one of nine nodes has the status that the marker shows. */
function countOf({ members, standing }: MapMarkerCluster): string {
  const alike = members.filter(({ node }) => getNodeStatus(node) === standing).length;
  return alike === members.length ? String(alike) : `${alike}/${members.length}`;
}

const clusters = computed(() => clusterNodes(props.nodes.values(), view.value.scale));
const markers = computed(() =>
  clusters.value
    .map((cluster) => ({ cluster, at: onScreen(cluster.at), mark: NODE_STATUS_STYLES[cluster.standing] }))
    .filter(({ at: [x, y] }) => x >= 0 && y >= 0 && x <= width.value && y <= height.value)
    // Label unhealthy nodes first, and then larger clusters.
    .sort(
      ({ cluster: a }, { cluster: b }) =>
        rankOf(a.standing) - rankOf(b.standing) || b.members.length - a.members.length,
    ),
);

const ruler = document.createElement('canvas').getContext('2d');
if (ruler) ruler.font = LABEL_FONT;
const widthOf = (text: string) => Math.ceil(ruler?.measureText(text).width ?? text.length * 7);

const labels = computed(() => {
  const labelled = markers.value.map(({ at, cluster }) => ({
    at,
    texts: listMarkerLabelCandidates(
      worstFirst(cluster).map(({ name }) => name),
      markers.value.length > FULL_NAMES_MAX,
    ),
  }));
  const counts = markers.value
    .filter(({ cluster }) => cluster.members.length > 1)
    .map(({ at: [x, y], cluster }) => ({ x: x + 8, y: y - 19, width: widthOf(countOf(cluster)), height: 12 }));
  const covered = [...counts, { x: 0, y: height.value - TOOLS_PX.height, ...TOOLS_PX }];
  return placeLabels(labelled, { width: width.value, height: height.value, covered }, widthOf);
});
const markerOf = computed(
  () => new Map(clusters.value.flatMap(({ at, members }) => members.map(({ node }) => [node.peerId, at]))),
);
const arcs = computed(() =>
  props.ways.flatMap(({ from, to, visitors }) => {
    const end = markerOf.value.get(to);
    if (end === undefined) return [];
    const [[x, y], [toX, toY]] = [onScreen(projectToMapPlane(from)), onScreen(end)];
    const bend = `${(x + toX) / 2} ${(y + toY) / 2 - Math.abs(toX - x) / 5}`;
    return [
      {
        key: `${from.lat} ${from.lon} ${to}`,
        x,
        y,
        path: `M${x} ${y}Q${bend} ${toX} ${toY}`,
        weight: 1 + Math.log10(visitors),
      },
    ];
  }),
);
const legend = computed(() => {
  const counts = new Map<string, number>();
  for (const node of props.nodes.values()) counts.set(getNodeStatus(node), (counts.get(getNodeStatus(node)) ?? 0) + 1);
  return STATUSES_BY_SEVERITY.filter((one) => counts.has(one)).map((one) => ({
    ...NODE_STATUS_STYLES[one],
    label: `${NODE_STATUS_STYLES[one].label} ${counts.get(one)}`,
  }));
});
const entrances = computed(() => [...props.nodes.values()].filter(({ isEntrance }) => isEntrance).length);
const unplaced = computed(() => [...props.nodes.values()].filter(({ location }) => location === null).length);

function zoom(factor: number): void {
  const whole = getWorldView(width.value, height.value);
  const scale = Math.min(MAP_ZOOM_MAX, view.value.scale * factor);
  chosen.value = scale <= whole.scale ? whole : { ...view.value, scale };
}

function shift(from: MapViewport, [dx, dy]: Point): void {
  const within = (value: number, limit: number) => Math.max(-limit, Math.min(limit, value));
  chosen.value = { ...from, x: within(from.x - dx / from.scale, 490), y: within(from.y - dy / from.scale, 250) };
}

let drag: { x: number; y: number; from: MapViewport; isMoved: boolean } | undefined;
function press({ clientX, clientY }: PointerEvent): void {
  drag = { x: clientX, y: clientY, from: view.value, isMoved: false };
}
function move({ clientX, clientY, buttons }: PointerEvent): void {
  if (drag === undefined || buttons === 0) return;
  drag.isMoved ||= Math.hypot(clientX - drag.x, clientY - drag.y) > DRAG_PX;
  if (drag.isMoved) shift(drag.from, [clientX - drag.x, clientY - drag.y]);
}
function steer(event: KeyboardEvent): void {
  const step = ARROWS[event.key];
  if (step === undefined) return;
  event.preventDefault();
  shift(view.value, step);
}

function enter({ members }: MapMarkerCluster): void {
  if (drag?.isMoved) return;
  if (members.length === 1) location.hash = `#/nodes/${members[0]?.node.peerId}`;
  else
    chosen.value = fitViewToPoints(
      members.map(({ point }) => point),
      width.value,
      height.value,
      Math.min(MAP_ZOOM_MAX, view.value.scale * 6),
    );
}
</script>

<template>
  <div ref="box" class="map" :style="{ height: `${height}px` }">
    <svg class="land" aria-hidden="true">
      <g :transform="`translate(${width / 2} ${height / 2}) scale(${view.scale}) translate(${-view.x} ${-view.y})`">
        <path :d="LAND_SVG_PATH" />
        <path class="borders" :d="BORDERS_SVG_PATH" />
      </g>
    </svg>
    <svg aria-hidden="true">
      <g v-for="arc in arcs" :key="arc.key" class="way">
        <path :d="arc.path" :stroke-width="arc.weight" />
        <circle :cx="arc.x" :cy="arc.y" :r="arc.weight" />
      </g>
    </svg>
    <svg
      class="markers"
      role="img"
      aria-label="Map of the nodes and visitor traffic"
      @pointerdown="press"
      @pointermove="move"
    >
      <g
        v-for="(one, index) in markers"
        :key="one.cluster.members[0]?.node.peerId"
        class="marker"
        :transform="`translate(${one.at})`"
        @pointerup="enter(one.cluster)"
      >
        <title>{{ titleOf(one.cluster) }}</title>
        <circle r="10" :class="{ entrance: one.cluster.members.some(({ node }) => node.isEntrance) }" />
        <path :class="one.mark.tone" :d="one.mark.shape" />
        <text v-if="one.cluster.members.length > 1" x="8" y="-10">{{ countOf(one.cluster) }}</text>
        <text v-if="labels[index]" class="label" :x="labels[index].x" :y="labels[index].y">
          {{ labels[index].text }}
        </text>
      </g>
    </svg>
    <div class="map-tools" role="toolbar" aria-label="Map. The arrow keys move it." @keydown="steer">
      <button type="button" aria-label="Zoom in" @click="zoom(2)">+</button>
      <button type="button" aria-label="Zoom out" @click="zoom(0.5)">−</button>
      <button type="button" aria-label="Fit all nodes" @click="chosen = undefined">Fit</button>
    </div>
  </div>
  <div class="legend">
    <StateMark v-for="mark in legend" :key="mark.shape" :mark="mark" />
    <span v-if="entrances" class="mark"
      ><svg viewBox="-7 -7 14 14" aria-hidden="true"><circle class="entrance" r="5.5" fill="none" /></svg>
      Entrance {{ entrances }}</span
    >
    <span v-if="arcs.length" class="mark"
      ><svg class="way" viewBox="0 0 14 14" aria-hidden="true"><path d="M0 11Q7 0 14 7" stroke-width="2" /></svg>
      Visitors</span
    >
    <span v-if="labels.includes(undefined)" class="quiet">Zoom in for more names</span>
    <span v-if="unplaced" class="quiet">{{ pluralise(unplaced, 'node') }} without a location</span>
  </div>
</template>
