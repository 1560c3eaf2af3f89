// Package badger tests the way from Badger to Sett and back, with the programs and libraries of Badger v2, v3 and v4.
//
// `make badger` builds bin/sett and runs it. _procs is a symbolic link to test/procs. An import of that
// path would need Sett's module, whose requirements would change the versions of Badger's dependencies here.
package badger
