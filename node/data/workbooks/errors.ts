/** Error definitions for workbooks. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const spreadsheetWorkbookErrors = defineErrors('workbooks', {
  unreadable: {
    kind: 'bad-request',
    say: 'The workbook could not be read: {reason}.',
    mend: 'Save the sheet as an Excel workbook (.xlsx), or as tab- or comma-separated text, and upload that file.',
  },
  unfit: { kind: 'bad-request', say: 'The workbook cannot be used: {reason}.', mend: '' },
});
