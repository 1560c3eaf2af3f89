// Package accessedit decides what a kv.AccessEdit does to the tokens and policies. It has etcd's rules for users and roles.
//
// It changes nothing itself, and knows no limits of the cluster. The state machine calls it, so its results may depend only
// on its arguments, and the texts of its errors are part of the stored results.
package accessedit
