/** On a waiting page, follows the page's link after a delay and preserves the URL fragment that follow.js set. */
const { seconds } = document.currentScript.dataset;
setTimeout(() => location.replace(document.querySelector('main a').href + location.hash), Number(seconds) * 1000);
