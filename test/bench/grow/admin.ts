/** Measures an administrator's first page of all histories, with ten times the datasets in more or in larger accounts. */
import { SimulatedBrowser } from './browser.js';
import type { AccountGenerator, GeneratedUser } from './folder.js';
import { getLiveThreadsCpuMs, type MeasuredNodeProcess } from './node-process.js';

/** The smallest site is the base of both comparisons. Each account has one history. */
export const ADMIN_SITES = [
  { accounts: 100, items: 100, metrics: ['more_accounts', 'larger_accounts'] },
  { accounts: 1000, items: 100, metrics: ['more_accounts'] },
  { accounts: 100, items: 1000, metrics: ['larger_accounts'] },
];
type AdminSite = (typeof ADMIN_SITES)[number];

const PAGE_SIZE = 10;
const REPETITIONS = 20;

/** Generates a site, and returns its administrator. */
export async function generateAdminSite(maker: AccountGenerator, site: AdminSite): Promise<GeneratedUser> {
  const admin = await maker.user(0);
  await maker.core.accounts.grantAdmin(admin.account);
  await maker.crowd(site.accounts, site.items);
  return admin;
}

/** Returns the CPU time of the first request after a start, and of a repeated one. */
export async function measureAdminPage(node: MeasuredNodeProcess, admin: GeneratedUser, site: AdminSite) {
  const browser = new SimulatedBrowser(node.url, admin);
  const measure = async (calls: number) => {
    const before = getLiveThreadsCpuMs(node);
    for (let call = 0; call < calls; call++) {
      const page: { count: number }[] = JSON.parse(await browser.ask(`/api/histories?all=true&limit=${PAGE_SIZE}`));
      if (page.length !== PAGE_SIZE || page.some(({ count }) => count !== site.items))
        throw new Error(`the page of all histories is wrong: ${JSON.stringify(page)}`);
    }
    return (getLiveThreadsCpuMs(node) - before) / calls;
  };
  try {
    await browser.ask('/api/histories');
    return { firstMs: await measure(1), repeatedMs: await measure(REPETITIONS) };
  } finally {
    browser.close();
  }
}
