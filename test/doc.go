// Package test has no code. Its folder holds the rigs that tests share, and the tests of whole clusters, of old
// releases and of the manual. They may import every package, and the product imports none of them.
package test
