<script setup lang="ts">
import { computed, ref, useTemplateRef } from 'vue';
import type { DashboardNodeDetails, DrainStepProgress } from '../../../watch/views.js';
import {
  capitalise,
  formatBytes,
  formatCoordinates,
  formatCount,
  formatDateTime,
  formatTimeOfDay,
  formatWithUnit,
} from '../format.js';
import { nodes } from '../live.js';
import { formatAtRisk, getNodeStatus, getStatusReason, NODE_STATUS_STYLES } from '../node-status.js';
import ConditionNote from '../parts/condition-note.vue';
import ConfirmDialog from '../parts/confirm-dialog.vue';
import EventList from '../parts/event-list.vue';
import LinePlot from '../parts/line-plot.vue';
import ProblemNote from '../parts/problem-note.vue';
import StateMark from '../parts/state-mark.vue';
import { useApiQuery } from '../requests.js';
import { requestJson } from '../session.js';

const props = defineProps<{ peer: string }>();
const node = computed(() => nodes.value.get(props.peer));
const span = ref('hour');
const { response, problem } = useApiQuery<DashboardNodeDetails>(
  () => node.value && `nodes/${props.peer}?span=${span.value}`,
  {
    everyMs: 2000,
  },
);
const STEPS_MIN = 30;
// Start the charts at the first data point, so that the first minutes after startup are legible.
const load = computed(() => {
  const { from = 0, stepMs = 0, running = [], queued = [], atRiskBytes = [] } = response.value?.load ?? {};
  const first = Math.max(
    0,
    Math.min(
      running.findIndex((value) => value !== null),
      running.length - STEPS_MIN,
    ),
  );
  return {
    times: running.map((_, step) => from + step * stepMs).slice(first),
    jobs: [
      { name: 'Running', values: running.slice(first) },
      { name: 'Waiting', values: queued.slice(first) },
    ],
    atRisk: [{ name: 'At risk', values: atRiskBytes.slice(first) }],
  };
});
const when = (ms: number) => (span.value === 'hour' ? formatTimeOfDay(ms).slice(0, 5) : formatDateTime(ms));

const facts = computed(() => {
  if (node.value === undefined) return [];
  const { version, isBehind, location, publicUrl, urlVerified, urlReason, lastHeardMs, awayUntilMs, receipt } =
    node.value;
  const { presence, running, slots, queued } = node.value;
  const { findings } = node.value.risk;
  const hasLoad = presence === 'alive' && node.value.isLoadKnown !== false;
  return [
    ['Jobs', hasLoad && `${running} running in ${slots} slots, ${formatCount(queued)} waiting`],
    [
      'Volunteers',
      node.value.volunteers &&
        `${node.value.volunteers} connected, with ${node.value.volunteerJobs} running in ${node.value.volunteerCores} cores`,
    ],
    ['Accounts', formatCount(node.value.accounts)],
    ['At risk', findings.length > 0 ? findings.map(({ text }) => text).join(' ') : formatAtRisk(node.value)],
    [
      'Local-only',
      node.value.localOnlyBytes && `${formatBytes(node.value.localOnlyBytes)}, with too few nodes in its institution`,
    ],
    ['Entrance', node.value.isEntrance && 'Approved'],
    ['Free', hasLoad && formatBytes(node.value.freeBytes)],
    ['Version', version && `${version}${isBehind ? ' (behind)' : ''}`],
    ['Location', location ? formatCoordinates(location) : 'Unknown'],
    ['Access', presence === 'alive' && (urlVerified ? `At ${publicUrl}` : `Through the coordinator: ${urlReason}`)],
    ['Last seen', lastHeardMs && formatDateTime(lastHeardMs)],
    ['Expected back', awayUntilMs && formatDateTime(awayUntilMs)],
    ['Receipt', receipt && `Number ${receipt}`],
    ['PeerId', props.peer],
  ].filter(([, value]) => value);
});

