import { defineErrors } from '../../../protocol/runtime/errors.js';

export const workbookErrors = defineErrors('workbooks', {
  unreadable: {
    kind: 'bad-request',
    say: 'The workbook could not be read: {reason}.',
    mend: 'Save the sheet as an Excel workbook (.xlsx), or as text with tabs or commas, and take that.',
  },
  unfit: { kind: 'bad-request', say: 'The workbook cannot be used: {reason}.', mend: '' },
});
