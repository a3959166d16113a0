/** Renders the server-side page for "Copy Datasets" in the history menu. */
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { renderFormPage } from '../http/form-page.js';

export interface CopyDatasetsPageData {
  /** Id of the source history, which is one of `histories`. */
  source: string;
  histories: readonly { id: string; name: string }[];
  items: readonly { value: string; hid: number; name: string; isCollection: boolean }[];
  /** Whether `items` was truncated. */
  isCut: boolean;
  message?: { text: string; isError: boolean };
}

export function renderCopyDatasetsPage({ source, histories, items, isCut, message }: CopyDatasetsPageData): string {
  const choice = ({ id, name }: { id: string; name: string }) =>
    `<option value="${escapeHtml(id)}"${id === source ? ' selected' : ''}>${escapeHtml(name)}</option>`;
  const box = (field: string, value: string, label: string) =>
    `<li><label><input type="checkbox" name="${field}" value="${escapeHtml(value)}"> ${escapeHtml(label)}</label></li>`;
  const notice = message ? `<p role="${message.isError ? 'alert' : 'status'}">${escapeHtml(message.text)}</p>` : '';
  const itemBoxes = items.map(({ value, hid, name, isCollection }) =>
    box('source_content_ids', value, `${hid}: ${name}${isCollection ? ' (collection)' : ''}`),
  );
  const targets = histories.map(({ id, name }) => box('target_history_ids', id, name));
  return renderFormPage(
    'Copy datasets and collections',
    `${notice}
<form method="get" action="/dataset/copy_datasets">
<p><label>From the history <select name="source_history">${histories.map(choice).join('')}</select></label>
<button type="submit">Show</button></p>
</form>
<form method="post" action="/dataset/copy_datasets">
<input type="hidden" name="source_history" value="${escapeHtml(source)}">
<fieldset><legend>Copy</legend><ul>${itemBoxes.join('\n') || '<li>There is nothing in this history.</li>'}</ul>
${isCut ? `<p>Only the newest ${items.length} are shown.</p>` : ''}</fieldset>
<fieldset><legend>Into</legend><ul>${targets.join('\n')}</ul>
<p><label>A new history <input type="text" name="new_history_name" maxlength="255"></label></p></fieldset>
<p><button type="submit">Copy</button></p>
</form>`,
  );
}
