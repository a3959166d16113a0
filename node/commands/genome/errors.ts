import { defineErrors } from '../../../protocol/runtime/errors.js';

export const genomeErrors = defineErrors('genome', {
  'bad-key': {
    kind: 'bad-request',
    say: '"{key}" cannot be the key of a genome.',
    mend: 'Use up to 100 letters, digits, dots, hyphens and underscores, and begin with a letter or digit. Give a file or URL with --from.',
  },
  'bad-name': {
    kind: 'bad-request',
    say: '"{name}" cannot be the name of a genome, because wrappers put that name into commands.',
    mend: 'Use up to 200 unaccented letters, digits, spaces and the characters . , : _ + / ( ) and -, and begin with a letter or digit.',
  },
  'unknown-index': { kind: 'bad-request', say: 'There is no index "{index}".', mend: 'Choose from {known}, or none.' },
  'no-source': {
    kind: 'bad-request',
    say: 'This node does not have the genome {key}, and that is not a name from the UCSC Genome Browser.',
    mend: '{alternative}Give its FASTA file with --from FILE or --from URL.',
  },
  'unreadable-source': {
    kind: 'bad-request',
    say: 'Cannot read {source}: {reason}.',
    mend: '--from takes a FASTA file, or its http, https or ftp URL. It may be compressed with gzip or bzip2.',
  },
  'bad-fasta': {
    kind: 'bad-request',
    say: '{source} is not usable as a genome: {reason}.',
    mend: 'Correct the file. It must be FASTA with nucleotide sequences, and must not be in a tar or zip archive.',
  },
  'other-content': {
    kind: 'conflict',
    say: 'This node already has a genome {key} with other sequences, which was left unchanged.',
    mend: 'Choose another key, or omit --from to add indexes to the existing genome.',
  },
  'missing-sequence': {
    kind: 'conflict',
    say: 'The table all_fasta lists {path} for {key}, but that file cannot be read.',
    mend: 'Restore the file, or choose another key.',
  },
  'leftover-rows': {
    kind: 'conflict',
    say: 'The table all_fasta has no {key}, but {tables} still list files of an earlier genome with that key.',
    mend: 'Choose another key, or delete those rows from the .loc files in tool-data.',
  },
  'no-space': {
    kind: 'no-space',
    say: 'About {needed} is needed in {folder}, which has only {spare} to spare.',
    mend: 'Free some space, choose fewer --indexes, or set tools.dataManagerFolder to a folder on a larger disk.',
  },
  'no-memory': {
    kind: 'too-large',
    say: 'The index needs about {needed} of memory, but this machine has {available}.',
    mend: 'Install it as a bundle from a larger machine, or try anyway with --indexes {index}.',
  },
  busy: {
    kind: 'conflict',
    say: 'Process {pid} is already installing a genome on this node.',
    mend: 'Run the command again when it has finished.',
  },
  'no-manager': {
    kind: 'unavailable',
    say: 'The data manager {repository} cannot be used: {reason}',
    mend: 'Correct the cause, and run the command again. Without access to a Tool Shed, register your own indexes: see docs/tools/data-tables.md.',
    isList: true,
  },
  'unknown-manager': {
    kind: 'not-implemented',
    say: 'Version {version} of the data manager {tool} does not work as this command expects: {reason}.',
    mend: 'Install another revision with `galaxy-node tool install`, or run it from "Data Managers" in the tool panel.',
  },
  'manager-failed': {
    kind: 'internal',
    say: 'The data manager {tool} failed: {output}',
    mend: 'Correct the cause, and run the command again.',
    isList: true,
  },
});
