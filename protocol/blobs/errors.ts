/** Errors of blob storage and transfer. */
import { defineErrors } from '../runtime/errors.js';

export const blobErrors = defineErrors('blobs', {
  'not-found': {
    kind: 'not-found',
    say: 'The blob {blob} is not on this node.',
    mend: 'Fetch the blob from a node that holds a copy.',
  },
  'malformed-id': {
    kind: 'malformed-id',
    say: '"{blob}" is not a valid blob id.',
    mend: 'Blob ids start with "bafkr4i" and are 59 characters long.',
  },
  'bad-manifest': {
    kind: 'corrupt',
    say: 'The manifest of blob {blob} is not valid: {reason}.',
    mend: 'Fetch the blob from another holder.',
  },
  'bad-record': {
    kind: 'corrupt',
    say: 'The record of blob {blob} in the store cannot be read.',
    mend: 'Nothing was changed. Restore the data folder from a backup, or start with an empty one and rejoin.',
  },
  'wrong-bytes': {
    kind: 'corrupt',
    say: 'Chunk {chunk} of blob {blob} does not match its hash in the manifest.',
    mend: 'The chunk was discarded and will be fetched from another holder.',
  },
  'bad-range': {
    kind: 'bad-request',
    say: 'The byte range {start} to {end} is outside blob {blob}, whose size is {size}.',
    mend: 'Request a range within the size of the blob.',
  },
  incomplete: {
    kind: 'conflict',
    say: 'Blob {blob} is still missing {missing} of its chunks.',
    mend: 'Write the missing chunks first.',
  },
  exists: {
    kind: 'conflict',
    say: 'Blob {blob} is already stored on this node.',
    mend: 'Nothing needs to be done.',
  },
  busy: {
    kind: 'conflict',
    say: 'Blob {blob} is already being received.',
    mend: 'Wait for that transfer to finish, then try again.',
  },
  'bucket-away': {
    kind: 'unavailable',
    say: 'The storage bucket is unavailable: {reason}.',
    mend: 'No data was lost; the senders will retry. Check the repository.s3.* options and that the bucket is reachable.',
  },
  'no-space': {
    kind: 'no-space',
    say: 'This node does not have enough free space for {needed} more bytes.',
    mend: 'Free up disk space, on a node for example with `galaxy-node storage reclaim`, or raise storage.capacityBytes. Work then resumes automatically.',
  },
  'too-large': {
    kind: 'too-large',
    say: 'The data is larger than {sizeMax} bytes.',
    mend: 'Split the data into smaller files, or ask the administrator to raise the limit.',
  },
  'not-a-file': {
    kind: 'bad-request',
    say: '{file} is not a regular file: {reason}.',
    mend: 'Give the path of a regular file.',
  },
  unreadable: {
    kind: 'unavailable',
    say: '{file} cannot be read ({reason}).',
    mend: "Check the file's disk, and that the node's user may read the file.",
  },
  changed: {
    kind: 'conflict',
    say: '{file} was modified while it was being stored.',
    mend: 'Close the file in every program and try again.',
  },
  damaged: {
    kind: 'corrupt',
    say: 'The file of blob {blob} on this node is damaged: {reason}.',
    mend: 'The file was quarantined. Fetch the blob from another holder.',
  },
  unavailable: {
    kind: 'unavailable',
    say: 'Blob {blob} could not be fetched (sources tried: {sources}): {reasons}.',
    mend: 'Try again when a node that holds a copy is reachable.',
  },
  'not-allowed': {
    kind: 'forbidden',
    say: 'The other node refused to transfer blob {blob}: {reason}.',
    mend: "Send the request to a node that holds this account's data.",
  },
  'too-many': {
    kind: 'too-many',
    say: 'There are too many concurrent blob requests.',
    mend: 'Wait for some transfers to finish, then try again.',
  },
  refused: {
    kind: 'unavailable',
    say: '{reason} ({code})',
    mend: 'Another holder will be tried.',
  },
  protocol: {
    kind: 'bad-request',
    say: 'The other node violated the blob protocol: {reason}.',
    mend: 'Check that both nodes run the same version.',
  },
  stalled: {
    kind: 'timeout',
    say: 'The transfer with the other node made no progress for {seconds} seconds.',
    mend: 'The transfer will be retried, possibly with another holder.',
  },
  failed: {
    kind: 'internal',
    say: 'Blob {blob} could not be stored or read on the other node.',
    mend: "See the other node's log for the cause.",
  },
  'given-up': {
    kind: 'unavailable',
    say: 'The sender aborted the transfer of blob {blob}: {reason}.',
    mend: 'The blob will be fetched from another holder.',
  },
  stopped: {
    kind: 'unavailable',
    say: 'The blob store is stopping.',
    mend: 'Try again after the node has restarted.',
  },
});
