<script setup lang="ts">
import { computed } from 'vue';
import type { DashboardNodeRow } from '../../../watch/views.js';
import { capitalise, formatBytes, formatCount } from '../format.js';
import { formatAtRisk, getNodeStatus, getStatusReason, NODE_STATUS_STYLES } from '../node-status.js';
import StateMark from './state-mark.vue';

const props = defineProps<{ node: DashboardNodeRow }>();
/** A load that is outdated, or has not been reported yet, is hidden. */
const hasLoad = computed(() => props.node.presence === 'alive' && props.node.isLoadKnown !== false);
</script>

<template>
  <tr>
    <th scope="row">
      <a class="plain-link" :href="`#/nodes/${node.peerId}`">{{ node.name }}</a>
      <span v-if="node.isEntrance" class="tag role">entrance</span>
      <p v-if="getStatusReason(node)" class="quiet">{{ capitalise(getStatusReason(node)) }}</p>
    </th>
    <td><StateMark :mark="NODE_STATUS_STYLES[getNodeStatus(node)]" /></td>
    <td class="number">{{ hasLoad ? `${node.running} / ${node.slots}` : '–' }}</td>
    <td class="number wide">{{ hasLoad ? formatCount(node.queued) : '–' }}</td>
    <td class="number wide">{{ formatCount(node.accounts) }}</td>
    <td class="wide" data-risk>
      {{ node.riskText || node.isAtRiskKnown === false ? formatAtRisk(node) : '–' }}
      <p v-if="node.localOnlyBytes" class="quiet">{{ formatBytes(node.localOnlyBytes) }} local-only</p>
    </td>
    <td class="number wide">{{ hasLoad ? formatBytes(node.freeBytes) : '–' }}</td>
    <td class="wide version-column">{{ node.version || '–' }} <span v-if="node.isBehind" class="tag">behind</span></td>
  </tr>
</template>
