<script setup lang="ts">
/** The overview page. Its headline summarises the network's health in one sentence. */
import { computed } from 'vue';
import { addAmounts, hasData } from '../../../../protocol/risk/amount.js';
import { formatBytes, formatCoordinates, formatCount, pluralise } from '../format.js';
import { connectionError, nodes, summary, ways } from '../live.js';
import { getNodeStatus } from '../node-status.js';
import CodeText from '../parts/code-text.vue';
import ConditionNote from '../parts/condition-note.vue';
import EventList from '../parts/event-list.vue';
import NodeTable from '../parts/node-table.vue';
import WorldMap from '../parts/world-map.vue';

const FLOWS_LISTED = 20;
const CONDITIONS_LISTED = 5;

/** The coordinator's conditions, and the critical ones of nodes. The table shows the others. */
const conditions = computed(() => {
  const critical = [...nodes.value.values()]
    .flatMap((node) => node.conditions ?? [])
    .filter(({ severity }) => severity === 'critical');
  return {
    shown: [...critical.slice(0, CONDITIONS_LISTED), ...(summary.value?.conditions ?? [])],
    omitted: Math.max(0, critical.length - CONDITIONS_LISTED),
  };
});

const totals = computed(() => {
  const sums = {
    members: 0,
    serving: 0,
    lost: 0,
    troubled: 0,
    stopped: 0,
    running: 0,
    slots: 0,
    queued: 0,
    accounts: 0,
    unreported: 0,
    localOnly: 0,
    volunteers: 0,
    volunteerCores: 0,
  };
  for (const node of nodes.value.values()) {
    const standing = getNodeStatus(node);
    sums.accounts += node.accounts;
    if (standing === 'revoked' || standing === 'drained') continue;
    sums.members += 1;
    if (node.isAtRiskKnown === false) sums.unreported += 1;
    sums.localOnly += node.localOnlyBytes ?? 0;
    if (standing === 'dead' || standing === 'silent' || standing === 'unknown') sums.lost += 1;
    if (standing === 'troubled') sums.troubled += 1;
    if (standing === 'stopped') sums.stopped += 1;
    if (node.presence !== 'alive') continue;
    if (node.status === 'serving') sums.serving += 1;
    sums.running += node.running;
    sums.slots += node.slots;
    sums.queued += node.queued;
    sums.volunteers += node.volunteers ?? 0;
    sums.volunteerCores += node.volunteerCores ?? 0;
  }
  return sums;
});

const risk = computed(() => {
  const rows = [...nodes.value.values()].map((node) => node.risk);
  return { atRisk: addAmounts(...rows.map((row) => row.atRisk)), lost: addAmounts(...rows.map((row) => row.lost)) };
});

/** Copies within one institution count once, so its data has only the repository's copy. */
const hasOneInstitution = computed(() => {
  const members = [...nodes.value.values()].filter(({ state }) => state !== 'revoked' && state !== 'drained');
  return new Set(members.map(({ name }) => name)).size === 1;
});

const headline = computed(() => {
  const { members, serving, lost, troubled, stopped } = totals.value;
  if (connectionError.value) return 'The state of the network is not known';
  if (members === 0) return 'The network has no nodes yet';
  if (serving === 0) return 'No node is serving users';
  if (lost > 0) return `${pluralise(lost, 'node is', 'nodes are')} not responding`;
  if ([...nodes.value.values()].some((node) => node.state === 'revoked' && hasData(node.risk.lost)))
    return 'Data was lost with a revoked node';
  if (hasData(risk.value.lost)) return 'Some files are lost';
  if (troubled > 0) return `${pluralise(troubled, 'node has', 'nodes have')} a problem`;
  const own = summary.value?.conditions ?? [];
  if (summary.value?.notices.length || own.some(({ code }) => code !== 'no-backup'))
    return 'The coordinator needs attention';
  if (stopped > 0) return `${pluralise(stopped, 'node is', 'nodes are')} stopped`;
  if (hasOneInstitution.value) return 'A second institution is needed';
  return own.length > 0 ? 'All is well, but a backup is due' : 'All is well';
});

