package gate_test

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
)

// serveLine is a whole front end. It executes a line such as "put KEY VALUE TTL TYPE", and has no code for limits, rules,
// permissions or logs.
func serveLine(ctx context.Context, g *gate.Gate, remote, token, line string) (reply string, err error) {
	arg := append(strings.Split(line, " "), "", "", "", "")
	number, _ := strconv.ParseUint(arg[2], 10, 64)
	call := g.Begin(ctx, gate.Request{Operation: gate.Operation{Route: arg[0], Reserved: arg[0] == "status"}, Remote: remote, Token: token})
	defer call.End()
	s, err := call.Admit()
	if err != nil {
		return "", err
	}
	switch arg[0] {
	case "put":
		ttl, _ := time.ParseDuration(arg[3])
		_, err = s.Txn(ctx, kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: arg[1], Value: []byte(arg[2]), TTL: ttl, ContentType: arg[4]}}})
	case "get": // KEY MIN_REVISION
		it, err := s.Get(ctx, arg[1], kv.ReadOptions{MinRevision: kv.Revision(number)})
		return string(it.Value), err
	case "list": // PREFIX
		sc, err := s.Stream(ctx, kv.Scan{Range: kv.PrefixRange(arg[1])}, kv.ReadOptions{})
		if err != nil {
			return "", err
		}
		defer sc.Close()
		for sc.Next() {
			reply += sc.Entry().Item.Key
		}
		return reply, sc.Err()
	case "watch": // PREFIX; returns at the first change
		w, life, err := s.Watch(ctx, kv.Watch{Range: kv.PrefixRange(arg[1]), Progress: time.Hour})
		if err != nil {
			return "", err
		}
		defer w.Close()
		for b := (kv.WatchBatch{}); err == nil && len(b.Events) == 0; {
			b, err = w.Next(life)
		}
		return "", err
	case "purge": // PREFIX IDEMPOTENCY_KEY
		n, _, err := s.DeletePages(gate.Deletion{Range: kv.PrefixRange(arg[1])}, kv.Idempotency{Key: arg[2]})
		return strconv.FormatUint(n, 10), err
	case "set": // max_key_bytes N
		_, err = s.SetSettings(ctx, kv.SettingsChange{MaxKeyBytes: &number})
	case "remove":
		err = s.RemoveMember(ctx, arg[1], false)
	case "tokens":
		_, _, err = s.Access(ctx)
	case "status":
		reply = s.Status().Digest.Hash
	}
	return reply, err
}
