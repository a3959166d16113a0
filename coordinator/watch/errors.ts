/** What the operator's page and its command refuse. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const dashboardErrors = defineErrors('dashboard', {
  off: {
    kind: 'not-found',
    say: "The operator's page is switched off.",
    mend: 'Set the option dashboard.enabled to true and start the coordinator again.',
  },
  elsewhere: {
    kind: 'not-found',
    say: "The operator's page has an address of its own.",
    mend: '`galaxy-coordinator dashboard` prints a link to it.',
  },
  'not-built': {
    kind: 'unavailable',
    say: "The files of the operator's page are missing from this installation.",
    mend: 'Run `npm run build`, or install the package again.',
  },
  'cannot-listen': {
    kind: 'bad-request',
    say: "The operator's page cannot listen on {address}: {reason}.",
    mend: 'Check the option dashboard.listen.',
  },
  'no-such-page': {
    kind: 'not-found',
    say: "The operator's page has nothing at this address.",
    mend: 'Open /operator/.',
  },
  'bad-link': {
    kind: 'unauthenticated',
    say: 'This sign-in link was used already or has expired.',
    mend: 'Run `galaxy-coordinator dashboard` for a new one.',
  },
  'signed-out': {
    kind: 'unauthenticated',
    say: 'You are not signed in as the operator.',
    mend: 'Run `galaxy-coordinator dashboard` and open the link that it prints.',
  },
  'other-site': {
    kind: 'forbidden',
    say: "This request did not come from the operator's page.",
    mend: 'Open /operator/ and try again there.',
  },
  'service-worker': {
    kind: 'forbidden',
    say: "No service worker may control the whole of the network's address.",
    mend: 'Serve its script from a folder.',
  },
  'bad-request': {
    kind: 'bad-request',
    say: 'The request cannot be used: {reason}.',
    mend: 'Correct it and try again.',
  },
  'bad-address': {
    kind: 'bad-request',
    say: '"{text}" is neither an IP address nor a place.',
    mend: 'Write for example 192.0.2.7, 2001:db8::1 or 59.86,17.64.',
  },
  'not-confirmed': {
    kind: 'bad-request',
    say: 'The name that you typed is not the name of this node.',
    mend: 'Type "{name}" to revoke it.',
  },
  'no-such-receipt': { kind: 'not-found', say: 'There is no receipt {number}.', mend: 'See the list of receipts.' },
  'no-such-report': { kind: 'not-found', say: 'There is no report "{name}".', mend: 'See the list of reports.' },
  'too-many-pages': {
    kind: 'too-many',
    say: 'The page is open {max} times already.',
    mend: 'Close it in another tab or browser.',
  },
  'no-game-day': {
    kind: 'forbidden',
    say: 'This network does not allow game days.',
    mend: 'On a test network, set the option dashboard.gameDay of the coordinator to true.',
  },
  'no-game-now': {
    kind: 'conflict',
    say: 'The game day cannot begin: {reason}.',
    mend: 'Try again when that has changed.',
  },
  'fault-refused': {
    kind: 'conflict',
    say: '{name} does not take part in game days.',
    mend: 'On a test network, set the option network.gameDay of that node to true. An older node needs an upgrade first.',
  },
});
