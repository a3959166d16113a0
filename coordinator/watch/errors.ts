/** Errors of the operator dashboard and the `dashboard` command. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const dashboardErrors = defineErrors('dashboard', {
  off: {
    kind: 'not-found',
    say: 'The operator dashboard is disabled.',
    mend: 'Set the option dashboard.enabled to true and restart the coordinator.',
  },
  elsewhere: {
    kind: 'not-found',
    say: 'The operator dashboard is served at a separate address.',
    mend: 'Run `galaxy-coordinator dashboard` to get a link to the dashboard.',
  },
  'not-built': {
    kind: 'unavailable',
    say: 'The files of the operator dashboard are missing from this installation.',
    mend: 'Run `npm run build`, or install the package again.',
  },
  'cannot-listen': {
    kind: 'bad-request',
    say: 'The operator dashboard cannot listen on {address}: {reason}.',
    mend: 'Check the option dashboard.listen.',
  },
  'no-such-page': {
    kind: 'not-found',
    say: 'The operator dashboard has no page at this address.',
    mend: 'Open /operator/.',
  },
  'bad-link': {
    kind: 'unauthenticated',
    say: 'This sign-in link has already been used or has expired.',
    mend: 'Run `galaxy-coordinator dashboard` to get a new link.',
  },
  'signed-out': {
    kind: 'unauthenticated',
    say: 'You are not signed in as the operator.',
    mend: 'Run `galaxy-coordinator dashboard` and open the link that it prints.',
  },
  'other-site': {
    kind: 'forbidden',
    say: 'This request did not come from the operator dashboard.',
    mend: 'Open /operator/ and try again there.',
  },
  'service-worker': {
    kind: 'forbidden',
    say: "Service workers cannot be registered at the root of the network's address.",
    mend: 'Serve the worker script from a subfolder.',
  },
  'bad-request': {
    kind: 'bad-request',
    say: 'The request is invalid: {reason}.',
    mend: 'Correct the input and try again.',
  },
  'bad-address': {
    kind: 'bad-request',
    say: '"{text}" is neither an IP address nor a LAT,LON pair.',
    mend: 'Enter, for example, 192.0.2.7, 2001:db8::1 or 59.86,17.64.',
  },
  'not-confirmed': {
    kind: 'bad-request',
    say: 'The name that you typed is not the name of this node.',
    mend: 'Type "{name}" to revoke it.',
  },
  'no-such-receipt': {
    kind: 'not-found',
    say: 'There is no receipt {number}.',
    mend: 'Choose one from the Receipts page of the dashboard.',
  },
  'no-such-report': { kind: 'not-found', say: 'There is no report "{name}".', mend: 'See the list of reports.' },
  'too-many-pages': {
    kind: 'too-many',
    say: 'The dashboard is already open in {max} browser tabs, which is the limit.',
    mend: 'Close the dashboard in another tab or browser.',
  },
  'no-game-day': {
    kind: 'forbidden',
    say: 'Game days (failure drills) are disabled in this network.',
    mend: 'On a test network, set the option dashboard.gameDay of the coordinator to true.',
  },
  'no-game-now': {
    kind: 'conflict',
    say: 'The game day cannot start: {reason}.',
    mend: 'Try again when the node and at least one other are serving, and no other game day is running.',
  },
  'fault-refused': {
    kind: 'conflict',
    say: '{name} does not take part in game days.',
    mend: 'On a test network, set the option network.gameDay of that node to true.',
  },
});
