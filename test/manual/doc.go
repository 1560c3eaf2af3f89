// Package manual contains the tests of the manual's structure: every link leads to a page and a heading, the index
// lists every page, and the manual stays short.
//
// A file that is not Markdown names a page by its path from the root of the repository, with or without an anchor.
// The tests check these paths too, so they cover messages, help texts, alerts and scripts. They compile no product
// code, and follow no link to another site.
package manual
