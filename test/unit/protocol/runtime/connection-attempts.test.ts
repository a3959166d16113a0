import { getDefaultAutoSelectFamilyAttemptTimeout } from 'node:net';
import { expect, it } from 'vitest';
import '../../../../protocol/runtime/outgoing/client.js';

it('gives every client in the process time for a distant address that loses the first packet', () => {
  // TCP repeats a lost first packet after a second (RFC 6298, 2.1), and a satellite link has a round trip of 600 ms.
  expect(getDefaultAutoSelectFamilyAttemptTimeout()).toBeGreaterThan(1600);
});
