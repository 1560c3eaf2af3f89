package contexts

import (
	"cmp"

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
	if name == "" && len(endpoints) > 0 { // the endpoints must work without the file
		if err != nil || len(f.Contexts[f.Current].Endpoints) == 0 || !f.Contexts[f.Current].covers(endpoints) {
			return "", p, nil //nolint:nilerr // see above
		}
	}
	if err != nil {
		return "", p, err
	}
	if name = cmp.Or(name, f.Current); name == "" {
		return "", p, nil
	}
	const conflict = "%s has an endpoint that is not in the context %q of %s; leave one of the two out"
	p, err = f.find(name)
	switch {
	case err != nil:
		return "", p, err
	case len(p.Endpoints) == 0:
		return name, p, invalid("the context %q has no endpoints; add them with sett context set", name)
	case len(endpoints) == 0 || p.covers(endpoints):
		return name, p, nil
	case r.Name != "":
		return name, p, invalid(conflict, "--endpoints", name, "--context")
	case len(r.Endpoints) == 0:
		return name, p, invalid(conflict, "SETT_ENDPOINTS", name, "SETT_CONTEXT")
	}
	return "", Profile{}, nil
}

// invalid returns an error in what the user has asked for.
func invalid(format string, args ...any) error {
	return kv.Errorf(kv.CodeInvalidArgument, format, args...)
}
