// Package jobkey names the keys of work queues (ADR 0068). The names are part of the API and of the command format.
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
)

// Any is the beginning of all three directories. The name of a queue doesn't contain it.
const Any = "/_"

// ClaimType is the content type of a claim.
const ClaimType = "application/vnd.sett.claim"

// The greatest lengths of a queue's name, an id that Sett chooses, and a worker's name.
const (
	MaxQueueBytes  = 256
	MaxIDBytes     = 64
	MaxWorkerBytes = 128
)

// MaxCrowded is the number of queues whose names the state machine keeps because they have many claims.
const MaxCrowded = 64

// NewIDBytes is the greatest length of a result of ID.
const NewIDBytes = 22

// ID returns the id of the job with the number n, from 0, among those that rev adds. Later ids sort higher.
func ID(rev uint64, n int64) string {
	if n == 0 {
		return fmt.Sprintf("%016x", rev)
	}
	return fmt.Sprintf("%016x-%05x", rev, n)
}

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

// Split returns the parts of a key. The key belongs to a queue only if directory is Jobs, Held or Dead.
func Split(key string) (queue, directory, id string) {
	i := strings.Index(key, Any)
	if i < 0 || len(key) < i+len(Jobs) {
		return "", "", ""
	}
	return key[:i], key[i : i+len(Jobs)], key[i+len(Jobs):]
}
