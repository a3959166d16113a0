/*
 * Is sent in place of any part of the client 25.1 that a page of a 0.6.0 node asks for after its user has moved here.
 * It loads this node's client, at the route that the user was opening.
 */
if (globalThis.document) {
  // Webpack would report that the part is missing from this file.
  document.currentScript.onload = null;
  window.galaxyClientRoot.then(({ $router }) => {
    const route = $router.history.pending?.fullPath;
    if (route) history.pushState(null, '', route);
    location.reload();
  });
}
