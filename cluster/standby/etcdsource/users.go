package etcdsource

import (
	"context"
	"fmt"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

// users are etcd's users and roles at mark, or later.
type users struct {
	known  bool
	mark   etcd.AuthMark
	access []kv.AccessChange
	// unfit says why Sett can't hold them.
	unfit error
}

// Setup implements [role.Source]. It downloads a snapshot only if the users have changed, and otherwise returns the
// same Access again, which the caller must not modify.
func (s *Source) Setup(ctx context.Context) (role.Setup, error) {
	access, err := s.readUsers(ctx, func(etcd.AuthMark) bool { return true })
	return role.Setup{Access: access, NeedsCertificate: s.askedForCertificate.Load()}, asForbidden(err)
}

// readUsers reads the users again, unless their mark is unchanged and trusted.
func (s *Source) readUsers(ctx context.Context, trusted func(etcd.AuthMark) bool) ([]kv.AccessChange, error) {
	var u users
	select {
	case u = <-s.users:
		defer func() { s.users <- u }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	// One member serves both, so the snapshot is not older than the mark.
	err := s.client.Do(ctx, func(conn *etcd.Conn) error {
		mark, err := conn.AuthMark(ctx, u.mark)
		if err != nil || u.known && mark == u.mark && trusted(mark) {
			return err
		}
		state, err := conn.Auth(ctx)
		if err == nil {
			setup, unfit := etcd.SetupOf(state)
			u = users{known: true, mark: mark, access: setup.Access, unfit: unfit}
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("copy users and roles: %w", err)
	}
	return u.access, u.unfit
}
