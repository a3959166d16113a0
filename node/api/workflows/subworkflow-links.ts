/** Reads a workflow whose subworkflows may be given by a URL or a TRS address, and fetches those. */
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { INLINE_BASE64_URL_SCHEME } from '../../data/datasets/origin-uri.js';
import { getWorkflowSelectors, markAsForeign } from '../../workflows/authorship.js';
import type { WorkflowDefinition } from '../../workflows/definition.js';
import { workflowErrors } from '../../workflows/errors.js';
import type { SubworkflowResolver } from '../../workflows/ga.js';
import { readWorkflow } from '../../workflows/read.js';
import { isSubworkflowUrl, settleSubworkflowLinks } from '../../workflows/subworkflow-links.js';
import type { ApiDeps } from '../http/context.js';
import { toSourceMetadata } from '../serializers/workflow.js';
import { fetchFromRegistry, fetchLinkedWorkflow } from './workflow-sources.js';

type Deps = Pick<ApiDeps, 'clock' | 'options'>;
type Reader = (find: SubworkflowResolver) => WorkflowDefinition;

/** Each address makes its parent be read once more. */
const LINKS_MAX = 30;
const ALL_LINKS_MS = 120_000;

/** Interrupts the synchronous reading of a workflow until a subworkflow has been fetched. */
class SubworkflowNotFetchedError extends Error {
  constructor(
    readonly address: string,
    readonly step: string,
  ) {
    super('a subworkflow has not been fetched yet');
  }
}

/**
 * @param findStored Resolves the ids of the caller's own workflows. A fetched file can never name those.
 * @param options.isUpdate Whether the result becomes a later version of a stored workflow
 * @throws `workflows/bad-step`, `api/bad-parameter`, and the errors of `read`
 */
export function readWithLinkedSubworkflows(
  deps: Deps,
  read: Reader,
  findStored: SubworkflowResolver | undefined,
  { isUpdate = false } = {},
): Promise<WorkflowDefinition> {
  return runWithTimeout(deps.clock, ALL_LINKS_MS, undefined, async (signal) => {
    const linker = new Linker(deps, signal, isUpdate);
    const definition = await linker.read(read, findStored);
    // Anybody may have written what an address gives.
    return linker.byAddress.size > 0 ? markAsForeign(definition) : definition;
  });
}

class Linker {
  /** Undefined while the subworkflows of an address are being fetched. */
  readonly byAddress = new Map<string, WorkflowDefinition | undefined>();
  private readonly known = { fetched: new Set<WorkflowDefinition>(), stored: new Set<WorkflowDefinition>() };

  constructor(
    private readonly deps: Deps,
    private readonly signal: AbortSignal,
    private readonly isUpdate: boolean,
  ) {}

  async read(read: Reader, findStored?: SubworkflowResolver): Promise<WorkflowDefinition> {
    const find: SubworkflowResolver = (id, step) => {
      if (isSubworkflowUrl(id) || id.startsWith('trs:')) {
        const fetched = this.byAddress.get(id);
        if (fetched) return fetched;
        throw new SubworkflowNotFetchedError(id, step);
      }
      if (!findStored) throw workflowErrors('bad-step', { step, reason: 'is a subworkflow step without a workflow' });
      const stored = findStored(id, step);
      this.known.stored.add(stored);
      return stored;
    };
    for (;;) {
      try {
        return settleSubworkflowLinks(read(find), this.known);
      } catch (error) {
        if (!(error instanceof SubworkflowNotFetchedError)) throw error;
        await this.fetch(error);
      }
    }
  }

  private async fetch({ address, step }: SubworkflowNotFetchedError): Promise<void> {
    const reject = (reason: string) => workflowErrors('bad-step', { step, reason });
    if (this.byAddress.has(address)) throw reject('links to a workflow that contains itself');
    if (this.byAddress.size >= LINKS_MAX) throw reject(`exceeds the limit of ${LINKS_MAX} linked subworkflows`);
    this.byAddress.set(address, undefined);
    await yieldToEventLoop();
    const text = await this.fetchText(address, step);
    const inner = await this.read((find) => readWorkflow(text, find));
    // Only a workflow's first version can be foreign, so the ids in a later one would act with the user's rights.
    if (this.isUpdate && getWorkflowSelectors(inner).size > 0)
      throw reject(
        'links to a workflow that names datasets or file sources. Import that workflow first, and use its id',
      );
    const { source_metadata: _, ...rest } = inner.rest;
    const origin = toSourceMetadata(address);
    // The origin omits a URL's password and query, without which the URL may give another workflow.
    const isWhole = !isSubworkflowUrl(address) || origin?.url === address;
    const linked = { ...inner, rest: isWhole ? { ...rest, source_metadata: origin } : rest };
    this.byAddress.set(address, linked);
    this.known.fetched.add(linked);
  }

  private async fetchText(address: string, step: string): Promise<string> {
    if (address.startsWith(INLINE_BASE64_URL_SCHEME))
      return Buffer.from(address.slice(INLINE_BASE64_URL_SCHEME.length), 'base64').toString('utf8');
    if (isSubworkflowUrl(address)) return fetchLinkedWorkflow(this.deps, address, this.signal, `The link of ${step}`);
    return (await fetchFromRegistry(this.deps, { ...toSourceMetadata(address) }, this.signal)).text;
  }
}
