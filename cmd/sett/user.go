package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// userFlags are the flags --user and --password of etcdctl.
type userFlags struct{ name, password string }

// add adds the flags to cmd, unless it has a --user of its own.
func (u *userFlags) add(cmd *cobra.Command) {
	fs := cmd.Flags()
	if fs.Lookup("user") != nil {
		return
	}
	fs.Var((*nonEmpty)(&u.name), "user", "log in as this user of etcd's API: NAME or NAME:PASSWORD")
	fs.Var((*nonEmpty)(&u.password), "password", "password of --user (environment: SETT_PASSWORD; default ask)")
}

// resolve separates the name from the password, and finds a missing password. With --password, a name may have colons.
func (u *userFlags) resolve(a *app, cmd *cobra.Command) (err error) {
	switch given := cmd.Flags().Changed; {
	case u.name == "" && u.password != "":
		return usagef("--password needs --user")
	case u.name != "" && (given("token") || given("token-file")):
		return usagef("give either --user or a token, not both")
	case u.name == "" || u.password != "":
		return nil
	}
	var hasPassword bool
	u.name, u.password, hasPassword = strings.Cut(u.name, ":")
	switch {
	case u.name == "":
		return usagef("--user has no name before its colon")
	case hasPassword:
	case a.getenv("SETT_PASSWORD") != "":
		u.password = a.getenv("SETT_PASSWORD")
	case isTerminal(a.in):
		fmt.Fprint(a.err, "Password: ")
		u.password, err = readHidden(a.in)
		fmt.Fprintln(a.err)
	default:
		return usagef("--user needs a password: give NAME:PASSWORD, --password or SETT_PASSWORD")
	}
	return err
}
