/** Where an institution's own welcome page is: a folder in the data folder, the URL path that serves it, and its entry. */
export const SITE_WELCOME = { folder: 'welcome', path: '/static/welcome/', page: 'index.html' } as const;
