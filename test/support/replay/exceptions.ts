/** Intended API changes since earlier releases. An exception that matches no change fails the replay. */

export interface ApiBehaviourChange {
  caller: string;
  /** The method and the path as they are recorded, for example `GET /api/jobs/$job`. */
  request: string;
  change: string;
}

export interface AllowedApiChange {
  releases: string[];
  callers: string[];
  request: RegExp;
  change: RegExp;
  reason: string;
}

export function matchesAllowedChange(
  exception: AllowedApiChange,
  { caller, request, change }: ApiBehaviourChange,
): boolean {
  return exception.callers.includes(caller) && exception.request.test(request) && exception.change.test(change);
}

/** Intended API changes in 0.2.0. No response suits clients of both releases, so the later behaviour applies. */
const SINCE_0_2_0: Omit<AllowedApiChange, 'releases'>[] = [
  {
    callers: ['owner', 'other', 'admin'],
    request: /^GET \/api\/(histories|.*\/\$\w+)\?keys=/,
    change: /^(\[\])?\.id is missing$/,
    reason: 'For histories and single items, Galaxy and 0.2.0 send exactly the keys that were named.',
  },
  {
    callers: ['owner'],
    request: /^GET \/api\/dataset_collections\/\$list\/attributes$/,
    change: /^\.tags was string and is array$/,
    reason: "Tags are a list in Galaxy's types and in 0.2.0.",
  },
  {
    callers: ['other', 'admin'],
    request: /^GET \/api\/histories\?search=history&/,
    change: /^\[\] is missing$/,
    reason: 'An account gets its "Unnamed history" when it first needs a current history, not when it is created.',
  },
  {
    callers: ['admin'],
    request: /^\w+ \/api\/jobs\/\$|^GET \/api\/dataset_collections\/\$list\b/,
    change: /^denied access is allowed/,
    reason: "As in Galaxy, an administrator manages every user's jobs and reads their collections.",
  },
  {
    callers: ['other'],
    request: /^GET \/api\/jobs\/\$openJob\?when=published$/,
    change: /^denied access is allowed/,
    reason: 'A published history shows how its datasets were made.',
  },
  {
    callers: ['anonymous'],
    request: /^GET \/api\/notifications$/,
    change: /^denied access is allowed/,
    reason: 'The web client requests this before sign-in. The list is empty.',
  },
  {
    callers: ['anonymous'],
    request: /^GET \/$/,
    change: /^status 302 became 200$/,
    reason:
      'A standalone node on a loopback address does not redirect anonymous users to the sign-in page (`requireLogin`).',
  },
  {
    callers: ['anonymous'],
    request: /^GET \/api\/remote_files\/plugins$/,
    change: /^status 200 became 403$/,
    reason: 'The list was always empty in 0.1.0. It now names file sources, and 0.2.0 denies it to anonymous users.',
  },
  {
    callers: ['owner', 'other'],
    request: /^GET \/api\/jobs\?(user_id|user_details|view=admin_job_list)/,
    change: /^status 200 became 403$/,
    reason: 'Galaxy and 0.2.0 reserve these parameters for administrators.',
  },
  {
    callers: ['owner'],
    request: /^POST \/api\/tools$/,
    change: /^status 404 became 400$/,
    reason: 'A request without a tool id is malformed.',
  },
  {
    callers: ['anonymous', 'other', 'admin'],
    request: /dataset|contents|jobs|tools/,
    change: /^status 404 became 403$/,
    reason: "Access to another user's item is still denied, with Galaxy's status.",
  },
];

export const ALLOWED_API_CHANGES: AllowedApiChange[] = [
  ...SINCE_0_2_0.map((exception) => ({ ...exception, releases: ['0.1.0'] })),
  {
    releases: ['0.2.0'],
    callers: ['other'],
    request: /\$(dataset|output|job|upload|task)\b|\$openDataset\?when=withdrawn$|\/contents\?when=unshared$/,
    change: /^status (200|404) became 403$/,
    reason: 'Datasets and jobs are private unless shared, as in 0.1.0, because their ids can be guessed.',
  },
  {
    releases: ['0.1.0', '0.2.0'],
    callers: ['anonymous', 'other'],
    request: /\?when=linked$/,
    change: /^status 200 became 403$/,
    reason: '"Accessible by link" needs a session that presented the link, because ids can be guessed.',
  },
  {
    releases: ['0.2.0'],
    callers: ['owner'],
    request: /\/slug\?when=taken$/,
    change: /^status 400 became 409$/,
    reason: 'A taken slug is a conflict, as in Galaxy and 0.1.0.',
  },
];
