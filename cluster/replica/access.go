package replica

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/fsm"
	format "github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// Session executes the operations of one caller, and rejects those that the policy of the caller's token does not allow.
// Every operation of a client passes here. A Session belongs to one request.
//
// All methods are safe for concurrent use, and return when their context ends. The outcome of an error says whether a
// write was applied. The *request.Trace is never nil, and the context of an operation carries its Call.
//
// Invariant (same rules everywhere): a node authorizes a request with the tokens and policies that it has applied.
// Before it rejects one, it catches up with the leader, because it may not have applied a new token or permission yet.
// A write carries a permit, and the state machine skips the write if its token or policy has changed meanwhile.
type Session struct {
	r      *Replica
	hash   [sha256.Size]byte
	own    bool   // the caller is this node
	name   string // of the token, or "" while requests need none
	user   bool   // the token is a user of etcd's API
	policy kv.Policy
	permit fsm.Permit
	until  time.Time  // end of the token in cluster time; zero means never
	access fsm.Access // by which the fields above were decided
	// certified is the name in the caller's verified certificate, if no token has that name.
	certified string
	// copying, if not nil, makes the commands of a restore those of a standby's copy.
	copying *format.Standby
	// switchAccess has the encoded changes of tokens and policies that end the last command of a restore.
	switchAccess []byte
}

// everything is the policy while requests need no token, that of the recovery token, and that of this node.
var everything = kv.Policy{Name: "everything", Cluster: []kv.Permission{kv.PermissionAuth}}

// Session returns a session for the holder of a token, or of the token of a login. While requests need no token, it
// ignores the token.
func (r *Replica) Session(ctx context.Context, token string) (*Session, error) {
	if err := r.awaitOpening(ctx); err != nil {
		return nil, err
	}
	if r.isLogin(token) {
		return r.resume(ctx, token)
	}
	if token != "" {
		return (&Session{r: r, hash: kv.HashToken(token)}).allow(ctx, anyCaller)
	}
	if r.needsTokens(r.fsm.Access()) || r.lacksTokens() {
		return nil, errNoToken()
	}
	last := r.anonymous.Load()
	if last == nil {
		last = &Session{r: r, hash: kv.HashToken("")}
	}
	s, err := last.allow(ctx, anyCaller)
	if err == nil && s != last {
		r.anonymous.Store(s)
	}
	return s, err
}

// SessionOf returns a session for a caller who has proved the name of a token without its secret, with a client certificate.
// The session ends with that token. If no token has the name, the caller has no permission, and may only do what needs
// none: as in etcd, a probe reads the status and the members with such a certificate.
func (r *Replica) SessionOf(ctx context.Context, name string) (*Session, error) {
	if err := r.awaitOpening(ctx); err != nil {
		return nil, err
	}
	t, known := r.fsm.Access().Named(name)
	// A probe must see the status of a node without a leader too.
	_, led := r.Leader()
	if !known && (r.needsTokens(r.fsm.Access()) && led || r.lacksTokens()) { // the token may be on its way
		if err := r.catchUpToWrite(ctx); err != nil {
			return nil, err
		}
		t, known = r.fsm.Access().Named(name)
	}
	if !known && r.needsTokens(r.fsm.Access()) {
		// Its access is never current, so each check of a permission reaches errCertified.
		return &Session{r: r, hash: kv.HashToken(""), name: certifiedName, user: true, certified: name}, nil
	}
	if !known {
		return r.Session(ctx, "")
	}
	s, err := (&Session{r: r, hash: t.Hash}).allow(ctx, anyCaller)
	if now, ok := r.fsm.Access().Named(name); err != nil && ok && now.Hash != t.Hash { // the token has been replaced
		return r.SessionOf(ctx, name)
	}
	return s, err
}

// Own returns a session for the work of this node itself.
func (r *Replica) Own() *Session {
	return &Session{r: r, own: true, policy: everything, permit: fsm.PermitAlways, access: r.fsm.Access()}
}

// current reports whether the tokens and policies are still those of s, and its token has not expired.
func (s *Session) current() bool { return s.access == s.r.fsm.Access() && !s.r.passed(s.until) }

