import { defineErrors } from '../../../protocol/runtime/errors.js';

export const toolShedErrors = defineErrors('shed', {
  'bad-address': {
    kind: 'bad-request',
    say: '"{text}" is not a valid Tool Shed URL.',
    mend: 'Give a host with an optional port and no path, for example https://toolshed.example.org.',
  },
  'bad-name': {
    kind: 'bad-request',
    say: '"{text}" is not a valid Tool Shed repository name.',
    mend: 'Write OWNER/NAME, or OWNER/NAME@REVISION with the 12 hexadecimal digits of the revision.{sets}',
  },
  'not-listed': {
    kind: 'forbidden',
    say: 'Installing from the Tool Shed {shed} is not allowed on this node.',
    mend: 'If you trust its tools to run on this node, add its URL to the option tools.sheds.',
  },
  unreachable: {
    kind: 'bad-request',
    say: 'The Tool Shed {shed} did not respond: {reason}',
    mend: 'Check the Tool Shed URL, and try again later.',
  },
  'bad-answer': {
    kind: 'bad-request',
    say: '{shed} did not return a valid Tool Shed response: {reason}.',
    mend: 'Check the Tool Shed URL.',
  },
  'no-repository': {
    kind: 'not-found',
    say: 'The Tool Shed {shed} lists no installable revision of {repository}.',
    mend: "Check the owner and the name. If they are correct, specify a revision from the repository's Tool Shed page.",
  },
  'no-revision': {
    kind: 'not-found',
    say: 'Revision {revision} of {repository} is not installable from the Tool Shed {shed}.',
    mend: 'Check the revision, or leave it out to get the newest one.',
  },
  'no-version': {
    kind: 'not-found',
    say: 'No installable revision of {repository} has version {version} of the tool {tool}.',
    mend: 'Install the newest revision: `galaxy-node tool install {repository}`.',
  },
  'bad-revision': {
    kind: 'bad-request',
    say: 'Version {version} of the tool {tool} was not found, but the record of {repository} could not be read: {reason}',
    mend: "Try again later, or specify a revision from the repository's Tool Shed page.",
  },
  incomplete: {
    isList: true,
    kind: 'bad-request',
    say: 'Not all repositories of {repository} could be installed. {reasons}',
    mend: 'The others are installed. Run the command again to retry these.',
  },
  malicious: {
    kind: 'forbidden',
    say: 'The Tool Shed {shed} marks revision {revision} of {repository} as malicious.',
    mend: 'Choose another revision or another tool.',
  },
  deprecated: {
    kind: 'conflict',
    say: 'The repository {repository} is deprecated, so the Tool Shed {shed} no longer serves its files.',
    mend: "Look for its successor on the repository's Tool Shed page, or copy it as a bundle from a node that has it. If another repository only requires it, install that one without its dependencies. Installed revisions keep working.",
  },
  'no-files': {
    kind: 'bad-request',
    say: 'The files of {repository} could not be fetched. Archive download: {archive} Mercurial clone: {mercurial}',
    mend: 'Nothing was installed. Install Mercurial if it is missing (apt install mercurial); otherwise try again later.',
  },
  'bad-archive': {
    kind: 'bad-request',
    say: 'The archive of {repository} was rejected: {reason}.',
    mend: "Nothing was installed. Report the problem to the repository's owner.",
  },
  'no-tool-loads': {
    kind: 'bad-request',
    say: 'None of the tools in {repository} can be loaded on this node: {reason}',
    mend: "Nothing was installed. Try another revision, or report the problem to the repository's owner.",
  },
  'no-programs': {
    isList: true,
    kind: 'bad-request',
    say: 'Not all programs could be installed. {reasons}',
    mend: 'Check tools.condaChannels, or provide the programs in a container.',
  },
  'too-many': {
    kind: 'bad-request',
    say: '{repository} depends on more than {max} other repositories.',
    mend: 'Install the repository without its dependencies, then install the dependencies that you need.',
  },
  'too-slow': {
    kind: 'bad-request',
    say: 'Installing {repository} took longer than {time}.',
    mend: 'Nothing was installed. Try again later.',
  },
  busy: {
    kind: 'too-many',
    say: '{max} installations are already waiting on this node.',
    mend: 'Try again when those installations have finished.',
  },
  'not-installed': {
    kind: 'not-found',
    say: '{repository} is not installed on this node.',
    mend: 'List the installed repositories with `galaxy-node tool repositories`.',
  },
  'which-revision': {
    kind: 'bad-request',
    say: 'Several revisions of {repository} are installed: {revisions}.',
    mend: 'Specify one as OWNER/NAME@REVISION, or add --all.',
  },
  'bad-list': {
    kind: 'bad-request',
    say: 'The list of tools in {file} cannot be used: {reason}.',
    mend: 'See docs/tools/installing.md for the file format.',
  },
});
