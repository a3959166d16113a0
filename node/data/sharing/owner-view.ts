/** Leads from what a reader sees of an account back to the account itself. */
import type { AccountView } from '../../../protocol/account/records.js';

/** Returns the complete view behind a `ReaderView`, for access decisions and writes. Never serialise its records. */
export function getOwnerView(view: AccountView): AccountView {
  return view.unfiltered ?? view;
}
