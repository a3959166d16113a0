<script setup lang="ts">
/** The dashboard's shell: sign-in, navigation by URL fragment, and the connection status. */
import { computed, nextTick, ref, useTemplateRef, watch, watchEffect } from 'vue';
import { formatTimeOfDay } from './format.js';
import icon from './icon.svg';
import { connectionError, nodes, now, subscribeToDashboardFeed, summary } from './live.js';
import { getNodeStatus, NODE_STATUS_STYLES, STATUS_ICON_PATHS } from './node-status.js';
import ProblemNote from './parts/problem-note.vue';
import StateMark from './parts/state-mark.vue';
import { useAction } from './requests.js';
import { key, signIn, signOut } from './session.js';
import EventsView from './views/events-view.vue';
import GameDayView from './views/game-day-view.vue';
import InvitationsView from './views/invitations-view.vue';
import NodeView from './views/node-view.vue';
import OverviewView from './views/overview-view.vue';
import PoolingView from './views/pooling-view.vue';
import ReceiptsView from './views/receipts-view.vue';
import ReportsView from './views/reports-view.vue';
import RoutingView from './views/routing-view.vue';

const OVERVIEW = { path: '', title: 'Overview', view: OverviewView };
const PAGES = [
  OVERVIEW,
  { path: 'events', title: 'Events', view: EventsView },
  { path: 'reports', title: 'Reports', view: ReportsView },
  { path: 'pooling', title: 'Pooling', view: PoolingView },
  { path: 'routing', title: 'Routing', view: RoutingView },
  { path: 'invitations', title: 'Invitations', view: InvitationsView },
  { path: 'receipts', title: 'Receipts', view: ReceiptsView },
  { path: 'game-day', title: 'Game day', view: GameDayView },
];
const THEME = 'galaxy-operator-theme';

const { problem, isBusy, act } = useAction();
const main = useTemplateRef('main');
const route = ref<string[]>([]);
const page = computed(() => PAGES.find(({ path }) => path === route.value[0]) ?? OVERVIEW);
const peer = computed(() => (route.value[0] === 'nodes' ? route.value[1] : undefined));

function arrive(): void {
  const secret = /^#sign-in=(.+)$/.exec(location.hash)?.[1];
  if (secret !== undefined) {
    history.replaceState(null, '', '#/');
    void act(() => signIn(secret));
  }
  route.value = location.hash.split('/').slice(1);
}
arrive();
addEventListener('hashchange', async () => {
  problem.value = '';
  arrive();
  await nextTick();
  main.value?.focus({ preventScroll: true });
  scrollTo(0, 0);
});

watch(
  key,
  (session, _before, onCleanup) => {
    if (session === null) return;
    const stop = new AbortController();
    void subscribeToDashboardFeed(stop.signal);
    onCleanup(() => stop.abort());
  },
  { immediate: true },
);

const theme = ref(localStorage.getItem(THEME) ?? 'system');
watchEffect(() => {
  document.documentElement.dataset.theme = theme.value;
  localStorage.setItem(THEME, theme.value);
});

// Show the number of unhealthy nodes in the title, so that it is visible in a background tab.
const unhealthy = computed(
  () => [...nodes.value.values()].filter((node) => ['dead', 'silent', 'troubled'].includes(getNodeStatus(node))).length,
);
watchEffect(() => {
  const title = nodes.value.get(peer.value ?? '')?.name ?? page.value.title;
  const alarm = connectionError.value ? '(not live) ' : unhealthy.value > 0 ? `(${unhealthy.value}) ` : '';
  document.title = key.value === null ? 'Sign in' : `${alarm}${title} · ${summary.value?.network ?? 'Operator'}`;
});
</script>

<template>
  <main v-if="key === null" class="sign-in">
    <section class="card">
      <img :src="icon" alt="" width="40" height="40">
      <h1>Sign in as the operator</h1>
      <p v-if="isBusy" role="status">Signing in…</p>
      <template v-else>
        <ProblemNote :text="problem" />
        <p>Run this command on the coordinator's machine, and open the link that it prints.</p>
        <pre>galaxy-coordinator dashboard</pre>
        <p class="quiet">
          The <a href="/galaxy-node/help/operate/dashboard.html">manual</a> needs no sign-in, nor does the
          <a href="/peers">list of nodes</a> at the network's address.
        </p>
      </template>
    </section>
  </main>
  <div v-else class="frame">
    <header class="side">
      <button type="button" class="skip" @click="main?.focus()">Skip to the content</button>
      <div class="brand">
        <img :src="icon" alt="" width="32" height="32">
        <div>
          <strong>{{ summary?.network ?? 'Galaxy' }}</strong>
          <StateMark v-if="connectionError" :mark="{ label: 'Not live', tone: 'warn', shape: STATUS_ICON_PATHS.up }" />
          <StateMark v-else-if="summary" :mark="{ ...NODE_STATUS_STYLES.serving, label: 'Live' }" />
        </div>
      </div>
      <nav aria-label="Pages">
        <a
          v-for="one in PAGES"
          :key="one.path"
          :href="`#/${one.path}`"
          :aria-current="one === page && !peer ? 'page' : undefined"
          >{{
            one.title
          }}</a
        >
        <a href="/galaxy-node/help/operate/dashboard.html" target="_blank">Manual</a>
      </nav>
      <div class="side-end">
        <select v-model="theme" aria-label="Colours">
          <option value="system">System</option>
          <option value="light">Light</option>
          <option value="dark">Dark</option>
        </select>
        <button type="button" @click="act(signOut)">Sign out</button>
      </div>
    </header>
    <main ref="main" tabindex="-1">
      <ProblemNote :text="problem" />
      <p v-if="connectionError" class="note warn" role="alert">
        {{ connectionError }} Reconnecting automatically.
        {{ summary ? `Showing the network as of ${formatTimeOfDay(now)}.` : '' }}
      </p>
      <h1 v-if="!summary">Connecting…</h1>
      <NodeView v-else-if="peer" :key="peer" :peer="peer" />
      <component :is="page.view" v-else />
      <p v-if="summary?.usesDbIp" class="quiet">
        <a href="https://db-ip.com" rel="noreferrer">IP Geolocation by DB-IP</a>
      </p>
    </main>
  </div>
</template>
