package network

import "testing"

func TestEndpoints(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"a": "https://a:8080", "a:80/": "https://a:80", "a/sett": "https://a:8080/sett", "u:p@a": "https://u:p@a:8080",
		"localhost": "http://localhost:8080", "::1": "http://[::1]:8080", "[::1]": "http://[::1]:8080",
		"fe80::1%eth0": "https://[fe80::1%25eth0]:8080", "HTTP://a": "http://a", "https://a/": "https://a",
	} {
		if got, err := (Caller{Login: true}).URLs([]string{text}); err != nil || got[0].String() != want {
			t.Errorf("%s: %v, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "8080", ":8080", "10.0.0", "a:", "a:0", "a:65536", "ftp://a:1", "http://", "$HOST", "--force", "a?b",
	} {
		if got, err := (Caller{}).URLs([]string{text}); err == nil {
			t.Errorf("%q is accepted as %v", text, got)
		}
	}
}
