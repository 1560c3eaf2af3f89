// Package guides runs the guides for several machines as they are written.
//
// Each test runs in namespaces of its own, which testdata/world makes: it has a private network, and changes no file
// of this machine. A host is a further set of namespaces, with a name, an address and the directories of the package.
// The scripts in testdata/bin stand in for ssh and systemctl. The tests need root, and are long tests.
package guides
