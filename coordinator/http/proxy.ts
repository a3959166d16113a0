/** Nodes pass requests on as well, so the proxy lives in protocol/wire. Programs that import it from here go on working. */
export {
  type ForwardedFor,
  type ProxyDeps,
  type ProxyOptions,
  type ProxyOutcome,
  type ProxyTarget,
  proxy,
} from '../../protocol/wire/http-proxy.js';