// now returns the caller's session under the tokens and policies that this node has applied so far.
func (s *Session) now() (*Session, error) {
	if s.current() {
		return s, nil
	}
	a := s.r.fsm.Access()
	next := &Session{r: s.r, hash: s.hash, own: s.own, policy: everything, permit: fsm.PermitAlways, access: a}
	switch {
	case s.own:
		next.permit = s.permit
	case !s.r.needsTokens(a):
		next.permit = fsm.PermitOpen
	case s.certified != "":
		return nil, errCertified(a, s.certified)
	case slices.Contains(s.r.cfg.RecoveryTokens, s.hash):
		next.name = kv.RecoveryName
	default:
		t, p, ok := a.Token(s.hash)
		if !ok || s.r.passed(t.ExpiresAt) {
			return nil, errNoToken()
		}
		next.name, next.user, next.policy, next.permit, next.until = t.Name, t.User, p, a.Permit(t), t.ExpiresAt
	}
	return next, nil
}

// certifiedName stands in logs and limits for the callers whose certificates name no token.
const certifiedName = "(certificate)"

// errCertified returns the error for a caller whose certificate named no token at the login.
func errCertified(a fsm.Access, name string) error {
	if _, ok := a.Named(name); ok {
		return retryLater(kv.CodeNotReady, "the token %s has just been created; retry", name)
	}
	return kv.NotApplied(kv.CodeForbidden, "no token or user has the name %q of this certificate", name)
}

func errNoToken() error {
	return kv.NotApplied(kv.CodeUnauthenticated, "this request needs a valid token")
}

// passed reports whether end, the expiry of a token, has been reached. The zero time never is.
func (r *Replica) passed(end time.Time) bool {
	return !end.IsZero() && !r.tokenTime().Before(end)
}

// clock returns the cluster's time as far as this node knows it.
func (r *Replica) clock() time.Time {
	if now, ok := r.fsm.ClusterTime(); ok {
		return now
	}
	return r.fsm.Info().Clock
}

// allow refreshes the caller's session, and returns it if allowed accepts it. If this node's state may be too old to
// decide, allow catches up with the leader and checks again.
//
// A request to the leader calls allow before each attempt and sends the permit of the result, because a token can
// expire or be revoked during a big write or a restore.
func (s *Session) allow(ctx context.Context, allowed func(*Session) error) (*Session, error) {
	check := func() (*Session, error) {
		if !s.own && s.r.tooOpen() {
			return nil, retryLater(kv.CodeNotReady, "%s", health.TooOpen.Of().Detail)
		}
		now, err := s.now()
		if err == nil {
			err = allowed(now)
		}
		return now, err
	}
	_, timed := s.r.fsm.ClusterTime()
	now, denied := check()
	switch {
	case denied != nil && s.r.cfg.Secure && s.r.cluster.ClusterID() == "":
		return nil, retryLater(kv.CodeNotReady, "this node has no cluster yet, and waits for its members or for sett init")
	case denied != nil: // a new token or permission may be on its way
	case !timed && !now.until.IsZero(): // after a start, an expired token looks valid until this node has heard a leader
	case now.permit == fsm.PermitOpen && s.r.lacksTokens():
	default:
		return now, nil
	}
	if err := s.r.catchUpToWrite(ctx); err != nil {
		return nil, err
	}
	return check()
}

// lacksTokens reports whether other nodes need tokens, and this one has not caught up with them since its start.
func (r *Replica) lacksTokens() bool { return r.caughtUp.Load() == nil && r.cluster.TokensAnnounced() }

// catchUpToWrite calls catchUp before a write is proposed. Its error has the outcome "not applied".
func (r *Replica) catchUpToWrite(ctx context.Context) error {
	return notApplied(r.whileServing(ctx, r.catchUp))
}

// checkPermit returns an error if a permit doesn't hold by the tokens and policies that this leader has applied.
func (r *Replica) checkPermit(ctx context.Context, p fsm.Permit) error {
	if _, err := r.consensus.AwaitReady(ctx); err != nil { // earlier, this node may lack changes that other leaders have made
		return err
	}
	if e := r.fsm.Access().CheckPermit(p, r.tokenTime()); e != nil {
		return e
	}
	return nil
}

