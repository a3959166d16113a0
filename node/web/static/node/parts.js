/** Helpers for the /node page: number formatting, DOM construction and API requests. */
export const byId = (id) => document.getElementById(id);
const drawn = new Map();

export function formatBytes(count) {
  const units = ['bytes', 'kB', 'MB', 'GB', 'TB', 'PB'];
  let value = count;
  let unit = 0;
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1000;
    unit += 1;
  }
  return `${unit === 0 || value >= 99.5 ? Math.round(value) : value.toPrecision(2)} ${units[unit]}`;
}

/** Formats a quota, a user's disk usage or a dataset's size in multiples of 1024, as Galaxy's own pages do. */
export function formatGalaxySize(count) {
  const units = ['bytes', 'KB', 'MB', 'GB', 'TB', 'PB'];
  let value = count;
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${unit === 0 ? value : value.toFixed(1)} ${units[unit]}`;
}

export function formatDuration(ms) {
  const seconds = Math.round(ms / 1000);
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} days`;
}

export const formatTime = (time) => new Date(time).toLocaleString([], { dateStyle: 'medium', timeStyle: 'short' });

export const formatCount = (count, one) => `${count.toLocaleString('en')} ${one}${count === 1 ? '' : 's'}`;

/** Creates an element with text or children. Text is never parsed as HTML. */
export function createElement(tag, content, fields = {}) {
  const element = Object.assign(document.createElement(tag), fields);
  element.append(...[content].flat().filter((part) => part !== undefined && part !== ''));
  return element;
}

/** Renders a message of the node: its backquoted parts as code, and its times in the browser's zone, like the page's own. */
export function withCode(message) {
  const text = message.replace(/(\d{4}-\d\d-\d\d) (\d\d:\d\d) UTC/g, (_, day, time) => formatTime(`${day}T${time}Z`));
  return text.split('`').map((part, index) => (index % 2 === 1 ? createElement('code', part) : part));
}

export function createStatusDot(kind) {
  const mark = createElement('span', '', { className: `dot ${kind}` });
  mark.setAttribute('aria-hidden', 'true');
  return mark;
}

/** Replaces an element's content only if `key` has changed, so that screen readers and selections are not disturbed. */
export function renderIfChanged(id, key, content) {
  const text = JSON.stringify(key);
  if (drawn.get(id) === text) return;
  drawn.set(id, text);
  byId(id).replaceChildren(...[content()].flat());
}

export const setText = (id, text) => renderIfChanged(id, text, () => text);
export const setVisible = (id, is) => {
  byId(id).hidden = !is;
};

/** Folds a card when it becomes empty, and unfolds it when it gets content. In between, the reader's choice stays. */
export function foldIfEmpty(id, isEmpty) {
  const card = byId(id);
  if (card.dataset.empty === String(isEmpty)) return;
  card.dataset.empty = String(isEmpty);
  card.open = !isEmpty;
}

/**
 * Requests JSON from the node, with PUT if there is a body. The timeout prevents a hung node from appearing healthy.
 * The error of a rejected request has the response's `status`, and `moved` if it sends the user to another node.
 */
export async function requestJson(path, body, withinMs = 20_000) {
  const sent = body === undefined ? {} : { method: 'PUT', body: JSON.stringify(body) };
  const headers = { accept: 'application/json', ...(body === undefined ? {} : { 'content-type': 'application/json' }) };
  const response = await fetch(path, { headers, cache: 'no-store', signal: AbortSignal.timeout(withinMs), ...sent });
  if (response.ok) return response.json();
  const { status } = response;
  const { err_msg: message = `The response has the status ${status}.`, moved } = await response
    .json()
    .catch(() => ({}));
  throw Object.assign(new Error(message), { status, moved });
}
