/** Error definitions for datasets, collections and uploads. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const datasetErrors = defineErrors('datasets', {
  'build-taken': {
    kind: 'bad-request',
    say: 'There is already a custom build with the key "{key}".',
    mend: 'Delete it first if you want to replace it.',
  },
  'no-build': { kind: 'not-found', say: 'There is no custom build "{key}".', mend: '' },
  'too-many-builds': {
    kind: 'bad-request',
    say: 'You already have the maximum of {max} custom builds.',
    mend: 'Delete a custom build first.',
  },
  'no-chromosomes': {
    kind: 'bad-request',
    say: 'No chromosomes were found for the custom build.',
    mend: 'Enter a chromosome name and its length on each line, or choose a FASTA dataset.',
  },
  'too-many-chromosomes': {
    kind: 'bad-request',
    say: 'A custom build cannot have more than {max} chromosomes.',
    mend: 'Remove the shortest sequences and try again.',
  },
  'not-found': { kind: 'not-found', say: 'There is no dataset with id {id} on this node.', mend: 'Check the id.' },
  'collection-not-found': {
    kind: 'not-found',
    say: 'There is no collection with id {id} on this node.',
    mend: 'Check the id.',
  },
  'element-not-found': {
    kind: 'not-found',
    say: 'There is no collection element with id {id} on this node.',
    mend: 'Check the id.',
  },
  'elements-missing': {
    kind: 'conflict',
    say: 'Some elements of the collection "{name}" are missing: the jobs that create them were not accepted, or have not reached this node yet.',
    mend: 'Wait a moment. If the elements do not appear, rerun the tool that created the collection.',
  },
  'not-populated': {
    kind: 'conflict',
    say: 'The elements of the collection "{name}" are not known yet.',
    mend: 'Try again when the job that creates the collection has finished.',
  },
  'not-in-history': {
    kind: 'not-found',
    say: 'The item {id} is not in that history.',
    mend: 'Check the item id and the history id.',
  },
  'library-copy-open': {
    kind: 'unavailable',
    say: 'Your permissions were saved, but a copy in a data library could not be updated and keeps its former permissions.',
    mend: "Save the permissions again later. The library's node must be running.",
  },
  'not-accessible': {
    kind: 'forbidden',
    say: 'You are not allowed to access this dataset.',
    mend: 'If you were sent a link to its history, open that link first. Otherwise ask its owner to share it with you.',
  },
  'not-manageable': { kind: 'forbidden', say: 'You may not see or change who can access this dataset.', mend: '' },
  purged: {
    kind: 'not-found',
    say: 'The dataset "{name}" was purged; its content is gone.',
    mend: 'Upload the file again, or rerun the tool that created the dataset.',
  },
  'is-purged': {
    kind: 'conflict',
    say: 'The dataset "{name}" was purged and cannot be changed.',
    mend: 'Purging cannot be undone.',
  },
  'in-use': {
    kind: 'bad-request',
    say: 'The datatype of "{name}" cannot be changed, because an unfinished job reads or writes the dataset.',
    mend: 'Wait until the job has finished, or cancel it.',
  },
  'not-ready': {
    kind: 'conflict',
    say: 'The dataset "{name}" has no content yet (its state is {state}).',
    mend: 'Wait until the job that creates the dataset has finished.',
  },
  deferred: {
    kind: 'conflict',
    say: 'The dataset "{name}" is deferred: its content has not been downloaded from {uri} yet.',
    mend: 'Use the dataset as a tool input, which downloads it, or upload the URL again without deferring it.',
  },
  'not-deferred': {
    kind: 'bad-request',
    say: 'The dataset "{name}" is not deferred (its state is {state}), so there is nothing to download.',
    mend: 'Copy the dataset instead.',
  },
  'no-content': {
    kind: 'not-found',
    say: 'The dataset "{name}" has no content: {reason}.',
    mend: 'See the job information in the dataset details for the cause.',
  },
  'no-such-file': {
    kind: 'not-found',
    say: 'The dataset "{name}" has no file "{file}".',
    mend: 'List the available files with GET /api/datasets/ID/extra_files.',
  },
  'still-indexing': {
    kind: 'unavailable',
    say: 'The index of "{name}" is still being built.',
    mend: 'Try again in a few minutes.',
  },
  'unfit-index': {
    kind: 'bad-request',
    say: 'The stored index of "{name}" could miss records, and has not been built again.',
    mend: 'If the dataset is yours, try again later. Otherwise, copy it into your history first.',
  },
  elsewhere: {
    kind: 'unavailable',
    say: 'The content of "{name}" is not on this node and could not be fetched.',
    mend: 'Try again in a moment. The content becomes available once a node with a copy is reachable.',
  },
  lost: {
    kind: 'not-found',
    say: 'The content of "{name}" is lost: no node has an intact copy.',
    mend: 'Upload the same content again, or ask the administrator whether a backup has it.',
  },
  'intermediate-gone': {
    kind: 'not-found',
    say: 'The dataset "{name}" is an intermediate of a run that keeps only its marked outputs, and {reason}.',
    mend: 'The run computes it again if a step needs it. To have the file, choose "Run Job Again", or mark the output in the workflow.',
  },
  'no-space': {
    kind: 'no-space',
    say: 'The content of "{name}" is at another node, and cannot be fetched: {reason}.',
    mend: 'Ask the administrator to free disk space, for example with `galaxy-node storage reclaim`.',
  },
  withheld: {
    kind: 'forbidden',
    say: 'The content of "{name}" may not be stored on this node: {reason}.',
    mend: "Use a node that the placement rules allow, or ask an administrator of the owner's institution.",
  },
  'not-sent': {
    kind: 'unavailable',
    say: 'The content of "{name}" is not on this node and could not be fetched: {reason}.',
    mend: 'If this lasts, tell the administrator.',
  },
  'too-many-checksums': {
    kind: 'too-many',
    say: 'This node already has the maximum of {max} checksum calculations pending.',
    mend: 'Try again in a moment.',
  },
  'unknown-datatype': {
    kind: 'bad-request',
    say: 'There is no datatype "{extension}".',
    mend: 'GET /api/datatypes lists the available datatypes.',
  },
  'wrongly-packed': {
    kind: 'bad-request',
    say: 'The content of "{name}" is {found}, so its datatype cannot be {extension}.',
    mend: 'Choose the datatype {better}. Tools receive the data compressed or uncompressed, as they need it.',
  },
  'bad-collection': { kind: 'bad-request', say: 'The collection cannot be created: {reason}.', mend: '' },
  'collection-type': {
    kind: 'not-implemented',
    say: 'Collections of type "{type}" are not supported.',
    mend: 'A collection type has up to four levels joined by colons, for example list:paired. The levels are: {ranks}.',
  },
  'bulk-too-large': {
    kind: 'bad-request',
    say: 'Cannot change more than {max} items in one operation.',
    mend: 'Select fewer items, and repeat the operation for the rest.',
  },
});

export const uploadErrors = defineErrors('uploads', {
  'not-found': {
    kind: 'not-found',
    say: 'You have no finished upload with id {id}.',
    mend: 'Upload the file again. An upload can be used once, expires after {days} days, and is lost if its node fails.',
  },
  incomplete: {
    kind: 'conflict',
    say: 'The upload {id} is incomplete: {have} of {size} bytes were received.',
    mend: 'Resume the upload, then repeat this request.',
  },
  'too-large': {
    kind: 'too-large',
    say: "The file exceeds this node's upload limit of {max} bytes.",
    mend: 'Ask the administrator to raise the limit (option uploads.sizeMaxBytes).',
  },
  'no-space': {
    kind: 'no-space',
    say: 'This node does not have enough disk space for the upload ({free} bytes free). It keeps {minFree} bytes free (option storage.minFreeBytes).',
    mend: 'Nothing was stored. Purge data that you no longer need, and ask the administrator to free its space with `galaxy-node storage reclaim`. Then try again, or use another node.',
  },
  'space-taken': {
    kind: 'no-space',
    say: "This node's remaining disk space ({free} bytes free) is reserved for uploads in progress ({toCome} bytes still expected).",
    mend: 'Nothing was stored. Try again when those uploads have finished, or use another node.',
  },
  'too-many': {
    kind: 'too-many',
    say: 'You already have the maximum of {max} unfinished or unused uploads on this node.',
    mend: 'Finish, use or remove some of your uploads first.',
  },
  'too-much': {
    kind: 'too-many',
    say: 'Your unfinished and unused uploads would total {bytes} bytes, but the limit is {max}.',
    mend: 'Finish, use or remove some of your uploads first.',
  },
  'too-many-here': {
    kind: 'unavailable',
    say: 'This node has reached its limit of {max} unfinished or unused uploads.',
    mend: 'Try again later, or use another node.',
  },
  closed: {
    kind: 'unavailable',
    say: 'This node is not accepting new uploads: {reason}.',
    mend: 'Try again; you will be redirected to another node.',
  },
  moving: {
    kind: 'unavailable',
    say: 'Your account and your uploads are being moved to another node.',
    mend: 'Resume the upload in a moment. The data sent so far is not lost.',
  },
  arriving: {
    kind: 'unavailable',
    say: 'The upload {id} is still being transferred from your previous node.',
    mend: 'Try again in a moment.',
  },
  interrupted: {
    kind: 'bad-request',
    say: 'The upload was interrupted before the whole file was received.',
    mend: 'Nothing was stored. Upload the file again.',
  },
  'by-url': {
    kind: 'bad-request',
    say: '{url} cannot be fetched: {reason}.',
    mend: 'Download the file yourself and upload it.',
  },
  'bad-request': { kind: 'bad-request', say: 'The upload request is invalid: {reason}.', mend: '' },
  'no-stock-folder': {
    kind: 'not-implemented',
    say: 'No folder for "{target}" is configured on this node.',
    mend: 'Choose a source in /api/remote_files/plugins, or upload the file from your computer. An administrator can set {option}.',
  },
  'not-offered': { kind: 'not-implemented', say: '{what} is not supported yet.', mend: '{mend}' },
});
