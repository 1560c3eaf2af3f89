package replica

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// Login checks the password of a user, and returns a token that every node accepts. from is the client's address. If the
// password is itself a valid token, Login returns it, whatever the name is.
func (r *Replica) Login(ctx context.Context, from, name, password string) (token string, err error) {
	token = input.Secret(password)
	if r.accepts(token) {
		return token, nil
	}
	if err := r.awaitOpening(ctx); err != nil {
		return "", err
	}
	if !r.needsTokens(r.fsm.Access()) && !r.lacksTokens() {
		r.showChange(ctx) // an open cluster responds without a leader too
	} else if err := r.whileServing(ctx, r.catchUp); err != nil {
		return "", err
	}
	a := r.fsm.Access()
	if !r.needsTokens(a) {
		return "", &kv.Error{Code: kv.CodeConflict, Reason: kv.ReasonAuthOff, Msg: "authentication is not enabled, so requests need no login"}
	}
	if r.accepts(token) { // it has arrived with the leader's state
		return token, nil
	}
	user, _ := a.Named(name)
	ok, err := r.passwords.Check(ctx, from, user.Password, password)
	if err != nil {
		return "", err
	}
	if !ok || r.passed(user.ExpiresAt) {
		return "", &kv.Error{Code: kv.CodeUnauthenticated, Reason: kv.ReasonBadLogin, Msg: "the name or the password is wrong"}
	}
	return r.logins.Issue(user, a.Revision(), r.cfg.WallClock())
}

// accepts reports whether requests need a token, and this node knows that one.
func (r *Replica) accepts(token string) bool {
	s, err := (&Session{r: r, hash: kv.HashToken(token)}).now()
	return err == nil && s.name != ""
}

// isLogin reports whether token can only be that of a login.
func (r *Replica) isLogin(token string) bool {
	if !access.ResemblesLogin(token) {
		return false
	}
	_, _, stored := r.fsm.Access().Token(kv.HashToken(token))
	return !stored
}

// resume returns the session of a login. It ends with the user's password, but outlives the time of the token, as etcd's
// watches do.
func (r *Replica) resume(ctx context.Context, token string) (*Session, error) {
	user, ok := r.logins.Verify(token, r.fsm.Access().Named, r.cfg.WallClock())
	if !ok && (r.needsTokens(r.fsm.Access()) || r.lacksTokens()) { // the user or its password may be on its way
		if err := r.catchUpToWrite(ctx); err != nil {
			return nil, err
		}
		user, ok = r.logins.Verify(token, r.fsm.Access().Named, r.cfg.WallClock())
	}
	if !ok {
		user.Hash = kv.HashToken(token) // an open cluster accepts it
	}
	return (&Session{r: r, hash: user.Hash}).allow(ctx, anyCaller)
}

// AuthStatus reports whether requests need a token, and the revision of the kv.AccessState. Without a leader, it reports what
// this node has applied.
func (r *Replica) AuthStatus(ctx context.Context) (enabled bool, revision uint64, err error) {
	if err := r.awaitOpening(ctx); err != nil {
		return false, 0, err
	}
	r.showChange(ctx)
	a := r.fsm.Access()
	return r.needsTokens(a) || r.lacksTokens(), a.Revision(), nil
}

// HashPassword returns the hash of a password for a kv.Token. It needs the permission auth, because it is slow.
func (s *Session) HashPassword(ctx context.Context, password string) (string, error) {
	if err := s.May(ctx, kv.PermissionAuth); err != nil {
		return "", err
	}
	return s.r.passwords.Hash(ctx, password)
}

// AccessState returns all policies and tokens, with the hashes of the passwords.
func (s *Session) AccessState(ctx context.Context, w *request.Trace) (kv.AccessState, error) {
	if err := s.prepareAtThisSite(ctx, kv.PermissionAuth, kv.ReadOptions{}, w); err != nil {
		return kv.AccessState{}, err
	}
	a := s.r.fsm.Access()
	state := stateOf(a)
	state.Enabled = s.r.needsTokens(a)
	return state, nil
}

func stateOf(a fsm.Access) kv.AccessState {
	tokens := a.Tokens()
	for i := range tokens {
		tokens[i].Hash = [sha256.Size]byte{}
	}
	return kv.AccessState{
		Enabled: a.Enabled(), Revision: a.Revision(), Policies: a.Policies(), Tokens: tokens,
		NeverRevoked: a.NeverRevoked(),
	}
}

