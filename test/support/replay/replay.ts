/** Compares a release's records with what this version does. */
import { isDeepStrictEqual } from 'node:util';
import type { ReplayChange } from './changes.js';
import { upgradeInvocationWait } from './exceptions.js';
import { ResponseNormaliser } from './normaliser.js';
import { findBreakingChanges } from './outcomes.js';
import type { JsonObject, JsonValue } from './paths.js';
import type { ReplayedResponse, RequestReplayer } from './player.js';
import type { RecordedHttpExchange, RecordedToolRun } from './records.js';
import { describeRequest } from './steps.js';
import { ValueComparer } from './values.js';
import { getFieldRules } from './variable-fields.js';

const READERS_OF_PRIVATE_TEXT = ['owner', 'session', 'admin'];

/** Sends the recorded requests in order, and lists how the responses differ. */
export async function replayRequests(
  exchanges: readonly RecordedHttpExchange[],
  player: Pick<RequestReplayer, 'play' | 'missingVariables'>,
): Promise<ReplayChange[]> {
  const normaliser = new ResponseNormaliser();
  const values = new ValueComparer();
  const changes: ReplayChange[] = [];
  for (const { step, outcomes } of exchanges) {
    const request = describeRequest(step);
    const missing = player.missingVariables(step);
    const responses = missing.length === 0 ? await player.play(upgradeInvocationWait(step)) : undefined;
    for (const [caller, recorded] of outcomes) {
      const found = responses
        ? findBreakingChanges(recorded, normaliser.summarise(responses.get(caller) as ReplayedResponse, step), {
            values,
            mayReadPrivateText: READERS_OF_PRIVATE_TEXT.includes(caller),
            rules: getFieldRules(request, recorded.status),
          })
        : [`was not sent, because nothing set ${missing.join(', ')}`];
      changes.push(...found.map((change) => ({ step: request, caller, change })));
    }
  }
  return changes;
}

/** Lists how a tool's result differs from its record. No part is variable. */
export function compareToolRun({ toolCase, result }: RecordedToolRun, current: JsonValue): ReplayChange[] {
  const changes = new ValueComparer().compare(result, current, { isVariable: () => false, isCatalogue: () => false });
  return changes.map((change) => ({ step: toolCase.text, caller: 'owner', change }));
}

/** Lists how the end of an unfinished job differs from its record. Unlike in a response, a new field is a change. */
export function compareJobResult(jobCase: string, recorded: JsonObject, current: JsonObject = {}): ReplayChange[] {
  return Object.keys({ ...recorded, ...current })
    .filter((key) => !isDeepStrictEqual(recorded[key], current[key]))
    .map((key) => `.${key} was ${JSON.stringify(recorded[key])} and is ${JSON.stringify(current[key])}`)
    .map((change) => ({ step: jobCase, caller: 'owner', change }));
}
