/** Where an entry point is under the node's address. The path names job and position, so nothing has to be stored. Pure. */

export const PATH_ROOT = '/interactivetool/';

export interface Address {
  job: string;
  /** Among the entry points of its tool. */
  index: number;
}

const PATH = /^\/interactivetool\/ep\/([0-9a-f]{16})\/(0|[1-9]\d?)((?:[/?].*)?)$/;

/** Without a slash at its end. */
export function prefixOf({ job, index }: Address): string {
  return `${PATH_ROOT}ep/${job}/${index}`;
}

/** The page that a user opens first. */
export function targetOf(address: Address, url: string): string {
  return `${prefixOf(address)}/${url.replace(/^\/+/, '')}`;
}

/** `rest`: what follows the prefix, query included. */
export function readAddress(url: string): (Address & { rest: string }) | undefined {
  const [, job, index, rest = ''] = PATH.exec(url) ?? [];
  return job === undefined ? undefined : { job, index: Number(index), rest };
}
