import { defineErrors } from '../../../protocol/runtime/errors.js';

export const shedErrors = defineErrors('shed', {
  'bad-address': {
    kind: 'bad-request',
    say: '"{text}" is not the address of a Tool Shed.',
    mend: 'Give a host with an optional port and no path, for example https://toolshed.example.org.',
  },
  'bad-name': {
    kind: 'bad-request',
    say: '"{text}" does not name a repository of a Tool Shed.',
    mend: 'Write OWNER/NAME, or OWNER/NAME@REVISION with the 12 hexadecimal digits of the revision.',
  },
  'not-listed': {
    kind: 'forbidden',
    say: 'This node does not install from the Tool Shed {shed}.',
    mend: 'If you trust it to run programs here, add its address to the option tools.sheds.',
  },
  unreachable: {
    kind: 'bad-request',
    say: 'The Tool Shed {shed} did not answer: {reason}',
    mend: 'Check its address, and try again later.',
  },
  'bad-answer': {
    kind: 'bad-request',
    say: '{shed} did not answer as a Tool Shed does: {reason}.',
    mend: 'Check its address.',
  },
  'no-repository': {
    kind: 'not-found',
    say: 'The Tool Shed {shed} lists no installable revision of {repository}.',
    mend: 'Check the owner and the name. If they are right, name a revision from its page in the Tool Shed.',
  },
  'no-revision': {
    kind: 'not-found',
    say: 'The Tool Shed {shed} cannot install revision {revision} of {repository}.',
    mend: 'Check the revision, or leave it out to get the newest one.',
  },
  'no-version': {
    kind: 'not-found',
    say: 'No installable revision of {repository} has version {version} of the tool {tool}.',
    mend: 'Install the newest one: `galaxy-node tool install {repository}`.',
  },
  malicious: {
    kind: 'forbidden',
    say: 'The Tool Shed {shed} marks revision {revision} of {repository} as malicious.',
    mend: 'Choose another revision or another tool.',
  },
  'no-files': {
    kind: 'bad-request',
    say: 'The files of {repository} could not be fetched. The archive: {archive} Mercurial: {mercurial}',
    mend: 'Nothing was installed. Install Mercurial if it is missing (apt install mercurial); otherwise try again later.',
  },
  'bad-archive': {
    kind: 'bad-request',
    say: 'The archive of {repository} was refused: {reason}.',
    mend: "Nothing was installed. Tell the repository's owner.",
  },
  'no-tool-loads': {
    kind: 'bad-request',
    say: 'This node can use no tool of {repository}: {reason}',
    mend: 'Nothing was installed.',
  },
  'no-programs': {
    isList: true,
    kind: 'bad-request',
    say: 'Not all programs could be installed. {reasons}',
    mend: 'Check tools.condaChannels, or provide the programs in a container.',
  },
  'too-many': {
    kind: 'bad-request',
    say: '{repository} needs more than {max} other repositories.',
    mend: 'Install it without its dependencies, and then those that you need.',
  },
  'too-slow': {
    kind: 'bad-request',
    say: 'Installing {repository} took longer than {time}.',
    mend: 'Nothing was installed. Try again later.',
  },
  busy: {
    kind: 'too-many',
    say: '{max} installations are already waiting on this node.',
    mend: 'Try again when they have ended.',
  },
  'not-installed': {
    kind: 'not-found',
    say: '{repository} is not installed here.',
    mend: 'See `galaxy-node tool repositories`.',
  },
  'which-revision': {
    kind: 'bad-request',
    say: '{repository} is installed more than once: {revisions}.',
    mend: 'Name one as OWNER/NAME@REVISION, or add --all.',
  },
  'bad-list': {
    kind: 'bad-request',
    say: 'The list of tools in {file} cannot be used: {reason}.',
    mend: 'See docs/SHED.md for its form.',
  },
});
