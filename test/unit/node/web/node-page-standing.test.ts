/** The /node page at the network's address, which can lead to another node while the page is open. */
import { expect, it, onTestFinished, vi } from 'vitest';

const SCRIPT = new URL('../../../../node/web/static/node/standing.js', import.meta.url).href;

it("disables an administrator's settings while another node would receive them", async () => {
  const save = { disabled: false };
  const element = {
    classList: { add() {}, remove() {} },
    append() {},
    replaceChildren() {},
    querySelectorAll: () => [save],
  };
  vi.stubGlobal('location', { hash: '' });
  vi.stubGlobal('document', { getElementById: () => element, createElement: () => ({ ...element }) });
  onTestFinished(() => void vi.unstubAllGlobals());
  const { drawStanding } = (await import(SCRIPT)) as { drawStanding(status: object): boolean };
  const isDisabledAt = (name: string) => {
    drawStanding({ isAdmin: true, node: { name, peerId: name, state: 'serving', uptimeSeconds: 1 }, network: null });
    return save.disabled;
  };
  expect(['Uppsala', 'Freiburg', 'Uppsala'].map(isDisabledAt)).toEqual([false, true, false]);
});
