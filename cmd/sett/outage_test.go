package main

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

func TestOutageIsToldAndAnUnknownAuthorityIsFinal(t *testing.T) {
	t.Parallel()
	for ends, failure := range map[bool]error{
		false: errors.New("connection refused"),
		true:  &kv.Error{Code: kv.CodeNoLeader, Msg: "unknown authority", Hint: kv.HintAuthority},
	} {
		synctest.Test(t, func(t *testing.T) {
			var stderr strings.Builder
			conn := &connection{printer: &printer{app: &app{err: &stderr}}, limit: 10 * time.Second}
			o := outage{conn: conn}
			var err error
			for i := 0; i < 20 && err == nil; i++ {
				err = o.report(failure)
				wait.For(t.Context(), time.Second)
			}
			if (err != nil) != ends || strings.Count(stderr.String(), "keeps trying") != 1 {
				t.Errorf("after %v: %v, with %q", failure, err, &stderr)
			}
		})
	}
}
