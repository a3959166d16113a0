import { rootCertificates } from 'node:tls';
import { expect, it } from 'vitest';
import { readCertificateBundle } from '../../../../protocol/runtime/outgoing/child-environment.js';

it('gives other programs the authorities of Node.js only on a system that has none', () => {
  expect(readCertificateBundle({}, [])).toContain(rootCertificates[0]);
  expect(readCertificateBundle({}, [process.execPath])).toBeUndefined();
  expect(readCertificateBundle({ SSL_CERT_DIR: '/' }, [])).toBeUndefined();
});