const figures = computed(() => {
  const { members, serving, running, slots, queued, accounts, unreported } = totals.value;
  const { atRisk, lost } = risk.value;
  const countsOf = (amount: typeof lost) =>
    `${pluralise(amount.objects, 'file')}, ${pluralise(amount.changes, 'change')}`;
  const { bytes = 0, freeBytes = 0, missing } = summary.value?.repository ?? {};
  return [
    { name: 'Nodes serving', value: formatCount(serving), more: `of ${formatCount(members)}` },
    { name: 'Jobs running', value: formatCount(running), more: `in ${formatCount(slots)} slots` },
    { name: 'Jobs waiting', value: formatCount(queued), more: 'for a slot' },
    { name: 'Accounts', value: formatCount(accounts), more: 'in the network' },
    {
      name: 'At risk',
      value: unreported > 0 && !hasData(atRisk) ? 'Unknown' : formatBytes(atRisk.bytes),
      more: countsOf(atRisk) + (unreported > 0 ? `; no report from ${pluralise(unreported, 'node')}` : ''),
    },
    ...(hasData(lost) ? [{ name: 'Lost', value: formatBytes(lost.bytes), more: countsOf(lost) }] : []),
    { name: 'Repository', value: formatBytes(bytes), more: `${formatBytes(freeBytes)} free` },
    {
      name: 'Not in repository',
      value: missing ? formatBytes(missing.bytes) : 'Unknown',
      more: missing ? `${formatCount(missing.files)} ${missing.files === 1 ? 'file' : 'files'}` : 'awaiting reports',
    },
  ];
});
</script>

<template>
  <h1 aria-live="polite">{{ headline }}</h1>
  <p v-for="notice in summary?.notices" :key="notice" class="note warn"><CodeText :text="notice" /></p>
  <ConditionNote v-for="(condition, index) in conditions.shown" :key="index" :condition="condition" />
  <p v-if="conditions.omitted > 0" class="note bad">
    <code>galaxy-coordinator status</code> lists {{ conditions.omitted }} more critical conditions.
  </p>
  <p v-if="hasOneInstitution" class="note warn">
    The network has only one institution. Data becomes safe when a second one holds a copy too, unless the nodes set
    <code>replication.copies</code> to 1. <a href="#/invitations">Invite an institution.</a>
  </p>
  <dl class="figures card">
    <div v-for="figure in figures" :key="figure.name" :data-figure="figure.name">
      <dt>{{ figure.name }}</dt>
      <dd><strong>{{ figure.value }}</strong> <span class="quiet">{{ figure.more }}</span></dd>
    </div>
  </dl>
  <p v-if="totals.localOnly > 0" class="card" data-local-only>
    Local-only: {{ formatBytes(totals.localOnly) }}, not counted as at risk. This data has fewer copies, because it must
    stay in an institution that has too few nodes.
  </p>
  <p v-if="totals.volunteers > 0" class="card" data-volunteers>
    <a href="#/pooling"
      >{{ pluralise(totals.volunteers, 'volunteer offers', 'volunteers offer') }}
      {{ pluralise(totals.volunteerCores, 'core') }}.</a
    >
  </p>
  <p v-if="summary?.standby" class="card" data-standby>{{ summary.standby }}</p>
  <section v-if="summary?.redirects?.length" class="card" aria-label="Redirects">
    <h2>Redirects</h2>
    <p class="quiet">
      The users of a node that cannot receive redirects are served through the coordinator, which is slower.
    </p>
    <p v-for="{ problem, remedy } in summary.redirects" :key="problem" class="note warn">
      <CodeText :text="`${problem} ${remedy}`" />
    </p>
  </section>
  <div class="columns">
    <section class="card" aria-label="Map">
      <WorldMap :nodes="nodes" :ways="ways" />
      <details v-if="ways.length">
        <summary>Where visitors came from in the last 30 to 60 minutes</summary>
        <ul class="ways">
          <li v-for="(way, index) in ways.slice(0, FLOWS_LISTED)" :key="index">
            About {{ pluralise(way.visitors, 'visitor') }} from around {{ formatCoordinates(way.from) }} went to
            {{ nodes.get(way.to)?.name }}.
          </li>
        </ul>
      </details>
    </section>
    <section class="card glance">
      <div class="row spread">
        <h2>Recent events</h2>
        <a href="#/events">All events</a>
      </div>
      <EventList :limit="8" is-glance />
    </section>
  </div>
  <NodeTable />
</template>
