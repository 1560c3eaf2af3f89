package switchover

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// Line describes a cluster's role in one line.
func Line(st kv.StandbyStatus, now time.Time) string {
	switch {
	case st.Inactive:
		return "not a standby: this cluster takes writes; it fails /readyz?active until it has a standby, " +
			"or has keys and is forced"
	case st.Phase == kv.StandbyNone && st.Fork.Common != 0:
		return fmt.Sprintf("not a standby: this cluster takes writes; it parted from %s after revision %d",
			other(st), st.Fork.Common)
	case st.Phase == kv.StandbyNone:
		return "not a standby: this cluster takes writes"
	case st.Phase == kv.StandbyFenced:
		return fmt.Sprintf("fenced at revision %d by its standby %s", st.Revision, located(st))
	case st.Phase != kv.StandbyFollowing:
		return fmt.Sprintf("switching from %s: %s at revision %d", other(st), st.Phase, st.Revision)
	case st.Copy != nil:
		return "copying " + other(st) + ": " + progress(*st.Copy)
	case !st.Copied:
		return "following " + other(st) + ", without a copy yet"
	}
	return fmt.Sprintf("following %s, %s (%s) behind; %s",
		other(st), count(behind(st), "revision"), span(st.Lag), compared(st.Comparison, now))
}

// Trouble returns nil for an ordinary cluster, and for a standby that could replace its source.
func Trouble(st kv.StandbyStatus) error {
	switch {
	case st.Problem != "":
		return errors.New(st.Problem)
	case st.Phase == kv.StandbyNone:
		return nil
	case st.Phase != kv.StandbyFollowing:
		return errors.New(health.Text(health.SwitchUnfinished.Of("")))
	case st.Copy != nil || !st.Copied:
		return errors.New("the copy is not complete")
	case st.Comparison != nil && st.Comparison.Difference != "":
		return errors.New(st.Comparison.Difference)
	}
	return nil
}

// Advances reports whether a standby that had the status last is on its way to being sound.
func Advances(last, st kv.StandbyStatus) bool {
	return st.Phase == kv.StandbyFollowing && (st.Problem == "" || st.Lag < last.Lag && st.Lag > time.Second)
}

// other names the other cluster of the pair.
func other(st kv.StandbyStatus) string {
	if st.Kind == kv.SourceSett {
		return fmt.Sprintf("Sett %.8s", st.SourceID)
	}
	return fmt.Sprintf("%s %.8s", st.Kind, st.SourceID)
}

func located(st kv.StandbyStatus) string {
	return other(st) + " at " + strings.Join(slices.Concat(st.Endpoints, st.Members), ",")
}

func behind(st kv.StandbyStatus) uint64 {
	return uint64(max(st.SourceRevision, st.Revision) - st.Revision)
}

func progress(c kv.StandbyCopy) string {
	text := count(c.Keys, "key")
	if c.All > 0 {
		text = number(c.Keys) + " of " + count(c.All, "key")
	}
	text += " (" + status.ByteCount(c.Bytes) + ")"
	if c.Reason != "" {
		text += "; " + c.Reason
	}
	return text
}

func compared(c *kv.StandbyComparison, now time.Time) string {
	if c == nil {
		return "not compared yet"
	}
	ago := span(max(now.Sub(c.Time), time.Second)) + " ago"
	switch {
	case c.Difference != "":
		return "the data was DIFFERENT " + ago
	case c.Keys == 1:
		return "1 key was equal " + ago
	}
	return count(c.Keys, "key") + " were equal " + ago
}

// span formats a duration in one unit.
func span(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 2*time.Minute:
		return count(uint64(d/time.Second), "second")
	case d < 2*time.Hour:
		return count(uint64(d/time.Minute), "minute")
	}
	return count(uint64(d/time.Hour), "hour")
}

func count(n uint64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return number(n) + " " + noun + "s"
}

// number formats n in groups of three digits.
func number(n uint64) string {
	if n < 1000 {
		return strconv.FormatUint(n, 10)
	}
	return fmt.Sprintf("%s %03d", number(n/1000), n%1000)
}
