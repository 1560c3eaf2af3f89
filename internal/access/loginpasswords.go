package access

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// MaxPasswordBytes is the limit of bcrypt.
	MaxPasswordBytes = 72
	// failurePause is how long a login that does not succeed keeps the next one of its address waiting.
	failurePause = 250 * time.Millisecond
	// maxWaiting bounds the logins of one address that wait for their turn.
	maxWaiting = 1024
)

// Passwords hashes and checks passwords on at most half of the cores. It is safe for concurrent use.
//
// The logins of one address take turns, and one that fails keeps its turn for failurePause. That limits guesses, and delays
// the honest clients of the same address without refusing them. A password that was right is known without bcrypt from then
// on, so many clients of one user cost one comparison.
type Passwords struct {
	cost  int
	cores chan struct{} // has an element for each run of bcrypt
	key   [sha256.Size]byte

	mu     sync.Mutex
	right  map[string][]byte // the digest of the password, by its bcrypt hash
	queues map[string]*queue // by address
}

// queue has the logins of one address.
type queue struct {
	turn   chan struct{} // has an element while a login has its turn
	logins int           // that wait or have the turn
}

// NewPasswords returns Passwords that know none yet.
func NewPasswords(cfg LoginConfig) *Passwords {
	return &Passwords{
		cost: cmp.Or(cfg.Cost, bcrypt.DefaultCost), cores: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)), key: kv.RandomHash(),
		right: map[string][]byte{}, queues: map[string]*queue{},
	}
}

// Hash returns the bcrypt hash of a password. It waits for a core until ctx ends.
func (p *Passwords) Hash(ctx context.Context, password string) (string, error) {
	if len(password) > MaxPasswordBytes {
		return "", kv.NotApplied(kv.CodeInvalidArgument, "the password has %d bytes; bcrypt takes at most %d", len(password), MaxPasswordBytes)
	}
	if err := enter(ctx, p.cores); err != nil {
		return "", err
	}
	defer func() { <-p.cores }()
	hash, err := bcrypt.GenerateFromPassword([]byte(password), p.cost)
	return string(hash), err
}

// Check reports whether password has the bcrypt hash, which is "" if there is no such user. It fails with overloaded if
// too many logins of the address wait, or if ctx ends first.
func (p *Passwords) Check(ctx context.Context, address, hash, password string) (ok bool, err error) {
	q, err := p.join(address)
	if err != nil {
		return false, err
	}
	defer p.leave(address, q)
	if err := enter(ctx, q.turn); err != nil {
		return false, err
	}
	defer func() { <-q.turn }()
	end := time.Now().Add(failurePause)
	if ok, err = p.compare(ctx, hash, password); !ok {
		// The pause ignores ctx. Otherwise a client could give up on each guess that is not confirmed at once.
		wait.For(context.WithoutCancel(ctx), time.Until(end))
	}
	return ok, err
}

func (p *Passwords) compare(ctx context.Context, hash, password string) (bool, error) {
	mac := hmac.New(sha256.New, p.key[:])
	mac.Write([]byte(password[:min(len(password), MaxPasswordBytes)])) // bcrypt ignores the rest
	digest := mac.Sum(nil)
	if right := p.rightFor(hash); right != nil || hash == "" {
		return hmac.Equal(right, digest), nil
	}
	if err := enter(ctx, p.cores); err != nil {
		return false, err
	}
	defer func() { <-p.cores }()
	if right := p.rightFor(hash); right != nil { // another client of the user was first
		return hmac.Equal(right, digest), nil
	}
	// bcrypt repeats the password with NUL bytes between, so several passwords with such bytes can fit one hash. Only the
	// one without may stand for all.
	ok := bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
	if ok && !strings.Contains(password, "\x00") {
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.right) >= 2*kv.MaxAccessEntries { // most are of former passwords
			clear(p.right)
		}
		p.right[hash] = digest
	}
	return ok, nil
}

func (p *Passwords) rightFor(hash string) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.right[hash]
}

func (p *Passwords) join(address string) (*queue, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queues[address]
	if q == nil {
		q = &queue{turn: make(chan struct{}, 1)}
		p.queues[address] = q
	}
	if q.logins >= maxWaiting {
		return nil, errBusy()
	}
	q.logins++
	return q, nil
}

func (p *Passwords) leave(address string, q *queue) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if q.logins--; q.logins == 0 {
		delete(p.queues, address)
	}
}

// enter adds an element to a channel, in the order of the calls.
func enter(ctx context.Context, c chan<- struct{}) error {
	select {
	case c <- struct{}{}:
		return nil
	case <-ctx.Done():
		return errBusy()
	}
}

func errBusy() error {
	e := kv.NotApplied(kv.CodeOverloaded, "too many passwords wait to be checked on this node; retry later")
	e.RetryAfter = time.Second
	return e
}
