<script setup lang="ts">
import { computed, ref, useTemplateRef } from 'vue';
import type { DrainStep, NodeView } from '../../../watch/views.js';
import { useAnswer } from '../asking.js';
import { nodes } from '../live.js';
import ConfirmDialog from '../parts/confirm-dialog.vue';
import EventList from '../parts/event-list.vue';
import LinePlot from '../parts/line-plot.vue';
import ProblemNote from '../parts/problem-note.vue';
import StateMark from '../parts/state-mark.vue';
import { ask } from '../session.js';
import { reasonOf, STANDINGS, standingOf } from '../standing.js';
import { atMoment, atPlace, atTime, inBytes, inNumber, inUnit, sentence } from '../words.js';

const props = defineProps<{ peer: string }>();
const node = computed(() => nodes.value.get(props.peer));
const span = ref('hour');
const { answer, problem } = useAnswer<NodeView>(() => node.value && `nodes/${props.peer}?span=${span.value}`, {
  everyMs: 2000,
});
const STEPS_MIN = 30;
// The plots begin where the figures do, so that the first minutes after a start can be read.
const load = computed(() => {
  const { from = 0, stepMs = 0, running = [], queued = [], atRiskBytes = [] } = answer.value?.load ?? {};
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
const when = (ms: number) => (span.value === 'hour' ? atTime(ms).slice(0, 5) : atMoment(ms));

const facts = computed(() => {
  if (node.value === undefined) return [];
  const { version, isBehind, location, publicUrl, urlVerified, urlReason, lastHeardMs, awayUntilMs, receipt } =
    node.value;
  return [
    ['Jobs', `${node.value.running} running in ${node.value.slots} slots, ${inNumber(node.value.queued)} waiting`],
    ['Accounts', inNumber(node.value.accounts)],
    ['At risk', inBytes(node.value.atRiskBytes)],
    ['Free', inBytes(node.value.freeBytes)],
    ['Version', version && `${version}${isBehind ? ' (behind)' : ''}`],
    ['Place', location ? atPlace(location) : 'Not given'],
    ['Reached', urlVerified ? `At ${publicUrl}` : `Through the coordinator: ${urlReason}`],
    ['Last heard', lastHeardMs && atMoment(lastHeardMs)],
    ['Expected back', awayUntilMs && atMoment(awayUntilMs)],
    ['Receipt', receipt && `Number ${receipt}`],
    ['PeerId', props.peer],
  ].filter(([, value]) => value);
});

function leftOf({ state, left, unit }: DrainStep): string {
  return state === 'going' ? `${inUnit(left, unit)} left` : sentence(state);
}

const dialog = useTemplateRef('dialog');
const said = ref({ name: '', reason: '' });
const revoke = () => ask('POST', `nodes/${props.peer}/revoke`, said.value);
</script>

<template>
  <template v-if="node">
    <div class="row">
      <h1>{{ node.name }}</h1>
      <span class="pill"><StateMark :mark="STANDINGS[standingOf(node)]" /></span>
    </div>
    <p v-if="reasonOf(node)" class="note" :class="STANDINGS[standingOf(node)].tone">{{ sentence(reasonOf(node)) }}.</p>
    <ProblemNote :text="problem" />
    <section v-if="answer?.drain" class="card">
      <h2>Drain</h2>
      <p>{{ answer.drain.say }} <span class="quiet">Watched since {{ atMoment(answer.drain.since) }}.</span></p>
      <div class="steps">
        <label v-for="step in answer.drain.steps" :key="step.what">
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
        <template v-if="answer">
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
        <h2>Facts</h2>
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
    <ConfirmDialog ref="dialog" :title="`Revoke ${node.name}?`" verb="Revoke for ever" :work="revoke">
      <p>
        The node is shut out at once, and this cannot be undone. Data that only this node has stays there. To keep that
        data, ask its administrator to drain it first.
      </p>
      <label>Reason, which every member sees <input v-model="said.reason" required maxlength="500"></label>
      <label
        >Type the node's name to confirm <input v-model="said.name" required maxlength="200" autocomplete="off"></label
      >
    </ConfirmDialog>
  </template>
  <template v-else>
    <h1>This node is not listed</h1>
    <p>It left more than 30 days ago, or the address is wrong. <a href="#/">See all nodes.</a></p>
  </template>
</template>
