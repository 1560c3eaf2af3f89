package contexts

import (
	"cmp"
	"time"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
)

// Request holds what the user has said about the cluster of a command. Any field may be empty.
type Request struct {
	// Name and Endpoints are from the command line.
	Name      string
	Endpoints []string
	// EnvironName and Environ are from the environment.
	EnvironName string
	Environ     Profile
	// OwnCA is true if the command line or the environment has CA certificates. The current context then holds only
	// for its own endpoints.
	OwnCA bool
	// Patience bounds a question to an endpoint.
	Patience time.Duration
}

// Choose returns the name of the context that a command uses, or "" if it uses none, and the profile that results from
// that context and the environment. The caller puts the values of the command line on top. A context that the command
// line names ranks above the environment, and the environment above any other context.
//
// A context that is unknown, has no endpoints or conflicts with the given ones gives kv.ErrInvalidArgument.
func Choose(path string, r Request) (name string, p Profile, err error) {
	name, stored, err := r.lookUp(path)
	switch {
	case err != nil:
		return name, Profile{}, err
	case r.Name == "":
		return name, r.Environ.or(stored), nil
	case len(r.Environ.Endpoints) == 0:
		return name, stored.or(r.Environ), nil
	}
	return name, stored, nil // the credentials in the environment belong to the endpoints there
}

// lookUp returns the context for r as it is stored, or the name "" if none applies.
func (r Request) lookUp(path string) (name string, p Profile, err error) {
	name = cmp.Or(r.Name, r.EnvironName)
	endpoints := r.Endpoints
	if r.Name == "" && len(endpoints) == 0 {
		endpoints = r.Environ.Endpoints
	}
	f, err := Read(path)
	if name == "" && len(endpoints) > 0 && (err != nil || len(f.Contexts[f.Current].Endpoints) == 0) {
		return "", p, nil //nolint:nilerr // the endpoints must work without the file
	}
	if err != nil {
		return "", p, err
	}
	if name = cmp.Or(name, f.Current); name == "" {
		return "", p, nil
	}
	p, err = f.find(name)
	if err != nil {
		return "", p, err
	}
	if len(p.Endpoints) == 0 {
		return name, p, invalid("the context %q has no endpoints; add them with sett context set", name)
	}
	strangers := r.strangers(p, clusterFile(path, name), endpoints)
	if len(strangers) == 0 {
		return name, p, nil
	}
	const conflict = "%s is not in the context %q, and has not shown that it is a node of its cluster; leave %s out"
	switch stranger := network.WithoutLogin(strangers[0]); {
	case r.Name != "":
		return name, p, invalid(conflict, stranger, name, "it or --context")
	case r.EnvironName != "" && len(r.Endpoints) == 0:
		return name, p, invalid(conflict, stranger, name, "SETT_ENDPOINTS or SETT_CONTEXT")
	case len(strangers) < len(endpoints) && p.CACert != "" && !r.OwnCA: // the others would fail without that CA
		return name, p, invalid(conflict, stranger, name, "it")
	}
	return "", Profile{}, nil
}

// invalid returns an error in what the user has asked for.
func invalid(format string, args ...any) error {
	return kv.Errorf(kv.CodeInvalidArgument, format, args...)
}
