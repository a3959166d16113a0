<script setup lang="ts">
import { computed } from 'vue';
import type { NodeRow } from '../../../watch/views.js';
import { reasonOf, STANDINGS, standingOf } from '../standing.js';
import { inBytes, inNumber, sentence } from '../words.js';
import StateMark from './state-mark.vue';

const props = defineProps<{ node: NodeRow }>();
/** The last figures of a node that is not heard say nothing about the present. */
const isHeard = computed(() => props.node.presence === 'alive');
</script>

<template>
  <tr>
    <th scope="row">
      <a class="plain-link" :href="`#/nodes/${node.peerId}`">{{ node.name }}</a>
      <p v-if="reasonOf(node)" class="quiet">{{ sentence(reasonOf(node)) }}</p>
    </th>
    <td><StateMark :mark="STANDINGS[standingOf(node)]" /></td>
    <td class="number">{{ isHeard ? `${node.running} / ${node.slots}` : '–' }}</td>
    <td class="number wide">{{ isHeard ? inNumber(node.queued) : '–' }}</td>
    <td class="number wide">{{ inNumber(node.accounts) }}</td>
    <td class="number wide">{{ node.atRiskBytes > 0 ? inBytes(node.atRiskBytes) : '–' }}</td>
    <td class="number wide">{{ isHeard ? inBytes(node.freeBytes) : '–' }}</td>
    <td class="wide version-column">{{ node.version || '–' }} <span v-if="node.isBehind" class="tag">behind</span></td>
  </tr>
</template>
