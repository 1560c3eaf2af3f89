// Package jobkey names the keys of work queues (docs/design/data.md). The names are part of the API and of the command format.
package jobkey

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// The key of a job is the name of its queue, one of these directories, and its id. They have one length, so all keys of
// a job fit the limit if one does.
const (
	Jobs = "/_jobs/" // the job, until it is finished or set aside
	Held = "/_held/" // its claim, while a worker has it
	Dead = "/_dead/" // the job, once it is set aside
	Fail = "/_fail/" // the reason for which a worker has given it up
	// Idle has an empty key that expires when the job is due. It sorts before Jobs, so that an import in the order of the
	// keys frees no job early.
	Idle = "/_idle/"
)

// Any is the beginning of all these directories. The name of a queue doesn't contain it.
const Any = "/_"

// ClaimType is the content type of a claim.
const ClaimType = "application/vnd.sett.claim"

// The greatest lengths of a queue's name, an id that Sett chooses, a worker's name, and the reason of a dead job.
const (
	MaxQueueBytes  = 256
	MaxIDBytes     = 64
	MaxWorkerBytes = 128
	MaxReasonBytes = 1024
)

// MaxCrowded is the number of queues whose names the state machine keeps because they have many claims or delays.
const MaxCrowded = 64

// NewIDBytes is the greatest length of a result of ID.
const NewIDBytes = 22

// ID returns the id of the job with the number n, from 0, among those that one revision adds. serial is the result of
// Serial, or below feature level 5 the revision. Later ids sort higher.
func ID(serial uint64, n int64) string {
	if n == 0 {
		return fmt.Sprintf("%016x", serial)
	}
	return fmt.Sprintf("%016x-%05x", serial, n)
}

// timeShift leaves the last five digits of a serial to the revision.
const timeShift = 20

// Serial returns a number that begins with the cluster time ms, and rises with every revision. The revision alone
// would repeat in a cluster that has imported the data.
func Serial(ms, rev uint64) uint64 { return ms<<timeShift + rev }

// earliestMillis is a time before that of any Serial: the beginning of 2026.
const earliestMillis = 1_767_225_600_000

// AddedAt returns the cluster time in an id, which may have the prefix of After. rev is the job's create revision, and
// now the cluster time. ok is false if the id has no plausible time.
//
// A job that was restored, imported or retried has another revision than its id. That of the id is unknown then, so
// the time is too late by a millisecond for each million revisions.
func AddedAt(id string, rev, now uint64) (ms uint64, ok bool) {
	const digits = 16
	if n := len(id) - len("-00000"); n >= digits && id[n] == '-' {
		id = id[:n]
	}
	serial, err := strconv.ParseUint(id[max(len(id)-digits, 0):], 16, 64)
	if (serial-rev)%(1<<timeShift) == 0 {
		serial -= rev
	}
	ms = serial >> timeShift
	return ms, err == nil && ms >= earliestMillis && ms <= now
}

// Attempts returns how often a job was taken since it was last put, from the versions of its kv.Item.
func Attempts(version, putVersion uint64) uint64 { return version - min(max(putVersion, 1), version) }

// After returns id with a short prefix that makes it sort after last. It adds none if id does so already. A higher id
// needs no longer prefix to sort after the result, and the result is valid UTF-8 if last is.
func After(last, id string) string {
	n := 0
	for last[:n]+id <= last {
		r, size := utf8.DecodeRuneInString(last[n:])
		switch {
		case r < 'z':
			return last[:n] + "z" + id
		case r > 'z' && r != utf8.RuneError && utf8.ValidRune(r+1) && id <= last[n+size:]:
			return last[:n] + string(r+1) + id
		}
		n += size
	}
	return last[:n] + id
}

// Number returns the n of a result of ID.
func Number(id string) int64 {
	_, digits, _ := strings.Cut(id, "-")
	n, _ := strconv.ParseInt(digits, 16, 64) // 0 without digits
	return n
}

// Split returns the parts of a key. The key belongs to a queue only if directory is one of the above.
func Split(key string) (queue, directory, id string) {
	i := strings.Index(key, Any)
	if i < 0 || len(key) < i+len(Jobs) {
		return "", "", ""
	}
	return key[:i], key[i : i+len(Jobs)], key[i+len(Jobs):]
}

// Delayed returns the key of the job that key delays, or "" unless key is in the directory Idle of a queue.
//
// Invariant (no job comes early): whoever deletes both keys in several revisions must not delete the delay first.
func Delayed(key string) (job string) {
	if queue, directory, id := Split(key); directory == Idle {
		return queue + Jobs + id
	}
	return ""
}

// IsJob reports whether key is in the directory Jobs of a queue.
func IsJob(key string) bool {
	_, directory, _ := Split(key)
	return directory == Jobs
}
