/** Errors raised locally by the coordinator. Errors sent to nodes are defined in protocol/calls/*-errors.ts. */
import { defineErrors } from '../protocol/runtime/errors.js';

export const coordinatorErrors = defineErrors('coordinator', {
  'bad-location': {
    kind: 'bad-request',
    say: 'The location "{text}" is not a valid LAT,LON pair: {reason}.',
    mend: 'Give the latitude and longitude in degrees, for example 59.86,17.64.',
  },
  'no-geo-database': {
    kind: 'bad-request',
    say: 'The location database {file} cannot be read: {reason}.',
    mend: 'Check the option geo.database, or set it to null to use the default database.',
  },
  'other-network': {
    kind: 'conflict',
    say: 'The data folder belongs to the network "{stored}", but the configured network is "{configured}".',
    mend: 'Use the data folder of the configured network, or restore the previous value of networkName.',
  },
  'other-key': {
    kind: 'conflict',
    say: 'The data folder belongs to the coordinator {stored}, but the key belongs to {actual}.',
    mend: 'Restore the key that belongs to this folder.',
  },
  unheard: {
    kind: 'unavailable',
    say: 'This coordinator was recreated from its key, and has not yet recovered its counters from a node.',
    mend: 'Wait for a node to register. If the network never had a node, create a coordinator with a new key.',
  },
  'no-credentials': {
    kind: 'bad-request',
    say: "No credentials were found for the repository's S3 bucket: {reason}.",
    mend: 'Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or set repository.s3.credentialsFile to a file that contains both.',
  },
  'bucket-refused': {
    kind: 'bad-request',
    say: 'The bucket {bucket} cannot be used: {reason}.',
    mend: 'Check that the bucket exists, and that the repository.s3.* options and the credentials are correct.',
  },
  'no-such-peer': {
    kind: 'not-found',
    say: 'No member has the name or PeerId "{peer}".',
    mend: '`galaxy-coordinator peers` lists the members.',
  },
  'peer-ambiguous': {
    kind: 'bad-request',
    say: 'Several members are called "{peer}": {members}.',
    mend: 'Specify the member by its PeerId. `galaxy-coordinator peers` shows it beside the name.',
  },
  'loss-not-accepted': {
    kind: 'conflict',
    say: '{name} was not revoked, because data could be lost. {losses}.',
    mend: 'To lose nothing, have the node started if necessary, and drained. To revoke it anyway, confirm the loss: add --yes to the command, or tick the box in the dashboard.',
    isList: true,
  },
  'not-revoked': {
    kind: 'not-found',
    say: 'No revoked node has the name or PeerId "{peer}".',
    mend: '`galaxy-coordinator peers` lists the nodes and their states.',
  },
  'no-such-user': {
    kind: 'not-found',
    say: 'No user in this network has the e-mail address or public name "{login}".',
    mend: 'Check the spelling.',
  },
  'no-entrance': {
    kind: 'conflict',
    say: '{name} cannot be an entrance: {reason}.',
    mend: 'Choose a serving node.',
  },
  'takes-nobody': {
    kind: 'conflict',
    say: '{name} cannot accept users at the moment: {reason}.',
    mend: 'Check the node with `galaxy-coordinator peers`, and try again when it is serving.',
  },
  'unknown-invitation': {
    kind: 'not-found',
    say: 'There is no invitation {id}.',
    mend: 'See `galaxy-coordinator invitations`.',
  },
  'invitation-used': {
    kind: 'conflict',
    say: 'The invitation for {name} has already been used and cannot be withdrawn.',
    mend: 'To remove that node from the network, run `galaxy-coordinator revoke`.',
  },
  'reserved-name': {
    kind: 'bad-request',
    say: 'An institution cannot be named "{name}": the name is reserved for the coordinator\'s repository.',
    mend: 'Choose another name.',
  },
  'too-many-invitations': {
    kind: 'too-many',
    say: 'The limit of {max} invitations has been reached.',
    mend: 'Try again later. Invitations are deleted 30 days after they are used or expire.',
  },
  'numbers-exhausted': {
    kind: 'unavailable',
    say: 'All {max} node numbers have been assigned, and numbers are never reused.',
    mend: 'No more nodes can join this network.',
  },
  'too-many-peers': {
    kind: 'too-many',
    say: 'This network has reached its limit of {max} members.',
    mend: 'Revoke members that no longer exist, or raise the option peersMax.',
  },
});

/** Errors that the gateway shows to users at the network's address. */
export const gatewayErrors = defineErrors('gateway', {
  'institution-away': {
    kind: 'unavailable',
    say: '{name} cannot take a registration at the moment.',
    mend: 'Wait for it, or go back and choose another institution.',
  },
  'institution-left': {
    kind: 'not-found',
    say: 'This link is for a node that has left the network.',
    mend: 'Ask whoever gave it to you for a new one.',
  },
  'no-node': {
    kind: 'unavailable',
    say: 'No Galaxy node is available at the moment.',
    mend: 'Try again in a few seconds.',
  },
  'key-revoked': {
    kind: 'unauthenticated',
    say: 'This API key has been revoked.',
    mend: 'Create a new key under Preferences, Manage API Key.',
  },
  'no-allowed-home': {
    kind: 'unavailable',
    say: 'None of the nodes that are allowed to store your data is available at the moment: {reason}.',
    mend: 'You can continue when one of these nodes is back. Ask your administrator when that will be.',
  },
  'home-away': {
    kind: 'unavailable',
    say: 'Your Galaxy node is unavailable: {reason}.',
    mend: 'Try again in a few seconds. Your saved work is not lost.',
  },
  'node-failed': {
    kind: 'unavailable',
    say: 'The Galaxy node closed the connection before it responded.',
    mend: 'Check whether the request took effect before you repeat it.',
  },
  'too-many-streams': {
    kind: 'too-many',
    say: 'There are too many concurrent requests from your IP address (the limit is {max}).',
    mend: 'Wait for some requests to finish, then try again.',
  },
  'bad-token': {
    kind: 'unauthenticated',
    say: 'The sign-in link is no longer valid.',
    mend: 'Sign in again.',
  },
  'too-many-sign-ins': {
    kind: 'unavailable',
    say: 'Too many people are signing in at this moment.',
    mend: 'Sign in again in a minute.',
  },
  'other-browser': {
    kind: 'forbidden',
    say: 'The sign-in was rejected because it was not started in this browser. Nothing was changed.',
    mend: 'Enable cookies and sign in from this browser. If someone sent you this link, do not use it again.',
  },
  'bad-parameter': {
    kind: 'bad-request',
    say: '{parameter} {reason}.',
    mend: "Open the network's address again.",
  },
  'bad-target': {
    kind: 'bad-request',
    say: 'The redirect target is not a page of this network.',
    mend: 'Start again from the home page.',
  },
});
