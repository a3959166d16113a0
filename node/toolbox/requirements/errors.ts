import { defineErrors } from '../../../protocol/runtime/errors.js';

export const programErrors = defineErrors('programs', {
  'not-ready': {
    isList: true,
    kind: 'bad-request',
    say: 'This machine is not ready for the installation. {problems}',
    mend: 'Nothing was downloaded. Run the command again afterwards.',
  },
  'no-micromamba': {
    isList: true,
    kind: 'bad-request',
    say: 'Micromamba could not be installed. {reasons}',
    mend: 'Write conda-forge or its mirror as a full address in tools.condaChannels, which is then the source. Alternatively, put micromamba, mamba or conda on PATH.',
  },
  'tools-unknown': {
    kind: 'conflict',
    say: '{path} could not be loaded, and its tools may need these environments; nothing was removed.',
    mend: 'Mount, repair or remove it first; take an empty folder out of tools.folders. `galaxy-node tool list` shows other causes.',
  },
  'accepted-unreadable': {
    kind: 'conflict',
    say: 'The accepted programs in {path} could not be read: {reason}.',
    mend: 'Repair the file, or remove it and accept the programs again.',
  },
  'jobs-unknown': {
    kind: 'conflict',
    say: 'The stopped node has unfinished jobs, which may need these environments.',
    mend: 'Start the node, and run the command again.',
  },
});
