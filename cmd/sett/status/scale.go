package status

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// Scaler matches the members of a cluster to a set of numbered nodes: Name-0 up to Name-(Count-1).
type Scaler struct {
	*Surveyor
	Name     string
	Count    int
	Domain   string // in which each node has its id as its name; Down works without one
	RaftPort uint16
	Lookup   func(ctx context.Context, host string) ([]string, error)
	Log      io.Writer // gets a line for each change, and for each new reason to wait

	// members is the list of the last survey, or nil if that found no quorum.
	members []kv.Member
	// joined has the nodes that up has seen as members. It never adds them again, because a later scale down may have
	// removed them on purpose.
	joined map[string]bool
	// confirmed is true if the last round of down ended with a successful confirm.
	confirmed bool
}

const (
	scaleRound = 15 * time.Second // bounds a survey and a change, so that a node that hangs can't use up --timeout
	scalePause = time.Second
)

// Down removes the members from Name-Count on, and returns the others. It returns none if it could not check them, but
// DNS has no node to remove. It fails only when ctx ends.
func (s *Scaler) Down(ctx context.Context) ([]kv.Member, error) { return s.run(ctx, s.down) }

// Up adds the nodes that are not members, and returns all members. It fails only when ctx ends.
func (s *Scaler) Up(ctx context.Context) ([]kv.Member, error) {
	if s.joined == nil {
		s.joined = map[string]bool{}
	}
	return s.run(ctx, s.up)
}

// scaleFunc makes at most a few changes, and reports whether the work is done. An error is the reason why it has to wait.
type scaleFunc func(ctx context.Context) (done bool, err error)

// run calls round until it is done or ctx ends, and prints each new reason to wait.
func (s *Scaler) run(ctx context.Context, round scaleFunc) ([]kv.Member, error) {
	for reason := ""; ; {
		bounded, cancel := context.WithTimeout(ctx, scaleRound)
		done, err := round(bounded)
		cancel()
		if done {
			return s.members, nil
		}
		if err == nil {
			continue
		}
		if line := cli.Line(err); line != reason && (ctx.Err() == nil || reason == "") {
			reason = line
			fmt.Fprintln(s.Log, "sett: waiting: "+reason)
		}
		if !wait.For(ctx, scalePause) {
			return nil, errors.New("the members don't match the nodes yet: " + reason)
		}
	}
}

func (s *Scaler) id(number int) string { return s.Name + "-" + strconv.Itoa(number) }

// number returns the number of a node of the set, or -1 for any other id.
func (s *Scaler) number(id string) int {
	n, err := strconv.Atoi(strings.TrimPrefix(id, s.Name+"-"))
	if err != nil || n < 0 || s.id(n) != id {
		return -1
	}
	return n
}

// view returns the survey of a cluster that has a quorum, and a client of the node with the best view. The caller closes it.
func (s *Scaler) view(ctx context.Context) (View, *client.Client, error) {
	v := s.surveyOnce(ctx)
	s.members = nil
	if v.Best == nil {
		return v, nil, v.failure()
	}
	if h := v.Best.Health; h == nil || !h.Quorum {
		return v, nil, errors.New(cmp.Or(v.NoQuorum(), "no quorum is confirmed"))
	}
	at, err := s.Dial(v.Best.Endpoint)
	if err == nil {
		s.members = v.Best.Cluster.Members
	}
	return v, at, err
}

// down removes one member.
func (s *Scaler) down(ctx context.Context) (bool, error) {
	confirmed := s.confirmed
	s.confirmed = false
	// DNS is asked first, because a survey of nodes that hang takes all of ctx.
	absent := s.Domain != "" && s.absent(ctx, s.Count) && s.absent(ctx, s.Count+1)
	v, at, err := s.view(ctx)
	if err != nil {
		if absent {
			const warning = "sett: warning: the members were not checked, but DNS has no node to remove:"
			fmt.Fprintln(s.Log, warning, cli.Line(err))
			return true, nil
		}
		return false, err
	}
	defer at.Close()
	id, err := s.nextRemoval(v)
	if err != nil {
		return false, err
	}
	if id == "" {
		if confirmed {
			return true, nil
		}
		return false, s.confirm(ctx, at)
	}
	if err := at.RemoveMember(ctx, id, client.MemberOptions{}); err != nil {
		return false, fmt.Errorf("remove %s: %w", id, err)
	}
	fmt.Fprintln(s.Log, "sett: removed "+id)
	return false, nil
}

