/** With public node URLs, an open page navigates to its user's new node. */
import { describe } from 'vitest';
import { defineFollowSteps } from './follow-steps.js';

describe('an open page, with nodes at their own public URLs', () =>
  defineFollowSteps({
    name: 'follow',
    publicUrls: true,
    expected: [
      { matches: /failed response: 410 GET /, because: 'the account has moved' },
      {
        matches: /failed request: net::ERR_(CONNECTION_(REFUSED|RESET)|SOCKET_NOT_CONNECTED) GET /,
        because: 'the node was killed',
      },
      {
        matches: /console error: .*\b(410|Network Error|Failed to fetch)\b/,
        because: 'the client logs these failures',
      },
      {
        matches: /(Access to fetch at '|net::ERR_FAILED GET )http:\/\/[\d.:]+\/api\/network\/home\?/,
        because: "once a killed node's address has lost its verification, its page must ask again without cookies",
      },
    ],
  }));
