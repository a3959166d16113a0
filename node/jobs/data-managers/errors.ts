import { defineErrors } from '../../../protocol/runtime/errors.js';

export const dataManagerErrors = defineErrors('data-manager', {
  'admin-needed': {
    kind: 'admin-required',
    say: '{tool} is a data manager, and only an administrator of this node may run it.',
    mend: 'Ask an administrator for the reference data that you need.',
  },
  'other-node': {
    kind: 'conflict',
    say: 'This data manager was started to fill the data tables of another node, and your account has moved since.',
    mend: 'Run it again at the node that needs the data.',
  },
  'bad-output': {
    kind: 'bad-request',
    say: 'No data table was changed, because {reason}.',
    mend: 'Check the parameters, and the data_manager_conf.xml of the data manager.',
  },
});