function leftOf({ state, left, unit }: DrainStepProgress): string {
  return state === 'going' ? `${formatWithUnit(left, unit)} left` : capitalise(state);
}

const dialog = useTemplateRef('dialog');
const revocation = ref({ name: '', reason: '', acceptsLoss: false });
const revoke = () => requestJson('POST', `nodes/${props.peer}/revoke`, revocation.value);
</script>

<template>
  <template v-if="node">
    <div class="row">
      <h1>{{ node.name }}</h1>
      <span class="pill"><StateMark :mark="NODE_STATUS_STYLES[getNodeStatus(node)]" /></span>
    </div>
    <ConditionNote v-for="condition in node.conditions" :key="condition.code" :condition="condition" />
    <p
      v-if="getStatusReason(node) && !node.conditions?.length"
      class="note"
      :class="NODE_STATUS_STYLES[getNodeStatus(node)].tone"
    >
      {{ capitalise(getStatusReason(node)) }}.
    </p>
    <ProblemNote :text="problem" />
    <section v-if="response?.drain" class="card">
      <h2>Drain</h2>
      <p>
        {{ response.drain.say }} <span class="quiet">Monitored since {{ formatDateTime(response.drain.since) }}.</span>
      </p>
      <div class="steps">
        <label v-for="step in response.drain.steps" :key="step.what">
          {{ step.what }}
          <progress
            :max="step.total || 1"
            :value="step.state === 'done' ? step.total || 1 : step.state === 'going' ? step.total - step.left : 0"
          />
          <span class="quiet">{{ leftOf(step) }}</span>
        </label>
      </div>
    </section>
    <div class="columns">
      <section class="card">
        <div class="row spread">
          <h2>Load</h2>
          <select v-model="span" aria-label="Period">
            <option value="hour">Last hour</option>
            <option value="day">Last day</option>
          </select>
        </div>
        <template v-if="response">
          <LinePlot
            title="Jobs over time"
            unit="count"
            :times="load.times"
            :when="when"
            :height="170"
            :series="load.jobs"
          />
          <LinePlot
            title="Data at risk over time"
            unit="bytes"
            :times="load.times"
            :when="when"
            :height="120"
            :series="load.atRisk"
          />
        </template>
      </section>
      <section class="card">
        <h2>Details</h2>
        <dl class="facts">
          <template v-for="fact in facts" :key="String(fact[0])">
            <dt>{{ fact[0] }}</dt>
            <dd>{{ fact[1] }}</dd>
          </template>
        </dl>
        <div v-if="node.state !== 'revoked'" class="row end">
          <button type="button" @click="dialog?.open()">Revoke…</button>
        </div>
      </section>
    </div>
    <section class="card">
      <h2>Timeline</h2>
      <EventList :limit="20" :node="peer" />
    </section>
    <ConfirmDialog ref="dialog" :title="`Revoke ${node.name}?`" verb="Revoke permanently" :work="revoke">
      <p>
        The node is removed from the network immediately, and this cannot be undone. Data that only this node has is
        then lost to the network. To keep that data, ask its administrator to drain it first. The node must be running
        for that.
      </p>
      <ul v-if="response?.losses.length" class="note bad" data-losses>
        <li v-for="loss in response.losses" :key="loss">{{ loss }}</li>
      </ul>
      <label v-if="response?.needsConfirmation" class="tick"
        ><input v-model="revocation.acceptsLoss" type="checkbox" required> Revoke it although data may be lost</label
      >
      <label>Reason, which every member sees <input v-model="revocation.reason" required maxlength="500"></label>
      <label
        >Type the node's name to confirm
        <input v-model="revocation.name" required maxlength="200" autocomplete="off"></label
      >
    </ConfirmDialog>
  </template>
  <template v-else>
    <h1>This node is not listed</h1>
    <p>It left more than 30 days ago, or the address is wrong. <a href="#/">See all nodes.</a></p>
  </template>
</template>
