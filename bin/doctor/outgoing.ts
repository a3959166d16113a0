/** Checks the variables that configure outgoing requests, without sending any. */
import { getErrorMessage } from '../../protocol/runtime/errors.js';
import { readCertificates } from '../../protocol/runtime/outgoing/child-environment.js';
import { type EnvironmentVariables, selectProxy } from '../../protocol/runtime/outgoing/proxy-settings.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';

const REMEDY = 'Correct the variable; see docs/operate/campus-network.md.';

/** Returns undefined if there is no proxy and no problem. */
export function checkOutgoingVariables(environment: EnvironmentVariables = process.env): DoctorCheckResult | undefined {
  const { NODE_EXTRA_CA_CERTS: file, GALAXY_PROXY_RESOLVES: resolves } = environment;
  if (file && readCertificates(file).length === 0)
    return createDoctorWarning(`NODE_EXTRA_CA_CERTS names ${file}, which has no readable PEM certificate.`, REMEDY);
  if (resolves && !['https', 'all'].includes(resolves))
    return createDoctorWarning('GALAXY_PROXY_RESOLVES must be "https" or "all".', REMEDY);
  try {
    const routes = ['https', 'http', 'ftp'].flatMap((scheme) => {
      const proxy = selectProxy(new URL(`${scheme}://outside.invalid`), environment);
      return proxy === undefined ? [] : [`${proxy.host} for ${scheme}`];
    });
    return routes.length === 0 ? undefined : createDoctorOkResult(`This command's proxy is ${routes.join(', ')}.`);
  } catch (error) {
    return createDoctorWarning(`Requests to other servers fail: ${getErrorMessage(error)}.`, REMEDY);
  }
}