// has returns a condition for allow: a permission on the cluster.
func has(permission kv.Permission) func(*Session) error {
	return func(s *Session) error {
		if s.policy.Has(permission) {
			if permission == kv.PermissionDebug { // the metrics must report a lockout
				return nil
			}
			return s.distrusted()
		}
		return kv.NotApplied(kv.CodeForbidden, "the token %s lacks the permission %s; its policy is %s", s.name, permission, s.policy.Name)
	}
}

// May returns an error if the caller lacks a permission on the cluster.
func (s *Session) May(ctx context.Context, permission kv.Permission) error {
	_, err := s.allow(ctx, has(permission))
	return err
}

// Err returns an error if the caller's token has ended since the login. It never waits.
func (s *Session) Err() error {
	_, err := s.now()
	return err
}

// Caller returns the name of the caller's token, or "" while requests need none.
func (s *Session) Caller() string { return s.name }

// Identity describes the caller. It needs no permission.
func (s *Session) Identity(ctx context.Context) (kv.Identity, error) {
	now, err := s.allow(ctx, anyCaller)
	if err != nil {
		return kv.Identity{}, err
	}
	return kv.Identity{Name: now.name, Policy: now.policy.Flat(), ExpiresAt: now.until}, nil
}

func (s *Session) forbidden(permission kv.Permission, what string) error {
	return kv.NotApplied(kv.CodeForbidden, "the token %s has no permission to %s %s; its policy is %s", s.name, permission, what, s.policy.Name)
}

func (s *Session) on(permission kv.Permission, key string) error {
	if s.policy.Allows(key, permission) {
		return nil
	}
	return s.forbidden(permission, fmt.Sprintf("the key %q", key))
}

func (s *Session) in(permission kv.Permission, r kv.Range) error {
	if s.policy.AllowsRange(r, permission) {
		return nil
	}
	return s.forbidden(permission, describeRange(r))
}

// describeRange names the keys of r as the caller has probably asked for them.
func describeRange(r kv.Range) string {
	switch prefix, isPrefix := r.Prefix(); {
	case r == kv.Range{}:
		return "all keys"
	case isPrefix:
		return fmt.Sprintf("every key with the prefix %q", prefix)
	case r.End == r.Start+"\x00":
		return fmt.Sprintf("the key %q", r.Start)
	case r.End == "":
		return fmt.Sprintf("every key from %q on", r.Start)
	}
	return fmt.Sprintf("every key from %q to %q", r.Start, r.End)
}

// txn checks each key that t can touch, in both branches and in nested transactions. An incr, a condition and a put that
// keeps the value depend on the value, so they need the permission to read it.
func (s *Session) txn(t *kv.Txn) (err error) {
	if s.name == "" {
		return nil // spare open clusters the work
	}
	for c, op := range t.Parts {
		switch {
		case c == nil:
			err = s.op(op)
		case c.Range != nil:
			err = s.in(kv.PermissionRead, *c.Range)
		default:
			err = s.on(kv.PermissionRead, c.Key)
		}
		if err != nil {
			return err
		}
	}
	return s.attaches(t)
}

func (s *Session) op(o *kv.Op) error {
	reads := o.Previous || o.KeepValue && !s.user // etcd lets a writer keep the value
	var err error
	switch o.Kind {
	case kv.OpTxn:
		return nil // its parts follow
	case kv.OpRange:
		return s.in(kv.PermissionRead, o.Range)
	case kv.OpDeleteRange:
		if err = s.in(kv.PermissionDelete, o.Range); err == nil && reads {
			err = s.in(kv.PermissionRead, o.Range)
		}
		return err
	case kv.OpEnqueue:
		return s.in(kv.PermissionWrite, kv.PrefixRange(o.Key+jobkey.Jobs))
	case kv.OpTake: // without delete, a worker could neither finish its job nor give it back
		keys := kv.PrefixRange(o.Key + jobkey.Any)
		return cmp.Or(s.in(kv.PermissionRead, keys), s.in(kv.PermissionWrite, keys), s.in(kv.PermissionDelete, keys))
	case kv.OpGet:
		return s.on(kv.PermissionRead, o.Key)
	case kv.OpDelete:
		err = s.on(kv.PermissionDelete, o.Key)
	case kv.OpIncr:
		reads = true
		fallthrough
	default:
		err = s.on(kv.PermissionWrite, o.Key)
	}
	if err == nil && reads {
		err = s.on(kv.PermissionRead, o.Key)
	}
	return err
}