// confirm waits for earlier removals, because a list also lacks a member whose removal is not committed. It asks to remove
// an id that no member has. The leader responds only once all earlier changes are committed or discarded, and the next list
// shows which. A token that may not remove members has no removal to confirm.
func (s *Scaler) confirm(ctx context.Context, at *client.Client) error {
	err := at.RemoveMember(ctx, "nobody-"+rand.Text(), client.MemberOptions{})
	if err != nil && !errors.Is(err, kv.ErrNotFound) && !errors.Is(err, kv.ErrForbidden) {
		return fmt.Errorf("confirm the removals: %w", err)
	}
	s.confirmed = true
	return nil
}

// absent reports whether DNS says that a node does not exist. A failure of DNS does not say that.
func (s *Scaler) absent(ctx context.Context, number int) bool {
	_, err := s.Lookup(ctx, s.id(number)+"."+s.Domain)
	e, ok := errors.AsType[*net.DNSError](err)
	return ok && e.IsNotFound
}

// nextRemoval returns the member to remove next, or "" if there is none. Members that are not ready go first, because the
// quorum may need the others until then. The leader goes last, so that leadership moves only once.
func (s *Scaler) nextRemoval(v View) (string, error) {
	var unready, followers, leader []string
	staying, votersLeave := 0, false
	for _, m := range v.Best.Cluster.Members {
		report, _ := v.collected(m.ServerID)
		ready, n := report.Responded && failedChecks(report.Checks) == "", s.number(m.ID)
		votersLeave = votersLeave || n >= s.Count && m.Voter
		switch {
		case n < s.Count:
			if n >= 0 && ready && m.Voter {
				staying++
			}
		case !ready:
			unready = append(unready, m.ID)
		case m.ID != v.Best.Cluster.Leader:
			followers = append(followers, m.ID)
		default:
			leader = append(leader, m.ID)
		}
	}
	if quorum := s.Count/2 + 1; votersLeave && staying < quorum {
		return "", fmt.Errorf("only %d of the %d nodes that stay are ready voters, and a quorum needs %d; see sett status", staying, s.Count, quorum)
	}
	return cmp.Or(slices.Concat(unready, followers, leader)...), nil
}

// up tries once to add each node that is missing.
func (s *Scaler) up(ctx context.Context) (bool, error) {
	v, at, err := s.view(ctx)
	if err != nil {
		return false, err
	}
	defer at.Close()
	for _, m := range v.Best.Cluster.Members {
		s.joined[m.ID] = true
	}
	done := true
	for n := range s.Count {
		if id := s.id(n); !s.joined[id] {
			done = false
			if failed := s.add(ctx, at, id); failed != nil {
				err = cmp.Or(err, fmt.Errorf("add %s: %w", id, failed))
			}
		}
	}
	return done, err
}

// add adds a node at the address that it advertises: one of its IP addresses, or its name. The leader checks who responds there.
func (s *Scaler) add(ctx context.Context, at *client.Client, id string) error {
	host := id + "." + s.Domain
	ips, first := s.Lookup(ctx, host)
	if first != nil {
		return first
	}
	for _, h := range append(ips, host) {
		// The API requires an HTTP address, but the leader records the one that the node reports.
		spec := kv.MemberSpec{ID: id, RaftAddr: net.JoinHostPort(h, strconv.Itoa(int(s.RaftPort))), HTTPAddr: host + ":8080", Voter: true}
		_, err := at.AddMember(ctx, spec)
		if err == nil {
			s.joined[id] = true
			fmt.Fprintln(s.Log, "sett: added "+id)
			return nil
		}
		first = cmp.Or(first, err)
	}
	return first
}
