package network

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"a:1": "{a [1]}", "a:01/": "{a [1]}", "http://a:1": "{a [1]}", "HTTPS://a:1/console/#/keys": "{a [1]}",
		"https://a/": "{a [443 8080]}", "a": "{a [9 7946 8080]}", "10.0.0.1": "{10.0.0.1 [9 7946 8080]}",
		"::1": "{::1 [9 7946 8080]}", "[::1]": "{::1 [9 7946 8080]}", "[::1]:1": "{::1 [1]}",
		"http://[fe80::1%25eth0]:1": "{fe80::1%eth0 [1]}",
	} {
		if got, err := ParseAddress(text, "9"); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: %v, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "8080", "10.0.0", "a:", "a:0", "a:65536", "a:b:c", "ftp://a:1", "http://", "http://u:p@a:1", "$HOST",
		"a\r\nb:1", "--nonvoter", "n1=http://a:1",
	} {
		if got, err := ParseAddress(text); err == nil {
			t.Errorf("%q is accepted as %v", text, got)
		}
	}
}

func TestOnlyASignIsAccepted(t *testing.T) {
	t.Parallel()
	const head = "HTTP/1.1 200 OK\r\nContent-Type: " + contentType + "\r\n\r\n"
	for _, test := range []struct {
		response string
		want     error
	}{
		{head + `{"raft_addr":"a:1","later":1}`, nil},
		{"", ErrClosed},
		{"SSH-2.0-OpenSSH\r\n", ErrNotSett},
		{"HTTP/1.1 404 Not Found\r\nSett-Node: n1\r\n\r\n", ErrNoSign},
		{"HTTP/1.1 200 OK\r\n\r\n" + `{"raft_addr":"a:1"}`, ErrNotSett},
		{head + `{}`, ErrNotSett},
		{head + `{"raft_addr":"a\u001b:1"}`, ErrNotSett},
		{head + strings.Repeat(" ", maxBytes) + `{"raft_addr":"a:1"}`, ErrNotSett},
	} {
		if _, err := read(strings.NewReader(test.response)); !errors.Is(err, test.want) {
			t.Errorf("%.120q: %v, want %v", test.response, err, test.want)
		}
	}
}

func TestSilentPortTimesOut(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, err = AskSign(t.Context(), l.Addr().String(), 50*time.Millisecond)
	if !errors.Is(err, ErrSilent) && !strings.HasPrefix(Unreachable(err), "timed out") {
		t.Error(err)
	}
}
