// Package access has the pure parts of users and tokens: passwords, logins, and the rules for changing them. It stores
// nothing.
//
// # Logins
//
// Passwords are hashed, and a login gets a signed token. Package replica passes in the users that the node has
// applied, and decides the permissions. A login is not replicated, and every node can verify its token.
//
// # Changes
//
// [State] decides what a kv.AccessEdit does to the tokens and policies. It has etcd's rules for users and roles.
//
// It changes nothing itself, and knows no limits of the cluster. The state machine calls it, so its results may depend
// only on its arguments, and the texts of its errors are part of the stored results.
package access
