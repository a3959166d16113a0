/**
 * Operations that only an account's home may perform. A feature registers its call here, and needs no member in the
 * network client or in the RPC endpoint.
 */
import type { z } from 'zod';
import {
  defineRpcHandler,
  type RpcCallContext,
  type RpcHandler,
  type RpcMethodDefinition,
} from '../../protocol/wire/rpc.js';
import { accountErrors } from './errors.js';

export type HomeRequestSchema = z.ZodType<{ account: string }, { account: string }>;

export interface HomeCallClient {
  /** @throws `accounts/elsewhere` if the home of the request's account is unknown, or the call's own errors */
  callHome<Req extends HomeRequestSchema, Res extends z.ZodType>(
    call: RpcMethodDefinition<Req, Res>,
    request: z.input<Req>,
  ): Promise<z.output<Res>>;
}

export interface HomeCallsDeps {
  isHome(account: string): boolean;
  elsewhere(): HomeCallClient;
}

export class HomeCalls {
  /** The RPC endpoint serves these to other nodes, and responds once a second holder has what they wrote. */
  readonly handlers: RpcHandler[] = [];

  constructor(private readonly deps: HomeCallsDeps) {}

  /**
   * Registers a call, which must happen before the node connects to its network. Returns a function that runs `handle`
   * on this node if it is the account's home, and calls the home otherwise.
   */
  serve<Req extends HomeRequestSchema, Res extends z.ZodType>(
    call: RpcMethodDefinition<Req, Res>,
    handle: (request: z.output<Req>, remote?: RpcCallContext) => Promise<z.input<Res>>,
  ): (request: z.input<Req>) => Promise<z.output<Res>> {
    this.handlers.push(defineHomeHandler(this.deps, call, handle));
    return async (request) =>
      this.deps.isHome(request.account)
        ? call.response.parse(await handle(call.request.parse(request)))
        : this.deps.elsewhere().callHome(call, request);
  }
}

/** Defines a handler that rejects a call with `accounts/elsewhere` unless this node is the account's home. */
export function defineHomeHandler<Req extends HomeRequestSchema, Res extends z.ZodType>(
  homes: Pick<HomeCallsDeps, 'isHome'>,
  call: RpcMethodDefinition<Req, Res>,
  handle: (request: z.output<Req>, context: RpcCallContext) => Promise<z.input<Res>>,
): RpcHandler {
  return defineRpcHandler(call, async (request, context) => {
    // Never forward the call: two nodes that each consider the other the home would loop.
    if (!homes.isHome(request.account)) throw accountErrors('elsewhere');
    return handle(request, context);
  });
}
