// Package console holds the files of the web console. httpapi serves them.
//
// The console is a client like any other: it runs in the browser, and uses the public API with the user's token. Its files
// are plain ES modules that need no build step. All of its URLs are relative, so a proxy may serve it under a path.
//
// Invariant: keys and values never become markup or code. dom.js creates all elements and sets only text, and Policy makes
// the browser reject every other way.
package console

import (
	"cmp"
	"embed"
	"path"
)

// Policy is the Content-Security-Policy of the console's files. It allows no inline script or style, no other origin, and no
// DOM function that parses a string.
const Policy = "default-src 'none'; script-src 'self'; worker-src 'none'; style-src 'self'; img-src 'self' blob:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

//go:embed static
var static embed.FS

// contentTypes replaces package mime, whose table depends on the machine.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", ".svg": "image/svg+xml",
}

// File returns the content and the type of the file with a name. The empty name is the page. ok is false if there is no such file.
func File(name string) (content []byte, contentType string, ok bool) {
	name = cmp.Or(name, "index.html")
	content, err := static.ReadFile("static/" + name)
	return content, contentTypes[path.Ext(name)], err == nil
}
