/* What the parts of the page /node share: numbers for people, building elements, and asking the node. */
export const byId = (id) => document.getElementById(id);
const drawn = new Map();

export function bytes(count) {
  const units = ['bytes', 'kB', 'MB', 'GB', 'TB', 'PB'];
  let value = count;
  let unit = 0;
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1000;
    unit += 1;
  }
  return `${unit === 0 || value >= 99.5 ? Math.round(value) : value.toPrecision(2)} ${units[unit]}`;
}

export function time(ms) {
  const seconds = Math.round(ms / 1000);
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} days`;
}

export const counted = (count, one) => `${count.toLocaleString('en')} ${one}${count === 1 ? '' : 's'}`;

/** An element with text or children; nothing that the node says is ever read as HTML. */
export function make(tag, content, fields = {}) {
  const element = Object.assign(document.createElement(tag), fields);
  element.append(...[content].flat().filter((part) => part !== undefined && part !== ''));
  return element;
}

export function dot(kind) {
  const mark = make('span', '', { className: `dot ${kind}` });
  mark.setAttribute('aria-hidden', 'true');
  return mark;
}

/** Fills an element, only when what it shows has changed: a reader or a selection is not disturbed. */
export function fill(id, key, content) {
  const text = JSON.stringify(key);
  if (drawn.get(id) === text) return;
  drawn.set(id, text);
  byId(id).replaceChildren(...[content()].flat());
}

export const say = (id, text) => fill(id, text, () => text);
export const show = (id, is) => {
  byId(id).hidden = !is;
};

/** With a body it is a PUT. Without the deadline, a node that hangs would leave "All is well." on the page. */
export async function ask(path, body, withinMs = 20_000) {
  const sent = body === undefined ? {} : { method: 'PUT', body: JSON.stringify(body) };
  const headers = { accept: 'application/json', ...(body === undefined ? {} : { 'content-type': 'application/json' }) };
  const answer = await fetch(path, { headers, cache: 'no-store', signal: AbortSignal.timeout(withinMs), ...sent });
  if (answer.status === 401 || answer.status === 403) throw new Error('signed-out');
  if (!answer.ok) throw new Error((await answer.json().catch(() => ({}))).err_msg ?? `status ${answer.status}`);
  return answer.json();
}
