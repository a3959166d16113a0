/** Galaxy's API, the GA4GH services and the dashboard's API. A base URL that ends in a slash doubles the first one. */
const API_PATH = /^\/+(api|ga4gh|operator\/api)([/?]|$)/;

/** Whether a request's URL is below an API prefix, where no web page is a valid response. */
export function isApiPath(url: string): boolean {
  return API_PATH.test(url);
}
