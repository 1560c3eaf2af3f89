package etcdflags

import (
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/access"
)

func TestRootPasswordFileMayComeFromWindows(t *testing.T) {
	for _, content := range []string{" a b \r\n", " a b \r", "\uFEFF a b ", "\xff\xfe \x00a\x00 \x00b\x00 \x00\r\x00\n\x00"} {
		if got := translate(t, "--name a", "ETCD_ROOT_PASSWORD_FILE="+writeFile(t, content)).Login.RootPassword; got != " a b " {
			t.Errorf("%q gives the password %q", content, got)
		}
	}
}

func TestFlagsOfLogins(t *testing.T) {
	file := writeFile(t, "from a file\n")
	want := access.LoginConfig{Cost: 5, TTL: time.Minute, RootPassword: "from a file"}
	if got := translate(t, "--bcrypt-cost 5 --auth-token-ttl 60", "ETCD_ROOT_PASSWORD=x", "ETCD_ROOT_PASSWORD_FILE="+file).Login; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	jwt := "jwt,sign-method=HS256,priv-key=" + file
	if got := translate(t, "--auth-token "+jwt+",ttl=10m", "ETCD_ROOT_PASSWORD=x").Login; got.Keys == nil || got.TTL != 10*time.Minute || got.RootPassword != "x" {
		t.Errorf("%+v", got)
	}
	for arg, want := range map[string]string{
		"--bcrypt-cost=x":                         "4 to 31",
		"--auth-token-ttl=5m":                     "seconds",
		"--auth-token=other":                      "want simple",
		"--auth-token=jwt":                        "sign-method is missing",
		"--auth-token=jwt,sign-method=RS256":      "priv-key, pub-key or both",
		"--auth-token=" + jwt + ",priv-key=":      "repeated",
		"--auth-token=" + jwt + ",ttl=0s":         "no duration",
		"--auth-token=jwt,pub-key=" + file + "no": file + "no",
	} {
		if _, err := Translate([]string{arg}, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", arg, err, want)
		}
	}
}

func TestMistakesThatEtcdToleratesAreLogged(t *testing.T) {
	jwt := "--auth-token=jwt,sign-method=HS256,priv-key=" + writeFile(t, "secret")
	for _, arg := range []string{jwt + ",tll=1m", jwt + ",other-key=no", "--auth-token=simple,ttl=1m", "--bcrypt-cost=3"} {
		if p := translate(t, arg); len(p.Notes) != 1 || !strings.Contains(p.Notes[0], "ignored") || p.Login.Cost != 0 {
			t.Errorf("%s: %+v with the notes %q", arg, p.Login, p.Notes)
		}
	}
}
