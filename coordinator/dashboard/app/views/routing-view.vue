<script setup lang="ts">
import { ref, shallowRef } from 'vue';
import type { RoutingView } from '../../../watch/views.js';
import { useAction } from '../asking.js';
import ProblemNote from '../parts/problem-note.vue';
import { ask } from '../session.js';
import { atPlace, counted, sentence } from '../words.js';

const address = ref('');
const route = shallowRef<RoutingView>();
const { problem, act } = useAction();

async function explain(): Promise<void> {
  route.value = undefined;
  route.value = await ask<RoutingView>('POST', 'routing', { address: address.value });
}
</script>

<template>
  <h1>Routing</h1>
  <form class="card" @submit.prevent="act(explain)">
    <p>
      See where a new visitor would be sent at this moment, and why. A user who has signed in goes to her home instead.
      A browser also times a few nodes, and its timings replace the distances shown here.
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
    <h2>{{ route.ranked[0] ? `The visitor goes to ${route.ranked[0].name}` : 'No node can take the visitor' }}</h2>
    <p v-if="route.location">The visitor is at {{ atPlace(route.location) }} ({{ route.locationReason }}).</p>
    <p v-else>The visitor's place is unknown ({{ route.locationReason }}), so only the load decides.</p>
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
          <td>{{ sentence(one.why) }}</td>
        </tr>
      </tbody>
    </table>
    <p v-if="route.others" class="quiet">{{ counted(route.others, 'more node') }} would cost more.</p>
    <template v-if="route.reasons.length">
      <h3>Also considered</h3>
      <ul>
        <li v-for="(reason, index) in route.reasons" :key="index">{{ sentence(reason) }}</li>
      </ul>
    </template>
  </section>
</template>