// OwnAccess returns the caller's token without its hashes, and its policies. It needs no permission. The result is empty
// while requests need no token.
func (s *Session) OwnAccess(ctx context.Context, w *request.Trace) (policies []kv.Policy, tokens []kv.Token, err error) {
	now, err := s.readNow(ctx, w)
	if err != nil {
		return nil, nil, err
	}
	t, ok := now.access.Named(now.name)
	if !ok {
		return nil, nil, nil
	}
	t.Hash, t.Password = [sha256.Size]byte{}, ""
	own := t.Policies()
	return slices.DeleteFunc(now.access.Policies(), func(p kv.Policy) bool { return !slices.Contains(own, p.Name) }), []kv.Token{t}, nil
}

// onLease applies etcd's rule for leases to a user: it needs the permission on all their keys that this node has applied.
func (s *Session) onLease(permission kv.Permission, ids ...kv.LeaseID) error {
	if !s.user || s.policy.AllowsRange(kv.Range{}, permission) {
		return nil
	}
	for _, id := range ids {
		_, err := s.r.fsm.LeaseKeys(id, func(key string) error {
			if s.policy.Allows(key, permission) {
				return nil
			}
			return s.forbidden(permission, "all keys of the lease "+id.String())
		})
		if err != nil {
			return notApplied(err)
		}
	}
	return nil
}

// attaches checks the leases to which t attaches keys.
func (s *Session) attaches(t *kv.Txn) error {
	if !s.user {
		return nil
	}
	var ids []kv.LeaseID
	for op := range t.Ops {
		if op.Lease != 0 {
			ids = append(ids, op.Lease)
		}
	}
	slices.Sort(ids)
	return s.onLease(kv.PermissionWrite, slices.Compact(ids)...)
}

// setUpRoot closes an open cluster with access.LoginConfig.RootPassword, and then closes r.rooted. It warns if the cluster was closed
// with another password.
func (r *Replica) setUpRoot() {
	const retry = 200 * time.Millisecond
	for warned := false; r.cfg.Login.RootPassword != "" && !r.fsm.Access().Enabled(); {
		ctx, cancel := context.WithTimeout(r.life, time.Minute)
		err := r.addRoot(ctx)
		cancel()
		if err != nil && !warned && !errors.Is(err, kv.ErrNoLeader) && time.Since(r.started) > time.Minute {
			warned = true
			r.log.Warn("this node serves no client until it has created the user root", "error", err)
		}
		if (err != nil || !r.fsm.Access().Enabled()) && !wait.For(r.life, retry) {
			return
		}
	}
	close(r.rooted)
	if password := r.cfg.Login.RootPassword; password != "" {
		root, _ := r.fsm.Access().Named(kv.Root)
		if ok, err := r.passwords.Check(r.life, "", root.Password, password); !ok && err == nil {
			r.log.Warn("ETCD_ROOT_PASSWORD is not the password of the user root, and has no effect while logins are on; use etcdctl user passwd root")
		}
	}
}

func (r *Replica) addRoot(ctx context.Context) error {
	if err := r.whileServing(ctx, r.catchUp); err != nil || r.fsm.Access().Enabled() {
		return err
	}
	hash, err := r.passwords.Hash(ctx, r.cfg.Login.RootPassword)
	if err != nil {
		return err
	}
	c := kv.AccessChange{SetPolicy: new(kv.RootPolicy()), SetToken: new(kv.NewUser(kv.Root, hash).WithPolicies(kv.Root)), Enable: true}
	_, err = r.Own().ChangeAccess(ctx, c, kv.Idempotency{}, &request.Trace{}) // it fails if another node was first
	return err
}

// awaitOpening keeps clients out while keys or users are missing. It fails during a takeover, and waits for setUpRoot.
func (r *Replica) awaitOpening(ctx context.Context) error {
	if failed := r.takeoverCheck(); failed != nil {
		return retryLater(kv.CodeNotReady, "%s", failed[0].Detail)
	}
	if r.cfg.Login.RootPassword == "" || r.fsm.Access().Enabled() {
		return nil
	}
	select {
	case <-r.rooted:
		return nil
	default: // the next select could prefer a context that has ended
	}
	select {
	case <-r.rooted:
		return nil
	case <-ctx.Done():
		return kv.NotApplied(kv.CodeNotReady, "this node has not created the user root yet; retry")
	}
}

// UserMay is May for a user of etcd's API. It lets other tokens pass.
func (s *Session) UserMay(ctx context.Context, permission kv.Permission) error {
	if !s.user {
		return nil
	}
	return s.May(ctx, permission)
}
