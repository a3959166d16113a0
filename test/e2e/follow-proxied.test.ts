/** Behind the network's address, an open page stays while its user moves to another node. */
import { describe } from 'vitest';
import { defineFollowSteps } from './follow-steps.js';

describe("an open page, with nodes behind the network's address", () =>
  defineFollowSteps({ name: 'proxied', publicUrls: false, expected: [] }));
