<script setup lang="ts">
import { computed, ref, useTemplateRef } from 'vue';
import type { DashboardGameDayDrill, GameDayDrillCheckResult } from '../../../watch/views.js';
import { formatDateTime, formatDuration } from '../format.js';
import { nodes, now, summary } from '../live.js';
import { STATUS_ICON_PATHS, type StatusBadge } from '../node-status.js';
import ConfirmDialog from '../parts/confirm-dialog.vue';
import ProblemNote from '../parts/problem-note.vue';
import StateMark from '../parts/state-mark.vue';
import { useAction, useApiQuery } from '../requests.js';
import { requestJson } from '../session.js';

const VERDICTS: Record<GameDayDrillCheckResult['verdict'], StatusBadge> = {
  kept: { label: 'Kept', tone: 'good', shape: STATUS_ICON_PATHS.tick },
  broken: { label: 'Broken', tone: 'bad', shape: STATUS_ICON_PATHS.cross },
  waiting: { label: 'Watching', tone: 'plain', shape: STATUS_ICON_PATHS.ring },
  'not tested': { label: 'Not tested', tone: 'plain', shape: STATUS_ICON_PATHS.dash },
};

const {
  response,
  problem: loadProblem,
  refresh,
} = useApiQuery<{ game: DashboardGameDayDrill | null }>(() => (summary.value?.isGameDay ? 'game-day' : undefined), {
  everyMs: 1000,
});
const { problem, act } = useAction();
const game = computed(() => response.value?.game);
const serving = computed(() => [...nodes.value.values()].filter(({ status }) => status === 'serving'));
const form = ref({ node: '', kind: 'cut', seconds: 30 });
const name = computed(() => nodes.value.get(form.value.node)?.name);
const dialog = useTemplateRef('dialog');

async function begin(): Promise<void> {
  const { node, kind, seconds } = form.value;
  await requestJson('POST', 'game-day', { node, fault: kind === 'cut' ? { kind, seconds } : { kind } });
  await refresh();
}

async function end(): Promise<void> {
  await requestJson('DELETE', 'game-day');
  await refresh();
}
</script>

<template>
  <h1>Game day</h1>
  <section v-if="!summary?.isGameDay" class="card">
    <h2>Game days are disabled</h2>
    <p>
      A game day is a failure drill: you kill or disconnect a node, and this page checks the network's guarantees. The
      fault is real, so it is for test networks only.
    </p>
    <p>
      To enable game days, set <code>dashboard.gameDay</code> on the coordinator, and <code>network.gameDay</code> on
      each node that takes part.
    </p>
  </section>
  <form v-else-if="game?.isOver !== false" class="card" @submit.prevent="dialog?.open()">
    <p>Inject a real failure into one node, and check whether the network keeps its guarantees.</p>
    <div class="row fields">
      <label>
        Node
        <select v-model="form.node" required>
          <option value="" disabled>Choose a node</option>
          <option v-for="node in serving" :key="node.peerId" :value="node.peerId">{{ node.name }}</option>
        </select>
      </label>
      <label>
        Fault
        <select v-model="form.kind">
          <option value="cut">Disconnect the node</option>
          <option value="kill">Kill the node</option>
        </select>
      </label>
      <label v-if="form.kind === 'cut'"
        >Seconds <input v-model.number="form.seconds" type="number" min="5" max="3600" required></label
      >
      <button type="submit" class="primary">Begin…</button>
    </div>
  </form>
  <ProblemNote :text="problem || loadProblem" />
  <section v-if="game" class="card">
    <div class="row spread">
      <div>
        <h2>{{ game.name }} was {{ game.fault === 'kill' ? 'killed' : `disconnected for ${game.seconds} seconds` }}</h2>
        <p class="quiet">
          {{
            game.isOver
              ? `This game day is over. It began on ${formatDateTime(game.startedAt)}.`
              : `It began ${formatDuration(now - game.startedAt)} ago.`
          }}
        </p>
      </div>
      <button v-if="!game.isOver" type="button" @click="act(end)">Stop watching</button>
    </div>
    <ul class="grades" aria-live="polite">
      <li v-for="grade in game.grades" :key="grade.promise">
        <StateMark :mark="VERDICTS[grade.verdict]" />
        <div>
          <strong>{{ grade.promise }}</strong>
          <p class="quiet">{{ grade.seen }}</p>
        </div>
      </li>
    </ul>
  </section>
  <ConfirmDialog
    ref="dialog"
    :title="form.kind === 'kill' ? `Kill ${name}?` : `Disconnect ${name}?`"
    :verb="form.kind === 'kill' ? 'Kill the node' : 'Disconnect the node'"
    :work="begin"
  >
    <p v-if="form.kind === 'kill'">
      The node's process exits immediately. It stays down until its service manager or its administrator starts it
      again.
    </p>
    <p v-else>
      The node loses every connection to the coordinator and to other nodes. After {{ form.seconds }} s it reconnects
      automatically.
    </p>
    <p>Its users are moved to other nodes.</p>
  </ConfirmDialog>
</template>