// once scopes an idempotency key to the name of the caller's token, so that each token has its own keys. A retry must
// get the same key as the first attempt, or the write would be applied twice. So once scopes keys even while
// authentication is off, because it may be turned on between two attempts. For the same reason, a node that doesn't
// know the token catches up first.
// The token's hash would not do as the scope: a client that reloads a rotated token would lose its keys.
func (s *Session) once(ctx context.Context, o kv.Idempotency) (kv.Idempotency, error) {
	if o.Key == "" || s.own || s.hash == kv.HashToken("") {
		return o, nil
	}
	name := s.tokenName()
	if name == "" {
		if err := s.r.catchUpToWrite(ctx); err != nil {
			return o, err
		}
		name = s.tokenName()
	}
	if name != "" {
		o.Key = keyOf(name, o.Key)
	}
	return o, nil
}

// alias adds a second idempotency key to cmd, derived from the client's key and the hash of its token. While
// authentication is off, a token can be created, rotated or revoked between two attempts, and the retry is still
// accepted. The token's name, and so the key from once, then differs. The alias stays the same. It can't be the
// only key, because a client that reloads a rotated token would lose its results.
func (s *Session) alias(key string, cmd []byte) []byte {
	if key == "" || s.own || s.hash == kv.HashToken("") || !s.r.fsm.WantsAlias(s.r.clock()) {
		return cmd
	}
	return format.EncodeAlias(keyOf("\x00"+string(s.hash[:]), key), cmd)
}

// keyOf returns the idempotency key that is stored for the client's key and the token with the given name.
func keyOf(name, key string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s", name, key))
	return "token " + string(sum[:])
}

// tokenName returns the name of the caller's token, or "" if this node knows none. Requests may not need one yet.
func (s *Session) tokenName() string {
	if slices.Contains(s.r.cfg.RecoveryTokens, s.hash) {
		return kv.RecoveryName
	}
	t, _, _ := s.r.fsm.Access().Token(s.hash)
	return t.Name
}

// guard ends a long read when its caller loses the permission for it. Only one goroutine may use it.
type guard struct {
	session *Session // that allowed has accepted
	allowed func(*Session) error
	denied  error
}

// holds reports whether the caller still has the permission, by the tokens and policies that this node has applied. Call it after
// reading, so that no result is newer than the rules that allowed it.
func (g *guard) holds() bool {
	if g.denied != nil {
		return false
	}
	now, err := g.session.now()
	if err == nil && now != g.session {
		g.session, err = now, g.allowed(now)
	}
	if err == nil {
		err = now.withheld()
	}
	g.denied = err
	return err == nil
}

// recheck is guard.holds for a short read. A restore can bring new keys and new rules between prepare and the read.
func (s *Session) recheck(allowed func(*Session) error) error {
	now, err := s.now()
	if err == nil && now != s {
		err = allowed(now)
	}
	return err
}

type guardedScanner struct {
	request.Scanner
	guard
}

// Next implements request.Scanner.
func (g *guardedScanner) Next() bool { return g.Scanner.Next() && g.holds() }

// Err implements request.Scanner.
func (g *guardedScanner) Err() error { return cmp.Or(g.denied, g.Scanner.Err()) }

type guardedBackup struct {
	kv.Backup
	guard
}

// Next implements kv.Backup.
func (g *guardedBackup) Next() bool {
	g.Entry().Item.Value = nil // it no longer counts for the budget
	return g.Backup.Next() && g.holds()
}

// Err implements kv.Backup.
func (g *guardedBackup) Err() error { return cmp.Or(g.denied, g.Backup.Err()) }

type guardedListing struct {
	guardedScanner
	listing request.Listing
}

// Newest implements request.Listing.
func (g *guardedListing) Newest() kv.Revision { return g.listing.Newest() }

// Count implements request.Listing.
func (g *guardedListing) Count(ctx context.Context) (uint64, error) {
	n, err := g.listing.Count(ctx)
	if err == nil && !g.holds() {
		return 0, g.denied
	}
	return n, err
}
