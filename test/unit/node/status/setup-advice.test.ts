import { describe, expect, it } from 'vitest';
import { isRequestFromMachine, listSetupAdvice } from '../../../../node/status/setup-advice.js';
import { renderFirstSteps } from '../../../../node/web/welcome-sections.js';

describe("the home page's advice", () => {
  const stranger = { isAdmin: false, isSignedIn: false, isAtMachine: false };
  const advise = (hasAdmin: boolean, reader: Partial<typeof stranger>) =>
    listSetupAdvice({ hasAdmin, missingTools: 'Tools are missing.' }, { ...stranger, ...reader }).join(' ');

  it('names missing tools to administrators only', () => {
    expect(advise(true, { isAdmin: true, isSignedIn: true })).toMatch(/Tools are missing.*tool install introduction/);
    expect(advise(true, { isSignedIn: true, isAtMachine: true })).toBe('');
    expect(advise(false, { isAtMachine: true })).not.toContain('Tools are missing');
  });

  it("has the command that creates an administrator only at the node's machine", () => {
    expect(advise(false, { isAtMachine: true })).toContain('`galaxy-node user create --admin');
    expect(advise(false, { isSignedIn: true })).toMatch(/^This node has no administrator[^`]*$/);
    expect(advise(false, {})).toBe('');
  });
});

describe("a request from the node's machine", () => {
  const request = { headers: { host: '127.0.0.1:8080' }, isRelayed: false };
  const options = { listen: '127.0.0.1:8080', publicUrl: null, trustedProxies: [] };

  it.each(['127.0.0.1:8080', 'localhost:8080', '[::1]:8080'])('may name the host %s', (host) => {
    expect(isRequestFromMachine({ ...request, headers: { host } }, options)).toBe(true);
  });

  it.each([{ host: 'galaxy.example.org' }, { host: 'a b' }, { 'x-forwarded-for': '192.0.2.1' }, { via: '1.1 proxy' }])(
    'does not have the header %o',
    (header) => {
      expect(isRequestFromMachine({ ...request, headers: { ...request.headers, ...header } }, options)).toBe(false);
    },
  );

  it.each([{ listen: '0.0.0.0:8080' }, { publicUrl: 'https://galaxy.example.org' }, { trustedProxies: ['127.0.0.1'] }])(
    'is not assumed on a node with %o',
    (option) => {
      expect(isRequestFromMachine(request, { ...options, ...option })).toBe(false);
    },
  );

  it('has not come through the network', () => {
    expect(isRequestFromMachine({ ...request, isRelayed: true }, options)).toBe(false);
  });
});

it('the example leads a visitor to the registration form only if that is open', () => {
  const render = (mayRegister: boolean) => renderFirstSteps({ isSignedIn: false, mayRegister, setupAdvice: [] });
  expect(render(true)).toContain('/register/start');
  expect(render(false)).not.toContain('/register/start');
  expect(render(false)).toContain('/login/start');
});
