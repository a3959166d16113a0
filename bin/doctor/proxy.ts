/** The reverse proxy check of both programs' `doctor`. */
import { isLoopbackTrusted, type ProxyTrustOptions } from '../../protocol/runtime/http/proxy-secret.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';

export function assessProxyTrust(options: ProxyTrustOptions): DoctorCheckResult | undefined {
  if (options.trustedProxies.length === 0) return undefined;
  if (isLoopbackTrusted(options)) {
    return createDoctorWarning(
      'The proxy is known only by a loopback address, so other programs on this machine can pass as the proxy.',
      'Repeat `service install --domain NAME`, or set trustedProxySecretHash as docs/operate/proxy.md describes.',
    );
  }
  return createDoctorOkResult(
    `The proxy is known by its address${options.trustedProxySecretHash ? ' and a secret' : ''}.`,
  );
}
