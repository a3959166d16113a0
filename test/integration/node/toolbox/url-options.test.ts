import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { getSelectChoices } from '../../../../node/toolbox/parameters/dynamic-options.js';
import { parseInputs } from '../../../../node/toolbox/parameters/parameter-xml.js';
import { UrlSelectOptionsLoader } from '../../../../node/toolbox/parameters/remote-choices.js';
import { ToolParameterScope } from '../../../../node/toolbox/parameters/scope.js';
import { parseXml } from '../../../../node/toolbox/wrapper/wrapper-xml.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { createInThreadIsolate } from '../../../fixtures/node/toolbox/user-tool/in-thread-isolate.js';

const SORTED = 'inputs.sort().map((one) => [one, one])';

async function loadTwice(body: string, privateHosts: string[], expression = `$(${SORTED})`) {
  let requests = 0;
  const server = createServer((_, response) => {
    requests += 1;
    response.end(body);
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const xml = `<inputs><param name="s" type="select"><options from_url="http://127.0.0.1:${(server.address() as AddressInfo).port}/">
<postprocess_expression type="ecma5.1">${expression}</postprocess_expression></options></param></inputs>`;
  const inputs = parseInputs(parseXml(xml, 't.xml'), { sanitize: true });
  const remote = new UrlSelectOptionsLoader({
    clock: systemClock,
    isolate: createInThreadIsolate(),
    privateHosts: () => privateHosts,
  });
  await remote.load(inputs);
  await remote.load(inputs);
  const [choices] = inputs.map((input) =>
    getSelectChoices(input, { context: undefined, scope: new ToolParameterScope() }),
  );
  return { requests, values: choices?.options.map(({ value }) => value), missing: choices?.missing };
}

it.each([`$(${SORTED})`, `\${ return ${SORTED}; }`])(
  'fetches once, and post-processes the response with %s',
  async (code) => {
    expect(await loadTwice('["b","a"]', ['127.0.0.1'], code)).toEqual({ requests: 1, values: ['a', 'b'] });
  },
);

it('does not contact a private host that the administrator has not listed', async () => {
  expect(await loadTwice('[]', [])).toEqual({
    requests: 0,
    values: [],
    missing: expect.stringContaining('private network'),
  });
});

it('rejects a response above the size limit', async () => {
  expect((await loadTwice(' '.repeat(5 * 1024 * 1024), ['127.0.0.1'])).missing).toContain('size limit');
});
