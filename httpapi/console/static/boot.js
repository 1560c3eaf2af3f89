// Loads the console. A browser never requests a module again that has failed to load, so this reloads the page a few times.
// Modules fail if two tabs load at once: they share an HTTP/2 connection, which the node ends after about 60 requests without a token.

const attempts = history.state?.attempts ?? 0;

import("./main.js").then(() => history.replaceState(null, ""), error => {
  if (attempts >= 3 || !(error instanceof TypeError)) throw error;
  history.replaceState({attempts: attempts + 1}, "");
  setTimeout(() => location.reload(), 1000 * attempts);
});
