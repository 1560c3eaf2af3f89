// Package login hashes and checks the passwords of users, and makes and verifies the tokens of their logins.
//
// It stores no user, and decides no permission: package replica passes it the users that the node has applied. A login is
// not replicated. Its token is signed, so every node can verify it.
package login
