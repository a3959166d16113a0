<script setup lang="ts">
import { ref, shallowRef } from 'vue';
import type { UserRoutingExplanation } from '../../../watch/views.js';
import { capitalise, formatCoordinates, pluralise } from '../format.js';
import ProblemNote from '../parts/problem-note.vue';
import { useAction } from '../requests.js';
import { requestJson } from '../session.js';

const address = ref('');
const route = shallowRef<UserRoutingExplanation>();
const { problem, act } = useAction();

async function explain(): Promise<void> {
  route.value = undefined;
  route.value = await requestJson<UserRoutingExplanation>('POST', 'routing', { address: address.value });
}
</script>

<template>
  <h1>Routing</h1>
  <form class="card" @submit.prevent="act(explain)">
    <p>
      See where a new visitor would be sent at this moment, and why. Signed-in users go to their home node instead.
      Browsers also measure their latency to a few nodes, which overrides the distances shown here.
    </p>
    <div class="row fields">
      <label
        >IP address, or latitude and longitude
        <input v-model="address" required maxlength="100" placeholder="192.0.2.7 or 59.86,17.64"></label
      >
      <button type="submit" class="primary">Explain</button>
    </div>
    <ProblemNote :text="problem" />
  </form>
  <section v-if="route" class="card" aria-live="polite">
    <h2>{{ route.ranked[0] ? `The visitor goes to ${route.ranked[0].name}` : 'No node can accept the visitor' }}</h2>
    <p v-if="route.location">The visitor is at {{ formatCoordinates(route.location) }} ({{ route.locationReason }}).</p>
    <p v-else>The visitor's location is unknown ({{ route.locationReason }}), so only the load decides.</p>
    <table v-if="route.ranked.length">
      <thead>
        <tr>
          <th scope="col">Node</th>
          <th scope="col" class="number">Cost</th>
          <th scope="col">Why</th>
        </tr>
      </thead>
      <tbody>
        <tr v-for="one in route.ranked" :key="one.peerId">
          <th scope="row"><a class="plain-link" :href="`#/nodes/${one.peerId}`">{{ one.name }}</a></th>
          <td class="number">{{ one.costMs.toFixed(0) }} ms</td>
          <td>{{ capitalise(one.why) }}</td>
        </tr>
      </tbody>
    </table>
    <p v-if="route.others" class="quiet">{{ pluralise(route.others, 'more node') }} would cost more.</p>
    <template v-if="route.reasons.length">
      <h3>Also considered</h3>
      <ul>
        <li v-for="(reason, index) in route.reasons" :key="index">{{ capitalise(reason) }}</li>
      </ul>
    </template>
  </section>
</template>
